import java.io.DataInputStream;
import java.io.IOException;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;

import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.message.BrokerHeartbeatRequestData;
import org.apache.kafka.common.message.BrokerRegistrationRequestData;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.requests.AbstractRequest;
import org.apache.kafka.common.requests.AbstractResponse;
import org.apache.kafka.common.requests.BrokerHeartbeatRequest;
import org.apache.kafka.common.requests.BrokerRegistrationRequest;
import org.apache.kafka.common.requests.BrokerRegistrationResponse;
import org.apache.kafka.common.requests.RequestHeader;
import org.apache.kafka.common.security.auth.SecurityProtocol;

/**
 * Stand-ins for the brokers of a large cluster. They register with a real controller, advertise the addresses of a real broker, and send
 * heartbeats. They store nothing.
 *
 * <pre>StandInBrokers CLIENT_PROPERTIES CONTROLLER_HOST ADVERTISED_LISTENERS SIZE_FILE</pre>
 *
 * The program creates topics until there are as many partitions as SIZE_FILE says, and prints their number after each request.
 */
public final class StandInBrokers {
    private static final int FIRST_ID = 100;
    private static final int BROKERS = 98;
    private static final int CONTROLLER_PORT = 9093;
    private static final int HEARTBEAT_INTERVAL_MS = 4_000;
    private static final int PARTITIONS_PER_TOPIC = 10;
    /** The controller writes at most 10,000 records for a request. */
    private static final int TOPICS_PER_REQUEST = 500;
    /** In each of these topics, one partition is on both real brokers. */
    private static final int TOPICS_ON_REAL_BROKERS = 1_000;

    public static void main(String[] args) throws Exception {
        Properties properties = ClusterClient.load(args[0]);
        Admin admin = Admin.create(properties);
        List<Integer> real = admin.describeCluster().nodes().get().stream().map(Node::id).sorted().toList();

        Socket controller = ClusterClient.sslContext(properties).getSocketFactory().createSocket(args[1], CONTROLLER_PORT);
        Map<Integer, Long> epochs = register(controller, registration(admin, args[2]));

        int topics = 0;
        while (true) {
            sendHeartbeats(controller, epochs);
            if (topics * PARTITIONS_PER_TOPIC >= Integer.parseInt(Files.readString(Path.of(args[3])))) {
                Thread.sleep(HEARTBEAT_INTERVAL_MS);
                continue;
            }
            List<NewTopic> batch = new ArrayList<>();
            while (batch.size() < TOPICS_PER_REQUEST) {
                batch.add(topic(topics++, real));
            }
            admin.createTopics(batch).all().get();
            System.out.println(topics * PARTITIONS_PER_TOPIC);
        }
    }

    private static NewTopic topic(int number, List<Integer> real) {
        Map<Integer, List<Integer>> replicas = new HashMap<>();
        for (int partition = 0; partition < PARTITIONS_PER_TOPIC; partition++) {
            int first = number + partition;
            replicas.put(partition, List.of(standIn(first), standIn(first + 1), standIn(first + 2)));
        }
        if (number < TOPICS_ON_REAL_BROKERS) {
            replicas.put(0, List.of(real.get(0), real.get(1), standIn(number)));
        }
        NewTopic topic = new NewTopic("shop.orders.v1.%06d".formatted(number), replicas);
        return number < TOPICS_ON_REAL_BROKERS ? topic.configs(Map.of("min.insync.replicas", "2")) : topic;
    }

    private static int standIn(int number) {
        return FIRST_ID + number % BROKERS;
    }

    /** What the registrations of all stand-ins have in common. */
    private static BrokerRegistrationRequestData registration(Admin admin, String listeners) throws Exception {
        BrokerRegistrationRequestData data = new BrokerRegistrationRequestData().setRack(null);
        data.setClusterId(admin.describeCluster().clusterId().get());
        for (String listener : listeners.split(",")) {
            String[] parts = listener.split("://|:");
            data.listeners().add(new BrokerRegistrationRequestData.Listener()
                    .setName(parts[0]).setHost(parts[1]).setPort(Integer.parseInt(parts[2])).setSecurityProtocol(SecurityProtocol.SSL.id));
        }
        admin.describeFeatures().featureMetadata().get().supportedFeatures().forEach((name, range) ->
                data.features().add(new BrokerRegistrationRequestData.Feature()
                        .setName(name).setMinSupportedVersion(range.minVersion()).setMaxSupportedVersion(range.maxVersion())));
        return data;
    }

    /** Returns the epoch of each broker. */
    private static Map<Integer, Long> register(Socket controller, BrokerRegistrationRequestData data) throws IOException {
        Map<Integer, Long> epochs = new HashMap<>();
        for (int id = FIRST_ID; id < FIRST_ID + BROKERS; id++) {
            data.setBrokerId(id).setIncarnationId(Uuid.randomUuid()).setLogDirs(List.of(Uuid.randomUuid()));
            AbstractResponse response = send(controller, new BrokerRegistrationRequest(data, (short) 4));
            epochs.put(id, ((BrokerRegistrationResponse) response).data().brokerEpoch());
        }
        return epochs;
    }

    /** A broker is unfenced when it has read its own registration, whose offset is its epoch. */
    private static void sendHeartbeats(Socket controller, Map<Integer, Long> epochs) throws IOException {
        for (int id : epochs.keySet()) {
            BrokerHeartbeatRequestData data = new BrokerHeartbeatRequestData().setBrokerId(id).setBrokerEpoch(epochs.get(id));
            send(controller, new BrokerHeartbeatRequest(data.setCurrentMetadataOffset(epochs.get(id)), (short) 1));
        }
    }

    private static AbstractResponse send(Socket socket, AbstractRequest request) throws IOException {
        RequestHeader header = new RequestHeader(request.apiKey(), request.version(), "stand-in", 1);
        ByteBuffer body = request.serializeWithHeader(header);
        socket.getOutputStream().write(ByteBuffer.allocate(4 + body.remaining()).putInt(body.remaining()).put(body).array());

        DataInputStream input = new DataInputStream(socket.getInputStream());
        AbstractResponse response = AbstractResponse.parseResponse(ByteBuffer.wrap(input.readNBytes(input.readInt())), header);
        // A busy controller lets some heartbeats time out.
        if (!List.of(Errors.NONE, Errors.REQUEST_TIMED_OUT).containsAll(response.errorCounts().keySet())) {
            throw new IOException(response.toString());
        }
        return response;
    }
}
