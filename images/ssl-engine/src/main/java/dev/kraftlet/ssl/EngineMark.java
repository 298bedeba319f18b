package dev.kraftlet.ssl;

import javax.net.ssl.SSLEngine;
import javax.net.ssl.SSLParameters;

/**
 * Tells a listener that a client loads new certificates by itself. Otherwise an old connection of such a client would look
 * like one of a client that cannot connect again.
 *
 * <p>An agent has a mark of its own. On a listener that requests no certificate, it would look like any other client.
 *
 * <p>The client offers an application protocol (ALPN, RFC 7301). No listener of Kafka selects one, with or without this class.
 */
final class EngineMark {
    private static final String PROTOCOL = "kraftlet-engine";
    private static final String AGENT_PROTOCOL = "kraftlet-agent";

    private volatile boolean isMissing = true;
    private volatile boolean isOfAgent;

    /** Watches the handshake of a listener's engine. */
    EngineMark(SSLEngine server) {
        try {
            server.setHandshakeApplicationProtocolSelector((engine, offered) -> {
                isMissing = !offered.contains(PROTOCOL);
                isOfAgent = offered.contains(AGENT_PROTOCOL);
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

    /** Any client can claim this, so it must permit nothing. */
    boolean isOfAgent() {
        return isOfAgent;
    }

    /** False if that is unknown. */
    boolean isMissing() {
        return isMissing;
    }
}
