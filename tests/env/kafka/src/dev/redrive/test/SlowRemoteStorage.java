package dev.redrive.test;

import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.kafka.server.log.remote.storage.LogSegmentData;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentId;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentMetadata;
import org.apache.kafka.server.log.remote.storage.RemoteStorageException;
import org.apache.kafka.server.log.remote.storage.RemoteStorageManager;

/** Tiered storage in memory. A read takes 30 ms, and fails while the file that {@code rsm.config.outage} names exists. */
public final class SlowRemoteStorage implements RemoteStorageManager {
    private record Segment(byte[] log, Map<IndexType, byte[]> indexes) {}

    private final Map<RemoteLogSegmentId, Segment> segments = new ConcurrentHashMap<>();
    private Path outage;

    @Override
    public void configure(Map<String, ?> configs) {
        outage = Path.of(configs.get("outage").toString());
    }

    @Override
    public Optional<RemoteLogSegmentMetadata.CustomMetadata> copyLogSegmentData(
        RemoteLogSegmentMetadata segment, LogSegmentData data) throws RemoteStorageException {
        try {
            Map<IndexType, byte[]> indexes = Map.of(
                IndexType.OFFSET, Files.readAllBytes(data.offsetIndex()),
                IndexType.TIMESTAMP, Files.readAllBytes(data.timeIndex()));
            segments.put(segment.remoteLogSegmentId(), new Segment(Files.readAllBytes(data.logSegment()), indexes));
            return Optional.empty();
        } catch (IOException failure) {
            throw new RemoteStorageException(failure);
        }
    }

    @Override
    public InputStream fetchLogSegment(RemoteLogSegmentMetadata segment, int start) throws RemoteStorageException {
        return fetchLogSegment(segment, start, segment.segmentSizeInBytes() - 1);
    }

    @Override
    public InputStream fetchLogSegment(RemoteLogSegmentMetadata segment, int start, int end) throws RemoteStorageException {
        if (Files.exists(outage)) {
            throw new RemoteStorageException("the storage is down");
        }
        try {
            Thread.sleep(30);
        } catch (InterruptedException timeout) {
            throw new RemoteStorageException(timeout);
        }
        return new ByteArrayInputStream(segments.get(segment.remoteLogSegmentId()).log(), start, end - start + 1);
    }

    @Override
    public InputStream fetchIndex(RemoteLogSegmentMetadata segment, IndexType type) {
        return new ByteArrayInputStream(segments.get(segment.remoteLogSegmentId()).indexes().getOrDefault(type, new byte[0]));
    }

    @Override
    public void deleteLogSegmentData(RemoteLogSegmentMetadata segment) {
        segments.remove(segment.remoteLogSegmentId());
    }

    @Override
    public void close() {}
}
