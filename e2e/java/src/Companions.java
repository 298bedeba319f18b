import java.io.IOException;
import java.io.Reader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;

import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.NewPartitions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.AuthorizationException;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;

/**
 * The programs of kafka/companions: {@code Companions ROLE CLIENT_PROPERTIES}. All but {@code count} end with 0 if they
 * have found what they expect.
 */
public final class Companions {
    private static final TopicPartition WORDS = new TopicPartition("words", 0);

    public static void main(String[] args) throws Exception {
        Properties properties = load(args[1]);
        if (args[0].equals("count")) {
            count(properties);
            return;
        }
        try (Admin admin = Admin.create(properties)) {
            switch (args[0]) {
                case "manage" -> manage(admin, properties);
                case "observe" -> observe(admin, properties);
                case "purged" -> checkPurged(admin);
                case "mirrored" -> checkMirrored(admin);
                case "connected" -> expect(1, admin.describeClassicGroups(List.of("connect")).all().get().get("connect").members().size());
                default -> throw new IllegalArgumentException(args[0]);
            }
        }
    }

    private static void manage(Admin admin, Properties properties) throws Exception {
        admin.createTopics(List.of("words", "counts", "prices", "old").stream().map(name -> new NewTopic(name, 1, (short) 1)).toList()).all().get();
        admin.createPartitions(Map.of("prices", NewPartitions.increaseTo(3))).all().get();
        compact(admin, "prices");
        admin.deleteTopics(List.of("old")).all().get();
        expectDenied(() -> read(properties));
    }

    private static void count(Properties properties) {
        String text = Serdes.StringSerde.class.getName();
        properties.putAll(Map.of("application.id", "count", "processing.guarantee", "exactly_once_v2",
            "default.key.serde", text, "default.value.serde", text, "state.dir", "streams", "repartition.purge.interval.ms", "500",
            "dsl.store.suppliers.class", "org.apache.kafka.streams.state.BuiltInDslStoreSuppliers$InMemoryDslStoreSuppliers"));

        StreamsBuilder builder = new StreamsBuilder();
        builder.<String, String>stream("words").groupBy((key, word) -> word).count().toStream().mapValues(count -> count.toString()).to("counts");
        new KafkaStreams(builder.build(), properties).start();
    }

    private static void checkPurged(Admin admin) throws Exception {
        String repartition = admin.listTopics().names().get().stream().filter(name -> name.endsWith("-repartition")).findAny().orElseThrow();
        expect(true, offset(admin, new TopicPartition("counts", 0), OffsetSpec.latest()) > 0);
        expect(true, offset(admin, new TopicPartition(repartition, 0), OffsetSpec.earliest()) > 0);
    }

    private static void checkMirrored(Admin admin) throws Exception {
        ConfigResource copy = new ConfigResource(ConfigResource.Type.TOPIC, "source.prices");
        expect("compact", admin.describeConfigs(List.of(copy)).all().get().get(copy).get("cleanup.policy").value());
        expect(3, admin.describeTopics(List.of(copy.name())).allTopicNames().get().get(copy.name()).partitions().size());
        expect(offset(admin, WORDS, OffsetSpec.latest()), offset(admin, new TopicPartition("source.words", 0), OffsetSpec.latest()));
    }

    private static void observe(Admin admin, Properties properties) throws Exception {
        admin.describeConfigs(List.of(new ConfigResource(ConfigResource.Type.BROKER, "0"))).all().get();
        expect(true, admin.listConsumerGroupOffsets("count").partitionsToOffsetAndMetadata().get().get(WORDS).offset() > 0);

        expectDenied(() -> read(properties));
        expectDenied(() -> admin.alterConsumerGroupOffsets("other", Map.of(WORDS, new OffsetAndMetadata(0))).all().get());
        expectDenied(() -> compact(admin, "words"));
    }

    private static Object compact(Admin admin, String topic) throws Exception {
        AlterConfigOp change = new AlterConfigOp(new ConfigEntry("cleanup.policy", "compact"), AlterConfigOp.OpType.SET);
        return admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.TOPIC, topic), List.of(change))).all().get();
    }

    private static Object read(Properties properties) {
        try (KafkaConsumer<String, String> consumer = new KafkaConsumer<>(properties, new StringDeserializer(), new StringDeserializer())) {
            consumer.assign(List.of(WORDS));
            consumer.seek(WORDS, 0);
            return consumer.poll(Duration.ofSeconds(60));
        }
    }

    private static long offset(Admin admin, TopicPartition partition, OffsetSpec which) throws Exception {
        return admin.listOffsets(Map.of(partition, which)).partitionResult(partition).get().offset();
    }

    private static void expect(Object want, Object found) {
        if (!want.equals(found)) {
            throw new AssertionError("found " + found + "; want " + want);
        }
    }

    private static void expectDenied(Callable<Object> request) throws Exception {
        try {
            throw new AssertionError("the request is allowed: " + request.call());
        } catch (AuthorizationException | ExecutionException failure) {
            if (!(failure instanceof AuthorizationException || failure.getCause() instanceof AuthorizationException)) {
                throw failure;
            }
        }
    }

    private static Properties load(String file) throws IOException {
        Properties properties = new Properties();
        try (Reader reader = Files.newBufferedReader(Path.of(file))) {
            properties.load(reader);
        }
        return properties;
    }
}
