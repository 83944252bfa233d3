import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.AdminClient;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.common.acl.AccessControlEntry;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclOperation;
import org.apache.kafka.common.acl.AclPermissionType;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.resource.Resource;
import org.apache.kafka.common.resource.ResourceType;

/**
 * ADDRESS TOPIC: uses the admin client of Kafka 0.11 or 1.x. It prints the topic's overrides, replaces the topic with
 * TOPIC-new, and creates, lists and deletes an ACL on TOPIC-acl.
 */
class OldAdmin {
    public static void main(String[] args) throws Exception {
        String topic = args[1];
        try (AdminClient admin = AdminClient.create(Map.<String, Object>of("bootstrap.servers", args[0]))) {
            var resource = new ConfigResource(ConfigResource.Type.TOPIC, topic);
            for (ConfigEntry entry : admin.describeConfigs(List.of(resource)).all().get().get(resource).entries()) {
                if (!entry.isDefault()) {
                    System.out.println(entry.name() + "=" + entry.value());
                }
            }
            admin.createTopics(List.of(new NewTopic(topic + "-new", 2, (short) 1))).all().get();
            admin.deleteTopics(List.of(topic)).all().get();

            var entry = new AccessControlEntry("User:alice", "*", AclOperation.READ, AclPermissionType.ALLOW);
            var acl = new AclBinding(new Resource(ResourceType.TOPIC, topic + "-acl"), entry);
            admin.createAcls(List.of(acl)).all().get();
            while (!admin.describeAcls(acl.toFilter()).values().get().contains(acl)) {
                Thread.sleep(20);
            }
            for (AclBinding deleted : admin.deleteAcls(List.of(acl.toFilter())).all().get()) {
                System.out.println("deleted " + deleted.resource().name());
            }
        }
    }
}
