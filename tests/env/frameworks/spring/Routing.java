package dev.redrive.test;

import java.util.Map;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.boot.kafka.autoconfigure.KafkaAutoConfiguration;
import org.springframework.kafka.annotation.BackOff;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.annotation.RetryableTopic;
import org.springframework.kafka.retrytopic.ExceptionBasedDltDestination;
import org.springframework.messaging.handler.annotation.Header;

/** An order first fails into TOPIC-dlt. Its first two replays throw another exception, which is routed to TOPIC-fatal-dlt. */
@ImportAutoConfiguration(KafkaAutoConfiguration.class)
class Routing {
    private final Deployment deployment;

    Routing(Deployment deployment) {
        this.deployment = deployment;
    }

    static Class<?> configure(Map<String, String> properties, Deployment deployment) {
        RetryTopics.configure(properties, deployment);
        return Routing.class;
    }

    @RetryableTopic(
        attempts = "2",
        backOff = @BackOff(delay = 300),
        exceptionBasedDltRouting = @ExceptionBasedDltDestination(suffix = "-fatal", exceptions = ArithmeticException.class))
    @KafkaListener(topics = "${topic}", groupId = "${group}")
    void listen(Order order, @Header(name = "redrive.attempt", required = false) String attempt) {
        try {
            deployment.charge(order);
        } catch (MissingIbanException failure) {
            throw "1".equals(attempt) || "2".equals(attempt) ? new ArithmeticException() : failure;
        }
    }
}
