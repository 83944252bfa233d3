import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.time.Duration;
import java.util.ArrayList;
import java.util.BitSet;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * The Java side of test_share.py and test_share_waits.py.
 * drain BOOTSTRAP GROUP TOPIC STARTED STOP: accepts numbered records until the file STOP exists, and prints how many
 * numbers it saw. It creates the file STARTED at its first record.
 * decide BOOTSTRAP GROUP TOPIC COUNT: acknowledges each record with the type that its value names, and prints the first
 * COUNT deliveries. A renewed record is returned again, and is then accepted.
 * work BOOTSTRAP GROUP TOPIC JOURNAL OUTAGE STOP: appends each delivery to JOURNAL until STOP exists. It releases every
 * job while OUTAGE exists, and one that ends with ! on its first attempt. It accepts the others.
 */
public final class ShareConsumers {
    private static final long TIMEOUT_MS = 180_000;
    private static final Duration POLL = Duration.ofMillis(100);

    private ShareConsumers() {}

    public static void main(String[] args) throws Exception {
        boolean drains = args[0].equals("drain");
        Map<String, Object> config = Map.of("bootstrap.servers", args[1], "group.id", args[2], "fetch.max.wait.ms", "100",
            "share.acknowledgement.mode", drains ? "implicit" : "explicit", "retry.backoff.max.ms", "200", "reconnect.backoff.max.ms", "200");
        try (KafkaShareConsumer<String, String> consumer = new KafkaShareConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(args[3]));
            if (drains) drain(consumer, Path.of(args[4]), Path.of(args[5]));
            else if (args[0].equals("work")) work(consumer, Path.of(args[4]), Path.of(args[5]), Path.of(args[6]));
            else decide(consumer, Integer.parseInt(args[4]));
        }
    }

    private static void drain(KafkaShareConsumer<String, String> consumer, Path started, Path stop) throws Exception {
        BitSet seen = new BitSet();
        BitSet accepted = new BitSet();
        while (!Files.exists(stop)) {
            Map<Integer, BitSet> polled = new HashMap<>();
            for (ConsumerRecord<String, String> record : consumer.poll(POLL)) {
                int number = Integer.parseInt(record.value());
                if (accepted.get(number)) throw new AssertionError("delivered after its accept was answered: " + record);
                if (seen.isEmpty()) Files.createFile(started);
                seen.set(number);
                polled.computeIfAbsent(record.partition(), partition -> new BitSet()).set(number);
            }
            consumer.commitSync().forEach((partition, error) -> {
                if (error.isEmpty()) accepted.or(polled.getOrDefault(partition.partition(), new BitSet()));
            });
        }
        System.out.println(seen.cardinality());
        // By default, it tries for 30 s to close its share session on the killed broker.
        consumer.close(Duration.ofSeconds(1));
    }

    private static void work(KafkaShareConsumer<String, String> consumer, Path journal, Path outage, Path stop) throws Exception {
        while (!Files.exists(stop)) {
            List<String> lines = new ArrayList<>();
            for (ConsumerRecord<String, String> record : consumer.poll(POLL)) {
                String job = record.value().strip();
                short attempt = record.deliveryCount().orElseThrow();
                boolean fails = Files.exists(outage) || (job.endsWith("!") && attempt == 1);
                lines.add(job + " " + attempt + " " + record.timestamp() + " " + System.currentTimeMillis() + (fails ? " 0" : " 1"));
                consumer.acknowledge(record, fails ? AcknowledgeType.RELEASE : AcknowledgeType.ACCEPT);
            }
            boolean confirmed = consumer.commitSync().values().stream().allMatch(error -> error.isEmpty());
            lines.replaceAll(line -> line + (confirmed ? " 1" : " 0"));
            Files.write(journal, lines, StandardOpenOption.APPEND);
        }
        consumer.close(Duration.ofSeconds(1));
    }

    private static void decide(KafkaShareConsumer<String, String> consumer, int count) {
        long deadline = System.currentTimeMillis() + TIMEOUT_MS;
        boolean renewed = false;
        while (count > 0) {
            if (System.currentTimeMillis() > deadline) throw new AssertionError(count + " deliveries are missing");
            for (ConsumerRecord<String, String> record : consumer.poll(POLL)) {
                System.out.println(record.value() + ":" + record.deliveryCount().orElseThrow());
                AcknowledgeType type = AcknowledgeType.valueOf(record.value());
                consumer.acknowledge(record, type == AcknowledgeType.RENEW && renewed ? AcknowledgeType.ACCEPT : type);
                renewed |= type == AcknowledgeType.RENEW;
                count--;
            }
            consumer.commitSync().forEach((partition, error) -> error.ifPresent(cause -> {
                throw cause;
            }));
        }
    }
}
