package dev.redrive.test;

import java.util.Map;
import java.util.function.Consumer;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.annotation.Bean;

/** A Spring Cloud Stream function whose Kafka binder writes the dead letters. */
@EnableAutoConfiguration
class CloudStream {
    static Class<?> configure(Map<String, String> properties, Deployment deployment) {
        String binding = "spring.cloud.stream.bindings.orders-in-0.";
        String consumer = "spring.cloud.stream.kafka.bindings.orders-in-0.consumer.";
        properties.putAll(Map.of(
            "spring.cloud.function.definition", "orders",
            binding + "destination", deployment.get("topic"),
            binding + "group", deployment.get("group"),
            binding + "consumer.backOffInitialInterval", "10",
            consumer + "enableDlq", "true",
            consumer + "dlqName", deployment.get("deadLetterTopic")));
        return CloudStream.class;
    }

    @Bean
    Consumer<Order> orders(Deployment deployment) {
        return deployment::charge;
    }
}
