// Base class and entry point of the tests that test_java_calls.py runs: Calls CLASS METHOD BOOTSTRAP TOPIC PROTOCOL.

import java.lang.reflect.InvocationTargetException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.stream.IntStream;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.ConsumerGroupDescription;
import org.apache.kafka.clients.consumer.CloseOptions;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.KafkaFuture;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.StringDeserializer;

/** The topic holds the records of `create_filled` in calls.py. The test's consumer group has the same name as the topic. */
public abstract class Calls {
    /** A hang guard: no test expects a call to take this long. */
    static final Duration WAIT = Duration.ofSeconds(30);
    static final Duration POLL = Duration.ofMillis(20);
    static final int RECORDS = 10;

    interface Action {
        void run() throws Exception;
    }

    Admin admin;
    String bootstrap;
    String topic;
    String group;
    String protocol;
    TopicPartition first;
    TopicPartition second;
    Set<TopicPartition> both;
    private final List<Consumer<String, String>> consumers = new ArrayList<>();

    public static void main(String[] args) throws Throwable {
        Calls test = (Calls) Class.forName(args[0]).getConstructor().newInstance();
        test.setUp(args[2], args[3], args[4]);
        try {
            test.getClass().getMethod(args[1]).invoke(test);
        } catch (InvocationTargetException e) {
            throw e.getCause();
        } finally {
            test.consumers.forEach(consumer -> consumer.close(CloseOptions.timeout(WAIT)));
            test.admin.close(Duration.ZERO);
        }
    }

    private void setUp(String bootstrap, String topic, String protocol) {
        this.bootstrap = bootstrap;
        this.topic = topic;
        this.protocol = protocol;
        group = topic;
        first = new TopicPartition(topic, 0);
        second = new TopicPartition(topic, 1);
        both = Set.of(first, second);
        admin = Admin.create(Map.of("bootstrap.servers", bootstrap));
    }

    boolean isClassic() {
        return protocol.equals("classic");
    }

    Consumer<String, String> connect() {
        return connect(Map.of());
    }

    Consumer<String, String> connect(Map<String, Object> overrides) {
        Map<String, Object> settings = new HashMap<>(Map.of(
            "bootstrap.servers", bootstrap, "group.id", group, "group.protocol", protocol, "client.id", "calls-" + consumers.size(),
            "enable.auto.commit", false, "auto.offset.reset", "earliest", "fetch.max.wait.ms", 20, "retry.backoff.ms", 20));
        if (isClassic()) settings.put("heartbeat.interval.ms", 100);
        settings.putAll(overrides);
        Consumer<String, String> consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        consumers.add(consumer);
        return consumer;
    }

    /** Subscribes to the topic and reads all of its records. */
    Consumer<String, String> join(Consumer<String, String> consumer) {
        consumer.subscribe(List.of(topic));
        read(consumer, 2 * RECORDS);
        return consumer;
    }

    ConsumerGroupDescription describeGroup() throws Exception {
        return get(admin.describeConsumerGroups(List.of(group)).all()).get(group);
    }

    ConfigEntry config(ConfigResource resource, String name) throws Exception {
        return get(admin.describeConfigs(List.of(resource)).all()).get(resource).get(name);
    }

    KafkaFuture<Void> setConfig(ConfigResource resource, String name, String value) {
        var operation = new AlterConfigOp(new ConfigEntry(name, value), AlterConfigOp.OpType.SET);
        return admin.incrementalAlterConfigs(Map.of(resource, List.of(operation))).all();
    }

    /** Polls until at least `count` records have arrived. */
    static List<ConsumerRecord<String, String>> read(Consumer<String, String> consumer, int count) {
        List<ConsumerRecord<String, String>> records = new ArrayList<>();
        long start = System.nanoTime();
        while (records.size() < count) {
            check(System.nanoTime() - start < WAIT.toNanos(), "read only " + records.size() + " of " + count + " records");
            consumer.poll(POLL).forEach(records::add);
        }
        return records;
    }

    static List<String> readValues(Consumer<String, String> consumer, int count) {
        return read(consumer, count).stream().map(ConsumerRecord::value).toList();
    }

    /** The values in a partition from the offset `start`. */
    static List<String> values(int partition, int start) {
        return IntStream.range(start, RECORDS).mapToObj(offset -> partition + "-" + offset).toList();
    }

    static <T> T get(KafkaFuture<T> future) throws Exception {
        return future.get(WAIT.toSeconds(), TimeUnit.SECONDS);
    }

    static void check(boolean condition, String message) {
        if (!condition) throw new AssertionError(message);
    }

    static void assertEquals(Object expected, Object actual) {
        check(Objects.equals(expected, actual), "expected " + expected + ", but got " + actual);
    }

    static void assertThrows(Class<? extends Exception> expected, Action action) {
        try {
            action.run();
        } catch (Exception e) {
            Throwable cause = e instanceof ExecutionException ? e.getCause() : e;
            if (cause.getClass() == expected) return;
            throw new AssertionError("expected " + expected.getSimpleName() + ", but got " + cause);
        }
        throw new AssertionError("expected " + expected.getSimpleName() + ", but the call succeeded");
    }

    static void assertFails(Class<? extends Exception> expected, KafkaFuture<?> future) {
        assertThrows(expected, () -> get(future));
    }

    /** Calls `read` until it returns `expected`. Kafka acknowledges a metadata change before its brokers have applied it. */
    static void eventually(Object expected, Callable<Object> read) throws Exception {
        long start = System.nanoTime();
        for (Object actual = read.call(); !Objects.equals(expected, actual); actual = read.call()) {
            check(System.nanoTime() - start < WAIT.toNanos(), "expected " + expected + ", but got " + actual + " after " + WAIT.toSeconds() + " s");
            Thread.sleep(10);
        }
    }
}
