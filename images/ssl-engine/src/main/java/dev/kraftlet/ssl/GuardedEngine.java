package dev.kraftlet.ssl;

import java.nio.ByteBuffer;
import java.security.cert.CertPathBuilderException;
import java.security.cert.CertificateException;
import java.security.cert.X509Certificate;
import java.util.Arrays;
import java.util.List;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.SSLEngineResult;
import javax.net.ssl.SSLException;
import javax.net.ssl.SSLPeerUnverifiedException;
import javax.net.ssl.SSLSession;

/**
 * The engine of one connection to a listener. It checks the client's certificates when the handshake has finished, also
 * in a resumed session, and passes no more data in either direction after {@link #end}.
 *
 * <p>A factory has no access to the socket. Kafka closes it when it next reads or writes. On the path of the data, this
 * class only reads two fields.
 */
final class GuardedEngine extends DelegatingEngine {
    /** The engine whose delegated task runs on this thread. The trust manager is called there. */
    private static final ThreadLocal<GuardedEngine> RUNNING = new ThreadLocal<>();

    private enum Phase {
        HANDSHAKE,
        /** The connection counts in the table of clients, if {@code isListed}. */
        OPEN,
        DONE
    }

    /** The stores with which the handshake is made, and the source of later ones. */
    private final LoadedStores stores;
    private final ReloadableStores source;
    private final NodeAccess access;
    private final String listener;
    private final EngineMark mark;

    /** Changed only under the lock of {@code this}. */
    private volatile Phase phase = Phase.HANDSHAKE;
    private volatile boolean isEnded;
    private volatile X509Certificate offered;
    private boolean hasReceived;
    private boolean isListed;
    private ClientTable.Client client;

    GuardedEngine(SSLEngine inner, LoadedStores stores, ReloadableStores source, String listener) {
        super(inner);
        this.stores = stores;
        this.source = source;
        this.access = source.access;
        this.listener = listener;
        this.mark = new EngineMark(inner);
    }

    /** Keeps the leaf of a handshake for the report, in case that the handshake fails. */
    static void noteOffered(X509Certificate[] chain) {
        GuardedEngine running = RUNNING.get();
        if (running != null && chain != null && chain.length > 0) {
            running.offered = chain[0];
        }
    }

    @Override
    public SSLEngineResult wrap(ByteBuffer[] sources, int offset, int length, ByteBuffer target) throws SSLException {
        if (isEnded) {
            // An exception would make Kafka send the old content of its buffer (SslTransportLayer.write and close).
            inner.closeOutbound();
        }
        if (phase != Phase.HANDSHAKE) {
            return inner.wrap(sources, offset, length, target);
        }
        try {
            SSLEngineResult result = inner.wrap(sources, offset, length, target);
            if (result.getHandshakeStatus() == SSLEngineResult.HandshakeStatus.FINISHED) {
                finishHandshake();
            }
            return result;
        } catch (SSLException | RuntimeException failure) {
            fail(FailureCause.of(failure), failure.getMessage());
            throw failure;
        }
    }

    @Override
    public SSLEngineResult unwrap(ByteBuffer source, ByteBuffer[] targets, int offset, int length) throws SSLException {
        throwIfEnded();
        if (phase != Phase.HANDSHAKE) {
            return inner.unwrap(source, targets, offset, length);
        }
        try {
            hasReceived |= source.hasRemaining();
            SSLEngineResult result = inner.unwrap(source, targets, offset, length);
            boolean hasData = result.bytesProduced() > 0;
            if (hasData || result.getHandshakeStatus() == SSLEngineResult.HandshakeStatus.FINISHED) {
                finishHandshake();
                throwIfEnded();
            }
            return result;
        } catch (SSLException | RuntimeException failure) {
            fail(FailureCause.of(failure), failure.getMessage());
            throw failure;
        }
    }

    @Override
    public Runnable getDelegatedTask() {
        Runnable task = inner.getDelegatedTask();
        if (task == null) {
            return null;
        }
        return () -> {
            RUNNING.set(this);
            try {
                task.run();
            } finally {
                RUNNING.remove();
            }
        };
    }

    /** Kafka calls this whenever it closes a connection (SslTransportLayer.close). */
    @Override
    public void closeOutbound() {
        try {
            // A probe of the port has sent nothing, and is no failure.
            if (hasReceived) {
                fail(FailureCause.CLOSED, "the connection ended during the handshake");
            }
        } finally {
            try {
                end();
            } finally {
                inner.closeOutbound();
            }
        }
    }

    /** Ends the connection for ever, also if its certificate later leaves the list. Any thread may call this. */
    synchronized void end() {
        isEnded = true;
        boolean wasListed = phase == Phase.OPEN && isListed;
        phase = Phase.DONE;
        // A handshake can fail after the connection was admitted.
        access.remove(this);
        if (wasListed) {
            access.clients.disconnect(client);
        }
    }

    TrustAnchors presentAnchors() {
        return source.loaded().trustAnchors;
    }

    /** Whether {@code present} has this connection's truststore, and no anchor of its chain is left there. */
    boolean hasLostItsAnchor(List<CertificateId> chain, ReloadableStores present) {
        LoadedStores loaded = present.loaded();
        return present.hasTruststoreOf(source)
            && !loaded.anchors.containsAll(stores.anchors)
            && loaded.trustAnchors.of(chain).isEmpty()
            // A provider's own trust manager may have accepted the chain without an anchor of the truststore.
            && !stores.trustAnchors.of(chain).isEmpty();
    }

    private void throwIfEnded() throws SSLException {
        if (isEnded) {
            throw new SSLException("the connection was closed, or its certificate is no longer accepted");
        }
    }

    private synchronized void finishHandshake() {
        SSLSession session = inner.getSession();
        X509Certificate[] chain = chainOf(session);
        X509Certificate leaf = chain.length == 0 ? null : chain[0];
        offered = leaf;
        List<CertificateId> ids = NodeAccess.idsOf(chain);
        try {
            stores.checkAgainIfExpired(chain);
            access.admit(this, ids);
            // After the admission: a truststore that is loaded later finds this connection among the open ones.
            if (hasLostItsAnchor(ids, source)) {
                throw new CertificateException(new CertPathBuilderException("its CA was removed during the handshake"));
            }
        } catch (CertificateException refused) {
            FailureCause cause = FailureCause.of(refused);
            fail(cause, refused.getMessage());
            if (stores.sendsAlertFor(cause)) {
                access.requestNewContexts();
            }
            return;
        }
        isListed = !isAnonymousAgent();
        if (isListed) {
            client = access.clients.connect(listener, getPeerHost(), session.getProtocol(), leaf, () -> stores.anchorsOf(ids));
        }
        if (client != null && mark.isMissing()) {
            access.clients.noteMissingEngine(client);
        }
        phase = Phase.OPEN;
    }

    /** A client with a certificate is always listed, whatever its mark. */
    private boolean isAnonymousAgent() {
        return offered == null && mark.isOfAgent();
    }

    /** Records the first failure of the handshake, and ends the connection. An alert that is waiting is still sent. */
    private synchronized void fail(FailureCause cause, String detail) {
        if (phase == Phase.HANDSHAKE) {
            isEnded = true;
            phase = Phase.DONE;
            // The agent checks each listener with the listener's own leaf, which need not be valid for a client.
            if (!stores.isLeaf(offered) && !isAnonymousAgent()) {
                access.clients.fail(listener, getPeerHost(), cause, offered, detail);
            }
        }
    }

    private static X509Certificate[] chainOf(SSLSession session) {
        try {
            Object[] chain = session.getPeerCertificates();
            return Arrays.copyOf(chain, chain.length, X509Certificate[].class);
        } catch (SSLPeerUnverifiedException noCertificate) {
            return new X509Certificate[0];
        }
    }
}
