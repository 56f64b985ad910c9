package dev.redrive.test;

import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** The fields that the applications know. Orders have more, which a serialized copy of this class loses. */
public record Order(int id, String customer, String iban) {
    /** Reads flat JSON, because the frameworks have no JSON library in common. */
    static Order parse(String json) {
        return new Order(Integer.parseInt(field(json, "id")), field(json, "customer"), field(json, "iban"));
    }

    private static String field(String json, String name) {
        Matcher matcher = Pattern.compile("\"" + name + "\": *(?!null)\"?([\\w-]+)").matcher(json);
        return matcher.find() ? matcher.group(1) : null;
    }
}
