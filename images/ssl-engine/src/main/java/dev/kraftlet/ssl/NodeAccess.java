package dev.kraftlet.ssl;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.cert.Certificate;
import java.security.cert.X509Certificate;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.StringJoiner;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;

/**
 * What all listeners of a node share: the revoked certificates, the open connections, and the table of clients.
 *
 * <p>The list is in the run folder, where Kafka cannot write. It is read before the first engine exists, so a node that
 * starts never serves a revoked certificate. The report {@code revoked.json} has the fingerprint of the list. It is
 * written after the connections of that list have been ended, and is kraftlet's proof that the list is in force.
 */
final class NodeAccess {
    static final String REPORT_NAME = "revoked.json";
    private static final int MAX_ENDED_CERTIFICATES = 2000;
    /** The shortest and the longest time between two reports of the clients. An older one means that Kafka is down. */
    private static final long MIN_REPORT_NANOS = TimeUnit.SECONDS.toNanos(1);
    private static final long MAX_REPORT_NANOS = TimeUnit.SECONDS.toNanos(10);
    /** A client with an old session can request new contexts, and each one costs milliseconds. */
    private static final long MIN_RENEWAL_NANOS = TimeUnit.SECONDS.toNanos(2);

    private static final Map<Path, NodeAccess> BY_REPORT_FOLDER = new ConcurrentHashMap<>();

    final ClientTable clients = new ClientTable();
    private final Path reportFolder;
    private final Path listFile;
    private final ControlledShutdownLimit shutdownLimit;

    /** The certificates of each open connection that has some. Guarded by {@code this}, as changes of the list are. */
    private final Map<GuardedEngine, List<CertificateId>> open = new HashMap<>();
    private volatile RevocationList revoked = RevocationList.EMPTY;
    private volatile boolean needsNewContexts;

    // After the constructor, only the thread of EngineRegistry uses these fields.
    private final Map<CertificateId, Integer> endedConnections = new HashMap<>();
    private final VitalSigns vitalSigns = new VitalSigns();
    private List<Object> listMetadata;
    private String listError;
    private boolean isListReported;
    private long clientsReportedNanos = System.nanoTime() - MAX_REPORT_NANOS;
    private long renewedNanos = System.nanoTime() - MIN_RENEWAL_NANOS;

    private NodeAccess(Path reportFolder) {
        this.reportFolder = reportFolder;
        listFile = reportFolder.resolveSibling(RevocationList.FILE_NAME);
        shutdownLimit = new ControlledShutdownLimit(reportFolder);
        reloadList(Collections.emptyList());
    }

    static NodeAccess of(Path reportFolder) {
        return BY_REPORT_FOLDER.computeIfAbsent(reportFolder, NodeAccess::new);
    }

    static List<CertificateId> idsOf(Certificate[] chain) {
        List<CertificateId> ids = new ArrayList<>(chain.length);
        for (Certificate certificate : chain) {
            ids.add(new CertificateId((X509Certificate) certificate));
        }
        return ids;
    }

    void checkNotRevoked(List<CertificateId> chain, TrustAnchors anchors) throws FailureCause.RevokedException {
        CertificateId found = firstRevoked(chain, anchors);
        if (found != null) {
            throw new FailureCause.RevokedException(found);
        }
    }

    /** Adds a connection, unless it has a revoked certificate. No change of the list comes between the two steps. */
    synchronized void admit(GuardedEngine connection, List<CertificateId> chain) throws FailureCause.RevokedException {
        checkNotRevoked(chain, connection.presentAnchors());
        open.put(connection, chain);
    }

    /** Ends the connections that depend on an anchor which these stores no longer have. */
    void endUntrusted(ReloadableStores stores) {
        Map<GuardedEngine, List<CertificateId>> connections;
        synchronized (this) {
            connections = new HashMap<>(open);
        }
        connections.forEach((connection, chain) -> {
            if (connection.hasLostItsAnchor(chain, stores)) {
                connection.end();
            }
        });
    }

    synchronized void remove(GuardedEngine connection) {
        open.remove(connection);
    }

    /**
     * Requests new SSL contexts, which cannot resume earlier sessions. A client that resumes one is refused without an
     * alert, and would try the same session again and again. In a full handshake it gets an alert.
     */
    void requestNewContexts() {
        needsNewContexts = true;
    }

    /** One round of the timer. {@code stores} are those of this node. */
    void update(Iterable<ReloadableStores> stores) {
        reloadList(stores);
        long now = System.nanoTime();
        if (needsNewContexts && now - renewedNanos >= MIN_RENEWAL_NANOS) {
            needsNewContexts = false;
            renewedNanos = now;
            stores.forEach(ReloadableStores::renewContext);
        }
        if (!isListReported) {
            isListReported = write(REPORT_NAME, listReport());
        }
        if (now - clientsReportedNanos >= (clients.hasChanged() ? MIN_REPORT_NANOS : MAX_REPORT_NANOS)) {
            clientsReportedNanos = now;
            write(ClientTable.FILE_NAME, clients.render());
        }
        shutdownLimit.update();
        try {
            String signs = vitalSigns.countRound();
            if (signs != null) {
                write(VitalSigns.FILE_NAME, signs);
            }
        } catch (LinkageError missing) {
            // The runtime of an application may lack the module java.management. Its stores must still be reloaded.
        }
    }

    /** If the file cannot be read, the previous list stays in force, and the next round tries again. */
    private void reloadList(Iterable<ReloadableStores> stores) {
        List<Object> metadata = ReloadableStores.metadataOf(Collections.singletonList(listFile));
        if (metadata.equals(listMetadata) && listError == null) {
            return;
        }
        String error = null;
        try {
            // The sidecar of an application writes no list.
            if (revoked != RevocationList.EMPTY || !Files.notExists(listFile)) {
                enforce(RevocationList.read(listFile), stores);
            }
        } catch (IOException | SecurityException unreadable) {
            error = unreadable.toString();
        }
        isListReported &= error != null && error.equals(listError);
        listError = error;
        // This comes last, so that the next round repeats the work after any exception.
        listMetadata = metadata;
    }

    /** A connection stays in {@link #open} until it has ended, so a second attempt finds those that the first has left. */
    private void enforce(RevocationList next, Iterable<ReloadableStores> stores) {
        boolean hasChanged = !next.fingerprint.equals(revoked.fingerprint);
        Map<GuardedEngine, CertificateId> toEnd = new HashMap<>();
        synchronized (this) {
            revoked = next;
            open.forEach((connection, chain) -> {
                CertificateId id = firstRevoked(chain, connection.presentAnchors());
                if (id != null) {
                    toEnd.put(connection, id);
                }
            });
        }
        endedConnections.keySet().removeIf(id -> !next.contains(id));
        try {
            // The contexts come after the list, so that a revoked client gets no session in them. They come before the end
            // of its connections, so that it reconnects with a full handshake and gets an alert.
            if (hasChanged) {
                stores.forEach(ReloadableStores::renewContext);
            }
        } finally {
            toEnd.forEach((connection, id) -> {
                connection.end();
                countEnded(id);
            });
        }
    }

    private CertificateId firstRevoked(List<CertificateId> chain, TrustAnchors anchors) {
        RevocationList list = revoked;
        for (CertificateId id : chain) {
            if (list.contains(id)) {
                return id;
            }
        }
        return anchors.revokedAbove(chain, list);
    }

    private void countEnded(CertificateId id) {
        if (endedConnections.size() < MAX_ENDED_CERTIFICATES || endedConnections.containsKey(id)) {
            endedConnections.merge(id, 1, Integer::sum);
        }
    }

    private String listReport() {
        StringJoiner ended = new StringJoiner(",\n", "[", "]");
        endedConnections.forEach((id, count) -> {
            String group = revoked.hasSerial(id) ? "" : ",\"group\":" + ReportFormat.quoted(revoked.groupOf(id), 128);
            ended.add("{" + id.jsonFields() + ",\"connections\":" + count + group + "}");
        });
        return "{\"formatVersion\":1,\"list\":" + ReportFormat.quoted(revoked.fingerprint, 64)
            + ",\"error\":" + ReportFormat.quoted(listError, 300) + ",\"ended\":" + ended + "}\n";
    }

    /** TLS works without the reports. kraftlet notices that they are missing or outdated. */
    private boolean write(String name, String text) {
        try {
            ReportFormat.replace(reportFolder.resolve(name), text);
            return true;
        } catch (IOException | RuntimeException failure) {
            return false;
        }
    }
}
