package dev.redrive.test;

import java.util.Map;
import org.apache.kafka.common.errors.PolicyViolationException;
import org.apache.kafka.server.policy.CreateTopicPolicy;

/** A sample topic policy. It forbids setting unclean leader election, and large messages in topics with "small" in their name. */
public final class TopicPolicy implements CreateTopicPolicy {
    @Override
    public void validate(RequestMetadata topic) {
        if (topic.topic().startsWith("__")) {
            return;
        }
        if (topic.configs().containsKey("unclean.leader.election.enable")) {
            throw new PolicyViolationException("unclean.leader.election.enable may not be set");
        }
        long maxMessageBytes = Long.parseLong(topic.configs().getOrDefault("max.message.bytes", "0"));
        if (topic.topic().contains("small") && maxMessageBytes > 8 << 20) {
            throw new PolicyViolationException("max.message.bytes is above 8 MiB");
        }
    }

    @Override
    public void configure(Map<String, ?> configs) {}

    @Override
    public void close() {}
}
