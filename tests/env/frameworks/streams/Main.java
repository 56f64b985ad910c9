package dev.redrive.test;

import java.util.Map;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.errors.LogAndContinueProcessingExceptionHandler;
import org.apache.kafka.streams.kstream.KStream;

/**
 * Runs a Kafka Streams application for each deployment. With the setting {@code repartition}, orders fail behind a repartition
 * topic. {@code commitMillis} is the commit interval, and {@code protocol} is the group.protocol. {@code handler} is
 * the class that handles a processing exception.
 */
final class Main {
    private Main() {}

    public static void main(String[] arguments) {
        Host.serve(arguments, Main::start);
    }

    private static AutoCloseable start(Deployment deployment) {
        StreamsBuilder builder = new StreamsBuilder();
        KStream<String, String> orders = builder.stream(deployment.get("topic"));
        if (Boolean.parseBoolean(deployment.get("repartition", "false"))) {
            orders = orders.selectKey((key, json) -> Order.parse(json).customer()).repartition();
        }
        orders.foreach((key, json) -> deployment.charge(Order.parse(json)));
        StreamsConfig config = new StreamsConfig(Map.of(
            "bootstrap.servers", deployment.get("bootstrap"),
            "application.id", deployment.get("group"),
            "group.protocol", deployment.get("protocol", "classic"),
            "state.dir", deployment.file("state").toString(),
            "commit.interval.ms", deployment.get("commitMillis", "30000"),
            "default.key.serde", Serdes.StringSerde.class,
            "default.value.serde", Serdes.StringSerde.class,
            "errors.dead.letter.queue.topic.name", deployment.get("deadLetterTopic"),
            "processing.exception.handler", deployment.get("handler", LogAndContinueProcessingExceptionHandler.class.getName())));
        KafkaStreams streams = new KafkaStreams(builder.build(), config);
        streams.start();
        return streams;
    }
}
