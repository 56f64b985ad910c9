package dev.redrive.test;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.boot.kafka.autoconfigure.KafkaAutoConfiguration;
import org.springframework.context.annotation.Bean;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.listener.DeadLetterPublishingRecoverer;
import org.springframework.kafka.listener.DefaultErrorHandler;
import org.springframework.util.backoff.FixedBackOff;

/**
 * A member of a busy service, configured like {@link Recoverer}. tests/support/busy.rs describes its failures, and the files
 * that the settings {@code log} and {@code outage} name.
 */
@ImportAutoConfiguration(KafkaAutoConfiguration.class)
class Busy {
    private final Deployment deployment;

    Busy(Deployment deployment) {
        this.deployment = deployment;
    }

    static Class<?> configure(Map<String, String> properties) {
        Recoverer.configure(properties);
        return Busy.class;
    }

    @Bean
    DefaultErrorHandler errorHandler(KafkaTemplate<?, ?> template) {
        return new DefaultErrorHandler(new DeadLetterPublishingRecoverer(template), new FixedBackOff(0, 0));
    }

    @KafkaListener(topics = "${topic}", groupId = "${group}")
    void listen(ConsumerRecord<String, Order> record) throws IOException {
        if (!process(deployment, record, true)) {
            throw new IllegalStateException("the payment failed");
        }
    }

    static boolean isOutage(Deployment deployment) {
        return Files.exists(Path.of(deployment.get("outage")));
    }

    /** Logs the delivery, and returns whether it succeeded. */
    static boolean process(Deployment deployment, ConsumerRecord<String, Order> record, boolean inTime) throws IOException {
        Order order = record.value();
        boolean replayed = record.headers().lastHeader("redrive.attempt") != null;
        boolean payable = order.iban().equals("Valid") || (order.iban().equals("Flaky") && replayed);
        boolean succeeded = payable && inTime && !isOutage(deployment);

        String line = "{\"millis\":%s,\"id\":%s,\"partition\":%s,\"offset\":%s,\"replayed\":%s,\"succeeded\":%s}\n"
            .formatted(System.currentTimeMillis(), order.id(), record.partition(), record.offset(), replayed, succeeded);
        Files.writeString(Path.of(deployment.get("log")), line, StandardOpenOption.APPEND);
        return succeeded;
    }
}
