package dev.redrive.test;

import java.nio.file.Files;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.boot.kafka.autoconfigure.KafkaAutoConfiguration;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.core.KafkaTemplate;
import tools.jackson.databind.json.JsonMapper;

/**
 * A listener that writes its own dead letters, without any headers. The setting {@code addsField} changes their
 * value. A record that is not an order takes 100 ms until the fix, which lets a test build up lag.
 */
@ImportAutoConfiguration(KafkaAutoConfiguration.class)
class Handwritten {
    private final Deployment deployment;
    private final KafkaTemplate<String, String> template;

    Handwritten(Deployment deployment, KafkaTemplate<String, String> template) {
        this.deployment = deployment;
        this.template = template;
    }

    static Class<?> configure(Map<String, String> properties) {
        // Cloud Stream is on the class path, and changes the defaults to byte arrays.
        for (String part : new String[] {"key", "value"}) {
            properties.put("spring.kafka.consumer." + part + "-deserializer", StringDeserializer.class.getName());
            properties.put("spring.kafka.producer." + part + "-serializer", StringSerializer.class.getName());
        }
        properties.put("spring.kafka.listener.ack-mode", "record");
        return Handwritten.class;
    }

    @KafkaListener(topics = "#{'${topic}'.split(',')}", groupId = "${group}")
    void listen(ConsumerRecord<String, String> record) throws InterruptedException {
        if (!record.value().startsWith("{")) {
            if (!Files.exists(deployment.file("fixed"))) {
                Thread.sleep(100);
            }
            return;
        }
        try {
            deployment.charge(JsonMapper.shared().readValue(record.value(), Order.class));
        } catch (MissingIbanException failure) {
            String value = record.value();
            if (Boolean.parseBoolean(deployment.get("addsField", "false"))) {
                value = "{\"failed%d\":true,%s".formatted(System.nanoTime(), value.substring(1));
            }
            template.send(deployment.get("deadLetterTopic"), record.key(), value).join();
        }
    }
}
