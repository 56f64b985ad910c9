package dev.redrive.test;

import com.fasterxml.jackson.databind.JsonNode;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.common.TopicPartition;

/** Reads request arguments. A null argument counts as absent. */
final class Arguments {
    private Arguments() {}

    static boolean has(JsonNode node, String name) {
        return node.hasNonNull(name);
    }

    static String text(JsonNode node, String name) {
        if (!has(node, name)) {
            throw new IllegalArgumentException("missing argument " + name + " in " + node);
        }
        return node.get(name).textValue();
    }

    static String text(JsonNode node, String name, String defaultValue) {
        return has(node, name) ? node.get(name).textValue() : defaultValue;
    }

    static byte[] bytes(JsonNode node) {
        try {
            return node == null || node.isNull() ? null : node.binaryValue();
        } catch (IOException malformed) {
            throw new UncheckedIOException("invalid base64: " + node, malformed);
        }
    }

    static List<String> texts(JsonNode node, String name) {
        List<String> texts = new ArrayList<>();
        node.path(name).forEach(text -> texts.add(text.textValue()));
        return texts;
    }

    static List<Integer> numbers(JsonNode list) {
        List<Integer> numbers = new ArrayList<>();
        list.forEach(number -> numbers.add(number.asInt()));
        return numbers;
    }

    static Map<String, String> map(JsonNode node, String name) {
        Map<String, String> map = new LinkedHashMap<>();
        node.path(name).properties().forEach(entry -> map.put(entry.getKey(), entry.getValue().asText()));
        return map;
    }

    static TopicPartition partition(JsonNode node) {
        return new TopicPartition(text(node, "topic"), node.path("partition").asInt());
    }

    /** Returns the cluster's connection properties with a request's overrides applied. */
    static Properties properties(Properties connection, Map<String, String> overrides) {
        Properties properties = new Properties();
        properties.putAll(connection);
        properties.putAll(overrides);
        return properties;
    }
}
