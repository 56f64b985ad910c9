package dev.redrive.test;

import jakarta.enterprise.context.ApplicationScoped;
import jakarta.enterprise.inject.se.SeContainerInitializer;
import java.util.Map;
import java.util.concurrent.CompletionStage;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.eclipse.microprofile.config.ConfigProvider;
import org.eclipse.microprofile.reactive.messaging.Incoming;
import org.eclipse.microprofile.reactive.messaging.Message;

/**
 * Runs SmallRye Reactive Messaging on Weld SE. Its configuration is global, so it serves only one deployment. The setting
 * {@code commitMillis} is the commit interval.
 */
final class Main {
    private static Deployment deployment;

    private Main() {}

    public static void main(String[] arguments) {
        Host.serve(arguments, Main::start);
    }

    private static AutoCloseable start(Deployment first) {
        if (deployment != null) {
            throw new IllegalStateException("SmallRye serves only one deployment");
        }
        deployment = first;
        Map<String, String> channel = Map.of(
            "connector", "smallrye-kafka",
            "bootstrap.servers", deployment.get("bootstrap"),
            "topic", deployment.get("topic"),
            "group.id", deployment.get("group"),
            "auto.offset.reset", "earliest",
            "auto.commit.interval.ms", deployment.get("commitMillis", "5000"),
            "value.deserializer", StringDeserializer.class.getName(),
            "failure-strategy", "dead-letter-queue",
            "dead-letter-queue.topic", deployment.get("deadLetterTopic"),
            "tracing-enabled", "false");
        channel.forEach((name, value) -> System.setProperty("mp.messaging.incoming.orders." + name, value));
        // The CDI extensions start in any order, and one of them expects the configuration to exist already.
        ConfigProvider.getConfig();
        return SeContainerInitializer.newInstance().addBeanClasses(Listener.class).initialize();
    }

    @ApplicationScoped
    public static class Listener {
        /** Weld would hide a thrown exception behind wrappers, which Quarkus does not do. */
        @Incoming("orders")
        public CompletionStage<Void> listen(Message<String> message) {
            try {
                deployment.charge(Order.parse(message.getPayload()));
                return message.ack();
            } catch (RuntimeException failure) {
                return message.nack(failure);
            }
        }
    }
}
