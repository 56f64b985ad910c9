package dev.redrive.test;

import java.lang.reflect.Method;
import java.util.Arrays;

/** Runs a class's main method twice, so that a benchmark can time the second run in a warm JVM. */
public final class Warm {
    private Warm() {}

    public static void main(String[] arguments) throws ReflectiveOperationException {
        Method main = Class.forName(arguments[0]).getMethod("main", String[].class);
        Object toolArguments = Arrays.copyOfRange(arguments, 1, arguments.length);
        main.invoke(null, toolArguments);
        main.invoke(null, toolArguments);
    }
}
