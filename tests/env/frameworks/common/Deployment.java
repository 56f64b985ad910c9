package dev.redrive.test;

import java.io.IOException;
import java.io.Reader;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.Objects;
import java.util.Properties;

/**
 * The settings and business logic of one running application. Every deployment has the settings {@code bootstrap},
 * {@code topic}, {@code group} and {@code deadLetterTopic}.
 */
final class Deployment {
    private final Path folder;
    private final String name;
    private final Properties settings = new Properties();

    Deployment(Path folder, String name) throws IOException {
        this.folder = folder;
        this.name = name;
        try (Reader reader = Files.newBufferedReader(file("properties"))) {
            settings.load(reader);
        }
    }

    Path file(String extension) {
        return folder.resolve(name + "." + extension);
    }

    String get(String setting) {
        return Objects.requireNonNull(settings.getProperty(setting), () -> name + " lacks the setting " + setting);
    }

    String get(String setting, String defaultValue) {
        return settings.getProperty(setting, defaultValue);
    }

    synchronized void charge(Order order) {
        if (order.iban() == null && !Files.exists(file("fixed"))) {
            throw new MissingIbanException(order.customer());
        }
        try {
            Files.writeString(file("processed"), order.id() + "\n", StandardOpenOption.CREATE, StandardOpenOption.APPEND);
        } catch (IOException failure) {
            throw new UncheckedIOException(failure);
        }
    }

    void waitWhileHeld() throws InterruptedException {
        while (Files.exists(file("held"))) {
            Thread.sleep(Host.POLL_MILLIS);
        }
    }
}
