// Admin calls for features, the metadata quorum, broker registration and log directories, on a broker with two log directories.

import java.util.Arrays;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import org.apache.kafka.clients.admin.AddRaftVoterOptions;
import org.apache.kafka.clients.admin.DescribeFeaturesOptions;
import org.apache.kafka.clients.admin.FeatureUpdate;
import org.apache.kafka.clients.admin.QuorumInfo;
import org.apache.kafka.clients.admin.RaftVoterEndpoint;
import org.apache.kafka.clients.admin.RemoveRaftVoterOptions;
import org.apache.kafka.clients.admin.UpdateFeaturesOptions;
import org.apache.kafka.common.KafkaFuture;
import org.apache.kafka.common.TopicPartitionReplica;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.errors.BrokerIdNotRegisteredException;
import org.apache.kafka.common.errors.InconsistentClusterIdException;
import org.apache.kafka.common.errors.InvalidUpdateVersionException;
import org.apache.kafka.common.errors.LogDirNotFoundException;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.errors.UnsupportedVersionException;
import org.apache.kafka.common.errors.VoterNotFoundException;

public final class ClusterCalls extends Calls {
    private static final String FEATURE = "group.version";

    public void describeFeatures() throws Exception {
        for (var options : List.of(new DescribeFeaturesOptions(), new DescribeFeaturesOptions().nodeId(1))) {
            var features = get(admin.describeFeatures(options).featureMetadata());
            var supported = features.supportedFeatures().get(FEATURE);
            assertEquals(List.of((short) 0, (short) 1), List.of(supported.minVersion(), supported.maxVersion()));
            assertEquals((short) 1, features.finalizedFeatures().get(FEATURE).maxVersionLevel());
            check(features.finalizedFeaturesEpoch().orElseThrow() >= 0, "features: " + features);
        }
    }

    public void updateFeatures() throws Exception {
        get(upgrade(FEATURE, 1));
        assertFails(InvalidUpdateVersionException.class, upgrade(FEATURE, 9));
        assertFails(InvalidUpdateVersionException.class, upgrade("no.such.version", 1));
    }

    public void describeMetadataQuorum() throws Exception {
        var quorum = get(admin.describeMetadataQuorum().quorumInfo());
        assertEquals(1, quorum.leaderId());
        assertEquals(List.of(1), voters());
        assertEquals(List.of(), quorum.observers());
        check(quorum.leaderEpoch() >= 1 && quorum.highWatermark() > 0, "quorum: " + quorum);
        check(quorum.voters().get(0).logEndOffset() >= quorum.highWatermark(), "quorum: " + quorum);
        assertEquals(List.of("CONTROLLER"), quorum.nodes().get(1).endpoints().stream().map(RaftVoterEndpoint::listener).toList());
    }

    /** Kafka refuses to change a static quorum (KIP-853). kqd's voters can always change, so it looks for node 2 and fails. */
    public void addRaftVoter() throws Exception {
        var broker = get(admin.describeCluster().controller());
        var endpoints = Set.of(new RaftVoterEndpoint("CONTROLLER", broker.host(), broker.port()));
        var otherCluster = new AddRaftVoterOptions().setClusterId(Optional.of(Uuid.randomUuid().toString()));
        assertFails(InconsistentClusterIdException.class, admin.addRaftVoter(2, Uuid.randomUuid(), endpoints, otherCluster).all());
        assertFails(isStatic() ? UnsupportedVersionException.class : TimeoutException.class, admin.addRaftVoter(2, Uuid.randomUuid(), endpoints).all());
        assertEquals(List.of(1), voters());
    }

    public void removeRaftVoter() throws Exception {
        var otherCluster = new RemoveRaftVoterOptions().setClusterId(Optional.of(Uuid.randomUuid().toString()));
        assertFails(InconsistentClusterIdException.class, admin.removeRaftVoter(2, Uuid.randomUuid(), otherCluster).all());
        assertFails(isStatic() ? UnsupportedVersionException.class : VoterNotFoundException.class, admin.removeRaftVoter(2, Uuid.randomUuid()).all());
        assertEquals(List.of(1), voters());
    }

    /** The feature that makes a quorum dynamic is off in this Kafka, and always on in kqd. */
    private boolean isStatic() throws Exception {
        return !get(admin.describeFeatures().featureMetadata()).finalizedFeatures().containsKey("kraft.version");
    }

    public void unregisterBroker() {
        assertFails(BrokerIdNotRegisteredException.class, admin.unregisterBroker(9).all());
    }

    public void alterAndDescribeReplicaLogDirs() throws Exception {
        TopicPartitionReplica replica = new TopicPartitionReplica(topic, 0, 1);
        Set<String> others = new HashSet<>(get(admin.describeLogDirs(List.of(1)).allDescriptions()).get(1).keySet());
        others.remove(logDirs(replica).get(0));
        assertEquals(1, others.size());
        String target = others.iterator().next();
        assertFails(LogDirNotFoundException.class, admin.alterReplicaLogDirs(Map.of(replica, target + "-missing")).all());
        get(admin.alterReplicaLogDirs(Map.of(replica, target)).all());
        eventually(Arrays.asList(target, null), () -> logDirs(replica));
        var consumer = connect();
        consumer.assign(List.of(first));
        assertEquals(values(0, 0), readValues(consumer, RECORDS));
    }

    private KafkaFuture<Void> upgrade(String feature, int level) {
        var update = new FeatureUpdate((short) level, FeatureUpdate.UpgradeType.UPGRADE);
        return admin.updateFeatures(Map.of(feature, update), new UpdateFeaturesOptions()).all();
    }

    private List<Integer> voters() throws Exception {
        return get(admin.describeMetadataQuorum().quorumInfo()).voters().stream().map(QuorumInfo.ReplicaState::replicaId).toList();
    }

    /** The current and the future log directory. The second is null unless a move is in progress. */
    private List<String> logDirs(TopicPartitionReplica replica) throws Exception {
        var info = get(admin.describeReplicaLogDirs(List.of(replica)).all()).get(replica);
        return Arrays.asList(info.getCurrentReplicaLogDir(), info.getFutureReplicaLogDir());
    }
}
