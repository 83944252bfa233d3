import java.time.Duration;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * TOPIC VALUE TIMEOUT_MS PAUSE_MS, with client.properties on stdin: produces a record, and prints the topic's first
 * value. A pause outlasts the SASL session, so a second record is then sent and must cause a re-authentication.
 */
public final class RoundTrip {
    private RoundTrip() {}

    public static void main(String[] args) throws Exception {
        Properties settings = new Properties();
        settings.load(System.in);
        String tokenUrl = settings.getProperty("sasl.oauthbearer.token.endpoint.url");
        if (tokenUrl != null) System.setProperty("org.apache.kafka.sasl.oauthbearer.allowed.urls", tokenUrl);
        String krb5 = settings.getProperty("java.security.krb5.conf");
        if (krb5 != null) System.setProperty("java.security.krb5.conf", krb5);
        settings.put("max.block.ms", args[2]);
        long timeoutMs = Long.parseLong(args[2]);
        produce(settings, new ProducerRecord<>(args[0], 0, null, args[1]), timeoutMs, Long.parseLong(args[3]));
        settings.put("fetch.max.wait.ms", "10");
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            TopicPartition partition = new TopicPartition(args[0], 0);
            consumer.assign(List.of(partition));
            consumer.seek(partition, 0);
            System.out.print(consumer.poll(Duration.ofMillis(timeoutMs)).iterator().next().value());
        }
    }

    private static void produce(Properties settings, ProducerRecord<String, String> record, long timeoutMs,
            long pauseMs) throws Exception {
        var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
        try {
            producer.send(record).get(timeoutMs, TimeUnit.MILLISECONDS);
            if (pauseMs == 0) return;
            Thread.sleep(pauseMs);
            producer.send(record).get(timeoutMs, TimeUnit.MILLISECONDS);
            boolean reauthenticated = producer.metrics().values().stream().anyMatch(metric ->
                metric.metricName().name().equals("successful-reauthentication-total")
                    && (double) metric.metricValue() > 0);
            if (!reauthenticated) throw new AssertionError("the producer did not re-authenticate");
        } finally {
            producer.close(Duration.ZERO);
        }
    }
}
