import java.io.DataInputStream;
import java.io.DataOutputStream;
import java.io.EOFException;
import java.io.OutputStream;
import java.io.PrintStream;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.net.SocketException;
import java.net.SocketTimeoutException;
import java.net.UnknownHostException;
import java.nio.file.Path;
import java.security.cert.X509Certificate;
import java.time.Duration;
import java.time.Instant;
import java.time.temporal.ChronoUnit;
import java.util.ArrayList;
import java.util.BitSet;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicLong;
import java.util.stream.Collectors;
import java.util.stream.IntStream;

import javax.net.ssl.SSLSocket;

import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AdminClientConfig;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.QuorumInfo;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerConfig;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.Metric;
import org.apache.kafka.common.MetricName;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.IntegerDeserializer;
import org.apache.kafka.common.serialization.IntegerSerializer;

/**
 * Produces and consumes records continuously, and counts every error and every lost record. The tests use it to show how
 * clients are affected while the certificates of the cluster are renewed.
 *
 * <pre>
 * LoadClient CLIENT_PROPERTIES TOPIC RECORDS_PER_SECOND EVENT_LOG
 * </pre>
 *
 * One producer for each partition (acks=all, idempotent) sends the numbers 0, 1, 2 …, and a consumer reads them. Each
 * second, a prober opens a new connection to every broker, with a full TLS handshake and one request. Another thread
 * queries the leader of the quorum. EVENT_LOG gets a line with all counters each second, and a line for each event, such
 * as an error or a new leaf.
 *
 * After SIGTERM, the program waits until all sent records are acknowledged and received. Then it prints the totals: on
 * each line a name, a tab and a value. Exit code 0: no request or authentication failed, no connection was refused, and
 * no record was lost, duplicated or out of order.
 *
 * Kafka's clients retry automatically, and a node closes its connections when it stops. Such events (`retries`,
 * `interrupted`) are therefore counted separately and are not errors.
 */
public final class LoadClient {
    private static final int PARTITIONS = 3;
    private static final int TIMEOUT_MS = 5_000;
    private static final int SLOW_MS = 50;
    /**
     * For records in flight after the producers have stopped. It only ends a hang: within the 120 s of delivery.timeout.ms,
     * a producer reports each record as acknowledged or failed.
     */
    private static final Duration FLUSH_TIMEOUT = Duration.ofSeconds(150);

    private final Properties properties;
    private final String topic;
    private final long pauseNs;
    private final PrintStream eventLog;
    private final CountDownLatch stopping = new CountDownLatch(1);
    private final List<KafkaProducer<Integer, Integer>> producers = new ArrayList<>();
    private final List<Sequence> sequences = new ArrayList<>();
    private final AtomicLong failed = new AtomicLong();
    private final Gap acknowledgedGap = new Gap();
    private volatile KafkaConsumer<Integer, Integer> consumer;
    private final AtomicLong probes = new AtomicLong();
    private final AtomicLong interrupted = new AtomicLong();
    private final AtomicLong refused = new AtomicLong();
    private final Set<String> leaves = new HashSet<>();
    private final Gap quorumGap = new Gap();
    private final Set<String> leaderEpochs = new HashSet<>();
    private volatile String leader = "-";

    /** The records of one partition that were sent, acknowledged and received. */
    private static final class Sequence {
        private final BitSet acknowledged = new BitSet();
        private final BitSet received = new BitSet();
        private long sent;
        private long duplicated;
        private long outOfOrder;

        synchronized int next() {
            return (int) sent++;
        }

        synchronized void acknowledge(int number) {
            acknowledged.set(number);
        }

        synchronized void receive(int number) {
            if (received.get(number)) {
                duplicated++;
            } else if (number < received.length()) {
                outOfOrder++;
            }
            received.set(number);
        }

        /** Records that were sent but not acknowledged. */
        synchronized long unacknowledged() {
            return sent - acknowledged.cardinality();
        }

        /** Records that were acknowledged but not received. */
        synchronized long notReceived() {
            BitSet missing = (BitSet) acknowledged.clone();
            missing.andNot(received);
            return missing.cardinality();
        }

        synchronized long[] counts() {
            return new long[] {sent, acknowledged.cardinality(), received.cardinality(), duplicated, outOfOrder};
        }
    }

    /** The longest time between two consecutive events of one kind. */
    private static final class Gap {
        private long last;
        private long longestMs;

        synchronized void mark() {
            longestMs = longestMs();
            last = System.nanoTime();
        }

        /** Includes the time since the last event. */
        synchronized long longestMs() {
            return last == 0 ? 0 : Math.max(longestMs, (System.nanoTime() - last) / 1_000_000);
        }
    }

    public static void main(String[] args) throws Exception {
        if (args.length != 4) {
            System.err.println("usage: LoadClient CLIENT_PROPERTIES TOPIC RECORDS_PER_SECOND EVENT_LOG");
            System.exit(64);
        }
        LoadClient load = new LoadClient(ClusterClient.load(args[0]), args[1], Integer.parseInt(args[2]), args[3]);
        CountDownLatch ended = new CountDownLatch(1);
        int[] code = {1};
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            load.stopping.countDown();
            try {
                ended.await(60, TimeUnit.SECONDS);
            } catch (InterruptedException interrupted) {
                code[0] = 1;
            }
            // After a signal, halt is the only way to set the exit code.
            Runtime.getRuntime().halt(code[0]);
        }));
        try {
            code[0] = load.run();
        } finally {
            ended.countDown();
        }
    }

    private LoadClient(Properties properties, String topic, int recordsPerSecond, String eventLogFile) throws Exception {
        this.properties = properties;
        this.topic = topic;
        this.pauseNs = TimeUnit.SECONDS.toNanos(PARTITIONS) / recordsPerSecond;
        this.eventLog = new PrintStream(Path.of(eventLogFile).toFile());
        // Clients reconnect quickly to a broker that has restarted.
        properties.put("reconnect.backoff.max.ms", "500");
    }

    private int run() throws Exception {
        createTopic();
        List<Thread> threads = new ArrayList<>();
        for (int partition = 0; partition < PARTITIONS; partition++) {
            sequences.add(new Sequence());
            producers.add(producer());
        }
        for (int partition = 0; partition < PARTITIONS; partition++) {
            int index = partition;
            threads.add(start("producer-" + index, () -> produce(index)));
        }
        threads.add(start("prober", this::probe));
        threads.add(start("quorum", this::watchQuorum));
        Thread reader = start("consumer", this::consume);
        eventLog.println("TIME\tSENT\tACKNOWLEDGED\tFAILED\tRECEIVED\tRETRIES\tPROBES\tINTERRUPTED\tREFUSED\tLEADER"
            + "\tMS_WITHOUT_LEADER");
        while (!stopping.await(1, TimeUnit.SECONDS)) {
            printSecond();
        }
        for (Thread thread : threads) {
            thread.join();
        }
        // The gaps are read now, because the records in flight may take longer.
        long acknowledgedGapMs = acknowledgedGap.longestMs();
        long quorumGapMs = quorumGap.longestMs();
        long deadline = System.nanoTime() + FLUSH_TIMEOUT.toNanos();
        while ((sum(Sequence::unacknowledged) > failed.get() || sum(Sequence::notReceived) > 0)
                && System.nanoTime() < deadline) {
            Thread.sleep(50);
        }
        printSecond();
        // The metrics must be read before the clients are closed.
        int code = summary(acknowledgedGapMs, quorumGapMs);
        producers.forEach(producer -> producer.close(Duration.ZERO));
        reader.interrupt();
        reader.join();
        return code;
    }

    private interface Task {
        void run() throws Exception;
    }

    private Thread start(String name, Task task) {
        Thread thread = new Thread(() -> {
            try {
                task.run();
            } catch (Exception failure) {
                failed.incrementAndGet();
                event("failed\t" + name + "\t" + failure);
            }
        }, name);
        thread.start();
        return thread;
    }

    private void createTopic() throws Exception {
        try (Admin admin = Admin.create(properties)) {
            short replicas = (short) Math.min(3, admin.describeCluster().nodes().get(30, TimeUnit.SECONDS).size());
            NewTopic wanted = new NewTopic(topic, PARTITIONS, replicas)
                .configs(Map.of("min.insync.replicas", String.valueOf(Math.max(1, replicas - 1))));
            ClusterClient.create(admin, wanted);
        }
    }

    private KafkaProducer<Integer, Integer> producer() {
        Properties own = new Properties();
        own.putAll(properties);
        own.put(ProducerConfig.ACKS_CONFIG, "all");
        own.put(ProducerConfig.ENABLE_IDEMPOTENCE_CONFIG, "true");
        return new KafkaProducer<>(own, new IntegerSerializer(), new IntegerSerializer());
    }

    private void reportWait(int partition, int number, long waitMs) {
        if (waitMs >= SLOW_MS) {
            event("slow\trecord " + partition + "/" + number + "\t" + waitMs);
        }
    }

    private void produce(int partition) throws InterruptedException {
        Sequence sequence = sequences.get(partition);
        int leaderId = -1;
        while (!stopping.await(pauseNs, TimeUnit.NANOSECONDS)) {
            int number = sequence.next();
            long sentAt = System.nanoTime();
            producers.get(partition).send(new ProducerRecord<>(topic, partition, partition, number), (at, problem) -> {
                if (problem == null) {
                    sequence.acknowledge(number);
                    acknowledgedGap.mark();
                    reportWait(partition, number, TimeUnit.NANOSECONDS.toMillis(System.nanoTime() - sentAt));
                } else {
                    failed.incrementAndGet();
                    event("failed\trecord " + partition + "/" + number + "\t" + problem);
                }
            });
            leaderId = reportLeader(partition, leaderId);
        }
    }

    /** Returns the leader that the producer of a partition knows, and reports it if it is not the last one. */
    private int reportLeader(int partition, int lastId) {
        Node found = producers.get(partition).partitionsFor(topic).stream()
            .filter(info -> info.partition() == partition).findAny().orElseThrow().leader();
        if (found == null || found.id() == lastId) {
            return lastId;
        }
        event("partition-leader\t" + found.id() + "\tpartition " + partition);
        return found.id();
    }

    /** Reads all partitions from the beginning, without a consumer group, until the thread is interrupted. */
    private void consume() {
        List<TopicPartition> partitions =
            IntStream.range(0, PARTITIONS).mapToObj(i -> new TopicPartition(topic, i)).collect(Collectors.toList());
        IntegerDeserializer integers = new IntegerDeserializer();
        try (KafkaConsumer<Integer, Integer> own = new KafkaConsumer<>(properties, integers, integers)) {
            consumer = own;
            own.assign(partitions);
            own.seekToBeginning(partitions);
            while (true) {
                for (ConsumerRecord<Integer, Integer> record : own.poll(Duration.ofMillis(200))) {
                    sequences.get(record.partition()).receive(record.value());
                }
            }
        } catch (org.apache.kafka.common.errors.InterruptException stopped) {
            consumer = null;
        }
    }

    /** Opens a new connection to each broker each second. */
    private void probe() throws InterruptedException {
        String[] addresses = properties.getProperty("bootstrap.servers").split(",");
        while (!stopping.await(1, TimeUnit.SECONDS)) {
            for (String address : addresses) {
                try {
                    X509Certificate leaf = requestApiVersions(address);
                    probes.incrementAndGet();
                    if (leaves.add(address + " " + leaf.getSerialNumber())) {
                        event("leaf\t" + address + "\t" + ClusterClient.fingerprint(leaf) + "\t" + leaf.getNotAfter().toInstant());
                    }
                } catch (Exception problem) {
                    boolean isStopped = isConnectionError(problem);
                    (isStopped ? interrupted : refused).incrementAndGet();
                    event((isStopped ? "interrupted\t" : "refused\t") + address + "\t" + problem);
                }
            }
        }
    }

    /**
     * Opens a connection with a full handshake, and sends an ApiVersions request. With TLS 1.3, only the response shows that
     * the broker has accepted the client's certificate.
     */
    private X509Certificate requestApiVersions(String address) throws Exception {
        int colon = address.lastIndexOf(':');
        String host = address.substring(0, colon);
        try (Socket socket = new Socket()) {
            socket.connect(new InetSocketAddress(host, Integer.parseInt(address.substring(colon + 1))), TIMEOUT_MS);
            socket.setSoTimeout(TIMEOUT_MS);
            SSLSocket tls = ClusterClient.handshake(ClusterClient.sslContext(properties), socket, address);
            DataOutputStream out = new DataOutputStream(tls.getOutputStream());
            // Request size, API key 18 in version 0, correlation id 7, no client id.
            out.writeInt(10);
            out.writeShort(18);
            out.writeShort(0);
            out.writeInt(7);
            out.writeShort(-1);
            out.flush();
            DataInputStream in = new DataInputStream(tls.getInputStream());
            int length = in.readInt();
            if (length < 6 || in.readInt() != 7 || in.readShort() != 0) {
                throw new IllegalStateException("invalid response to ApiVersions");
            }
            return (X509Certificate) tls.getSession().getPeerCertificates()[0];
        }
    }

    /** Whether the connection was refused, closed or timed out, or the host name is unknown: the broker has stopped. */
    private static boolean isConnectionError(Throwable problem) {
        for (Throwable cause = problem; cause != null; cause = cause.getCause()) {
            if (cause instanceof EOFException || cause instanceof SocketException || cause instanceof SocketTimeoutException
                    || cause instanceof UnknownHostException) {
                return true;
            }
        }
        return false;
    }

    /** Describes the quorum each second. Brokers forward the request to the leader, so it fails without one. */
    private void watchQuorum() throws Exception {
        Properties own = new Properties();
        own.putAll(properties);
        own.put(AdminClientConfig.DEFAULT_API_TIMEOUT_MS_CONFIG, "2000");
        own.put(AdminClientConfig.REQUEST_TIMEOUT_MS_CONFIG, "1000");
        try (Admin admin = Admin.create(own)) {
            while (!stopping.await(1, TimeUnit.SECONDS)) {
                try {
                    QuorumInfo info = admin.describeMetadataQuorum().quorumInfo().get(3, TimeUnit.SECONDS);
                    quorumGap.mark();
                    leader = info.leaderId() + "/" + info.leaderEpoch();
                    if (leaderEpochs.add(leader)) {
                        event("leader\t" + info.leaderId() + "\tepoch " + info.leaderEpoch());
                    }
                } catch (ExecutionException | TimeoutException failed) {
                    leader = "-";
                    event("leaderless\t-\t" + (failed.getCause() == null ? failed : failed.getCause()));
                }
            }
        }
    }

    private void printSecond() {
        long[] counts = counts();
        eventLog.println(String.join("\t", now(), text(counts[0]), text(counts[1]), text(failed.get()), text(counts[2]),
            text(metric("record-retry-total")), text(probes.get()), text(interrupted.get()), text(refused.get()), leader,
            text(quorumGap.longestMs())));
    }

    private void event(String line) {
        eventLog.println(now() + "\t" + line.replace('\n', ' '));
    }

    private int summary(long acknowledgedGapMs, long quorumGapMs) {
        long[] counts = counts();
        long lost = sum(Sequence::notReceived);
        long failedLogins = metric("failed-authentication-total");
        String[][] rows = {
            {"sent", text(counts[0])}, {"acknowledged", text(counts[1])}, {"failed", text(failed.get())},
            {"received", text(counts[2])}, {"lost", text(lost)}, {"duplicated", text(counts[3])},
            {"out_of_order", text(counts[4])}, {"longest_gap_ms", text(acknowledgedGapMs)},
            {"retries", text(metric("record-retry-total"))}, {"connections", text(metric("connection-creation-total"))},
            {"failed_logins", text(failedLogins)}, {"probes", text(probes.get())}, {"interrupted", text(interrupted.get())},
            {"refused", text(refused.get())}, {"leaves_seen", text(leaves.size())}, {"leaders", text(leaderEpochs.size())},
            {"longest_without_leader_ms", text(quorumGapMs)},
        };
        for (String[] row : rows) {
            System.out.println(row[0] + "\t" + row[1]);
        }
        boolean succeeded = counts[1] > 0 && counts[0] == counts[1] && failed.get() == 0 && lost == 0 && counts[3] == 0
            && counts[4] == 0 && failedLogins == 0 && refused.get() == 0;
        return succeeded ? 0 : 1;
    }

    /** The numbers of sent, acknowledged, received, duplicated and out-of-order records in all partitions. */
    private long[] counts() {
        return IntStream.range(0, 5)
            .mapToLong(index -> sequences.stream().mapToLong(one -> one.counts()[index]).sum()).toArray();
    }

    private long sum(java.util.function.ToLongFunction<Sequence> count) {
        return sequences.stream().mapToLong(count).sum();
    }

    /** The sum of a metric of the producers and the consumer. */
    private long metric(String name) {
        List<Map<MetricName, ? extends Metric>> all = new ArrayList<>();
        producers.forEach(producer -> all.add(producer.metrics()));
        KafkaConsumer<Integer, Integer> reader = consumer;
        if (reader != null) {
            all.add(reader.metrics());
        }
        double sum = all.stream().flatMap(metrics -> metrics.values().stream())
            .filter(metric -> metric.metricName().name().equals(name) && !metric.metricName().tags().containsKey("topic"))
            .filter(metric -> metric.metricValue() instanceof Double)
            .mapToDouble(metric -> (Double) metric.metricValue()).sum();
        return Math.round(sum);
    }

    private static String text(long number) {
        return String.valueOf(number);
    }

    private static String now() {
        return Instant.now().truncatedTo(ChronoUnit.MILLIS).toString();
    }
}
