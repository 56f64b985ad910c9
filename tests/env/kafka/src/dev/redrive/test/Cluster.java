package dev.redrive.test;

import com.fasterxml.jackson.databind.JsonNode;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.clients.admin.Admin;

/** Holds the clients of one Kafka cluster and dispatches requests to them. */
final class Cluster implements AutoCloseable {
    /** Handles one kind of request. */
    interface Verb {
        Object run(JsonNode arguments) throws Exception;
    }

    private final Map<String, Verb> verbs = new HashMap<>();
    private final Admin admin;
    private final Producers producers;
    private final ShareConsumers shareConsumers;
    private final Consumers consumers;

    Cluster(String bootstrap) {
        Properties connection = new Properties();
        connection.put("bootstrap.servers", bootstrap);
        // Reconnect quickly to a restarted broker, so that tests do not time out.
        connection.put("reconnect.backoff.max.ms", "500");
        admin = Admin.create(connection);
        producers = new Producers(connection);
        shareConsumers = new ShareConsumers(connection);
        consumers = new Consumers(connection);
        producers.register(verbs);
        shareConsumers.register(verbs);
        consumers.register(verbs);
        new Topics(admin).register(verbs);
        new Configs(admin).register(verbs);
        new Groups(admin).register(verbs);
        new Acls(admin).register(verbs);
        verbs.put("snapshot", new Snapshot(admin));
    }

    Object run(String name, JsonNode arguments) throws Exception {
        Verb verb = verbs.get(name);
        if (verb == null) {
            throw new IllegalArgumentException("unknown verb " + name);
        }
        return verb.run(arguments);
    }

    @Override
    public void close() {
        shareConsumers.close();
        consumers.close();
        producers.close();
        admin.close(Duration.ofSeconds(1));
    }
}
