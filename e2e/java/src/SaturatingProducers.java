import java.io.ByteArrayOutputStream;
import java.io.DataInputStream;
import java.io.IOException;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicLong;
import java.util.zip.CRC32C;
import java.util.zip.GZIPOutputStream;

import javax.net.ssl.SSLSocket;
import javax.net.ssl.SSLSocketFactory;

import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.TopicPartitionInfo;

/**
 * Stand-ins for producers that saturate all brokers. Each has one request in flight to each broker. They all send the same compressed
 * batch, so a request costs the broker, which validates each record, far more than this program.
 *
 * <pre>SaturatingProducers CLIENT_PROPERTIES TOPIC PRODUCERS ACKS_FILE</pre>
 *
 * ACKS_FILE is read every second, and has 1, -1 for all, or 0 for a pause. The program prints its counters as often, as a line of JSON.
 */
public final class SaturatingProducers {
    private static final int PARTITIONS = 24;
    /** With 200 producers and 2 cores, requests then wait for seconds, and still far less than the timeout. */
    private static final int RECORDS_PER_BATCH = 2_000;
    /** The default of request.timeout.ms. */
    private static final int TIMEOUT_MS = 30_000;

    private static final AtomicLong connected = new AtomicLong();
    private static final AtomicLong acknowledged = new AtomicLong();
    private static final AtomicLong failed = new AtomicLong();
    private static final AtomicLong waitedMs = new AtomicLong();
    private static final Semaphore handshakes = new Semaphore(6);
    private static volatile List<TopicPartitionInfo> partitions = List.of();
    private static volatile short acks;

    public static void main(String[] args) throws Exception {
        Properties properties = ClusterClient.load(args[0]);
        String topic = args[1];
        Admin admin = Admin.create(properties);
        ClusterClient.create(admin, new NewTopic(topic, PARTITIONS, (short) 3).configs(Map.of("min.insync.replicas", "2")));
        new Thread(() -> followLeaders(admin, topic)).start();
        Runtime.getRuntime().addShutdownHook(new Thread(() -> deleteTopic(admin, topic)));

        SSLSocketFactory sockets = ClusterClient.sslContext(properties).getSocketFactory();
        byte[] batch = batch();
        for (Node broker : admin.describeCluster().nodes().get()) {
            for (int producer = 0; producer < Integer.parseInt(args[2]); producer++) {
                int number = producer;
                new Thread(() -> produce(sockets, broker, topic, number, batch)).start();
            }
        }

        while (true) {
            acks = Short.parseShort(Files.readString(Path.of(args[3])));
            String line = "{\"connected\": %s, \"acknowledged\": %s, \"failed\": %s, \"waited_ms\": %s}";
            System.out.println(line.formatted(connected, acknowledged, failed, waitedMs));
            pause();
        }
    }

    private static void deleteTopic(Admin admin, String topic) {
        admin.deleteTopics(List.of(topic)).all().toCompletionStage().toCompletableFuture().join();
    }

    private static void followLeaders(Admin admin, String topic) {
        while (true) {
            try {
                partitions = admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic).partitions();
            } catch (ExecutionException | InterruptedException error) {
                System.err.println(error);
            }
            pause();
        }
    }

    private static void produce(SSLSocketFactory sockets, Node broker, String topic, int number, byte[] batch) {
        while (true) {
            if (ledBy(broker).isEmpty()) {
                pause();
                continue;
            }
            try (Socket socket = connect(sockets, broker)) {
                while (true) {
                    List<TopicPartitionInfo> led = ledBy(broker);
                    short wanted = acks;
                    if (wanted == 0 || led.isEmpty()) {
                        pause();
                    } else {
                        send(socket, topic, led.get(number % led.size()).partition(), wanted, batch);
                    }
                }
            } catch (IOException error) {
                fail(broker + ": " + error);
            }
        }
    }

    private static List<TopicPartitionInfo> ledBy(Node broker) {
        return partitions.stream().filter(one -> one.leader() != null && one.leader().id() == broker.id()).toList();
    }

    private static Socket connect(SSLSocketFactory sockets, Node broker) throws IOException {
        handshakes.acquireUninterruptibly();
        try {
            SSLSocket socket = (SSLSocket) sockets.createSocket(broker.host(), broker.port());
            socket.setSoTimeout(TIMEOUT_MS);
            socket.startHandshake();
            connected.incrementAndGet();
            return socket;
        } finally {
            handshakes.release();
        }
    }

    /** Produce, version 7, without a client id and a transactional id. */
    private static void send(Socket socket, String topic, int partition, short acks, byte[] batch) throws IOException {
        byte[] name = topic.getBytes(StandardCharsets.UTF_8);
        ByteBuffer request = ByteBuffer.allocate(40 + name.length + batch.length);
        request.putInt(request.capacity() - 4).putShort((short) 0).putShort((short) 7).putInt(1).putShort((short) 0);
        request.putShort((short) -1).putShort(acks).putInt(TIMEOUT_MS);
        request.putInt(1).putShort((short) name.length).put(name).putInt(1).putInt(partition).putInt(batch.length).put(batch);

        long began = System.nanoTime();
        socket.getOutputStream().write(request.array());
        DataInputStream input = new DataInputStream(socket.getInputStream());
        byte[] response = new byte[input.readInt()];
        input.readFully(response);

        short errorCode = ByteBuffer.wrap(response).getShort(18 + name.length);
        if (errorCode == 0) {
            waitedMs.addAndGet((System.nanoTime() - began) / 1_000_000);
            acknowledged.incrementAndGet();
        } else {
            fail("partition " + partition + ": error " + errorCode);
        }
    }

    /** A record batch of version 2 with gzip, and without a producer id. */
    private static byte[] batch() throws IOException {
        byte[] value = ("{\"order\": \"" + "x".repeat(180) + "\"}").getBytes(StandardCharsets.UTF_8);
        ByteArrayOutputStream records = new ByteArrayOutputStream();
        try (GZIPOutputStream gzip = new GZIPOutputStream(records)) {
            for (int offset = 0; offset < RECORDS_PER_BATCH; offset++) {
                // Attributes, timestamp, offset, no key, the value, no headers.
                ByteArrayOutputStream record = varints(0, 0, offset, -1, value.length);
                record.write(value);
                record.write(0);
                varints(record.size()).writeTo(gzip);
                record.writeTo(gzip);
            }
        }

        long now = System.currentTimeMillis();
        ByteBuffer batch = ByteBuffer.allocate(61 + records.size());
        batch.putLong(0).putInt(batch.capacity() - 12).putInt(-1).put((byte) 2).putInt(0);
        int checkedFrom = batch.position();
        batch.putShort((short) 1).putInt(RECORDS_PER_BATCH - 1).putLong(now).putLong(now);
        batch.putLong(-1).putShort((short) -1).putInt(-1).putInt(RECORDS_PER_BATCH).put(records.toByteArray());

        CRC32C checksum = new CRC32C();
        checksum.update(batch.array(), checkedFrom, batch.capacity() - checkedFrom);
        return batch.putInt(checkedFrom - 4, (int) checksum.getValue()).array();
    }

    private static ByteArrayOutputStream varints(int... values) {
        ByteArrayOutputStream bytes = new ByteArrayOutputStream();
        for (int value : values) {
            int rest = (value << 1) ^ (value >> 31);
            for (; rest > 0x7f; rest >>>= 7) {
                bytes.write(rest & 0x7f | 0x80);
            }
            bytes.write(rest);
        }
        return bytes;
    }

    private static void fail(String cause) {
        failed.incrementAndGet();
        System.err.println(cause);
        pause();
    }

    private static void pause() {
        try {
            Thread.sleep(1_000);
        } catch (InterruptedException error) {
            throw new IllegalStateException(error);
        }
    }
}
