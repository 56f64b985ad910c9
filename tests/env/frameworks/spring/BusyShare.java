package dev.redrive.test;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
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
                // The calls of one poll are concurrent.
                long longestWait = 0;
                for (var record : consumer.poll(Duration.ofSeconds(1))) {
                    long wait = callsDownstream() ? Downstream.of(deployment).call() : 0;
                    longestWait = Math.max(longestWait, wait);
                    boolean inTime = wait <= Downstream.TIMEOUT_MILLIS;
                    boolean succeeded = Busy.process(deployment, record, inTime);
                    // Releasing what timed out would keep the downstream overloaded without any replay.
                    AcknowledgeType failure = inTime ? AcknowledgeType.RELEASE : AcknowledgeType.REJECT;
                    consumer.acknowledge(record, succeeded ? AcknowledgeType.ACCEPT : failure);
                }
                Thread.sleep(Math.min(longestWait, Downstream.TIMEOUT_MILLIS));
            }
        } catch (InterruptedException interrupted) {
            Thread.currentThread().interrupt();
        } catch (IOException failure) {
            throw new UncheckedIOException(failure);
        }
    }

    /** The orders that piled up while the members started would overload it before the test begins. */
    private boolean callsDownstream() {
        return Files.exists(Path.of(deployment.get("started"))) && !Busy.isOutage(deployment);
    }

    @Override
    public void close() throws InterruptedException {
        stopping = true;
        thread.join();
    }
}
