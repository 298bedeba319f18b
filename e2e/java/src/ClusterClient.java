import java.io.BufferedReader;
import java.io.ByteArrayInputStream;
import java.io.FileInputStream;
import java.io.InputStream;
import java.io.InputStreamReader;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyFactory;
import java.security.KeyStore;
import java.security.MessageDigest;
import java.security.PrivateKey;
import java.security.cert.Certificate;
import java.security.cert.CertificateFactory;
import java.security.cert.X509Certificate;
import java.security.spec.PKCS8EncodedKeySpec;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Base64;
import java.util.Collection;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.stream.Collectors;
import java.util.stream.IntStream;

import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLParameters;
import javax.net.ssl.SSLSocket;
import javax.net.ssl.TrustManagerFactory;

import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AdminClientConfig;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.QuorumInfo;
import org.apache.kafka.clients.admin.TopicDescription;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerConfig;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.TopicExistsException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Commands of the end-to-end tests for a running cluster. Kafka's own console tools are not published for every release,
 * so this class is compiled against each release.
 *
 * <pre>
 * ClusterClient CLIENT_PROPERTIES wait BROKERS SECONDS     waits until this number of brokers is registered and unfenced
 * ClusterClient CLIENT_PROPERTIES round-trip TOPIC RECORDS creates a topic, produces, consumes and compares
 * ClusterClient CLIENT_PROPERTIES consume TOPIC RECORDS    consumes the records of round-trip again and compares
 * ClusterClient CLIENT_PROPERTIES fill TOPIC NODE PARTITIONS RECORDS BYTES
 *                                                          creates partitions with their only replica on this node, and
 *                                                          writes RECORDS batches of one record with BYTES to each
 * ClusterClient CLIENT_PROPERTIES backdate TOPIC [RETENTION_MS]
 *                                                          creates a topic with one record that is dated ten days back
 * ClusterClient CLIENT_PROPERTIES count TOPIC             prints the number of records that its first partition still has
 * ClusterClient CLIENT_PROPERTIES delete TOPIC            deletes a topic
 * ClusterClient CLIENT_PROPERTIES in-sync TOPIC REPLICAS SECONDS
 *                                                          waits until every partition has this number of replicas in
 *                                                          sync, and prints the sorted node ids of its replicas
 * ClusterClient CLIENT_PROPERTIES quorum                   prints leader, epoch and high watermark; for each voter its
 *                                                          log end offset, the ms since it was caught up and its
 *                                                          directory id; for each observer its log end offset and
 *                                                          directory id
 * ClusterClient CLIENT_PROPERTIES caught-up SECONDS VOTER...
 *                                                          waits until one of these voters is the leader and all of
 *                                                          them are caught up
 * ClusterClient CLIENT_PROPERTIES alter NODE KEY [VALUE]   sets or deletes a dynamic configuration of a broker
 * ClusterClient CLIENT_PROPERTIES dynamic NODE             prints the keys of the dynamic configurations of a broker
 * ClusterClient CLIENT_PROPERTIES leaf HOST:PORT...        prints the leaf that each address presents, after verifying
 *                                                          the host name
 * ClusterClient serve                                      processes requests from standard input, one on each line with
 *                                                          tab-separated fields: ID CLIENT_PROPERTIES COMMAND ARGUMENT...
 *                                                          A response has lines ID out TEXT and ID err TEXT, and ends
 *                                                          with ID end EXIT_CODE
 * </pre>
 *
 * The output has tab-separated fields. Exit code 1: the command failed; 64: wrong usage.
 */
public final class ClusterClient {
    private static final int PARTITIONS = 3;
    private static final Duration CONSUME_TIMEOUT = Duration.ofSeconds(30);
    private static final int CONNECT_TIMEOUT_MS = 5_000;
    /** The time after which a voter that is not caught up counts as stopped (controller.quorum.fetch.timeout.ms). */
    private static final long MAX_LAG_MS = 2_000;

    public static void main(String[] args) throws Exception {
        if (args.length == 1 && args[0].equals("serve")) {
            serve();
        } else {
            System.exit(run(args));
        }
    }

    private static int run(String[] args) throws Exception {
        String command = args.length < 2 ? "" : args[1];
        if (command.equals("wait") && args.length == 4) {
            return waitForBrokers(load(args[0]), Integer.parseInt(args[2]), Integer.parseInt(args[3]));
        } else if (command.equals("round-trip") && args.length == 4) {
            return roundTrip(load(args[0]), args[2], Integer.parseInt(args[3]));
        } else if (command.equals("consume") && args.length == 4) {
            return consumeAndCompare(load(args[0]), args[2], Integer.parseInt(args[3]));
        } else if (command.equals("fill") && args.length == 7) {
            return fill(load(args[0]), args[2], Integer.parseInt(args[3]), Integer.parseInt(args[4]), Integer.parseInt(args[5]),
                Integer.parseInt(args[6]));
        } else if (command.equals("backdate") && (args.length == 3 || args.length == 4)) {
            return backdate(load(args[0]), args[2],
                args.length == 4 ? Map.of("cleanup.policy", "delete", "retention.ms", args[3]) : Map.of());
        } else if (command.equals("count") && args.length == 3) {
            return printCount(load(args[0]), args[2]);
        } else if (command.equals("delete") && args.length == 3) {
            return delete(load(args[0]), args[2]);
        } else if (command.equals("in-sync") && args.length == 5) {
            return waitInSync(load(args[0]), args[2], Integer.parseInt(args[3]), Integer.parseInt(args[4]));
        } else if (command.equals("quorum") && args.length == 2) {
            return quorum(load(args[0]));
        } else if (command.equals("caught-up") && args.length > 3) {
            Set<Integer> voters = Arrays.stream(args).skip(3).map(Integer::valueOf).collect(Collectors.toSet());
            return waitCaughtUp(load(args[0]), Integer.parseInt(args[2]), voters);
        } else if (command.equals("alter") && (args.length == 4 || args.length == 5)) {
            return alter(load(args[0]), args[2], args[3], args.length == 5 ? args[4] : null);
        } else if (command.equals("dynamic") && args.length == 3) {
            return printDynamicKeys(load(args[0]), args[2]);
        } else if (command.equals("leaf") && args.length > 2) {
            return printLeaves(load(args[0]), Arrays.asList(args).subList(2, args.length));
        }
        printError("usage: ClusterClient CLIENT_PROPERTIES wait|round-trip|consume|fill|backdate|count|delete|in-sync|quorum|caught-up|alter|dynamic|leaf ...");
        return 64;
    }

    private static int backdate(Properties properties, String topic, Map<String, String> configs) throws Exception {
        try (Admin admin = Admin.create(properties)) {
            create(admin, new NewTopic(topic, 1, (short) 1).configs(configs));
        }

        long timestamp = System.currentTimeMillis() - Duration.ofDays(10).toMillis();
        StringSerializer serializer = new StringSerializer();
        try (KafkaProducer<String, String> producer = new KafkaProducer<>(properties, serializer, serializer)) {
            producer.send(new ProducerRecord<>(topic, 0, timestamp, "key", "value")).get();
        }
        return 0;
    }

    private static int printCount(Properties properties, String topic) {
        StringDeserializer deserializer = new StringDeserializer();
        try (KafkaConsumer<String, String> consumer = new KafkaConsumer<>(properties, deserializer, deserializer)) {
            TopicPartition partition = new TopicPartition(topic, 0);
            long first = consumer.beginningOffsets(List.of(partition)).get(partition);
            printResult(String.valueOf(consumer.endOffsets(List.of(partition)).get(partition) - first));
        }
        return 0;
    }

    /** Runs each request from standard input on its own thread, until the end of the input. */
    private static void serve() throws Exception {
        BufferedReader lines = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = lines.readLine(); line != null; line = lines.readLine()) {
            String[] fields = line.split("\t", -1);
            new Thread(() -> handleRequest(fields[0], Arrays.copyOfRange(fields, 1, fields.length))).start();
        }
        System.exit(0);
    }

    private static void handleRequest(String id, String[] args) {
        REQUEST_ID.set(id);
        int code = 1;
        try {
            code = run(args);
        } catch (Throwable failed) {
            // Errors are caught too: without the line `end`, the caller would wait until its deadline.
            printError(failed.toString());
        }
        writeResponse("end", String.valueOf(code));
    }

    /** The id of the request that this thread processes; null if the program runs a single command. */
    private static final ThreadLocal<String> REQUEST_ID = new ThreadLocal<>();

    private static void printResult(String line) {
        if (REQUEST_ID.get() == null) {
            System.out.println(line);
        } else {
            writeResponse("out", line);
        }
    }

    private static void printError(String line) {
        if (REQUEST_ID.get() == null) {
            System.err.println(line);
        } else {
            writeResponse("err", line);
        }
    }

    /** Writes a line of a response. println is synchronized, so lines of different threads are not mixed. */
    private static void writeResponse(String stream, String line) {
        System.out.println(REQUEST_ID.get() + "\t" + stream + "\t" + line.replace('\n', ' '));
    }

    static Properties load(String path) throws Exception {
        Properties properties = new Properties();
        try (InputStream in = new FileInputStream(path)) {
            properties.load(in);
        }
        return properties;
    }

    /** A condition of the cluster. Returns null and prints a result if it holds; otherwise returns the present state. */
    private interface ClusterCondition {
        String check(Admin admin) throws Exception;
    }

    /** Repeats a check until the condition holds. Each check has a timeout of 2 s, in case a node does not respond. */
    private static int await(Properties properties, int seconds, String failure, ClusterCondition condition)
            throws Exception {
        properties.put(AdminClientConfig.DEFAULT_API_TIMEOUT_MS_CONFIG, "2000");
        properties.put(AdminClientConfig.REQUEST_TIMEOUT_MS_CONFIG, "2000");
        properties.put(AdminClientConfig.RECONNECT_BACKOFF_MAX_MS_CONFIG, "200");
        long deadline = System.nanoTime() + TimeUnit.SECONDS.toNanos(seconds);
        String last;
        try (Admin admin = Admin.create(properties)) {
            do {
                try {
                    last = condition.check(admin);
                    if (last == null) {
                        return 0;
                    }
                } catch (ExecutionException failed) {
                    last = String.valueOf(failed.getCause());
                }
                Thread.sleep(200);
            } while (System.nanoTime() < deadline);
        }
        printError(failure + " after " + seconds + " s; last observed: " + last);
        return 1;
    }

    private static int waitForBrokers(Properties properties, int brokers, int seconds) throws Exception {
        return await(properties, seconds, "fewer than " + brokers + " brokers are registered", admin -> {
            int found = admin.describeCluster().nodes().get().size();
            if (found < brokers) {
                return found + " brokers";
            }
            printResult("brokers\t" + found);
            return null;
        });
    }

    private static int roundTrip(Properties properties, String topic, int records) throws Exception {
        short replicas;
        try (Admin admin = Admin.create(properties)) {
            replicas = (short) Math.min(3, admin.describeCluster().nodes().get(60, TimeUnit.SECONDS).size());
            NewTopic wanted = new NewTopic(topic, PARTITIONS, replicas)
                .configs(Map.of("min.insync.replicas", String.valueOf(Math.max(1, replicas - 1))));
            create(admin, wanted);
        }
        List<String> sent = values(records);
        produce(properties, topic, sent);
        printResult("topic\t" + topic);
        printResult("replication_factor\t" + replicas);
        printResult("produced\t" + sent.size());
        return consumeAndCompare(properties, topic, records);
    }

    /**
     * Creates a topic. Its name must be unused. If the response is lost, for example because the leader of the quorum
     * stops, the admin client repeats the request. The topic then exists already, which is not an error.
     */
    static void create(Admin admin, NewTopic topic) throws Exception {
        try {
            admin.createTopics(List.of(topic)).all().get(60, TimeUnit.SECONDS);
        } catch (ExecutionException failed) {
            if (!(failed.getCause() instanceof TopicExistsException)) {
                throw failed;
            }
        }
    }

    private static List<String> values(int records) {
        return IntStream.range(0, records).mapToObj(i -> "record " + i).collect(Collectors.toList());
    }

    private static int consumeAndCompare(Properties properties, String topic, int records) {
        List<String> sent = values(records);
        List<String> received = consume(properties, topic, records);
        printResult("consumed\t" + received.size());
        Set<String> distinct = new HashSet<>(received);
        if (received.size() != sent.size() || !distinct.equals(new HashSet<>(sent))) {
            printError("the consumed records differ from the produced records");
            return 1;
        }
        return 0;
    }

    private static int fill(Properties base, String topic, int node, int partitions, int records, int bytes)
            throws Exception {
        try (Admin admin = Admin.create(base)) {
            Map<Integer, List<Integer>> assignments =
                IntStream.range(0, partitions).boxed().collect(Collectors.toMap(one -> one, one -> List.of(node)));
            // Each partition has one replica. With a higher min.insync.replicas, kraftlet would not let a node stop.
            NewTopic wanted = new NewTopic(topic, assignments).configs(Map.of("min.insync.replicas", "1"));
            create(admin, wanted);
        }
        Properties properties = new Properties();
        properties.putAll(base);
        properties.put(ProducerConfig.ACKS_CONFIG, "1");
        properties.put(ProducerConfig.ENABLE_IDEMPOTENCE_CONFIG, "false");
        // A batch has at least one record, and a second one does not fit.
        properties.put(ProducerConfig.BATCH_SIZE_CONFIG, "1");
        StringSerializer serializer = new StringSerializer();
        try (KafkaProducer<String, String> producer = new KafkaProducer<>(properties, serializer, serializer)) {
            for (int record = 0; record < records; record++) {
                for (int partition = 0; partition < partitions; partition++) {
                    producer.send(new ProducerRecord<>(topic, partition, null, "x".repeat(bytes)));
                }
            }
        }
        printResult("filled\t" + (long) partitions * records);
        return 0;
    }

    private static int delete(Properties properties, String topic) throws Exception {
        try (Admin admin = Admin.create(properties)) {
            admin.deleteTopics(List.of(topic)).all().get();
        }
        return 0;
    }

    private static int printDynamicKeys(Properties properties, String node) throws Exception {
        try (Admin admin = Admin.create(properties)) {
            ConfigResource broker = new ConfigResource(ConfigResource.Type.BROKER, node);
            admin.describeConfigs(List.of(broker)).all().get().get(broker).entries().stream()
                .filter(entry -> entry.source() == ConfigEntry.ConfigSource.DYNAMIC_BROKER_CONFIG)
                .forEach(entry -> printResult(entry.name()));
        }
        return 0;
    }

    private static int waitInSync(Properties properties, String topic, int replicas, int seconds) throws Exception {
        return await(properties, seconds, topic + " has fewer than " + replicas + " replicas in sync", admin -> {
            TopicDescription found = admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic);
            int fewest = found.partitions().stream().mapToInt(one -> one.isr().size()).min().orElse(0);
            if (fewest < replicas) {
                return "a partition has " + fewest + " replicas in sync";
            }
            found.partitions().forEach(one -> printResult(
                one.replicas().stream().map(Node::idString).sorted().collect(Collectors.joining("\t"))));
            return null;
        });
    }

    private static void produce(Properties base, String topic, List<String> values) throws Exception {
        Properties properties = new Properties();
        properties.putAll(base);
        properties.put(ProducerConfig.ACKS_CONFIG, "all");
        properties.put(ProducerConfig.ENABLE_IDEMPOTENCE_CONFIG, "true");
        StringSerializer serializer = new StringSerializer();
        try (KafkaProducer<String, String> producer = new KafkaProducer<>(properties, serializer, serializer)) {
            List<Future<RecordMetadata>> acknowledgements = new ArrayList<>();
            for (String value : values) {
                acknowledgements.add(producer.send(new ProducerRecord<>(topic, value, value)));
            }
            for (Future<RecordMetadata> acknowledgement : acknowledgements) {
                acknowledgement.get(30, TimeUnit.SECONDS);
            }
        }
    }

    /** Reads all partitions without a consumer group, so that no offsets topic is needed. */
    private static List<String> consume(Properties properties, String topic, int records) {
        StringDeserializer deserializer = new StringDeserializer();
        List<TopicPartition> partitions =
            IntStream.range(0, PARTITIONS).mapToObj(i -> new TopicPartition(topic, i)).collect(Collectors.toList());
        List<String> received = new ArrayList<>();
        try (KafkaConsumer<String, String> consumer = new KafkaConsumer<>(properties, deserializer, deserializer)) {
            consumer.assign(partitions);
            consumer.seekToBeginning(partitions);
            long deadline = System.nanoTime() + CONSUME_TIMEOUT.toNanos();
            while (received.size() < records && System.nanoTime() < deadline) {
                for (ConsumerRecord<String, String> record : consumer.poll(Duration.ofMillis(500))) {
                    received.add(record.value());
                }
            }
        }
        return received;
    }

    private static int quorum(Properties properties) throws Exception {
        try (Admin admin = Admin.create(properties)) {
            printQuorum(admin.describeMetadataQuorum().quorumInfo().get(30, TimeUnit.SECONDS));
            return 0;
        } catch (ExecutionException | TimeoutException failed) {
            printError("the quorum cannot be described: " + failed);
            return 1;
        }
    }

    private static int waitCaughtUp(Properties properties, int seconds, Set<Integer> wanted) throws Exception {
        return await(properties, seconds, "voters " + wanted + " are not caught up", admin -> {
            QuorumInfo info = admin.describeMetadataQuorum().quorumInfo().get();
            long caughtUp = info.voters().stream()
                .filter(voter -> wanted.contains(voter.replicaId()))
                .filter(voter -> voter.logEndOffset() >= info.highWatermark() && msSinceCaughtUp(info, voter) <= MAX_LAG_MS)
                .count();
            if (!wanted.contains(info.leaderId()) || info.highWatermark() <= 0 || caughtUp != wanted.size()) {
                return info.toString();
            }
            printQuorum(info);
            return null;
        });
    }

    private static int alter(Properties properties, String node, String key, String value) throws Exception {
        AlterConfigOp.OpType operation = value == null ? AlterConfigOp.OpType.DELETE : AlterConfigOp.OpType.SET;
        ConfigResource resource = new ConfigResource(ConfigResource.Type.BROKER, node);
        Collection<AlterConfigOp> change = List.of(new AlterConfigOp(new ConfigEntry(key, value), operation));
        try (Admin admin = Admin.create(properties)) {
            admin.incrementalAlterConfigs(Map.of(resource, change)).all().get(30, TimeUnit.SECONDS);
            return 0;
        } catch (ExecutionException refused) {
            printError("the broker rejected the change: " + refused.getCause());
            return 1;
        }
    }

    private static void printQuorum(QuorumInfo info) {
        printResult("leader\t" + info.leaderId());
        printResult("epoch\t" + info.leaderEpoch());
        printResult("high_watermark\t" + info.highWatermark());
        for (QuorumInfo.ReplicaState voter : info.voters()) {
            printResult("voter\t" + voter.replicaId() + "\t" + voter.logEndOffset()
                + "\t" + msSinceCaughtUp(info, voter) + "\t" + directoryId(voter));
        }
        for (QuorumInfo.ReplicaState observer : info.observers()) {
            printResult("observer\t" + observer.replicaId() + "\t" + observer.logEndOffset()
                + "\t" + directoryId(observer));
        }
    }

    /** Uses reflection, because this file is also compiled against clients before 3.9, which have no directory ids (KIP-853). */
    private static Object directoryId(QuorumInfo.ReplicaState replica) {
        try {
            return QuorumInfo.ReplicaState.class.getMethod("replicaDirectoryId").invoke(replica);
        } catch (ReflectiveOperationException unknown) {
            return "-";
        }
    }

    /** The leader sets all timestamps, and its own is the time of the response. */
    private static long msSinceCaughtUp(QuorumInfo info, QuorumInfo.ReplicaState voter) {
        long now = info.voters().stream().filter(one -> one.replicaId() == info.leaderId())
            .mapToLong(one -> one.lastCaughtUpTimestamp().orElse(0)).findFirst().orElse(0);
        return now - voter.lastCaughtUpTimestamp().orElse(0);
    }

    /** Prints the leaf that each address presents in a handshake with the key and trust of the client properties. */
    private static int printLeaves(Properties properties, List<String> addresses) throws Exception {
        SSLContext context = sslContext(properties);
        for (String address : addresses) {
            int colon = address.lastIndexOf(':');
            String host = address.substring(0, colon);
            int port = Integer.parseInt(address.substring(colon + 1));
            try (Socket socket = new Socket()) {
                socket.connect(new InetSocketAddress(host, port), CONNECT_TIMEOUT_MS);
                socket.setSoTimeout(CONNECT_TIMEOUT_MS);
                SSLSocket tls = handshake(context, socket, address);
                X509Certificate leaf = (X509Certificate) tls.getSession().getPeerCertificates()[0];
                printResult(String.join("\t", "leaf", address, fingerprint(leaf),
                    leaf.getNotAfter().toInstant().toString(), leaf.getIssuerX500Principal().getName()));
            } catch (java.io.IOException failed) {
                printError("no verified handshake with " + address + ": " + failed.getMessage());
                return 1;
            }
        }
        return 0;
    }

    /** Performs a TLS handshake on a connected socket, and verifies the host name of the server. */
    static SSLSocket handshake(SSLContext context, Socket socket, String address) throws java.io.IOException {
        int colon = address.lastIndexOf(':');
        SSLSocket tls = (SSLSocket) context.getSocketFactory()
            .createSocket(socket, address.substring(0, colon), Integer.parseInt(address.substring(colon + 1)), true);
        SSLParameters parameters = tls.getSSLParameters();
        parameters.setEndpointIdentificationAlgorithm("HTTPS");
        tls.setSSLParameters(parameters);
        tls.startHandshake();
        return tls;
    }

    static String fingerprint(X509Certificate leaf) throws Exception {
        byte[] digest = MessageDigest.getInstance("SHA-256").digest(leaf.getEncoded());
        return IntStream.range(0, digest.length).mapToObj(i -> String.format("%02x", digest[i])).collect(Collectors.joining());
    }

    static SSLContext sslContext(Properties properties) throws Exception {
        String trusted = Files.readString(Path.of(properties.getProperty("ssl.truststore.location")));
        KeyStore keys = KeyStore.getInstance("PKCS12");
        keys.load(null, null);
        String keystore = properties.getProperty("ssl.keystore.location");
        // Clusters without client authentication need no client certificate.
        if (keystore != null) {
            String pem = Files.readString(Path.of(keystore));
            List<Certificate> chain = new ArrayList<>(certificates(pem));
            keys.setKeyEntry("client", privateKey(pem, chain.get(0)), new char[0], chain.toArray(new Certificate[0]));
        }
        KeyManagerFactory keyManagers = KeyManagerFactory.getInstance(KeyManagerFactory.getDefaultAlgorithm());
        keyManagers.init(keys, new char[0]);
        KeyStore anchors = KeyStore.getInstance("PKCS12");
        anchors.load(null, null);
        for (Certificate anchor : certificates(trusted)) {
            anchors.setCertificateEntry("anchor-" + anchors.size(), anchor);
        }
        TrustManagerFactory trust = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
        trust.init(anchors);
        SSLContext context = SSLContext.getInstance("TLS");
        context.init(keyManagers.getKeyManagers(), trust.getTrustManagers(), null);
        return context;
    }

    static Collection<? extends Certificate> certificates(String pem) throws Exception {
        StringBuilder blocks = new StringBuilder();
        String end = "-----END CERTIFICATE-----";
        for (int from = pem.indexOf("-----BEGIN CERTIFICATE-----"); from >= 0;
                from = pem.indexOf("-----BEGIN CERTIFICATE-----", from + 1)) {
            blocks.append(pem, from, pem.indexOf(end, from) + end.length()).append('\n');
        }
        return CertificateFactory.getInstance("X.509")
            .generateCertificates(new ByteArrayInputStream(blocks.toString().getBytes(StandardCharsets.US_ASCII)));
    }

    private static PrivateKey privateKey(String pem, Certificate leaf) throws Exception {
        String begin = "-----BEGIN PRIVATE KEY-----";
        int from = pem.indexOf(begin) + begin.length();
        byte[] der = Base64.getMimeDecoder().decode(pem.substring(from, pem.indexOf("-----END PRIVATE KEY-----")));
        return KeyFactory.getInstance(leaf.getPublicKey().getAlgorithm()).generatePrivate(new PKCS8EncodedKeySpec(der));
    }
}
