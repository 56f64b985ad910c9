package dev.redrive.test;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.Deserializer;
import org.apache.kafka.common.serialization.StringDeserializer;

/** A plain share consumer that releases what fails. It uses nothing of Spring, but shares {@link Busy}'s logic and JVM. */
final class BusyShare implements AutoCloseable {
    private final Deployment deployment;
    private final Thread thread = new Thread(this::consume, "share consumer");
    private volatile boolean stopping;

    BusyShare(Deployment deployment) {
        this.deployment = deployment;
        thread.start();
    }

    private void consume() {
        Map<String, Object> settings = Map.of(
            "bootstrap.servers", deployment.get("bootstrap"),
            "group.id", deployment.get("group"),
            "share.acknowledgement.mode", "explicit");
        Deserializer<Order> orders = (topic, value) -> Order.parse(new String(value, StandardCharsets.UTF_8));

        try (var consumer = new KafkaShareConsumer<>(settings, new StringDeserializer(), orders)) {
            consumer.subscribe(List.of(deployment.get("topic")));
            while (!stopping) {
                for (var record : consumer.poll(Duration.ofSeconds(1))) {
                    boolean succeeded = Busy.process(deployment, record);
                    consumer.acknowledge(record, succeeded ? AcknowledgeType.ACCEPT : AcknowledgeType.RELEASE);
                }
            }
        } catch (IOException failure) {
            throw new UncheckedIOException(failure);
        }
    }

    @Override
    public void close() throws InterruptedException {
        stopping = true;
        thread.join();
    }
}
