package dev.redrive.test;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.Reader;
import java.lang.ProcessBuilder.Redirect;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Properties;
import kafka.server.KafkaConfig;
import kafka.server.KafkaRaftServer;
import kafka.tools.StorageTool;
import org.apache.kafka.common.utils.Time;

/**
 * Runs one Kafka node: {@code Broker PROPERTIES SHARE_VERSION [CLUSTER_ID]}. SHARE_VERSION is "none" for a Kafka version that
 * has no such feature.
 *
 * <p>The node formats its log directory if necessary and prints "ready" once clients can connect. The line "stop" on stdin shuts
 * it down cleanly. If stdin closes, it halts immediately, so it never outlives the tests that started it.
 */
final class Broker {
    /** All nodes of a cluster must be formatted with the same ID. */
    private static final String DEFAULT_CLUSTER_ID = "MkU3OEVBNTcwNTJENDM2Qk";

    private Broker() {}

    public static void main(String[] arguments) throws IOException, InterruptedException {
        Path file = Path.of(arguments[0]);
        Properties properties = new Properties();
        try (Reader reader = Files.newBufferedReader(file)) {
            properties.load(reader);
        }
        if (!Files.exists(Path.of(properties.getProperty("log.dirs"), "meta.properties"))) {
            format(file, arguments[1], arguments.length > 2 ? arguments[2] : DEFAULT_CLUSTER_ID);
        }
        KafkaRaftServer server = new KafkaRaftServer(KafkaConfig.fromProps(properties, false), Time.SYSTEM);
        watchStdin(server);
        server.startup();
        System.out.println("ready");
        server.awaitShutdown();
        Runtime.getRuntime().halt(0);
    }

    private static void format(Path file, String shareVersion, String clusterId) throws IOException, InterruptedException {
        List<String> command = new ArrayList<>(List.of("format", "--cluster-id", clusterId, "--config", file.toString()));
        int status;
        if (shareVersion.equals("none")) {
            // Older versions of the tool always end their process.
            command.addAll(0, List.of("java", "-XX:TieredStopAtLevel=1", "-cp", System.getProperty("java.class.path"), "kafka.tools.StorageTool"));
            status = new ProcessBuilder(command).redirectOutput(Redirect.INHERIT).redirectError(Redirect.INHERIT).start().waitFor();
        } else {
            command.addAll(List.of("--feature", "share.version=" + shareVersion));
            status = StorageTool.execute(command.toArray(String[]::new), System.err);
        }
        if (status != 0) {
            System.err.println("failed to format the log directory");
            Runtime.getRuntime().halt(status);
        }
    }

    private static void watchStdin(KafkaRaftServer server) {
        Thread listener = new Thread(() -> {
            try (var lines = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8))) {
                for (String line = lines.readLine(); line != null; line = lines.readLine()) {
                    if (line.equals("stop")) {
                        server.shutdown();
                    }
                }
            } catch (IOException closed) {
                // A read error is treated like end of input.
            }
            Runtime.getRuntime().halt(1);
        }, "stdin");
        listener.setDaemon(true);
        listener.start();
    }
}
