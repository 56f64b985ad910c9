import static java.util.stream.Collectors.joining;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.Future;
import java.util.function.Predicate;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.header.Header;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * The demo's application. It produces orders, and its share group "orders" ships them. One bug rejects the orders in
 * Swiss francs that have no IBAN, which is one in ten. Another rejects those that are paid by voucher, one in twenty.
 *
 * <p>{@code Shop BOOTSTRAP} runs the commands on stdin, and ends each response with a line "." on stdout:
 * <pre>
 * topic               creates the topic "orders" with 3 partitions
 * produce N           writes N orders to it
 * start broken        starts a consumer that has the first bug
 * start very-broken   starts one that has both
 * start half-fixed    starts one that has the second
 * start fixed         starts one that ships every order
 * stop                stops it
 * topics              lists the topics with their end offsets
 * report              counts what an independent consumer finds on the topic, and what was shipped
 * </pre>
 */
public final class Shop {
    private static final String TOPIC = "orders";
    private static final String GROUP = "orders";
    private static final int PARTITIONS = 3;
    private static final Predicate<String> LACKS_IBAN = order -> order.contains("\"CHF\"") && order.contains("\"iban\": null");
    private static final Predicate<String> HAS_VOUCHER = order -> order.contains("\"voucher\"");

    private final String bootstrap;
    private final Map<String, Integer> shipped = new TreeMap<>();
    private Worker worker;
    private int produced;

    private Shop(String bootstrap) {
        this.bootstrap = bootstrap;
    }

    public static void main(String[] arguments) throws Exception {
        Shop shop = new Shop(arguments[0]);
        var lines = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = lines.readLine(); line != null; line = lines.readLine()) {
            System.out.println(shop.respond(line.strip()) + "\n.");
        }
        // A running consumer must not keep the process alive.
        Runtime.getRuntime().halt(0);
    }

    private String respond(String command) throws IOException {
        try {
            return execute(command.split(" +"));
        } catch (Exception failure) {
            return "failed: " + failure;
        }
    }

    private String execute(String[] words) throws Exception {
        String command = String.join(" ", words);
        if (command.matches("produce \\d{1,6}")) {
            return produce(Integer.parseInt(words[1]));
        }
        return switch (command) {
            case "topic" -> createTopic();
            case "start broken" -> start(words[1], LACKS_IBAN);
            case "start very-broken" -> start(words[1], LACKS_IBAN.or(HAS_VOUCHER));
            case "start half-fixed" -> start(words[1], HAS_VOUCHER);
            case "start fixed" -> start(words[1], order -> false);
            case "stop" -> stop();
            case "topics" -> topics();
            case "report" -> report();
            default -> "failed: unknown command. Use: produce N, start broken|very-broken|half-fixed|fixed, stop, topics, report";
        };
    }

    private String createTopic() throws Exception {
        try (Admin admin = Admin.create(Map.of("bootstrap.servers", bootstrap))) {
            admin.createTopics(List.of(new NewTopic(TOPIC, PARTITIONS, (short) 1))).all().get();
        }
        return "topic " + TOPIC + " has " + PARTITIONS + " partitions";
    }

    /** Lists the topics, except Kafka's internal ones, with the sum of their end offsets. */
    private String topics() throws Exception {
        try (Admin admin = Admin.create(Map.of("bootstrap.servers", bootstrap))) {
            Map<TopicPartition, OffsetSpec> ends = new HashMap<>();
            admin.describeTopics(admin.listTopics().names().get()).allTopicNames().get().forEach((name, topic) ->
                topic.partitions().forEach(partition -> ends.put(new TopicPartition(name, partition.partition()), OffsetSpec.latest())));
            Map<String, Long> written = new TreeMap<>();
            admin.listOffsets(ends).all().get().forEach((partition, end) -> written.merge(partition.topic(), end.offset(), Long::sum));
            return written.entrySet().stream().map(topic -> topic.getKey() + ": " + topic.getValue() + " offsets").collect(joining("\n"));
        }
    }

    private String produce(int count) throws Exception {
        Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap);
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            List<Future<?>> sent = new ArrayList<>();
            for (int i = 0; i < count; i++, produced++) {
                String order = "order-" + produced;
                var record = new ProducerRecord<>(TOPIC, produced % PARTITIONS, order, orderJson(produced));
                record.headers().add("tenant", "acme".getBytes(StandardCharsets.UTF_8));
                sent.add(producer.send(record));
            }
            for (Future<?> future : sent) {
                future.get();
            }
        }
        return count + " orders produced";
    }

    /** Returns the same order in every run. Exactly one of every ten hits the first bug; others meet half of its condition. */
    private static String orderJson(int number) {
        Random random = new Random(number * 0x9E3779B97F4A7C15L);
        int unlucky = new Random(number / 10 * 0x9E3779B97F4A7C15L).nextInt(10);
        boolean hitsBug = number % 10 == unlucky;
        String method = number % 20 == (unlucky + 5) % 10 ? "voucher" : "invoice";
        String currency = hitsBug ? "CHF" : List.of("CHF", "EUR", "EUR", "USD").get(random.nextInt(4));
        boolean hasIban = !hitsBug && (currency.equals("CHF") || random.nextBoolean());
        String iban = hasIban ? "\"CH%019d\"".formatted(random.nextLong(1L << 62)) : "null";
        return """
            {"orderId": %d, "total": {"currency": "%s", "cents": %d}, "payment": {"method": "%s", "iban": %s}}"""
            .formatted(number, currency, 500 + random.nextInt(20_000), method, iban);
    }

    private String start(String version, Predicate<String> hitsBug) throws Exception {
        stop();
        worker = new Worker(hitsBug);
        worker.start();
        return "started a " + version + " consumer in group " + GROUP;
    }

    private String stop() throws InterruptedException {
        if (worker == null) {
            return "no consumer is running";
        }
        worker.stopping = true;
        worker.join();
        worker = null;
        return "stopped the consumer";
    }

    /** Ships or rejects the records that the share group delivers. */
    private final class Worker extends Thread {
        private final Predicate<String> hitsBug;
        private volatile boolean stopping;

        Worker(Predicate<String> hitsBug) {
            super("worker");
            this.hitsBug = hitsBug;
        }

        @Override
        public void run() {
            Map<String, Object> settings =
                Map.of("bootstrap.servers", bootstrap, "group.id", GROUP, "share.acknowledgement.mode", "explicit");
            try (var consumer = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
                consumer.subscribe(List.of(TOPIC));
                while (!stopping) {
                    for (var record : consumer.poll(Duration.ofMillis(200))) {
                        boolean succeeds = !hitsBug.test(String.valueOf(record.value()));
                        consumer.acknowledge(record, succeeds ? AcknowledgeType.ACCEPT : AcknowledgeType.REJECT);
                        if (succeeds) {
                            ship(record.key());
                        }
                    }
                    consumer.commitSync();
                }
            }
        }
    }

    private synchronized void ship(String order) {
        shipped.merge(order, 1, Integer::sum);
    }

    private synchronized String report() {
        StringBuilder table = new StringBuilder("RECORDS   ORDERS   SENT BY               ATTEMPT\n");
        count().forEach((origin, orders) -> table.append(
            String.format("%-9d %-8d %-21s %s%n", orders.size(), new HashSet<>(orders).size(), origin.sender, origin.attempt)));
        long twice = shipped.values().stream().filter(times -> times > 1).count();
        return table.append(String.format("shipped: %d of %d orders, %d of them twice", shipped.size(), produced, twice)).toString();
    }

    private record Origin(String attempt, String sender) implements Comparable<Origin> {
        static Origin of(ConsumerRecord<String, String> record) {
            String replay = header(record, "redrive.replay");
            return replay == null
                ? new Origin("", "the shop")
                // namespace/name/uid
                : new Origin(header(record, "redrive.attempt"), replay.substring(0, replay.lastIndexOf('/')));
        }

        private static String header(ConsumerRecord<?, ?> record, String name) {
            Header header = record.headers().lastHeader(name);
            return header == null ? null : new String(header.value(), StandardCharsets.UTF_8);
        }

        @Override
        public int compareTo(Origin other) {
            return (sender + attempt).compareTo(other.sender + other.attempt);
        }
    }

    /** Reads the whole topic without a group, and groups the orders by sender. */
    private Map<Origin, List<String>> count() {
        Map<Origin, List<String>> orders = new TreeMap<>();
        Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap, "isolation.level", "read_committed");
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            var partitions = consumer.partitionsFor(TOPIC).stream().map(info -> new TopicPartition(TOPIC, info.partition())).toList();
            consumer.assign(partitions);
            consumer.seekToBeginning(partitions);
            Map<TopicPartition, Long> ends = consumer.endOffsets(partitions);
            Set<TopicPartition> unread = new HashSet<>(partitions);
            while (!unread.isEmpty()) {
                for (var record : consumer.poll(Duration.ofMillis(100))) {
                    orders.computeIfAbsent(Origin.of(record), origin -> new ArrayList<>()).add(record.key());
                }
                unread.removeIf(partition -> consumer.position(partition) >= ends.get(partition));
            }
        }
        return orders;
    }
}
