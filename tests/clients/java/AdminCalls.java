// Admin calls for topics, partitions and configs that AdminChecks does not cover.

import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.CreatePartitionsOptions;
import org.apache.kafka.clients.admin.DescribeClusterOptions;
import org.apache.kafka.clients.admin.DescribeTopicsOptions;
import org.apache.kafka.clients.admin.ListConfigResourcesOptions;
import org.apache.kafka.clients.admin.ListOffsetsOptions;
import org.apache.kafka.clients.admin.ListTopicsOptions;
import org.apache.kafka.clients.admin.NewPartitionReassignment;
import org.apache.kafka.clients.admin.NewPartitions;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.common.ElectionType;
import org.apache.kafka.common.IsolationLevel;
import org.apache.kafka.common.KafkaFuture;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.TopicPartitionInfo;
import org.apache.kafka.common.acl.AclOperation;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.ElectionNotNeededException;
import org.apache.kafka.common.errors.InvalidConfigurationException;
import org.apache.kafka.common.errors.InvalidReplicaAssignmentException;
import org.apache.kafka.common.errors.NoReassignmentInProgressException;
import org.apache.kafka.common.errors.UnknownTopicOrPartitionException;

public final class AdminCalls extends Calls {
    public void describeClusterWithOptions() throws Exception {
        var cluster = admin.describeCluster(new DescribeClusterOptions().includeAuthorizedOperations(true).includeFencedBrokers(true));
        assertEquals(List.of(List.of(1, false)), get(cluster.nodes()).stream().map(node -> List.of(node.id(), node.isFenced())).toList());
        var operations = get(cluster.authorizedOperations());
        check(operations.containsAll(Set.of(AclOperation.CREATE, AclOperation.ALTER, AclOperation.CLUSTER_ACTION)), "operations: " + operations);
    }

    public void listTopicsWithInternalTopics() throws Exception {
        // Looking up a group's coordinator creates the offsets topic.
        connect().committed(both);
        var listings = get(admin.listTopics(new ListTopicsOptions().listInternal(true)).namesToListings());
        assertEquals(true, listings.get("__consumer_offsets").isInternal());
        assertEquals(false, listings.get(topic).isInternal());
        assertEquals(get(admin.describeTopics(List.of(topic)).allTopicNames()).get(topic).topicId(), listings.get(topic).topicId());
        assertEquals(false, get(admin.listTopics().names()).contains("__consumer_offsets"));
    }

    public void describeTopicsInPages() throws Exception {
        var options = new DescribeTopicsOptions().partitionSizeLimitPerResponse(1).includeAuthorizedOperations(true);
        var description = get(admin.describeTopics(List.of(topic), options).allTopicNames()).get(topic);
        assertEquals(List.of(0, 1), description.partitions().stream().map(TopicPartitionInfo::partition).toList());
        assertEquals(List.of(), description.partitions().get(1).elr());
        assertEquals(List.of(), description.partitions().get(1).lastKnownElr());
        assertEquals(Set.of(AclOperation.READ, AclOperation.WRITE, AclOperation.CREATE, AclOperation.DELETE, AclOperation.ALTER,
            AclOperation.DESCRIBE, AclOperation.DESCRIBE_CONFIGS, AclOperation.ALTER_CONFIGS), description.authorizedOperations());
    }

    public void createPartitionsWithAssignment() throws Exception {
        get(admin.createPartitions(Map.of(topic, NewPartitions.increaseTo(9)), new CreatePartitionsOptions().validateOnly(true)).all());
        assertFails(InvalidReplicaAssignmentException.class, admin.createPartitions(Map.of(topic, NewPartitions.increaseTo(3, List.of(List.of(9))))).all());
        get(admin.createPartitions(Map.of(topic, NewPartitions.increaseTo(3, List.of(List.of(1))))).all());
        eventually(3, () -> get(admin.describeTopics(List.of(topic)).allTopicNames()).get(topic).partitions().size());
    }

    public void listOffsetsReadCommitted() throws Exception {
        var specs = Map.of(first, OffsetSpec.latest(), second, OffsetSpec.earliestPendingUpload());
        var offsets = get(admin.listOffsets(specs, new ListOffsetsOptions(IsolationLevel.READ_COMMITTED)).all());
        assertEquals(10L, offsets.get(first).offset());
        assertEquals(Optional.of(0), offsets.get(first).leaderEpoch());
        assertEquals(-1L, offsets.get(second).offset());
    }

    public void electLeaders() throws Exception {
        TopicPartition missing = new TopicPartition(topic, 7);
        for (ElectionType type : ElectionType.values()) {
            var outcomes = get(admin.electLeaders(type, Set.of(first, missing)).partitions());
            assertEquals(ElectionNotNeededException.class, outcomes.get(first).orElseThrow().getClass());
            assertEquals(UnknownTopicOrPartitionException.class, outcomes.get(missing).orElseThrow().getClass());
            assertEquals(Map.of(), get(admin.electLeaders(type, null).partitions()));
        }
    }

    public void alterAndListPartitionReassignments() throws Exception {
        get(reassign(first, 1));
        assertFails(InvalidReplicaAssignmentException.class, reassign(first, 9));
        assertFails(InvalidReplicaAssignmentException.class, reassign(first, 1, 1));
        assertFails(UnknownTopicOrPartitionException.class, reassign(new TopicPartition(topic, 7), 1));
        assertFails(NoReassignmentInProgressException.class, admin.alterPartitionReassignments(Map.of(first, Optional.empty())).all());
        assertEquals(Map.of(), get(admin.listPartitionReassignments(both).reassignments()));
        assertEquals(Map.of(), get(admin.listPartitionReassignments().reassignments()));
    }

    public void listConfigResources() throws Exception {
        assertEquals(List.of(new ConfigResource(ConfigResource.Type.BROKER, "1")), list(ConfigResource.Type.BROKER));
        check(list(ConfigResource.Type.TOPIC).contains(new ConfigResource(ConfigResource.Type.TOPIC, topic)), topic + " is not listed");
        var all = get(admin.listConfigResources().all());
        check(all.containsAll(list(ConfigResource.Type.BROKER)) && all.containsAll(list(ConfigResource.Type.TOPIC)), "all resources: " + all);
    }

    public void groupConfigs() throws Exception {
        ConfigResource resource = new ConfigResource(ConfigResource.Type.GROUP, group);
        String name = "consumer.heartbeat.interval.ms";
        get(setConfig(resource, name, "400"));
        eventually("400", () -> config(resource, name).value());
        assertEquals(ConfigEntry.ConfigSource.DYNAMIC_GROUP_CONFIG, config(resource, name).source());
        check(list(ConfigResource.Type.GROUP).contains(resource), group + " is not listed");
        assertFails(InvalidConfigurationException.class, setConfig(resource, name, "1"));
        assertFails(InvalidConfigurationException.class, setConfig(resource, "no.such", "1"));
    }

    public void metrics() throws Exception {
        get(admin.listTopics().names());
        var responses = admin.metrics().values().stream()
            .filter(metric -> metric.metricName().group().equals("admin-client-metrics") && metric.metricName().name().equals("response-total"));
        check((double) responses.findFirst().orElseThrow().metricValue() >= 2, "ApiVersions and Metadata responses are not counted");
    }

    private KafkaFuture<Void> reassign(TopicPartition partition, Integer... replicas) {
        return admin.alterPartitionReassignments(Map.of(partition, Optional.of(new NewPartitionReassignment(List.of(replicas))))).all();
    }

    private List<ConfigResource> list(ConfigResource.Type type) throws Exception {
        return List.copyOf(get(admin.listConfigResources(Set.of(type), new ListConfigResourcesOptions()).all()));
    }
}
