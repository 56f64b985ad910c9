package dev.redrive.test;

import java.util.Map;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.boot.kafka.autoconfigure.KafkaAutoConfiguration;
import org.springframework.context.annotation.Bean;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.listener.DeadLetterPublishingRecoverer;
import org.springframework.kafka.listener.DefaultErrorHandler;
import org.springframework.kafka.support.serializer.JacksonJsonDeserializer;
import org.springframework.kafka.support.serializer.JacksonJsonSerializer;
import org.springframework.util.backoff.FixedBackOff;

/** A JSON listener whose recoverer serializes the parsed order again, and writes it to TOPIC-dlt. */
@ImportAutoConfiguration(KafkaAutoConfiguration.class)
class Recoverer {
    private final Deployment deployment;

    Recoverer(Deployment deployment) {
        this.deployment = deployment;
    }

    static Class<?> configure(Map<String, String> properties) {
        properties.putAll(Map.of(
            "spring.kafka.consumer.key-deserializer", StringDeserializer.class.getName(),
            "spring.kafka.consumer.value-deserializer", JacksonJsonDeserializer.class.getName(),
            "spring.kafka.consumer.properties.spring.json.value.default.type", Order.class.getName(),
            "spring.kafka.producer.key-serializer", StringSerializer.class.getName(),
            "spring.kafka.producer.value-serializer", JacksonJsonSerializer.class.getName()));
        return Recoverer.class;
    }

    /** It does not retry, because the default ten attempts take five seconds for each failure. */
    @Bean
    DefaultErrorHandler errorHandler(KafkaTemplate<?, ?> template) {
        return new DefaultErrorHandler(new DeadLetterPublishingRecoverer(template), new FixedBackOff(0, 0));
    }

    @KafkaListener(topics = "#{'${topic}'.split(',')}", groupId = "${group}")
    void listen(Order order) {
        deployment.charge(order);
    }
}
