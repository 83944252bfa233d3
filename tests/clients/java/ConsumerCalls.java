// Consumer calls. Each test runs with the classic and with the consumer protocol.

import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.Set;
import java.util.regex.Pattern;
import org.apache.kafka.clients.admin.MemberDescription;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.RecordsToDelete;
import org.apache.kafka.clients.consumer.CloseOptions;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.NoOffsetForPartitionException;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.consumer.OffsetAndTimestamp;
import org.apache.kafka.clients.consumer.OffsetOutOfRangeException;
import org.apache.kafka.clients.consumer.SubscriptionPattern;
import org.apache.kafka.common.GroupState;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.InvalidRegularExpression;
import org.apache.kafka.common.errors.OffsetMetadataTooLarge;
import org.apache.kafka.common.errors.WakeupException;

public final class ConsumerCalls extends Calls {
    /** Records every callback that has partitions. */
    private static final class Listener implements ConsumerRebalanceListener {
        final List<Map<String, Set<TopicPartition>>> events = new ArrayList<>();

        @Override
        public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
            if (!partitions.isEmpty()) events.add(Map.of("assigned", Set.copyOf(partitions)));
        }

        @Override
        public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
            if (!partitions.isEmpty()) events.add(Map.of("revoked", Set.copyOf(partitions)));
        }
    }

    public void subscribeAndUnsubscribe() throws Exception {
        extendSessionTimeout();
        var consumer = connect();
        Listener listener = new Listener();
        consumer.subscribe(List.of(topic), listener);
        read(consumer, 2 * RECORDS);
        assertEquals(Set.of(topic), consumer.subscription());
        assertEquals(both, consumer.assignment());
        assertEquals(group, consumer.groupMetadata().groupId());
        assertEquals(describeGroup().members().iterator().next().consumerId(), consumer.groupMetadata().memberId());
        consumer.unsubscribe();
        assertEquals(List.of(Map.of("assigned", both), Map.of("revoked", both)), listener.events);
        assertEquals(Set.of(), consumer.assignment());
        eventually(GroupState.EMPTY, () -> describeGroup().groupState());
    }

    public void subscribeToClientSidePattern() throws Exception {
        var consumer = connect(Map.of("metadata.max.age.ms", 200));
        consumer.subscribe(Pattern.compile(topic + "(-in)?"));
        read(consumer, 2 * RECORDS);
        assertEquals(both, consumer.assignment());
        get(admin.createTopics(List.of(new NewTopic(topic + "-out", 1, (short) 1), new NewTopic(topic + "-in", 1, (short) 1))).all());
        eventually(Set.of(first, second, new TopicPartition(topic + "-in", 0)), () -> assigned(consumer));
        assertEquals(Set.of(topic, topic + "-in"), consumer.subscription());
    }

    /** The broker evaluates a SubscriptionPattern as RE2 (KIP-848), so the classic protocol does not support one. */
    public void subscribeToBrokerSidePattern() throws Exception {
        var consumer = connect();
        var pattern = new SubscriptionPattern(topic + "(-in)?");
        if (isClassic()) {
            assertThrows(UnsupportedOperationException.class, () -> consumer.subscribe(pattern));
            return;
        }
        get(admin.createTopics(List.of(new NewTopic(topic + "-out", 1, (short) 1), new NewTopic(topic + "-in", 1, (short) 1))).all());
        consumer.subscribe(pattern, new Listener());
        eventually(Set.of(first, second, new TopicPartition(topic + "-in", 0)), () -> assigned(consumer));
        var invalid = connect();
        invalid.subscribe(new SubscriptionPattern("(unclosed"));
        assertThrows(InvalidRegularExpression.class, () -> read(invalid, 1));
    }

    public void commitSyncAndCommitted() {
        var consumer = join(connect());
        assertEquals(null, consumer.committed(both).get(first));
        consumer.commitSync();
        var end = new OffsetAndMetadata(RECORDS, Optional.of(0), "");
        assertEquals(Map.of(first, end, second, end), consumer.committed(both));
        var offset = new OffsetAndMetadata(3, "note");
        consumer.commitSync(Map.of(first, offset), WAIT);
        assertEquals(Map.of(first, offset, second, end), consumer.committed(both, WAIT));
        assertThrows(OffsetMetadataTooLarge.class, () -> consumer.commitSync(Map.of(first, new OffsetAndMetadata(4, "x".repeat(4097)))));
    }

    public void commitAsync() throws Exception {
        var consumer = join(connect());
        consumer.commitAsync();
        eventually(Optional.of(10L), () -> Optional.ofNullable(consumer.committed(both).get(second)).map(OffsetAndMetadata::offset));
        var offsets = Map.of(first, new OffsetAndMetadata(3, "note"));
        List<Object> outcomes = new ArrayList<>();
        consumer.commitAsync(offsets, (committed, error) -> outcomes.add(error == null ? committed : error));
        eventually(List.of(offsets), () -> {
            consumer.poll(POLL);
            return outcomes;
        });
        assertEquals(offsets, consumer.committed(Set.of(first)));
    }

    public void seekAndPosition() {
        var consumer = connect();
        consumer.assign(List.of(first));
        consumer.seek(first, 7);
        assertEquals(values(0, 7), readValues(consumer, 3));
        // With a leader epoch, the consumer validates the position through OffsetForLeaderEpoch (KIP-320).
        consumer.seek(first, new OffsetAndMetadata(4, Optional.of(0), ""));
        assertEquals(values(0, 4), readValues(consumer, 6));
        consumer.seekToBeginning(List.of(first));
        assertEquals(0L, consumer.position(first));
        consumer.seekToEnd(List.of(first));
        assertEquals(10L, consumer.position(first, WAIT));
    }

    public void seekOutOfRange() {
        var consumer = connect(Map.of("auto.offset.reset", "none"));
        consumer.assign(List.of(first));
        assertThrows(NoOffsetForPartitionException.class, () -> consumer.position(first));
        consumer.seek(first, RECORDS + 1);
        assertThrows(OffsetOutOfRangeException.class, () -> read(consumer, 1));
    }

    public void pauseAndResume() {
        var consumer = connect();
        consumer.assign(both);
        consumer.pause(List.of(first));
        assertEquals(Set.of(first), consumer.paused());
        assertEquals(values(1, 0), readValues(consumer, RECORDS));
        consumer.resume(List.of(first));
        assertEquals(Set.of(), consumer.paused());
        assertEquals(values(0, 0), readValues(consumer, RECORDS));
    }

    public void listTopicsAndPartitionsFor() {
        var consumer = connect(Map.of("allow.auto.create.topics", false));
        for (var partitions : List.of(consumer.partitionsFor(topic), consumer.listTopics().get(topic))) {
            var described = partitions.stream().map(p -> List.of(p.partition(), p.leader().id(), p.replicas().length, p.inSyncReplicas().length));
            assertEquals(Set.of(List.of(0, 1, 1, 1), List.of(1, 1, 1, 1)), Set.copyOf(described.toList()));
        }
        assertEquals(List.of(), consumer.partitionsFor(topic + "-missing", WAIT));
    }

    public void beginningEndAndTimeOffsets() throws Exception {
        get(admin.deleteRecords(Map.of(first, RecordsToDelete.beforeOffset(2))).all());
        var consumer = connect();
        assertEquals(Map.of(first, 2L, second, 0L), consumer.beginningOffsets(both));
        assertEquals(Map.of(first, 10L, second, 10L), consumer.endOffsets(both, WAIT));
        var found = consumer.offsetsForTimes(Map.of(first, 1031L, second, 1091L));
        assertEquals(new OffsetAndTimestamp(4, 1040, Optional.of(0)), found.get(first));
        assertEquals(null, found.get(second));
    }

    public void currentLagAndMetrics() {
        var consumer = connect(Map.of("max.poll.records", 4));
        consumer.assign(List.of(first));
        assertEquals(values(0, 0).subList(0, 4), readValues(consumer, 4));
        assertEquals(OptionalLong.of(6), consumer.currentLag(first));
        assertEquals(values(0, 4), readValues(consumer, 6));
        assertEquals(OptionalLong.of(0), consumer.currentLag(first));
        var consumed = consumer.metrics().values().stream().filter(metric -> metric.metricName().name().equals("records-consumed-total"));
        assertEquals(10.0, consumed.findFirst().orElseThrow().metricValue());
    }

    /** The call starts a new generation in the classic protocol and has no effect in the consumer protocol. */
    public void enforceRebalance() throws Exception {
        var consumer = join(connect());
        int generation = consumer.groupMetadata().generationId();
        consumer.enforceRebalance("test");
        eventually(List.of(both, isClassic() ? generation + 1 : generation), () -> List.of(assigned(consumer), consumer.groupMetadata().generationId()));
    }

    public void wakeup() {
        var consumer = join(connect());
        consumer.wakeup();
        assertThrows(WakeupException.class, () -> consumer.poll(WAIT));
        consumer.seek(first, 9);
        assertEquals(values(0, 9), readValues(consumer, 1));
    }

    /** By default a static member stays in the group when it closes (KIP-345). */
    public void closeStaticMember() throws Exception {
        extendSessionTimeout();
        join(connect(Map.of("group.instance.id", "static"))).close();
        assertEquals(List.of(Optional.of("static")), describeGroup().members().stream().map(MemberDescription::groupInstanceId).toList());
    }

    /** LEAVE_GROUP also removes a static member (KIP-1092). */
    public void closeAndLeaveGroup() throws Exception {
        extendSessionTimeout();
        var consumer = join(connect(Map.of("group.instance.id", "static", "enable.auto.commit", true)));
        consumer.close(CloseOptions.groupMembershipOperation(CloseOptions.GroupMembershipOperation.LEAVE_GROUP));
        eventually(GroupState.EMPTY, () -> describeGroup().groupState());
        assertEquals(10L, connect().committed(both).get(first).offset());
    }

    /** Keeps a session expiry from passing for a leave. The classic protocol's default already exceeds the hang guard. */
    private void extendSessionTimeout() throws Exception {
        ConfigResource resource = new ConfigResource(ConfigResource.Type.GROUP, group);
        get(setConfig(resource, "consumer.session.timeout.ms", "60000"));
        eventually("60000", () -> config(resource, "consumer.session.timeout.ms").value());
    }

    /** Polls once, so that a rebalance can proceed, and returns the assignment. Discards the polled records. */
    private static Set<TopicPartition> assigned(Consumer<String, String> consumer) {
        consumer.poll(POLL);
        return consumer.assignment();
    }
}
