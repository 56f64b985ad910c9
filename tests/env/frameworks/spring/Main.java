package dev.redrive.test;

import java.util.HashMap;
import java.util.Map;
import org.springframework.boot.SpringApplication;

/**
 * Runs a Spring Boot application for each deployment. The setting {@code style} selects its error handling, which is
 * "recoverer" by default, and {@code protocol} is the consumers' group.protocol.
 */
final class Main {
    private Main() {}

    public static void main(String[] arguments) {
        Host.serve(arguments, Main::start);
    }

    private static AutoCloseable start(Deployment deployment) {
        if (deployment.get("style", "").equals("busyShare")) {
            return new BusyShare(deployment);
        }
        Map<String, String> properties = new HashMap<>(Map.of(
            "topic", deployment.get("topic"),
            "group", deployment.get("group"),
            "spring.main.banner-mode", "off",
            "spring.kafka.bootstrap-servers", deployment.get("bootstrap"),
            "spring.kafka.consumer.auto-offset-reset", "earliest",
            "spring.kafka.consumer.properties.group.protocol", deployment.get("protocol", "classic")));
        Class<?> configuration = switch (deployment.get("style", "recoverer")) {
            case "recoverer" -> Recoverer.configure(properties);
            case "busy" -> Busy.configure(properties);
            case "skipping" -> Skipping.configure(properties);
            case "retryTopics" -> RetryTopics.configure(properties, deployment);
            case "cloudStream" -> CloudStream.configure(properties, deployment);
            case "routing" -> Routing.configure(properties, deployment);
            case "handwritten" -> Handwritten.configure(properties);
            case "wrapping" -> Wrapping.configure(properties);
            default -> throw new IllegalArgumentException("unknown style " + deployment.get("style"));
        };
        SpringApplication application = new SpringApplication(configuration);
        application.addInitializers(context -> context.getBeanFactory().registerSingleton("deployment", deployment));
        // Cloud Stream overrides default properties, but not command-line arguments.
        return application.run(properties.entrySet().stream().map(property -> "--" + property).toArray(String[]::new));
    }
}
