package dev.kraftlet.ssl;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotSame;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.Security;
import java.security.cert.CertificateException;
import java.security.cert.X509Certificate;
import java.util.AbstractList;
import java.util.Arrays;
import java.util.Base64;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.SSLException;
import javax.net.ssl.SSLHandshakeException;
import javax.net.ssl.SSLParameters;
import org.apache.kafka.common.config.types.Password;
import org.apache.kafka.common.security.ssl.DefaultSslEngineFactory;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class NodeAccessTest {
    private static Identity ca;
    private static Identity stolen;
    /** It has the same subject as {@link #stolen}. */
    private static Identity other;
    private static Identity expired;
    /** Its issuer has the name of {@link #ca}, and another key. */
    private static Identity forged;

    @TempDir
    Path folder;
    private TestNode node;

    @BeforeAll
    static void createIdentities(@TempDir Path folder) throws Exception {
        Path file = folder.resolve("all.p12");
        ca = new Identity(file, "ca", "-keyalg", "EC", "-dname", "CN=ca", "-ext", "bc:c");
        stolen = new Identity(file, "stolen", "-keyalg", "EC", "-dname", "CN=shop", "-signer", "ca");
        other = new Identity(file, "other", "-keyalg", "EC", "-dname", "CN=shop", "-signer", "ca");
        expired = new Identity(file, "expired", "-keyalg", "EC", "-dname", "CN=old", "-signer", "ca", "-startdate", "-40d");
        forged = new Identity(file, "forged", "-keyalg", "EC", "-dname", "CN=ca");
    }

    @BeforeEach
    void createNode() throws Exception {
        node = new TestNode(folder, ca, ca);
    }

    @AfterEach
    void closeNode() throws Exception {
        node.close();
    }

    @Test
    void revocationEndsConnectionsSessionsAndEarlySockets() throws Exception {
        FileSslEngineFactory listener = listener();
        for (String protocol : Arrays.asList("TLSv1.3", "TLSv1.2")) {
            DefaultSslEngineFactory thief = client(stolen, ca, protocol);
            Connection reading = new Connection(thief, listener).handshake();
            Connection writing = new Connection(thief, listener).handshake();
            Connection idle = new Connection(thief, listener).handshake();
            Connection innocent = new Connection(client(other, ca, protocol), listener).handshake();
            Connection early = new Connection(thief, listener);
            assertTrue(reading.request() && writing.response());
            revoke(stolen);
            assertTrue(report("revoked.json").contains(new CertificateId(stolen.leaf).serial + "\",\"connections\":3}"));
            assertFalse(reading.request());
            assertFalse(writing.response());
            assertTrue(innocent.request() && innocent.response());
            // This engine has the old context, and so resumes the session without the trust manager.
            assertFalse(early.connects());
            TestNode.await("a new connection fails in the handshake, and so with an alert", () -> {
                try {
                    assertFalse(new Connection(thief, listener).handshake().request());
                    return false;
                } catch (SSLException refused) {
                    return refused instanceof SSLHandshakeException;
                }
            });
            revoke();
            Connection again = new Connection(thief, listener);
            assertTrue(again.connects());
            again.server.closeOutbound();
            assertFalse(idle.request());
        }
    }

    @Test
    void removalOfACaEndsOnlyItsConnections() throws Exception {
        node.trust(ca, forged);
        FileSslEngineFactory listener = listener();
        Connection ofRemovedCa = new Connection(client(stolen, ca, "TLSv1.3"), listener).handshake();
        Connection early = new Connection(client(other, ca, "TLSv1.3"), listener);
        Connection ofKeptCa = new Connection(client(forged, ca, "TLSv1.3"), listener).handshake();
        assertTrue(ofRemovedCa.request() && ofKeptCa.request());
        TestNode.await("the report has both CAs", () -> report("status.jsonl").contains(ca.fingerprint()));
        String before = listener.stores().loaded().trust;
        node.trust(forged);
        TestNode.await("the report has the new truststore", () -> !report("status.jsonl").contains(before));
        assertFalse(ofRemovedCa.request());
        assertFalse(early.connects());
        assertTrue(ofKeptCa.request() && ofKeptCa.response());
    }

    @Test
    void certificateThatIsOnlyAddedToAChainIsNoAnchorOfIt() throws Exception {
        node.trust(ca, forged);
        List<CertificateId> chain = NodeAccess.idsOf(new X509Certificate[] {stolen.leaf, forged.leaf});
        assertEquals(Collections.singletonList(ca.fingerprint()), listener().stores().loaded().anchorsOf(chain));
    }

    @Test
    void groupHasTheCertificatesOfItsSubjectUntilItsTime() throws Exception {
        CertificateId id = new CertificateId(stolen.leaf);
        long issuedAt = stolen.leaf.getNotBefore().getTime();
        String subject = Base64.getEncoder().encodeToString("CN=shop".getBytes(StandardCharsets.UTF_8));
        String group = "subject 7 " + issuedAt + " " + id.issuer + " " + subject + "\n";
        assertEquals("7", read(group).groupOf(id));
        assertNull(read(group + id.serial + "\n").groupOf(id));
        assertNull(read(group).groupOf(new CertificateId(expired.leaf)));
        assertNull(read(group.replace(id.issuer, "0a")).groupOf(id));
        assertNull(read(group.replace(Long.toString(issuedAt), Long.toString(issuedAt - 1))).groupOf(id));
    }

    private RevocationList read(String sections) throws Exception {
        writeList("revoked 2\n" + sections + "end\n");
        return RevocationList.read(folder.resolve("revoked.txt"));
    }

    @Test
    void revocationIsRepeatedAfterAnError() throws Exception {
        FileSslEngineFactory listener = listener();
        Connection thief = new Connection(client(stolen, ca, "TLSv1.3"), listener).handshake();
        Queue<Error> errors = new ConcurrentLinkedQueue<>();
        List<CertificateId> failingChain = new AbstractList<CertificateId>() {
            @Override
            public CertificateId get(int index) {
                if (!errors.isEmpty()) {
                    throw errors.remove();
                }
                return new CertificateId(other.leaf);
            }

            @Override
            public int size() {
                return 1;
            }
        };
        listener.stores().access.admit((GuardedEngine) listener.createServerSslEngine("10.0.0.8", 40000), failingChain);
        errors.add(new OutOfMemoryError());
        errors.add(new StackOverflowError());
        revoke(stolen);
        assertTrue(errors.isEmpty());
        assertFalse(thief.request());
        assertTrue(report("revoked.json").contains(new CertificateId(stolen.leaf).serial + "\",\"connections\":1}"));
    }

    @Test
    void eachListIsConfirmedWithANewContext() throws Exception {
        FileSslEngineFactory listener = listener();
        for (Identity identity : Arrays.asList(stolen, other, expired)) {
            LoadedStores before = listener.stores().loaded();
            revoke(identity);
            assertNotSame(before, listener.stores().loaded());
        }
    }

    @Test
    void listIsInForceBeforeTheFirstHandshake() throws Exception {
        writeList("revoked 1\nissuer *\n" + new CertificateId(stolen.leaf).serial + "\nend\n");
        FileSslEngineFactory listener = listener();
        assertFalse(new Connection(client(stolen, ca, "TLSv1.3"), listener).connects());
        assertTrue(new Connection(client(other, ca, "TLSv1.3"), listener).connects());
    }

    @Test
    void withoutTheTrustManagerARevokedClientIsRefusedWithTheSameContext() throws Exception {
        writeList("revoked 1\nissuer *\n" + new CertificateId(stolen.leaf).serial + "\nend\n");
        Security.addProvider(new PlainTrustProvider());
        try {
            Map<String, Object> configs = node.configs("client");
            configs.put("ssl.client.auth", "required");
            configs.put("ssl.trustmanager.algorithm", PlainTrustProvider.NAME);
            FileSslEngineFactory listener = node.instance(configs);
            ReloadableStores stores = listener.stores();
            LoadedStores before = stores.loaded();
            assertTrue(new Connection(client(other, ca, "TLSv1.3"), listener).connects());
            assertFalse(new Connection(client(stolen, ca, "TLSv1.3"), listener).connects());
            EngineRegistry.EXECUTOR.submit(() -> stores.access.update(Collections.singleton(stores))).get();
            assertSame(before, stores.loaded());
        } finally {
            Security.removeProvider(PlainTrustProvider.NAME);
        }
    }

    @Test
    void serialOfAnotherIssuerIsNotRevoked() throws Exception {
        writeList("revoked 1\nissuer 0a\n" + new CertificateId(stolen.leaf).serial + "\nend\n");
        assertTrue(new Connection(client(stolen, ca, "TLSv1.3"), listener()).connects());
    }

    @Test
    void applicationWithoutAListReportsNoError() throws Exception {
        listener();
        awaitReport("revoked.json", "\"list\":null,\"error\":null");
    }

    @Test
    void damagedOrMissingListKeepsThePreviousOne() throws Exception {
        FileSslEngineFactory listener = listener();
        for (String text : Arrays.asList("", "revoked 1\nissuer *\n", "revoked 3\nend\n", "revoked 1\n1f\nend\n", null)) {
            revoke(stolen);
            if (text == null) {
                Files.delete(folder.resolve("revoked.txt"));
            } else {
                writeList(text);
            }
            awaitReport("revoked.json", "\"error\":\"");
            assertFalse(new Connection(client(stolen, ca, "TLSv1.3"), listener).connects());
        }
    }

    @Test
    void expiredChainIsCheckedAsInAFullHandshake() throws Exception {
        X509Certificate[] chain = {expired.leaf};
        FileSslEngineFactory listener = listener();
        LoadedStores stores = listener.stores().loaded();
        assertEquals(FailureCause.EXPIRED,
            FailureCause.of(assertThrows(CertificateException.class, () -> stores.checkAgainIfExpired(chain))));
        node.trust(ca, expired);
        TestNode.await("the leaf is a trust anchor", () -> listener.stores().loaded().anchors.size() == 2);
        listener.stores().loaded().checkAgainIfExpired(chain);
    }

    @Test
    void clientsAreCountedUntilKafkaClosesThem() throws Exception {
        node.trust(forged, ca);
        FileSslEngineFactory listener = listener();
        DefaultSslEngineFactory shop = client(stolen, ca, "TLSv1.3");
        Connection first = new Connection(shop, listener).handshake();
        Connection resumed = new Connection(shop, listener).handshake();
        awaitReport("clients.json", "\"connections\":2,");
        String report = report("clients.json");
        assertTrue(report.contains("\"subject\":\"CN=shop\",\"issuer\":\"CN=ca\""), report);
        assertTrue(report.contains("\"anchors\":[\"" + ca.fingerprint() + "\"]"), report);
        first.server.closeOutbound();
        first.server.closeOutbound();
        awaitReport("clients.json", "\"connections\":1,");
        resumed.server.closeOutbound();
        listener.createServerSslEngine("probe", 1).closeOutbound();
        awaitReport("clients.json", "\"connections\":0,");
        assertTrue(report("clients.json").contains("\"failures\":[]"));
    }

    @Test
    void markOfAnAgentHidesOnlyAClientWithoutACertificate() throws Exception {
        Connection check = new Connection(client(null, ca, "TLSv1.3"), node.instance("login")).asAgent().handshake();
        assertTrue(check.request());
        check.server.closeOutbound();
        new Connection(client(null, ca, "TLSv1.3"), node.instance("proxied")).handshake();
        new Connection(client(stolen, ca, "TLSv1.3"), listener()).asAgent().handshake();
        awaitReport("clients.json", "\"subject\":\"CN=shop\"");
        String report = report("clients.json");
        assertTrue(report.contains("\"listener\":\"proxied\"") && report.contains("\"omittedConnections\":0,"), report);
        assertFalse(report.contains("\"login\""), report);
    }

    @Test
    void connectionIsClosedAndForgottenIfItsFailureCannotBeRecorded() throws Exception {
        ReloadableStores stores = listener().stores();
        SSLEngine inner = stores.loaded().engines.createServerSslEngine("10.0.0.7", 40000);
        // Without stores, recording a failure throws.
        GuardedEngine engine = new GuardedEngine(inner, null, stores, "client");
        engine.unwrap(ByteBuffer.wrap(new byte[] {22}), ByteBuffer.allocate(1 << 16));
        stores.access.admit(engine, Collections.singletonList(new CertificateId(stolen.leaf)));
        assertThrows(NullPointerException.class, engine::closeOutbound);
        // An engine that is closed during its handshake first sends its alerts.
        while (inner.wrap(ByteBuffer.allocate(0), ByteBuffer.allocate(1 << 16)).bytesProduced() > 0) {
            continue;
        }
        assertTrue(inner.isOutboundDone());
        revoke(stolen);
        assertTrue(report("revoked.json").contains("\"ended\":[]"));
    }

    @Test
    void failedHandshakesHaveTheirCause() throws Exception {
        FileSslEngineFactory listener = listener();
        Map<String, DefaultSslEngineFactory> clients = new HashMap<>();
        clients.put("Expired", client(expired, ca, "TLSv1.3"));
        clients.put("UnknownCa", client(forged, ca, "TLSv1.3"));
        clients.put("NoCertificate", client(null, ca, "TLSv1.2"));
        for (Map.Entry<String, DefaultSslEngineFactory> client : clients.entrySet()) {
            assertFalse(new Connection(client.getValue(), listener).connects());
            awaitReport("clients.json", "\"cause\":\"" + client.getKey() + "\",\"address\":\"10.0.0.7\"");
        }
        assertTrue(report("clients.json").contains("\"subject\":\"CN=old\""));
        SSLEngine server = listener.createServerSslEngine("10.0.0.8", 40000);
        ByteBuffer plaintext = ByteBuffer.wrap(new byte[] {0, 0, 0, 40, 0, 18, 0, 3, 0, 0, 0, 1});
        assertThrows(SSLException.class, () -> server.unwrap(plaintext, ByteBuffer.allocate(1 << 16)));
        awaitReport("clients.json", "\"cause\":\"NotTls\"");
        assertEquals(FailureCause.REJECTED_BY_CLIENT, FailureCause.of(new SSLException("Received fatal alert: unknown_ca")));
    }

    @Test
    void tableIsBoundedAndSaysWhatItOmits() {
        ClientTable table = new ClientTable();
        ClientTable.Client first = table.connect("first", "a", "TLSv1.3", other.leaf, Collections::emptyList);
        for (int number = 1; number < ClientTable.MAX_CLIENTS; number++) {
            table.connect("listener-" + number, "a", "TLSv1.3", other.leaf, Collections::emptyList);
            table.fail("client", "address-" + number, FailureCause.OTHER, null, "detail");
        }
        assertNull(table.connect("last", "a", "TLSv1.3", other.leaf, Collections::emptyList));
        assertTrue(table.render().contains("\"omittedConnections\":1,"));
        table.disconnect(null);
        table.disconnect(first);
        table.connect("last", "a", "TLSv1.3", other.leaf, Collections::emptyList);
        String report = table.render();
        assertTrue(report.contains("\"omittedConnections\":0,") && report.contains("\"last\""));
        assertFalse(report.contains("\"first\""));
        assertEquals(ClientTable.MAX_FAILURES, report.split("\"detail\":").length - 1);
        assertTrue(report.contains("\"cause\":\"Other\",\"count\":" + (ClientTable.MAX_CLIENTS - 1) + "}"));
    }

    @Test
    void longReportOmitsTheOldestClientsWithoutAConnection() {
        ClientTable table = new ClientTable();
        List<String> longAnchors = Collections.nCopies(20, String.join("", Collections.nCopies(64, "a")));
        table.connect("connected", "a", "TLSv1.3", other.leaf, () -> longAnchors);
        for (int number = 1; number < ClientTable.MAX_CLIENTS; number++) {
            table.disconnect(table.connect("gone-" + number, "a", "TLSv1.3", other.leaf, () -> longAnchors));
        }
        String report = table.render();
        assertTrue(report.contains("\"connected\"") && report.contains("\"gone-" + (ClientTable.MAX_CLIENTS - 1) + "\""));
        assertFalse(report.contains("\"gone-1\""));
    }

    @Test
    void anchorsAreFoundOnceAndWithoutTheLock() {
        ClientTable table = new ClientTable();
        table.connect("client", "a", "TLSv1.3", other.leaf, () -> {
            assertFalse(Thread.holdsLock(table));
            // Another connection of the same client is faster.
            table.connect("client", "a", "TLSv1.3", other.leaf, Collections::emptyList);
            return Collections.emptyList();
        });
        table.connect("client", "a", "TLSv1.3", other.leaf, () -> {
            throw new AssertionError("the anchors of a known client are not needed");
        });
        assertTrue(table.render().contains("\"connections\":3,"));
    }

    @Test
    void textOfCertificatesStaysText() {
        assertEquals("\"\\\"\\\\?[2J??\u00e9\"", ReportFormat.quoted("\"\\\u001b[2J\n\ud800\u00e9 and more", 9));
        assertEquals("\"9999-01-01T00:00:00Z\"", ReportFormat.time(Long.MAX_VALUE));
    }

    private FileSslEngineFactory listener() {
        Map<String, Object> configs = node.configs("client");
        configs.put("ssl.client.auth", "required");
        return node.instance(configs);
    }

    private static DefaultSslEngineFactory client(Identity identity, Identity trusted, String protocol) throws Exception {
        Map<String, Object> configs = new HashMap<>();
        configs.put("ssl.protocol", protocol);
        configs.put("ssl.truststore.type", "PEM");
        configs.put("ssl.truststore.certificates", new Password(trusted.certificatePem()));
        if (identity != null) {
            configs.put("ssl.keystore.type", "PEM");
            configs.put("ssl.keystore.certificate.chain", new Password(identity.certificatePem()));
            configs.put("ssl.keystore.key", new Password(identity.keyPem()));
        }
        DefaultSslEngineFactory factory = new DefaultSslEngineFactory();
        factory.configure(configs);
        return factory;
    }

    /** Replaces the list, and waits until the engine reports it. */
    private void revoke(Identity... identities) throws Exception {
        StringBuilder text = new StringBuilder("revoked 1\n");
        for (Identity identity : identities) {
            CertificateId id = new CertificateId(identity.leaf);
            text.append("issuer ").append(id.issuer).append('\n').append(id.serial).append('\n');
        }
        writeList(text + "end\n");
        String fingerprint = Identity.sha256(Files.readAllBytes(folder.resolve("revoked.txt")));
        awaitReport("revoked.json", "\"list\":\"" + fingerprint + "\",\"error\":null");
    }

    private void writeList(String text) throws Exception {
        Identity.replace(folder.resolve("revoked.txt"), text.getBytes(StandardCharsets.US_ASCII));
    }

    private void awaitReport(String name, String want) throws Exception {
        TestNode.await(name + " contains " + want, () -> report(name).contains(want));
    }

    private String report(String name) throws Exception {
        Path file = node.reportFolder.resolve(name);
        return Files.exists(file) ? new String(Files.readAllBytes(file), StandardCharsets.UTF_8) : "";
    }

    /** Both engines of a connection that the listener has accepted. */
    private static final class Connection {
        final SSLEngine client;
        final SSLEngine server;

        Connection(DefaultSslEngineFactory clients, FileSslEngineFactory listener) {
            client = clients.createClientSslEngine("node", 9092, "");
            server = listener.createServerSslEngine("10.0.0.7", 40000);
        }

        Connection asAgent() {
            SSLParameters parameters = client.getSSLParameters();
            parameters.setApplicationProtocols(new String[] {"kraftlet-agent"});
            client.setSSLParameters(parameters);
            return this;
        }

        Connection handshake() throws Exception {
            TestNode.handshake(client, server);
            return this;
        }

        /** Whether the handshake succeeds, and a request arrives. */
        boolean connects() throws Exception {
            try {
                return handshake().request();
            } catch (SSLException refused) {
                return false;
            }
        }

        boolean request() {
            return arrives(client, server);
        }

        boolean response() {
            return arrives(server, client);
        }

        private static boolean arrives(SSLEngine from, SSLEngine to) {
            ByteBuffer wire = ByteBuffer.allocate(1 << 16);
            try {
                from.wrap(ByteBuffer.wrap(new byte[] {42}), wire);
                wire.flip();
                return to.unwrap(wire, ByteBuffer.allocate(1 << 16)).bytesProduced() == 1;
            } catch (SSLException ended) {
                return false;
            }
        }
    }
}
