package dev.redrive.test;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import org.apache.kafka.common.protocol.Errors;

/**
 * Runs all of the tests' Kafka clients in one process, because starting a JVM for each would take seconds.
 *
 * <p>Each line on stdin is a request, such as {@code {"id": 1, "verb": "createTopic", "bootstrap": "127.0.0.1:9092", ...}}. Its
 * response on stdout is {@code {"id": 1, "ok": ...}} or {@code {"id": 1, "error": "TOPIC_ALREADY_EXISTS", "message": "..."}}.
 * Responses are written in order of completion, and bytes are base64-encoded. If stdin closes, the process halts immediately
 * without leaving any group.
 */
final class Clients {
    static final ObjectMapper JSON = new ObjectMapper();

    private final PrintStream stdout = new PrintStream(System.out, false, StandardCharsets.UTF_8);
    private final ExecutorService threads = Executors.newCachedThreadPool();
    private final Map<String, Cluster> clusters = new ConcurrentHashMap<>();

    private Clients() {}

    public static void main(String[] arguments) throws IOException {
        new Clients().serve();
        Runtime.getRuntime().halt(0);
    }

    private void serve() throws IOException {
        var lines = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = lines.readLine(); line != null; line = lines.readLine()) {
            JsonNode request = JSON.readTree(line);
            threads.execute(() -> handle(request));
        }
    }

    private void handle(JsonNode request) {
        Map<String, Object> response = new LinkedHashMap<>();
        response.put("id", request.get("id"));
        try {
            response.put("ok", run(request));
        } catch (Throwable failure) {
            Throwable cause = unwrap(failure);
            response.put("error", errorName(cause));
            response.put("message", String.valueOf(cause.getMessage()));
        }
        try {
            write(JSON.writeValueAsString(response));
        } catch (IOException unwritable) {
            throw new IllegalStateException("failed to serialize the response", unwritable);
        }
    }

    private synchronized void write(String line) {
        stdout.println(line);
        stdout.flush();
    }

    private Object run(JsonNode request) throws Exception {
        String bootstrap = request.get("bootstrap").textValue();
        String verb = request.get("verb").textValue();
        if (verb.equals("forget")) {
            Cluster cluster = clusters.remove(bootstrap);
            if (cluster != null) {
                cluster.close();
            }
            return null;
        }
        if (verb.startsWith("stop") && !clusters.containsKey(bootstrap)) {
            // The cluster's clients have already been closed.
            return null;
        }
        return clusters.computeIfAbsent(bootstrap, Cluster::new).run(verb, request);
    }

    private static Throwable unwrap(Throwable failure) {
        Throwable cause = failure;
        while ((cause instanceof ExecutionException || cause instanceof CompletionException) && cause.getCause() != null) {
            cause = cause.getCause();
        }
        return cause;
    }

    /** Returns the name of Kafka's error code, or the exception's class name for a client-side failure. */
    static String errorName(Throwable failure) {
        Errors error = Errors.forException(failure);
        return error == Errors.UNKNOWN_SERVER_ERROR ? failure.getClass().getSimpleName() : error.name();
    }
}
