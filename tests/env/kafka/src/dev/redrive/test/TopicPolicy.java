package dev.redrive.test;

import java.util.Map;
import java.util.Set;
import org.apache.kafka.common.errors.PolicyViolationException;
import org.apache.kafka.server.policy.CreateTopicPolicy;

/**
 * A topic policy that forbids setting unclean leader election. A word in a topic's name adds the documented limits of a hosted
 * service, and "barred" forbids compaction.
 */
public final class TopicPolicy implements CreateTopicPolicy {
    private static final Set<String> SERVERLESS_CONFIGS =
            Set.of("cleanup.policy", "compression.type", "max.message.bytes", "retention.bytes", "retention.ms");

    @Override
    public void validate(RequestMetadata topic) {
        String name = topic.topic();
        Map<String, String> configs = topic.configs();
        if (name.startsWith("__")) {
            return;
        }
        boolean isLarge = Long.parseLong(configs.getOrDefault("max.message.bytes", "0")) > 8 << 20;
        refuseIf(configs.containsKey("unclean.leader.election.enable"), "unclean.leader.election.enable may not be set");
        refuseIf(name.contains("barred") && "compact".equals(configs.get("cleanup.policy")), "compaction needs approval");
        refuseIf(name.contains("express") && configs.containsKey("segment.bytes"), "segment.bytes may not be set");
        refuseIf(name.contains("serverless") && !SERVERLESS_CONFIGS.containsAll(configs.keySet()), "a config may not be set");
        refuseIf((name.contains("serverless") || name.contains("confluent")) && isLarge, "max.message.bytes is above 8 MiB");
        boolean hasSmallSegments = Long.parseLong(configs.getOrDefault("segment.bytes", "52428800")) < 52428800;
        refuseIf(name.contains("confluent") && hasSmallSegments, "segment.bytes is below 50 MiB");
    }

    private static void refuseIf(boolean isViolated, String cause) {
        if (isViolated) {
            throw new PolicyViolationException(cause);
        }
    }

    @Override
    public void configure(Map<String, ?> configs) {}

    @Override
    public void close() {}
}
