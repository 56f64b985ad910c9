package dev.redrive.test;

import com.fasterxml.jackson.databind.JsonNode;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.ListOffsetsOptions;
import org.apache.kafka.clients.admin.ListTopicsOptions;
import org.apache.kafka.clients.admin.NewPartitionReassignment;
import org.apache.kafka.clients.admin.NewPartitions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.admin.RecordsToDelete;
import org.apache.kafka.clients.admin.TopicDescription;
import org.apache.kafka.common.IsolationLevel;
import org.apache.kafka.common.TopicPartition;

/** Manages topics, lists their offsets and deletes records. */
final class Topics {
    private final Admin admin;

    Topics(Admin admin) {
        this.admin = admin;
    }

    void register(Map<String, Cluster.Verb> verbs) {
        verbs.put("createTopic", this::create);
        verbs.put("describeTopic", arguments -> describe(admin, Arguments.text(arguments, "topic")));
        verbs.put("deleteTopic", this::delete);
        verbs.put("growPartitions", this::grow);
        verbs.put("reassign", this::reassign);
        verbs.put("underReplicated", this::underReplicated);
        verbs.put("offsets", this::offsets);
        verbs.put("deleteRecords", this::deleteRecords);
    }

    /** {@code replicas} lists each partition's brokers, leader first. It replaces {@code partitions} and {@code replicationFactor}. */
    private Object create(JsonNode arguments) throws Exception {
        NewTopic topic = newTopic(Arguments.text(arguments, "topic"), arguments);
        topic.configs(Arguments.map(arguments, "configs"));
        var created = admin.createTopics(List.of(topic));
        created.all().get();
        return created.topicId(topic.name()).get().toString();
    }

    private static NewTopic newTopic(String name, JsonNode arguments) {
        if (Arguments.has(arguments, "replicas")) {
            Map<Integer, List<Integer>> replicas = new HashMap<>();
            arguments.get("replicas").forEach(brokers -> replicas.put(replicas.size(), Arguments.numbers(brokers)));
            return new NewTopic(name, replicas);
        }
        return new NewTopic(
            name,
            Optional.ofNullable(arguments.get("partitions")).map(JsonNode::asInt),
            Optional.ofNullable(arguments.get("replicationFactor")).map(factor -> (short) factor.asInt()));
    }

    /** Starts reassigning a partition to the given brokers. Poll describeTopic to see when it has moved. */
    private Object reassign(JsonNode arguments) throws Exception {
        var replicas = Optional.of(new NewPartitionReassignment(Arguments.numbers(arguments.get("replicas"))));
        admin.alterPartitionReassignments(Map.of(Arguments.partition(arguments), replicas)).all().get();
        return null;
    }

    /** Counts the partitions that have a replica out of sync, including those of internal topics. */
    private Object underReplicated(JsonNode arguments) throws Exception {
        var names = admin.listTopics(new ListTopicsOptions().listInternal(true)).names().get();
        return admin.describeTopics(names).allTopicNames().get().values().stream()
                .flatMap(topic -> topic.partitions().stream())
                .filter(partition -> partition.isr().size() < partition.replicas().size())
                .count();
    }

    static Object describe(Admin admin, String topic) throws Exception {
        return view(admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic));
    }

    /** A topic as it appears in responses. */
    record View(String id, int partitions, int replicationFactor, Map<Integer, Integer> leaders) {}

    static View view(TopicDescription topic) {
        Map<Integer, Integer> leaders = new TreeMap<>();
        topic.partitions().forEach(p -> leaders.put(p.partition(), p.leader() == null ? null : p.leader().id()));
        int replicas = topic.partitions().get(0).replicas().size();
        return new View(topic.topicId().toString(), topic.partitions().size(), replicas, leaders);
    }

    private Object delete(JsonNode arguments) throws Exception {
        admin.deleteTopics(List.of(Arguments.text(arguments, "topic"))).all().get();
        return null;
    }

    private Object grow(JsonNode arguments) throws Exception {
        NewPartitions partitions = NewPartitions.increaseTo(arguments.get("partitions").asInt());
        admin.createPartitions(Map.of(Arguments.text(arguments, "topic"), partitions)).all().get();
        return null;
    }

    /** A partition's log start offset, end offset and last stable offset. */
    record Ends(long start, long end, long stable) {}

    private Object offsets(JsonNode arguments) throws Exception {
        String topic = Arguments.text(arguments, "topic");
        Map<Integer, Ends> byPartition = new TreeMap<>();
        ends(admin, List.of(topic)).forEach((partition, ends) -> byPartition.put(partition.partition(), ends));
        return byPartition;
    }

    static Map<TopicPartition, Ends> ends(Admin admin, List<String> topics) throws Exception {
        Map<TopicPartition, OffsetSpec> earliest = new HashMap<>();
        Map<TopicPartition, OffsetSpec> latest = new HashMap<>();
        admin.describeTopics(topics).allTopicNames().get().forEach((name, topic) -> topic.partitions().forEach(p -> {
            earliest.put(new TopicPartition(name, p.partition()), OffsetSpec.earliest());
            latest.put(new TopicPartition(name, p.partition()), OffsetSpec.latest());
        }));
        var starts = admin.listOffsets(earliest).all();
        var ends = admin.listOffsets(latest).all();
        var stable = admin.listOffsets(latest, new ListOffsetsOptions(IsolationLevel.READ_COMMITTED)).all();
        Map<TopicPartition, Ends> result = new HashMap<>();
        for (TopicPartition p : latest.keySet()) {
            result.put(p, new Ends(starts.get().get(p).offset(), ends.get().get(p).offset(), stable.get().get(p).offset()));
        }
        return result;
    }

    private Object deleteRecords(JsonNode arguments) throws Exception {
        var before = RecordsToDelete.beforeOffset(arguments.get("before").asLong());
        admin.deleteRecords(Map.of(Arguments.partition(arguments), before)).all().get();
        return null;
    }
}
