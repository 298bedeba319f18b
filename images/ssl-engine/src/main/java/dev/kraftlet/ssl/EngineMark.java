package dev.kraftlet.ssl;

import javax.net.ssl.SSLEngine;
import javax.net.ssl.SSLParameters;

/**
 * Tells a listener that a client loads new certificates by itself. Otherwise an old connection of such a client would look
 * like one of a client that cannot connect again.
 *
 * <p>The client offers an application protocol (ALPN, RFC 7301). No listener of Kafka selects one, with or without this class.
 */
final class EngineMark {
    private static final String PROTOCOL = "kraftlet-engine";

    private volatile boolean isMissing = true;

    /** Watches the handshake of a listener's engine. */
    EngineMark(SSLEngine server) {
        try {
            server.setHandshakeApplicationProtocolSelector((engine, offered) -> {
                isMissing = !offered.contains(PROTOCOL);
                return "";
            });
        } catch (UnsupportedOperationException ofProvider) {
            isMissing = false;
        }
    }

    static SSLEngine offeredBy(SSLEngine client) {
        SSLParameters parameters = client.getSSLParameters();
        parameters.setApplicationProtocols(new String[] {PROTOCOL});
        client.setSSLParameters(parameters);
        return client;
    }

    /** False if that is unknown. */
    boolean isMissing() {
        return isMissing;
    }
}
