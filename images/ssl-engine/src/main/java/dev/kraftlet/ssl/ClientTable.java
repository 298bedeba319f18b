package dev.kraftlet.ssl;

import java.nio.charset.StandardCharsets;
import java.security.cert.X509Certificate;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.Comparator;
import java.util.Iterator;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.StringJoiner;
import java.util.TreeMap;
import java.util.concurrent.TimeUnit;
import java.util.function.Supplier;

/**
 * The clients of all listeners of a node, and their failed handshakes. Both lists are bounded. The entry that was used
 * least recently makes room, but never one of a connected client.
 */
final class ClientTable {
    static final String FILE_NAME = "clients.json";
    static final int MAX_CLIENTS = 3000;
    static final int MAX_FAILURES = 200;
    private static final int MAX_ADDRESSES = 8;
    private static final int MAX_TEXT_LENGTH = 200;
    /** A client usually takes 700 bytes. kraftlet reads a report of up to 4 MiB. */
    private static final int MAX_CLIENTS_BYTES = 3_000_000;
    private static final long KEEP_CLIENTS_MS = TimeUnit.DAYS.toMillis(7);
    private static final long KEEP_FAILURES_MS = TimeUnit.DAYS.toMillis(1);

    /** In the order of their last use, as {@link #failures}. */
    private final Map<List<Object>, Client> clients = new LinkedHashMap<>(16, 0.75f, true);
    private final Map<List<Object>, Failure> failures = new LinkedHashMap<>(16, 0.75f, true);
    /** All failures since the start, by the JSON fields of their listener and cause. */
    private final Map<String, Long> failureTotals = new TreeMap<>();
    /** Every client since this time is in the table, except for {@link #omittedConnections}. */
    private long completeSinceMs = System.currentTimeMillis();
    private int omittedConnections;
    private boolean hasChanged = true;

    /**
     * Counts a new connection. {@code leaf} is null without a client certificate. Returns the entry for
     * {@link #disconnect}, which is null if the table is full of connected clients.
     */
    Client connect(String listener, String address, String tlsVersion, X509Certificate leaf, Supplier<List<String>> anchors) {
        List<Object> key = Arrays.asList(listener, tlsVersion, key(leaf));
        Client known = connectIfKnown(key, address);
        if (known != null) {
            return known;
        }
        // Finding the anchors verifies signatures, for which other network threads must not wait.
        String fields = "\"listener\":" + text(listener) + ",\"tlsVersion\":" + text(tlsVersion)
            + ",\"certificate\":" + CertificateId.describe(leaf) + ",\"anchors\":" + texts(anchors.get())
            + ",\"firstSeenAt\":" + ReportFormat.time(System.currentTimeMillis());
        return addAndConnect(new Client(key, fields), address);
    }

    private synchronized Client connectIfKnown(List<Object> key, String address) {
        hasChanged = true;
        Client client = clients.get(key);
        if (client != null) {
            client.connect(address, System.currentTimeMillis());
        }
        return client;
    }

    /** Another thread may have added the same client in the meantime. */
    private synchronized Client addAndConnect(Client client, String address) {
        if (clients.containsKey(client.key) || clients.size() < MAX_CLIENTS || removeOldestClient()) {
            clients.putIfAbsent(client.key, client);
        } else {
            omittedConnections++;
        }
        return connectIfKnown(client.key, address);
    }

    synchronized void noteMissingEngine(Client client) {
        hasChanged = true;
        client.lacksEngine = true;
        client.json = null;
    }

    synchronized void disconnect(Client client) {
        hasChanged = true;
        long now = System.currentTimeMillis();
        if (client == null) {
            omittedConnections--;
            completeSinceMs = now;
        } else {
            clients.get(client.key).disconnect(now);
        }
    }

    /** {@code offered} is null if no certificate was seen. It is not verified. */
    synchronized void fail(String listener, String address, FailureCause cause, X509Certificate offered, String detail) {
        hasChanged = true;
        String kind = "\"listener\":" + text(listener) + ",\"cause\":" + text(cause.label);
        failureTotals.merge(kind, 1L, Long::sum);
        Failure failure = failures.computeIfAbsent(Arrays.asList(kind, address, key(offered)), key -> new Failure(
            kind + ",\"address\":" + text(address) + ",\"certificate\":" + CertificateId.describe(offered)));
        failure.count++;
        failure.atMs = System.currentTimeMillis();
        failure.detail = text(detail == null ? "" : detail);
        removeEldest(failures, MAX_FAILURES);
    }

    /** Whether {@link #render} would give another table than the last time. */
    synchronized boolean hasChanged() {
        return hasChanged;
    }

    /** The report. A connected client has the time of its last change as {@code lastSeenAt}. */
    String render() {
        List<String> listed = new ArrayList<>();
        List<String> failed = new ArrayList<>();
        List<String> totals = new ArrayList<>();
        long now;
        int omitted;
        long completeSince;
        // Network threads need this lock, so the megabytes of the report are joined outside it.
        synchronized (this) {
            hasChanged = false;
            now = System.currentTimeMillis();
            removeOutdated(now);
            omitted = omittedConnections;
            completeSince = completeSinceMs;
            int length = 0;
            for (Client client : byImportance()) {
                length += client.jsonBytes();
                if (length <= MAX_CLIENTS_BYTES) {
                    listed.add(client.json());
                } else {
                    omitted += client.connections;
                    completeSince = Math.max(completeSince, client.lastSeenMs);
                }
            }
            failures.values().forEach(failure -> failed.add(failure.json()));
            failureTotals.forEach((kind, count) -> totals.add("{" + kind + ",\"count\":" + count + "}"));
        }
        return "{\"formatVersion\":1,\"at\":" + ReportFormat.time(now)
            + ",\"observingSince\":" + ReportFormat.time(completeSince) + ",\"omittedConnections\":" + omitted
            + ",\n\"clients\":[" + String.join(",\n", listed) + "],\n\"failures\":[" + String.join(",\n", failed)
            + "],\n\"failureTotals\":[" + String.join(",\n", totals) + "]}\n";
    }

    /** The connected clients, and then the others from the newest to the oldest. A report that is too long loses its end. */
    private List<Client> byImportance() {
        List<Client> ordered = new ArrayList<>(clients.values());
        Collections.reverse(ordered);
        ordered.sort(Comparator.comparing(client -> client.connections == 0));
        return ordered;
    }

    private void removeOutdated(long now) {
        clients.values().removeIf(client -> client.connections == 0 && now - client.lastSeenMs > KEEP_CLIENTS_MS);
        completeSinceMs = Math.max(completeSinceMs, now - KEEP_CLIENTS_MS);
        failures.values().removeIf(failure -> now - failure.atMs > KEEP_FAILURES_MS);
    }

    private boolean removeOldestClient() {
        for (Iterator<Client> all = clients.values().iterator(); all.hasNext();) {
            Client client = all.next();
            if (client.connections == 0) {
                completeSinceMs = Math.max(completeSinceMs, client.lastSeenMs);
                all.remove();
                return true;
            }
        }
        return false;
    }

    private static void removeEldest(Map<?, ?> entries, int limit) {
        if (entries.size() > limit) {
            entries.remove(entries.keySet().iterator().next());
        }
    }

    /** Two CAs with the same name can issue the same serial number. The hash of the encoding keeps these apart. */
    private static Object key(X509Certificate certificate) {
        return certificate == null ? null : Arrays.asList(new CertificateId(certificate).jsonFields(), certificate.hashCode());
    }

    private static String text(String text) {
        return ReportFormat.quoted(text, MAX_TEXT_LENGTH);
    }

    private static String texts(List<String> texts) {
        StringJoiner array = new StringJoiner(",", "[", "]");
        texts.forEach(one -> array.add(text(one)));
        return array.toString();
    }

    /** All connections with one certificate, listener and TLS version. */
    static final class Client {
        private final List<Object> key;
        private final String constantFields;
        /** The time of the last handshake from each address, the latest one last. */
        private final Map<String, Long> addresses = new LinkedHashMap<>(2, 0.75f, true);
        private int connections;
        /** Whether some connection had no {@link EngineMark}. */
        private boolean lacksEngine;
        private long lastHandshakeMs;
        private long lastSeenMs;
        /** Kept until the next change, because handshakes wait while the entries are collected. */
        private String json;
        private int jsonBytes;

        private Client(List<Object> key, String constantFields) {
            this.key = key;
            this.constantFields = constantFields;
        }

        private void connect(String address, long now) {
            connections++;
            lastHandshakeMs = now;
            lastSeenMs = now;
            addresses.put(address, now);
            removeEldest(addresses, MAX_ADDRESSES);
            json = null;
        }

        private void disconnect(long now) {
            connections--;
            lastSeenMs = now;
            json = null;
        }

        private String json() {
            if (json == null) {
                StringJoiner list = new StringJoiner(",", "[", "]");
                addresses.forEach((address, atMs) ->
                    list.add("{\"address\":" + text(address) + ",\"lastHandshakeAt\":" + ReportFormat.time(atMs) + "}"));
                json = "{" + constantFields + ",\"lacksEngine\":" + lacksEngine + ",\"connections\":" + connections
                    + ",\"lastHandshakeAt\":" + ReportFormat.time(lastHandshakeMs)
                    + ",\"lastSeenAt\":" + ReportFormat.time(lastSeenMs) + ",\"addresses\":" + list + "}";
                jsonBytes = json.getBytes(StandardCharsets.UTF_8).length;
            }
            return json;
        }

        private int jsonBytes() {
            json();
            return jsonBytes;
        }
    }

    /** All failed handshakes with one listener, cause, address and certificate. */
    private static final class Failure {
        private final String constantFields;
        private long count;
        private long atMs;
        /** The last message, as JSON. */
        private String detail;

        private Failure(String constantFields) {
            this.constantFields = constantFields;
        }

        private String json() {
            return "{" + constantFields + ",\"detail\":" + detail + ",\"count\":" + count
                + ",\"lastFailedAt\":" + ReportFormat.time(atMs) + "}";
        }
    }
}
