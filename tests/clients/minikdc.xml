<?xml version="1.0" encoding="UTF-8"?>
<!-- Apache Directory's KDC, and the class that starts it in Apache Kafka's tests. tests/run fetches them. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>kq</groupId>
  <artifactId>minikdc</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>org.apache.kafka</groupId><artifactId>kafka_2.13</artifactId><version>4.0.0</version><classifier>test</classifier>
      <!-- MiniKdc needs no broker. -->
      <exclusions><exclusion><groupId>*</groupId><artifactId>*</artifactId></exclusion></exclusions>
    </dependency>
    <dependency>
      <groupId>org.apache.directory.server</groupId><artifactId>apacheds-all</artifactId><version>2.0.0-M24</version>
      <!-- The jar contains its dependencies. -->
      <exclusions><exclusion><groupId>*</groupId><artifactId>*</artifactId></exclusion></exclusions>
    </dependency>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-clients</artifactId><version>4.0.0</version></dependency>
  </dependencies>
</project>
