import java.io.BufferedReader;
import java.io.DataInputStream;
import java.io.InputStreamReader;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Base64;
import java.util.Deque;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Properties;
import java.util.TreeSet;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.stream.IntStream;

import com.fasterxml.jackson.databind.ObjectMapper;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.QuorumInfo;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.TopicPartitionInfo;
import org.apache.kafka.common.serialization.LongDeserializer;
import org.apache.kafka.common.serialization.LongSerializer;

/**
 * The client of the runs with random faults (e2e/src/faults). It produces the numbers 0, 1, 2 … with acks=all to a new
 * topic, and reports what Kafka responds. It judges nothing.
 *
 * <pre>
 * HistoryClient CLIENT_PROPERTIES TOPIC
 * </pre>
 *
 * Each line of standard input is a request, and gets one line of JSON.
 *
 * <pre>
 * observe            the quorum, the partitions, the records that were acknowledged since the last request, and the
 *                    brokers that serve a new connection, also with the certificates of `try`
 * try NAME KEYSTORE  from now on, `observe` tries this key and certificate (PEM in base64) at every broker
 * read               all numbers in the topic, or null if it cannot be read to its end
 * </pre>
 */
public final class HistoryClient {
    private static final int PARTITIONS = 6;
    private static final short REPLICAS = 3;
    private static final int MIN_IN_SYNC = 2;
    private static final long PAUSE_MS = 50;
    /** Every so many records, one is larger than a packet. Each partition gets its turn. */
    private static final int LARGE_EVERY = 25;
    private static final byte[] PADDING = new byte[2_000];
    /** Each one costs a handshake with every broker in every observation. */
    private static final int MAX_CERTIFICATES = 2;
    private static final int OBSERVATION_TIMEOUT_MS = 3_000;
    private static final Duration READ_TIMEOUT = Duration.ofSeconds(60);

    private final Properties properties;
    private final String topic;
    private final BlockingQueue<Long> acknowledged = new LinkedBlockingQueue<>();
    /** The address of every broker that was ever listed, because a fenced broker must refuse a certificate too. */
    private final Map<Integer, String> brokers = new ConcurrentHashMap<>();
    private final Deque<Map.Entry<String, Properties>> certificates = new ArrayDeque<>();
    private final ExecutorService threads = Executors.newCachedThreadPool();
    private String trustAnchors;
    private Admin admin;
    private volatile KafkaProducer<Long, Long> producer;

    public static void main(String[] args) throws Exception {
        try {
            new HistoryClient(ClusterClient.load(args[0]), args[1]).serve();
        } catch (Exception failure) {
            failure.printStackTrace();
            System.exit(1);
        }
        System.exit(0);
    }

    private HistoryClient(Properties properties, String topic) {
        this.properties = properties;
        this.topic = topic;
        properties.put("reconnect.backoff.max.ms", "500");
        properties.put("socket.connection.setup.timeout.ms", "3000");
        properties.put("metadata.max.age.ms", "5000");
    }

    private void serve() throws Exception {
        try (Admin patient = Admin.create(properties)) {
            Map<String, String> configs = Map.of("min.insync.replicas", String.valueOf(MIN_IN_SYNC), "retention.ms", "-1");
            ClusterClient.create(patient, new NewTopic(topic, PARTITIONS, REPLICAS).configs(configs));
        }
        connect();
        threads.submit(this::produce);
        ObjectMapper json = new ObjectMapper();
        BufferedReader lines = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = lines.readLine(); line != null; line = lines.readLine()) {
            String[] words = line.split(" ");
            Object response = switch (words[0]) {
                case "observe" -> observe();
                case "try" -> addCertificate(words[1], words[2]);
                case "read" -> nullOnFailure(this::read);
                default -> throw new IllegalArgumentException("unknown request: " + line);
            };
            System.out.println(json.writeValueAsString(response));
        }
    }

    /** Kafka's clients read their truststore once, so they are replaced when a rotation of the CA has changed it. */
    private void connect() throws Exception {
        String present = Files.readString(Path.of(properties.getProperty("ssl.truststore.location")));
        if (present.equals(trustAnchors)) {
            return;
        }
        trustAnchors = present;
        KafkaProducer<Long, Long> previous = producer;
        if (previous != null) {
            admin.close(Duration.ZERO);
        }
        String timeout = String.valueOf(OBSERVATION_TIMEOUT_MS);
        admin = Admin.create(with(Map.of("default.api.timeout.ms", timeout, "request.timeout.ms", "2000")));
        // Duplicates are harmless here, and an idempotent producer has errors from which it does not recover.
        Map<String, String> own = Map.of("acks", "all", "enable.idempotence", "false", "request.timeout.ms", "5000",
            "delivery.timeout.ms", "15000", "max.block.ms", "1000");
        producer = new KafkaProducer<>(with(own), new LongSerializer(), new LongSerializer());
        if (previous != null) {
            previous.close(Duration.ZERO);
        }
    }

    private Properties with(Map<String, String> changes) {
        Properties changed = new Properties();
        changed.putAll(properties);
        changed.putAll(changes);
        return changed;
    }

    private Void produce() throws InterruptedException {
        for (long next = 0; ; next++) {
            long number = next;
            ProducerRecord<Long, Long> record = new ProducerRecord<>(topic, (int) (number % PARTITIONS), null, number);
            if (number % LARGE_EVERY == 0) {
                record.headers().add("padding", PADDING);
            }
            nullOnFailure(() -> producer.send(record, (written, problem) -> {
                if (problem == null) {
                    acknowledged.add(number);
                }
            }));
            TimeUnit.MILLISECONDS.sleep(PAUSE_MS);
        }
    }

    private Map<String, Object> observe() throws Exception {
        connect();
        List<Future<Object>> attempts = new ArrayList<>();
        for (Map.Entry<String, Properties> certificate : certificates) {
            brokers.forEach((id, address) -> attempts.add(threads.submit(() -> nullOnFailure(() -> {
                requestApiVersions(certificate.getValue(), address);
                return Map.of("certificate", certificate.getKey(), "broker", id);
            }))));
        }
        List<Future<Object>> newConnections = new ArrayList<>();
        brokers.forEach((id, address) -> newConnections.add(threads.submit(() -> nullOnFailure(() -> {
            requestApiVersions(properties, address);
            return id;
        }))));
        Future<Object> quorum = threads.submit(() -> nullOnFailure(this::describeQuorum));
        Map<String, Object> observation = new HashMap<>();
        observation.put("partitions", Objects.requireNonNullElse(nullOnFailure(this::describePartitions), List.of()));
        observation.put("quorum", quorum.get());
        observation.put("served", successes(attempts));
        observation.put("serving_new_clients", successes(newConnections));
        List<Long> numbers = new ArrayList<>();
        acknowledged.drainTo(numbers);
        observation.put("acknowledged", numbers);
        return observation;
    }

    private static List<Object> successes(List<Future<Object>> attempts) throws ExecutionException, InterruptedException {
        List<Object> results = new ArrayList<>();
        for (Future<Object> attempt : attempts) {
            if (attempt.get() != null) {
                results.add(attempt.get());
            }
        }
        return results;
    }

    private Object describeQuorum() throws ExecutionException, InterruptedException {
        QuorumInfo info = admin.describeMetadataQuorum().quorumInfo().get();
        List<?> voters = info.voters().stream()
            .map(voter -> Map.of("id", voter.replicaId(), "log_end_offset", voter.logEndOffset())).toList();
        return Map.of("leader", info.leaderId(), "high_watermark", info.highWatermark(), "voters", voters);
    }

    private Object describePartitions() throws ExecutionException, InterruptedException {
        List<Object> partitions = new ArrayList<>();
        for (TopicPartitionInfo one : admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic).partitions()) {
            one.replicas().stream().filter(node -> !node.isEmpty())
                .forEach(node -> brokers.put(node.id(), node.host() + ":" + node.port()));
            partitions.add(Map.of("name", topic + "-" + one.partition(), "minimum", MIN_IN_SYNC,
                "members", one.replicas().stream().map(Node::id).toList(),
                "in_sync", one.isr().stream().map(Node::id).toList()));
        }
        return partitions;
    }

    /** Fails unless the broker responds. With TLS 1.3, only a response shows that it has accepted the certificate. */
    private static void requestApiVersions(Properties identity, String address) throws Exception {
        URI broker = URI.create("kafka://" + address);
        try (Socket socket = new Socket()) {
            socket.connect(new InetSocketAddress(broker.getHost(), broker.getPort()), OBSERVATION_TIMEOUT_MS);
            socket.setSoTimeout(OBSERVATION_TIMEOUT_MS);
            Socket tls = ClusterClient.handshake(ClusterClient.sslContext(identity), socket, address);
            // Request size, API key 18 in version 0, correlation id 7, no client id.
            tls.getOutputStream().write(new byte[] {0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 7, -1, -1});
            new DataInputStream(tls.getInputStream()).readInt();
        }
    }

    private Object addCertificate(String name, String keystore) throws Exception {
        Path file = Files.write(Files.createTempFile(name, ".pem"), Base64.getDecoder().decode(keystore));
        certificates.addLast(Map.entry(name, with(Map.of("ssl.keystore.location", file.toString()))));
        if (certificates.size() > MAX_CERTIFICATES) {
            certificates.removeFirst();
        }
        return null;
    }

    private Object read() {
        List<TopicPartition> partitions = IntStream.range(0, PARTITIONS).mapToObj(i -> new TopicPartition(topic, i)).toList();
        TreeSet<Long> numbers = new TreeSet<>();
        try (KafkaConsumer<Long, Long> consumer = new KafkaConsumer<>(properties, new LongDeserializer(), new LongDeserializer())) {
            consumer.assign(partitions);
            consumer.seekToBeginning(partitions);
            Map<TopicPartition, Long> ends = consumer.endOffsets(partitions, READ_TIMEOUT);
            long deadline = System.nanoTime() + READ_TIMEOUT.toNanos();
            while (partitions.stream().anyMatch(one -> consumer.position(one) < ends.get(one))) {
                if (System.nanoTime() > deadline) {
                    return null;
                }
                consumer.poll(Duration.ofMillis(200)).forEach(record -> numbers.add(record.value()));
            }
        }
        return numbers;
    }

    /** During a fault any request can fail. That is a part of the history, and no error of this program. */
    private static Object nullOnFailure(Callable<Object> request) {
        try {
            return request.call();
        } catch (Exception failure) {
            return null;
        }
    }
}
