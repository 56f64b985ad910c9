package dev.redrive.test;

import java.util.Map;
import java.util.function.Consumer;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.annotation.Bean;

/** A Spring Cloud Stream function whose Kafka binder writes the dead letters. With {@code nativeDecoding}, it serializes them again. */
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
        if (Boolean.parseBoolean(deployment.get("nativeDecoding", "false"))) {
            String serializers = "org.springframework.kafka.support.serializer.";
            properties.putAll(Map.of(
                binding + "consumer.useNativeDecoding", "true",
                consumer + "configuration.key.deserializer", "org.apache.kafka.common.serialization.StringDeserializer",
                consumer + "configuration.value.deserializer", serializers + "JacksonJsonDeserializer",
                consumer + "configuration.spring.json.value.default.type", Order.class.getName(),
                consumer + "dlqProducerProperties.configuration.key.serializer", "org.apache.kafka.common.serialization.StringSerializer",
                consumer + "dlqProducerProperties.configuration.value.serializer", serializers + "JacksonJsonSerializer"));
        }
        return CloudStream.class;
    }

    @Bean
    Consumer<Order> orders(Deployment deployment) {
        return deployment::charge;
    }
}
