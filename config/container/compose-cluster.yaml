# Three nodes with the schema registry, the web console and Prometheus.
#   docker build -f config/container/Containerfile -t kq .
#   KQ_UI_PASSWORD=... docker compose -f config/container/compose-cluster.yaml up --wait
#
# Brokers     localhost:19092, localhost:29092 and localhost:39092; kq1:9092 and so on for other services
# Registry    http://localhost:18081, :28081 and :38081; http://kq1:8081 and so on for other services
# Console     http://localhost:8080, as admin
# Prometheus  http://localhost:9090
name: kq-cluster

x-node: &node
  image: kq
  read_only: true
  restart: unless-stopped
  stop_grace_period: 2m

x-settings: &settings
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kq1:9093,2@kq2:9093,3@kq3:9093
  KAFKA_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093,HOST://:9094
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,HOST:PLAINTEXT
  KAFKA_DEFAULT_REPLICATION_FACTOR: 3
  KAFKA_MIN_INSYNC_REPLICAS: 2
  KAFKA_HTTP_LISTENER: ":9644"
  KAFKA_SCHEMA_REGISTRY_LISTENER: ":8081"

services:
  kq1:
    <<: *node
    ports:
      - 127.0.0.1:19092:9094
      - 127.0.0.1:18081:8081
    volumes:
      - kq1:/var/lib/kafka/data
    environment:
      <<: *settings
      KAFKA_NODE_ID: 1
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kq1:9092,HOST://localhost:19092

  kq2:
    <<: *node
    ports:
      - 127.0.0.1:29092:9094
      - 127.0.0.1:28081:8081
    volumes:
      - kq2:/var/lib/kafka/data
    environment:
      <<: *settings
      KAFKA_NODE_ID: 2
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kq2:9092,HOST://localhost:29092

  kq3:
    <<: *node
    ports:
      - 127.0.0.1:39092:9094
      - 127.0.0.1:38081:8081
    volumes:
      - kq3:/var/lib/kafka/data
    environment:
      <<: *settings
      KAFKA_NODE_ID: 3
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kq3:9092,HOST://localhost:39092

  ui:
    image: kq
    read_only: true
    restart: unless-stopped
    command: [kq, ui, -b, "kq1:9092,kq2:9092,kq3:9092", --listen, 0.0.0.0, --port, "8080", --login, admin,
              --registry, "http://kq1:8081,http://kq2:8081,http://kq3:8081"]
    healthcheck:
      test: [CMD, nc, -z, 127.0.0.1, "8080"]
    ports:
      - 127.0.0.1:8080:8080
    environment:
      KQ_UI_PASSWORD: ${KQ_UI_PASSWORD:?set it to the console's password, of 12 characters or more}

  prometheus:
    image: docker.io/prom/prometheus:v3.5.0
    restart: unless-stopped
    ports:
      - 127.0.0.1:9090:9090
    volumes:
      - ../prometheus:/etc/prometheus:ro
      - prometheus:/prometheus

volumes:
  kq1:
  kq2:
  kq3:
  prometheus:
