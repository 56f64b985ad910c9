package dev.redrive.test;

import com.fasterxml.jackson.databind.JsonNode;
import java.lang.reflect.Field;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.WakeupException;
import org.apache.kafka.common.header.Header;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/** Runs regular consumers, both to verify a topic's contents independently of Redrive and to form consumer groups. */
final class Consumers implements AutoCloseable {
    private final Properties connection;
    private final Map<String, Member> members = new ConcurrentHashMap<>();

    Consumers(Properties connection) {
        this.connection = connection;
    }

    void register(Map<String, Cluster.Verb> verbs) {
        verbs.put("readTopic", this::readTopic);
        verbs.put("startConsumer", this::startConsumer);
        verbs.put("stopConsumer", this::stopConsumer);
    }

    record ConsumedRecord(int partition, long offset, long timestamp, byte[] key, byte[] value, List<byte[][]> headers) {
        static ConsumedRecord of(ConsumerRecord<byte[], byte[]> record) {
            List<byte[][]> headers = new ArrayList<>();
            record.headers().forEach(header -> headers.add(new byte[][] {keyBytes(header), header.value()}));
            return new ConsumedRecord(record.partition(), record.offset(), record.timestamp(), record.key(), record.value(), headers);
        }

        /** Returns the raw key. {@code Header.key()} replaces invalid UTF-8 and discards the original bytes. */
        private static byte[] keyBytes(Header header) {
            try {
                Field field = header.getClass().getDeclaredField("keyBuffer");
                field.setAccessible(true);
                ByteBuffer buffer = (ByteBuffer) field.get(header);
                if (buffer == null) {
                    return header.key().getBytes(StandardCharsets.UTF_8);
                }
                byte[] key = new byte[buffer.remaining()];
                buffer.duplicate().get(key);
                return key;
            } catch (ReflectiveOperationException changed) {
                throw new IllegalStateException("this Kafka version has no keyBuffer field in its headers", changed);
            }
        }
    }

    /** Reads every record up to the current end offsets at the given {@code isolation} level. */
    private Object readTopic(JsonNode arguments) {
        String topic = Arguments.text(arguments, "topic");
        // Tests poll with this, so a consumer must be cheap. Closing one waits for its last fetch.
        Map<String, String> settings = Map.of(
            "isolation.level", Arguments.text(arguments, "isolation"), "enable.auto.commit", "false",
            "fetch.max.wait.ms", "20", "metric.reporters", "", "enable.metrics.push", "false");
        List<ConsumedRecord> records = new ArrayList<>();
        try (var consumer = consumer(settings)) {
            List<TopicPartition> partitions =
                consumer.partitionsFor(topic).stream().map(info -> new TopicPartition(topic, info.partition())).toList();
            consumer.assign(partitions);
            consumer.seekToBeginning(partitions);
            Map<TopicPartition, Long> ends = consumer.endOffsets(partitions);
            while (partitions.stream().anyMatch(partition -> consumer.position(partition) < ends.get(partition))) {
                for (var record : consumer.poll(Duration.ofMillis(200))) {
                    if (record.offset() < ends.get(new TopicPartition(topic, record.partition()))) {
                        records.add(ConsumedRecord.of(record));
                    }
                }
            }
        }
        return records;
    }

    private KafkaConsumer<byte[], byte[]> consumer(Map<String, String> settings) {
        return new KafkaConsumer<>(Arguments.properties(connection, settings), new ByteArrayDeserializer(), new ByteArrayDeserializer());
    }

    /**
     * A consumer group member that reads from the earliest offset and commits until it is stopped. {@code protocol} is
     * "consumer" or "classic". With {@code stuck}, it never commits.
     */
    private final class Member implements Runnable {
        private final KafkaConsumer<byte[], byte[]> consumer;
        private final Thread thread = new Thread(this, "consumer");
        private final boolean stuck;
        private volatile boolean stopped;
        private long count;

        Member(JsonNode arguments) {
            stuck = arguments.path("stuck").asBoolean();
            consumer = consumer(Map.of(
                "group.id", Arguments.text(arguments, "group"), "auto.offset.reset", "earliest",
                "group.protocol", Arguments.text(arguments, "protocol", "consumer"), "enable.auto.commit", "false"));
            consumer.subscribe(Arguments.texts(arguments, "topics"));
        }

        @Override
        public void run() {
            try (consumer) {
                while (!stopped) {
                    int polled = consumer.poll(Duration.ofMillis(200)).count();
                    // A stop can interrupt the commit after the broker has stored it.
                    count += polled;
                    if (polled > 0 && !stuck) {
                        consumer.commitSync();
                    }
                }
            } catch (WakeupException woken) {
                // A wakeup is the normal way to stop the consumer.
            }
        }

        long stop() throws InterruptedException {
            stopped = true;
            consumer.wakeup();
            thread.join();
            return count;
        }
    }

    private Object startConsumer(JsonNode arguments) {
        Member member = new Member(arguments);
        members.put(Arguments.text(arguments, "name"), member);
        member.thread.start();
        return null;
    }

    private Object stopConsumer(JsonNode arguments) throws Exception {
        return members.remove(Arguments.text(arguments, "name")).stop();
    }

    @Override
    public void close() {
        members.values().forEach(member -> {
            member.stopped = true;
            member.consumer.wakeup();
        });
    }
}
