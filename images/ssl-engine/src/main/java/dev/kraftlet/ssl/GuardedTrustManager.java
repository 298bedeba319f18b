package dev.kraftlet.ssl;

import java.net.Socket;
import java.security.cert.CertificateException;
import java.security.cert.X509Certificate;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.X509ExtendedTrustManager;

/**
 * Rejects revoked certificates in a full handshake, so that the peer gets an alert. It does not see resumed sessions and
 * open connections. {@link GuardedEngine} checks those.
 */
final class GuardedTrustManager extends X509ExtendedTrustManager {
    private final X509ExtendedTrustManager inner;
    private final TrustAnchors anchors;
    private final NodeAccess access;

    GuardedTrustManager(X509ExtendedTrustManager inner, TrustAnchors anchors, NodeAccess access) {
        this.inner = inner;
        this.anchors = anchors;
        this.access = access;
    }

    @Override
    public void checkClientTrusted(X509Certificate[] chain, String type, SSLEngine engine) throws CertificateException {
        GuardedEngine.noteOffered(chain);
        inner.checkClientTrusted(chain, type, engine);
        checkNotRevoked(chain);
    }

    @Override
    public void checkServerTrusted(X509Certificate[] chain, String type, SSLEngine engine) throws CertificateException {
        inner.checkServerTrusted(chain, type, engine);
        checkNotRevoked(chain);
    }

    @Override
    public X509Certificate[] getAcceptedIssuers() {
        return inner.getAcceptedIssuers();
    }

    @Override
    public void checkClientTrusted(X509Certificate[] chain, String type, Socket socket) throws CertificateException {
        inner.checkClientTrusted(chain, type, socket);
        checkNotRevoked(chain);
    }

    @Override
    public void checkServerTrusted(X509Certificate[] chain, String type, Socket socket) throws CertificateException {
        inner.checkServerTrusted(chain, type, socket);
        checkNotRevoked(chain);
    }

    @Override
    public void checkClientTrusted(X509Certificate[] chain, String type) throws CertificateException {
        inner.checkClientTrusted(chain, type);
        checkNotRevoked(chain);
    }

    @Override
    public void checkServerTrusted(X509Certificate[] chain, String type) throws CertificateException {
        inner.checkServerTrusted(chain, type);
        checkNotRevoked(chain);
    }

    private void checkNotRevoked(X509Certificate[] chain) throws CertificateException {
        access.checkNotRevoked(NodeAccess.idsOf(chain), anchors);
    }
}
