package dev.redrive.test;

import java.util.Map;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.boot.kafka.autoconfigure.KafkaAutoConfiguration;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.support.KafkaHeaders;
import org.springframework.messaging.handler.annotation.Header;

/** A JSON listener that sends a wrapper without a key. The serializer sets {@code __TypeId__} to the wrapper's class. */
@ImportAutoConfiguration(KafkaAutoConfiguration.class)
class Wrapping {
    public record Failure(String topic, Order event, String error) {}

    private final Deployment deployment;
    private final KafkaTemplate<String, Object> template;

    Wrapping(Deployment deployment, KafkaTemplate<String, Object> template) {
        this.deployment = deployment;
        this.template = template;
    }

    static Class<?> configure(Map<String, String> properties) {
        Recoverer.configure(properties);
        return Wrapping.class;
    }

    @KafkaListener(topics = "${topic}", groupId = "${group}")
    void listen(Order order, @Header(KafkaHeaders.RECEIVED_TOPIC) String topic) {
        try {
            deployment.charge(order);
        } catch (MissingIbanException failure) {
            template.send(deployment.get("deadLetterTopic"), new Failure(topic, order, failure.getMessage())).join();
        }
    }
}
