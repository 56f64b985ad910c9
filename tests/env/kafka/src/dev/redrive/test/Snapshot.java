package dev.redrive.test;

import com.fasterxml.jackson.databind.JsonNode;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.GroupListing;
import org.apache.kafka.clients.admin.ListConfigResourcesOptions;
import org.apache.kafka.common.GroupType;
import org.apache.kafka.common.config.ConfigResource;

/**
 * Captures a cluster's topics, groups and configs, so that a test can check that nothing changed. {@code about} restricts the
 * snapshot to names that contain it, because other tests modify their own resources concurrently.
 */
final class Snapshot implements Cluster.Verb {
    private final Admin admin;

    Snapshot(Admin admin) {
        this.admin = admin;
    }

    record Topic(Topics.View topic, Map<String, String> configs, Map<Integer, Topics.Ends> offsets) {}

    record Group(String kind, String state, List<?> offsets) {}

    record State(Map<String, Topic> topics, Map<String, Group> groups, Map<String, Map<String, String>> groupConfigs) {}

    @Override
    public Object run(JsonNode arguments) throws Exception {
        String nameFilter = Arguments.text(arguments, "about", "");
        return new State(topics(nameFilter), groups(nameFilter), groupConfigs(nameFilter));
    }

    private Map<String, Topic> topics(String nameFilter) throws Exception {
        List<String> names = admin.listTopics().names().get().stream().filter(name -> name.contains(nameFilter)).toList();
        var descriptions = admin.describeTopics(names).allTopicNames().get();
        var configs = configs(ConfigResource.Type.TOPIC, names);
        var ends = Topics.ends(admin, names);
        Map<String, Topic> topics = new TreeMap<>();
        for (String name : names) {
            Map<Integer, Topics.Ends> offsets = new TreeMap<>();
            ends.forEach((partition, partitionEnds) -> {
                if (partition.topic().equals(name)) {
                    offsets.put(partition.partition(), partitionEnds);
                }
            });
            topics.put(name, new Topic(Topics.view(descriptions.get(name)), configs.get(name), offsets));
        }
        return topics;
    }

    private Map<String, Group> groups(String nameFilter) throws Exception {
        Map<String, Group> groups = new TreeMap<>();
        for (GroupListing group : admin.listGroups().all().get()) {
            if (group.groupId().contains(nameFilter)) {
                groups.put(group.groupId(), view(group));
            }
        }
        return groups;
    }

    private Group view(GroupListing group) throws Exception {
        GroupType type = group.type().orElse(GroupType.UNKNOWN);
        List<?> offsets = type == GroupType.SHARE
            ? Groups.shareOffsets(admin, group.groupId()) : Groups.consumerOffsets(admin, group.groupId());
        return new Group(type.toString(), group.groupState().map(Object::toString).orElse(""), offsets);
    }

    /** Includes groups that do not exist, because a group config can be set without a group. */
    private Map<String, Map<String, String>> groupConfigs(String nameFilter) throws Exception {
        List<String> names = new ArrayList<>();
        admin.listConfigResources(Set.of(ConfigResource.Type.GROUP), new ListConfigResourcesOptions())
            .all().get().forEach(resource -> names.add(resource.name()));
        return configs(ConfigResource.Type.GROUP, names.stream().filter(name -> name.contains(nameFilter)).toList());
    }

    private Map<String, Map<String, String>> configs(ConfigResource.Type type, List<String> names) throws Exception {
        Map<String, Map<String, String>> configs = new TreeMap<>();
        List<ConfigResource> resources = names.stream().map(name -> new ConfigResource(type, name)).toList();
        admin.describeConfigs(resources).all().get().forEach(
            (resource, config) -> configs.put(resource.name(), Configs.overrides(config)));
        return configs;
    }
}
