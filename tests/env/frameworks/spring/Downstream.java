package dev.redrive.test;

import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;

/** A service that serves the requests of a group's members from one queue, at the rate of the setting {@code capacity}. */
final class Downstream {
    /** A caller gives up after this time, but its request is still served. */
    static final long TIMEOUT_MILLIS = 2000;

    private static final Map<String, Downstream> BY_GROUP = new ConcurrentHashMap<>();

    private final double millisPerRequest;
    private double freeAt;

    private Downstream(double capacity) {
        millisPerRequest = 1000 / capacity;
    }

    static Downstream of(Deployment deployment) {
        return BY_GROUP.computeIfAbsent(
            deployment.get("group"), group -> new Downstream(Double.parseDouble(deployment.get("capacity"))));
    }

    /** Queues a request, and returns the milliseconds until it is served. */
    synchronized long call() {
        long now = System.currentTimeMillis();
        freeAt = Math.max(freeAt, now) + millisPerRequest;
        return (long) freeAt - now;
    }
}
