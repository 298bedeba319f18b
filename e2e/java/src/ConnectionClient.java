import java.io.BufferedReader;
import java.io.DataInputStream;
import java.io.FileReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.concurrent.ConcurrentSkipListSet;
import java.util.concurrent.Future;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLSocket;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AdminClientConfig;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.security.ssl.DefaultSslEngineFactory;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Clients that keep their connections and TLS sessions between the steps of a case. Each line of standard input is a
 * command, a properties file, an address and further arguments, separated by tabs. Each gets one line of output.
 *
 * <pre>
 * connect             whether a request on a new connection is served
 * probe               the same, or `unreachable` if the node does not accept a connection
 * hold                opens a connection, a session and a socket without a handshake, for `use`
 * use                 whether a request is served on each of them
 * create TOPIC COUNT  creates a topic with one partition and this number of replicas
 * stream TOPIC        starts producers with acks=0 and acks=1, and a consumer
 * label TEXT          changes the value that these producers send
 * seen                the values that the consumer has received, and the exceptions of all three
 * handshakes COUNT, requests COUNT, produce TOPIC COUNT, consume TOPIC COUNT
 *                     work for a benchmark
 * </pre>
 */
public final class ConnectionClient {
    /** ApiVersions in version 0, without a client id. */
    private static final byte[] REQUEST =
        ByteBuffer.allocate(14).putInt(10).putShort((short) 18).putShort((short) 0).putInt(1).putShort((short) -1).array();
    private static final int TIMEOUT_MS = 60_000;
    /** The address of a deleted pod does not respond at all. */
    private static final int PROBE_TIMEOUT_MS = 2_000;
    private static final int RECORD_BYTES = 1000;

    /** What `hold` has opened, and the clients of the benchmark, by properties file and address. */
    private static final Map<String, Held> HELD = new HashMap<>();
    private static final Map<String, KafkaProducer<byte[], byte[]>> PRODUCERS = new HashMap<>();
    private static final Map<String, KafkaConsumer<byte[], byte[]>> CONSUMERS = new HashMap<>();
    private static final Set<String> SEEN = new ConcurrentSkipListSet<>();
    private static volatile String label = "";

    private final Properties properties = new Properties();
    private final String address;
    private final String key;

    /** Each context has one session of its own, because Java uses a ticket of TLS 1.3 only once. */
    private record Held(SSLSocket open, SSLContext ofEarly, Socket early, SSLContext ofLater) {}

    private interface Step {
        void run() throws Exception;
    }

    private ConnectionClient(String file, String address) throws IOException {
        try (FileReader reader = new FileReader(file)) {
            properties.load(reader);
        }
        properties.put("bootstrap.servers", address);
        this.address = address;
        key = file + address;
    }

    public static void main(String[] arguments) throws Exception {
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            String[] words = line.split("\t");
            System.out.println(new ConnectionClient(words[1], words[2]).run(words));
        }
        System.exit(0);
    }

    private String run(String[] words) throws Exception {
        switch (words[0]) {
            case "connect": return attempt(context(), socket());
            case "probe": return probe();
            case "use": return use(HELD.remove(key));
            case "seen": return String.join(" ", SEEN);
            case "hold": hold(); break;
            case "create": create(words[3], Short.parseShort(words[4])); break;
            case "stream": stream(words[3]); break;
            case "label": label = words[3]; break;
            case "handshakes": handshakes(Integer.parseInt(words[3])); break;
            case "requests": requests(Integer.parseInt(words[3])); break;
            case "produce": produce(words[3], Integer.parseInt(words[4])); break;
            case "consume": consume(words[3], Integer.parseInt(words[4])); break;
            default: throw new IllegalArgumentException(words[0]);
        }
        return "done";
    }

    private String probe() {
        try {
            return attempt(context(), socket(PROBE_TIMEOUT_MS));
        } catch (IOException down) {
            return "unreachable";
        }
    }

    private void hold() throws Exception {
        // Kafka accepts connections in their order, so it has created the engine of this one when the others are served.
        Socket early = socket();
        Held held = new Held(tls(context(), socket()), context(), early, context());
        request(held.open);
        for (SSLContext context : List.of(held.ofEarly, held.ofLater)) {
            try (SSLSocket first = tls(context, socket())) {
                request(first);
            }
        }
        HELD.put(key, held);
    }

    private String use(Held held) throws Exception {
        return "open:" + outcome(held.open) + " early:" + attempt(held.ofEarly, held.early)
            + " later:" + attempt(held.ofLater, socket());
    }

    private static String attempt(SSLContext context, Socket socket) throws IOException {
        long begunAt = System.currentTimeMillis();
        SSLSocket tls = tls(context, socket);
        boolean isResumed = tls.getSession().isValid() && tls.getSession().getCreationTime() < begunAt;
        return outcome(tls) + (isResumed ? ",resumed" : "");
    }

    private static String outcome(SSLSocket socket) {
        try (socket) {
            request(socket);
            return "served";
        } catch (java.net.SocketTimeoutException silent) {
            return "silent";
        } catch (IOException refused) {
            return "refused";
        }
    }

    private void create(String topic, short replicas) throws Exception {
        try (Admin admin = Admin.create(properties)) {
            admin.createTopics(List.of(new NewTopic(topic, 1, replicas))).all().get();
        }
    }

    private void stream(String topic) {
        for (String acks : List.of("0", "1")) {
            KafkaProducer<byte[], byte[]> producer = producer(acks);
            repeat("producer", () -> {
                byte[] value = (label + "-acks-" + acks).getBytes(StandardCharsets.UTF_8);
                producer.send(new ProducerRecord<>(topic, value));
            });
        }
        KafkaConsumer<byte[], byte[]> consumer = consumer(topic);
        repeat("consumer", () -> consumer.poll(Duration.ofMillis(100))
            .forEach(record -> SEEN.add(new String(record.value(), StandardCharsets.UTF_8).trim())));
    }

    /** Continues after every exception, as a client that wants to get in would. */
    private static void repeat(String name, Step step) {
        new Thread(() -> {
            while (true) {
                try {
                    Thread.sleep(50);
                    step.run();
                } catch (Exception failure) {
                    SEEN.add(name + ":" + failure.getClass().getSimpleName());
                }
            }
        }).start();
    }

    private void handshakes(int count) throws Exception {
        SSLContext context = context();
        for (int number = 0; number < count; number++) {
            // A session is only resumed for the same port, so each handshake is a full one.
            try (SSLSocket socket = (SSLSocket) context.getSocketFactory().createSocket(socket(), "kafka", number + 1, true)) {
                request(socket);
            }
        }
    }

    private void requests(int count) throws Exception {
        if (!HELD.containsKey(key)) {
            hold();
        }
        for (int number = 0; number < count; number++) {
            request(HELD.get(key).open);
        }
    }

    private void produce(String topic, int count) throws Exception {
        KafkaProducer<byte[], byte[]> producer = PRODUCERS.computeIfAbsent(key, unused -> producer("1"));
        Future<?> last = null;
        for (int number = 0; number < count; number++) {
            last = producer.send(new ProducerRecord<>(topic, new byte[RECORD_BYTES]));
        }
        last.get();
    }

    private void consume(String topic, int count) {
        KafkaConsumer<byte[], byte[]> consumer = CONSUMERS.computeIfAbsent(key, unused -> consumer(topic));
        consumer.seekToBeginning(Collections.emptyList());
        for (int received = 0; received < count;) {
            received += consumer.poll(Duration.ofSeconds(1)).count();
        }
    }

    private KafkaProducer<byte[], byte[]> producer(String acks) {
        Properties all = patient();
        all.putAll(Map.of("acks", acks, "enable.idempotence", "false", "linger.ms", "5"));
        return new KafkaProducer<>(all, new ByteArraySerializer(), new ByteArraySerializer());
    }

    private KafkaConsumer<byte[], byte[]> consumer(String topic) {
        Properties all = patient();
        all.putAll(Map.of("auto.offset.reset", "earliest", "fetch.max.wait.ms", "100"));
        KafkaConsumer<byte[], byte[]> consumer =
            new KafkaConsumer<>(all, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        consumer.assign(List.of(new TopicPartition(topic, 0)));
        return consumer;
    }

    /** Refused clients would otherwise keep a busy machine busy with their handshakes. */
    private Properties patient() {
        Properties all = new Properties();
        all.putAll(properties);
        all.putAll(Map.of("reconnect.backoff.ms", "2000", "reconnect.backoff.max.ms", "5000"));
        return all;
    }

    private SSLContext context() {
        DefaultSslEngineFactory factory = new DefaultSslEngineFactory();
        factory.configure(new AdminClientConfig(properties).values());
        return factory.sslContext();
    }

    private Socket socket() throws IOException {
        return socket(TIMEOUT_MS);
    }

    private Socket socket(int timeoutMs) throws IOException {
        String[] hostAndPort = address.split(":");
        Socket socket = new Socket();
        socket.connect(new InetSocketAddress(hostAndPort[0], Integer.parseInt(hostAndPort[1])), timeoutMs);
        socket.setSoTimeout(timeoutMs);
        socket.setTcpNoDelay(true);
        return socket;
    }

    private static SSLSocket tls(SSLContext context, Socket socket) throws IOException {
        return (SSLSocket) context.getSocketFactory().createSocket(socket, "kafka", socket.getPort(), true);
    }

    private static void request(SSLSocket socket) throws IOException {
        socket.getOutputStream().write(REQUEST);
        DataInputStream input = new DataInputStream(socket.getInputStream());
        input.readFully(new byte[input.readInt()]);
    }
}
