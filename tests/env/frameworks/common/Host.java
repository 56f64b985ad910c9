package dev.redrive.test;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;

/**
 * Runs any number of deployments of one framework's application in one JVM: {@code java dev.redrive.test.Main FOLDER}.
 *
 * <p>Files in FOLDER control it, so that tests and shell scripts can use it alike:
 * <pre>
 * NAME.properties   The deployment runs while this file exists. Move it into place once it is complete.
 * NAME.fixed        While it exists, orders without an IBAN succeed.
 * NAME.held         While it exists, the listeners of retry topics wait.
 * NAME.processed    The application appends the ID of each order that succeeded.
 * </pre>
 */
final class Host {
    static final long POLL_MILLIS = 100;
    private static final String SUFFIX = ".properties";

    interface Framework {
        AutoCloseable start(Deployment deployment) throws Exception;
    }

    private Host() {}

    static void serve(String[] arguments, Framework framework) {
        try {
            watch(Path.of(arguments[0]), framework);
        } catch (Throwable failure) {
            failure.printStackTrace();
            // The framework's threads would keep a broken process alive.
            Runtime.getRuntime().halt(1);
        }
    }

    private static void watch(Path folder, Framework framework) throws Exception {
        Map<String, AutoCloseable> running = new HashMap<>();
        while (true) {
            List<String> names = deploymentNames(folder);
            for (String name : List.copyOf(running.keySet())) {
                if (!names.contains(name)) {
                    stopInBackground(running.remove(name));
                }
            }
            for (String name : names) {
                if (!running.containsKey(name)) {
                    running.put(name, framework.start(new Deployment(folder, name)));
                    System.out.println("started " + name);
                }
            }
            Thread.sleep(POLL_MILLIS);
        }
    }

    private static List<String> deploymentNames(Path folder) throws IOException {
        try (Stream<Path> files = Files.list(folder)) {
            return files.map(file -> file.getFileName().toString())
                .filter(file -> file.endsWith(SUFFIX))
                .map(file -> file.substring(0, file.length() - SUFFIX.length()))
                .toList();
        }
    }

    /** A deployment whose broker is gone takes long to stop, which must not delay the others. */
    private static void stopInBackground(AutoCloseable deployment) {
        new Thread(() -> {
            try {
                deployment.close();
            } catch (Exception failure) {
                failure.printStackTrace();
            }
        }, "stop").start();
    }
}
