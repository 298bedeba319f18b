import java.io.Reader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;

import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.ConsumerGroupMetadata;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Consumer groups with a known lag, for e2e/src/cases/consumer_lag.
 *
 * <p>{@code LaggingGroups PROPERTIES kinds PROTOCOL...} makes a group of each kind, prints "ready", and keeps their members.
 * {@code LaggingGroups PROPERTIES many FROM TO} makes these topics of 50 partitions, each with ten groups that have a lag of 50.
 * {@code LaggingGroups PROPERTIES small GROUPS TOPICS} makes topics of one partition, and groups with an offset in each.
 */
public final class LaggingGroups {
    private static final Properties PROPERTIES = new Properties();

    public static void main(String[] args) throws Exception {
        try (Reader reader = Files.newBufferedReader(Path.of(args[0]))) {
            PROPERTIES.load(reader);
        }
        try (Admin admin = Admin.create(PROPERTIES); KafkaProducer<String, String> producer = producer(Map.of())) {
            if (args[1].equals("kinds")) {
                kinds(admin, producer, List.of(args).subList(2, args.length));
            } else if (args[1].equals("small")) {
                small(admin, Integer.parseInt(args[2]), Integer.parseInt(args[3]));
            } else {
                many(admin, producer, Integer.parseInt(args[2]), Integer.parseInt(args[3]));
            }
        }
    }

    private static void kinds(Admin admin, KafkaProducer<String, String> producer, List<String> protocols) throws Exception {
        admin.createTopics(List.of(new NewTopic("orders", 6, (short) 3), new NewTopic("unreplicated", 150, (short) 1))).all().get();
        produce(producer, "orders", 6, 20);
        produce(producer, "unreplicated", 150, 1);
        for (int number = 0; number < 6; number++) {
            commit(admin, "empty-" + number, offsets("orders", number + 1, number, ""));
        }
        commit(admin, "unreplicated", offsets("unreplicated", 150, 0, ""));
        for (String name : List.of("User:a \"topic (b\\", "x".repeat(300))) {
            commit(admin, name, offsets("orders", 1, 0, ""));
        }
        // Its offsets take more than 4 MiB.
        for (var offset : offsets("unreplicated", 150, 0, "m".repeat(30_000)).entrySet()) {
            commit(admin, "huge", Map.ofEntries(offset));
        }

        KafkaProducer<String, String> transactional = producer(Map.of("transactional.id", "t", "transaction.timeout.ms", "900000"));
        transactional.initTransactions();
        transact(transactional, 3);
        transactional.commitTransaction();
        transact(transactional, 7);
        transactional.abortTransaction();
        // This one stays open.
        transact(transactional, 11);

        for (String protocol : protocols) {
            commit(admin, protocol, offsets("orders", 6, 5, ""));
            for (int member = 0; member < 2; member++) {
                new Thread(() -> stayInGroup(protocol)).start();
            }
        }
        System.out.println("ready");
    }

    private static void many(Admin admin, KafkaProducer<String, String> producer, int from, int to) throws Exception {
        for (int number = from; number < to; number++) {
            String topic = "shop.orders.v1." + number;
            admin.createTopics(List.of(new NewTopic(topic, 50, (short) 1))).all().get();
            produce(producer, topic, 50, 1);
            for (int group = 0; group < 10; group++) {
                commit(admin, "service-" + number + "-" + group, offsets(topic, 50, 0, ""));
            }
        }
    }

    @SuppressWarnings("removal")
    private static void small(Admin admin, int groups, int topics) throws Exception {
        Map<TopicPartition, OffsetAndMetadata> all = new HashMap<>();
        for (int number = 0; number < topics; number++) {
            String topic = "shop.orders.v1." + number;
            admin.createTopics(List.of(new NewTopic(topic, 1, (short) 1))).all().get();
            all.putAll(offsets(topic, 1, 0, ""));
        }
        for (int group = 0; group < groups; group++) {
            commit(admin, "service-" + group, all);
        }
    }

    private static void transact(KafkaProducer<String, String> producer, long offset) throws Exception {
        producer.beginTransaction();
        produce(producer, "orders", 6, 2);
        producer.sendOffsetsToTransaction(offsets("orders", 6, offset, ""), new ConsumerGroupMetadata("transactional"));
    }

    /** The group has the name of its protocol. It commits nothing more. */
    private static void stayInGroup(String protocol) {
        Properties properties = with(Map.of("group.id", protocol, "group.protocol", protocol, "enable.auto.commit", "false"));
        KafkaConsumer<String, String> consumer = new KafkaConsumer<>(properties, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of("orders"));
        while (true) {
            consumer.poll(Duration.ofSeconds(10));
        }
    }

    /** A broker may not know a new topic yet. */
    private static void commit(Admin admin, String group, Map<TopicPartition, OffsetAndMetadata> offsets) throws Exception {
        for (int attempt = 0; ; attempt++) {
            try {
                admin.alterConsumerGroupOffsets(group, offsets).all().get();
                return;
            } catch (ExecutionException failure) {
                if (!(failure.getCause() instanceof RetriableException) || attempt == 1000) {
                    throw failure;
                }
            }
        }
    }

    private static void produce(KafkaProducer<String, String> producer, String topic, int partitions, int each) throws Exception {
        var results = new ArrayList<Future<?>>();
        for (int record = 0; record < partitions * each; record++) {
            results.add(producer.send(new ProducerRecord<>(topic, record % partitions, null, "a record")));
        }
        for (var result : results) {
            result.get();
        }
    }

    private static Map<TopicPartition, OffsetAndMetadata> offsets(String topic, int partitions, long offset, String metadata) {
        Map<TopicPartition, OffsetAndMetadata> offsets = new HashMap<>();
        for (int partition = 0; partition < partitions; partition++) {
            offsets.put(new TopicPartition(topic, partition), new OffsetAndMetadata(offset, metadata));
        }
        return offsets;
    }

    private static KafkaProducer<String, String> producer(Map<String, String> more) {
        return new KafkaProducer<>(with(more), new StringSerializer(), new StringSerializer());
    }

    private static Properties with(Map<String, String> more) {
        Properties properties = new Properties();
        properties.putAll(PROPERTIES);
        properties.putAll(more);
        return properties;
    }
}
