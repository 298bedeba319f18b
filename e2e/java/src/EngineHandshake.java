import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.Reader;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.Map;
import java.util.Properties;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.SSLException;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.security.auth.SslEngineFactory;
import org.apache.kafka.common.security.ssl.DefaultSslEngineFactory;

/**
 * Makes handshakes in memory between the factories that two files of properties configure. It runs with every
 * kafka-clients from 2.8 on.
 *
 * <p>Each line of standard input has the file of the server, the prefix of its listener, and the file of the client,
 * separated by tabs. Each gets one line of output: {@code served}, {@code refused: CAUSE} or {@code invalid: CAUSE}.
 */
public final class EngineHandshake {
    private static final int BUFFER_BYTES = 128 * 1024;
    private static final int MAX_FLIGHTS = 100;

    /** One end of a connection, with what it has sent. */
    private record Peer(SSLEngine engine, ByteBuffer toSend, ByteBuffer wire, ByteBuffer received) {
        Peer(SSLEngine engine, int bytesToSend) {
            this(engine, ByteBuffer.allocate(bytesToSend), ByteBuffer.allocate(BUFFER_BYTES), ByteBuffer.allocate(BUFFER_BYTES));
        }

        void exchangeWith(Peer other) throws SSLException {
            if (other.wire.position() > 0) {
                engine.unwrap(other.wire.flip(), received);
                other.wire.compact();
            }
            for (Runnable task = engine.getDelegatedTask(); task != null; task = engine.getDelegatedTask()) {
                task.run();
            }
            engine.wrap(toSend, wire);
        }
    }

    public static void main(String[] arguments) throws IOException {
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            String[] columns = line.split("\t");
            System.out.println(outcome(columns[0], columns[1], columns[2]));
        }
        System.exit(0);
    }

    private static String outcome(String serverFile, String prefix, String clientFile) {
        try (SslEngineFactory listener = factory(serverFile, prefix); SslEngineFactory application = factory(clientFile, "")) {
            Peer server = new Peer(listener.createServerSslEngine("127.0.0.1", 1), 0);
            Peer client = new Peer(application.createClientSslEngine("localhost", 1, ""), 1);
            for (int flight = 0; flight < MAX_FLIGHTS; flight++) {
                client.exchangeWith(server);
                server.exchangeWith(client);
                if (server.received.position() > 0) {
                    return "served";
                }
            }
            return "invalid: the handshake does not end";
        } catch (SSLException refusal) {
            return "refused: " + refusal.getMessage();
        } catch (IOException | ReflectiveOperationException | RuntimeException failure) {
            return "invalid: " + failure.getMessage();
        }
    }

    /** A key with the prefix replaces the same key without it, as in a broker. */
    private static SslEngineFactory factory(String file, String prefix) throws IOException, ReflectiveOperationException {
        Properties properties = new Properties();
        try (Reader reader = Files.newBufferedReader(Path.of(file))) {
            properties.load(reader);
        }
        Map<String, Object> configs = new HashMap<>();
        for (String key : properties.stringPropertyNames()) {
            configs.putIfAbsent(key, properties.get(key));
            if (key.startsWith(prefix)) {
                configs.put(key.substring(prefix.length()), properties.get(key));
            }
        }
        configs.putAll(new ConfigDef().withClientSslSupport().parse(configs));
        Class<?> named = (Class<?>) configs.get("ssl.engine.factory.class");
        SslEngineFactory factory =
            named == null ? new DefaultSslEngineFactory() : (SslEngineFactory) named.getConstructor().newInstance();
        factory.configure(configs);
        return factory;
    }
}
