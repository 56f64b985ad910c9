package dev.redrive.test;

import java.util.Map;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.boot.kafka.autoconfigure.KafkaAutoConfiguration;
import org.springframework.kafka.annotation.BackOff;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.annotation.RetryableTopic;
import org.springframework.kafka.support.KafkaHeaders;
import org.springframework.messaging.handler.annotation.Header;

/** A failed order passes through TOPIC-retry-300 and TOPIC-retry-600 before it reaches TOPIC-dlt. */
@ImportAutoConfiguration(KafkaAutoConfiguration.class)
class RetryTopics {
    private final Deployment deployment;

    RetryTopics(Deployment deployment) {
        this.deployment = deployment;
    }

    /** With the setting {@code oneGroup}, the listener names no group, so the application's own group reads every topic. */
    static Class<?> configure(Map<String, String> properties, Deployment deployment) {
        boolean oneGroup = Boolean.parseBoolean(deployment.get("oneGroup", "false"));
        properties.put("spring.kafka.consumer.group-id", deployment.get("group"));
        properties.put("listenerGroup", oneGroup ? "" : deployment.get("group"));
        properties.put("retrySuffix", deployment.get("retrySuffix", "-retry"));
        properties.put("dltSuffix", deployment.get("dltSuffix", "-dlt"));
        Recoverer.configure(properties);
        // A partition that is paused for a backoff resumes only between two polls.
        properties.put("spring.kafka.listener.poll-timeout", "300ms");
        return RetryTopics.class;
    }

    @RetryableTopic(
        attempts = "3",
        backOff = @BackOff(delay = 300, multiplier = 2),
        retryTopicSuffix = "${retrySuffix}",
        dltTopicSuffix = "${dltSuffix}")
    @KafkaListener(topics = "${topic}", groupId = "${listenerGroup}")
    void listen(Order order, @Header(KafkaHeaders.RECEIVED_TOPIC) String topic) throws InterruptedException {
        if (!topic.equals(deployment.get("topic"))) {
            deployment.waitWhileHeld();
        }
        deployment.charge(order);
    }
}
