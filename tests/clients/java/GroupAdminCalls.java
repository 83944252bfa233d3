// Admin calls for consumer groups. Each test runs with members of the classic and of the consumer protocol.

import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import org.apache.kafka.clients.admin.DescribeConsumerGroupsOptions;
import org.apache.kafka.clients.admin.GroupListing;
import org.apache.kafka.clients.admin.ListConsumerGroupOffsetsOptions;
import org.apache.kafka.clients.admin.ListConsumerGroupOffsetsSpec;
import org.apache.kafka.clients.admin.ListGroupsOptions;
import org.apache.kafka.clients.admin.MemberAssignment;
import org.apache.kafka.clients.admin.MemberToRemove;
import org.apache.kafka.clients.admin.RemoveMembersFromConsumerGroupOptions;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.ClassicGroupState;
import org.apache.kafka.common.GroupState;
import org.apache.kafka.common.GroupType;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.acl.AclOperation;
import org.apache.kafka.common.errors.GroupIdNotFoundException;
import org.apache.kafka.common.errors.GroupNotEmptyException;
import org.apache.kafka.common.errors.GroupSubscribedToTopicException;
import org.apache.kafka.common.errors.UnknownMemberIdException;
import org.apache.kafka.common.errors.UnknownTopicOrPartitionException;

public final class GroupAdminCalls extends Calls {
    public void listGroups() throws Exception {
        join(connect());
        var stable = List.of(new GroupListing(group, Optional.of(type()), "consumer", Optional.of(GroupState.STABLE)));
        eventually(stable, () -> listed(new ListGroupsOptions()));
        assertEquals(stable, listed(ListGroupsOptions.forConsumerGroups().inGroupStates(Set.of(GroupState.STABLE))));
        assertEquals(List.of(), listed(new ListGroupsOptions().inGroupStates(Set.of(GroupState.EMPTY))));
        assertEquals(List.of(), listed(new ListGroupsOptions().withTypes(Set.of(isClassic() ? GroupType.CONSUMER : GroupType.CLASSIC))));
    }

    @SuppressWarnings({"deprecation", "removal"})
    public void listConsumerGroups() throws Exception {
        join(connect());
        var listing = get(admin.listConsumerGroups().all()).stream().filter(g -> g.groupId().equals(group)).findFirst().orElseThrow();
        assertEquals(Optional.of(type()), listing.type());
        assertEquals(false, listing.isSimpleConsumerGroup());
    }

    public void describeConsumerGroups() throws Exception {
        var metadata = join(connect(Map.of("group.instance.id", "static"))).groupMetadata();
        eventually(GroupState.STABLE, () -> describeGroup().groupState());
        var options = new DescribeConsumerGroupsOptions().includeAuthorizedOperations(true);
        var description = get(admin.describeConsumerGroups(List.of(group), options).all()).get(group);
        assertEquals(type(), description.type());
        assertEquals(1, description.coordinator().id());
        assertEquals(isClassic() ? "range" : "uniform", description.partitionAssignor());
        assertEquals(Set.of(AclOperation.READ, AclOperation.DELETE, AclOperation.DESCRIBE, AclOperation.DESCRIBE_CONFIGS, AclOperation.ALTER_CONFIGS),
            description.authorizedOperations());
        assertEquals(1, description.members().size());
        var member = description.members().iterator().next();
        assertEquals(List.of(metadata.memberId(), Optional.of("static"), "calls-0", "/127.0.0.1", both),
            List.of(member.consumerId(), member.groupInstanceId(), member.clientId(), member.host(), member.assignment().topicPartitions()));
        var epoch = isClassic() ? Optional.empty() : Optional.of(metadata.generationId());
        assertEquals(List.of(epoch, epoch, epoch), List.of(description.groupEpoch(), description.targetAssignmentEpoch(), member.memberEpoch()));
        assertEquals(isClassic() ? Optional.empty() : Optional.of(both), member.targetAssignment().map(MemberAssignment::topicPartitions));
        assertFails(GroupIdNotFoundException.class, admin.describeConsumerGroups(List.of(group + "-missing")).all());
    }

    public void describeClassicGroups() throws Exception {
        join(connect());
        var result = admin.describeClassicGroups(List.of(group)).all();
        if (!isClassic()) {
            assertFails(GroupIdNotFoundException.class, result);
            return;
        }
        var description = get(result).get(group);
        assertEquals(List.of("consumer", "range", ClassicGroupState.STABLE), List.of(description.protocol(), description.protocolData(), description.state()));
        assertEquals(List.of(both), description.members().stream().map(member -> member.assignment().topicPartitions()).toList());
    }

    public void listConsumerGroupOffsets() throws Exception {
        var offset = new OffsetAndMetadata(3, Optional.of(0), "note");
        join(connect()).commitSync(Map.of(first, offset));
        assertEquals(Map.of(first, offset), offsets());
        String missing = group + "-missing";
        var specs = Map.of(group, new ListConsumerGroupOffsetsSpec().topicPartitions(both), missing, new ListConsumerGroupOffsetsSpec());
        var batch = get(admin.listConsumerGroupOffsets(specs, new ListConsumerGroupOffsetsOptions().requireStable(true)).all());
        assertEquals(both, batch.get(group).keySet());
        assertEquals(offset, batch.get(group).get(first));
        assertEquals(null, batch.get(group).get(second));
        assertEquals(Map.of(), batch.get(missing));
    }

    public void alterConsumerGroupOffsets() throws Exception {
        var offsets = Map.of(first, new OffsetAndMetadata(7, "note"), second, new OffsetAndMetadata(RECORDS));
        var consumer = join(connect());
        assertFails(UnknownMemberIdException.class, admin.alterConsumerGroupOffsets(group, offsets).all());
        leave(consumer);
        get(admin.alterConsumerGroupOffsets(group, offsets).all());
        assertEquals(offsets, offsets());
        var successor = connect();
        successor.subscribe(List.of(topic));
        assertEquals(values(0, 7), readValues(successor, 3));
    }

    public void deleteConsumerGroupOffsets() throws Exception {
        var consumer = join(connect());
        consumer.commitSync();
        assertFails(GroupSubscribedToTopicException.class, admin.deleteConsumerGroupOffsets(group, Set.of(first)).all());
        leave(consumer);
        get(admin.deleteConsumerGroupOffsets(group, Set.of(first)).all());
        assertEquals(Set.of(second), offsets().keySet());
        assertFails(UnknownTopicOrPartitionException.class, admin.deleteConsumerGroupOffsets(group, Set.of(new TopicPartition(topic, 7))).all());
        assertFails(GroupIdNotFoundException.class, admin.deleteConsumerGroupOffsets(group + "-missing", both).all());
    }

    public void deleteConsumerGroups() throws Exception {
        var consumer = join(connect());
        consumer.commitSync();
        assertFails(GroupNotEmptyException.class, admin.deleteConsumerGroups(List.of(group)).all());
        leave(consumer);
        get(admin.deleteConsumerGroups(List.of(group)).all());
        assertEquals(Map.of(), offsets());
        assertEquals(List.of(), listed(new ListGroupsOptions()));
        assertFails(GroupIdNotFoundException.class, admin.deleteConsumerGroups(List.of(group)).all());
    }

    public void removeMembersFromConsumerGroup() throws Exception {
        join(connect(Map.of("group.instance.id", "static")));
        MemberToRemove member = new MemberToRemove("static");
        MemberToRemove missing = new MemberToRemove("missing");
        var result = admin.removeMembersFromConsumerGroup(group, new RemoveMembersFromConsumerGroupOptions(List.of(member, missing)));
        get(result.memberResult(member));
        assertFails(UnknownMemberIdException.class, result.memberResult(missing));
        // A consumer rejoins only inside poll.
        eventually(GroupState.EMPTY, () -> describeGroup().groupState());
    }

    public void removeAllMembersFromConsumerGroup() throws Exception {
        join(connect());
        get(admin.removeMembersFromConsumerGroup(group, new RemoveMembersFromConsumerGroupOptions()).all());
        eventually(GroupState.EMPTY, () -> describeGroup().groupState());
    }

    private GroupType type() {
        return GroupType.parse(protocol);
    }

    private List<GroupListing> listed(ListGroupsOptions options) throws Exception {
        return get(admin.listGroups(options).all()).stream().filter(listing -> listing.groupId().equals(group)).toList();
    }

    private Map<TopicPartition, OffsetAndMetadata> offsets() throws Exception {
        return get(admin.listConsumerGroupOffsets(group).partitionsToOffsetAndMetadata());
    }

    private void leave(Consumer<String, String> consumer) throws Exception {
        consumer.close();
        eventually(GroupState.EMPTY, () -> describeGroup().groupState());
    }
}
