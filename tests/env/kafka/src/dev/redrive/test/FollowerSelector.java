package dev.redrive.test;

import java.util.Optional;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.replica.ClientMetadata;
import org.apache.kafka.common.replica.PartitionView;
import org.apache.kafka.common.replica.ReplicaSelector;
import org.apache.kafka.common.replica.ReplicaView;

/** Redirects every consumer of a topic whose name starts with "follower" to a follower, whatever the consumer's rack. */
public final class FollowerSelector implements ReplicaSelector {
    @Override
    public Optional<ReplicaView> select(TopicPartition partition, ClientMetadata client, PartitionView view) {
        if (!partition.topic().startsWith("follower")) {
            return Optional.of(view.leader());
        }
        return view.replicas().stream().filter(replica -> !replica.equals(view.leader())).findFirst();
    }
}
