package dev.kraftlet.ssl;

import java.nio.file.Path;
import java.nio.file.Paths;
import java.security.KeyStore;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import javax.net.ssl.SSLEngine;
import org.apache.kafka.common.config.SecurityConfig;
import org.apache.kafka.common.config.SslConfigs;
import org.apache.kafka.common.security.auth.SslEngineFactory;

/**
 * An {@code SslEngineFactory} (KIP-519) that reloads the keystore and truststore when their files change. The TLS
 * engines themselves are those of Kafka's default factory.
 *
 * <p>A timer and each new engine compare the metadata of the files (one stat for each). If a file has changed, a
 * background thread reloads the stores of all instances in this JVM. A handshake does not wait for it and uses the stores
 * that are already loaded. If the new files cannot be loaded, the loaded stores stay in use. The loaded state is written
 * to a small file ({@link StatusFile}), which kraftlet reads.
 *
 * <p>In a node of kraftlet, the listeners also refuse revoked certificates, end the connections of a CA that is removed
 * from the truststore, and report their clients ({@link NodeAccess}).
 */
public final class FileSslEngineFactory implements SslEngineFactory {
    /**
     * The report folder and the listener's name: {@code listener.name.<l>.kraftlet.log.dir=<folder>/<name>}.
     *
     * <p>Kafka passes neither the listener's name nor unknown keys to a factory. An exception are keys whose part after
     * the first dot is a known key (AbstractConfig.valuesWithPrefixOverride, intended for SASL mechanisms), which is
     * why this key ends in {@code log.dir}. Without this key there is no report.
     */
    static final String REPORT_PATH_KEY = "kraftlet.log.dir";

    private Map<String, Object> configs;
    private ReloadableStores stores;
    private Path reportFolder;
    private String listener;
    private volatile boolean usedAsServer;
    private volatile boolean usedAsClient;

    /**
     * Loads the files. Throws the same exceptions as Kafka's default factory, so that Kafka does not start with files
     * that it cannot use.
     */
    @Override
    public void configure(Map<String, ?> configs) {
        this.configs = new HashMap<>(configs);
        Path reportPath = reportPath(configs.get(REPORT_PATH_KEY));
        reportFolder = reportPath == null ? null : reportPath.getParent();
        listener = reportPath == null ? null : reportPath.getFileName().toString();
        StatusFile.deletePrevious(reportFolder);
        stores = EngineRegistry.storesFor(sslConfigs(configs), reportFolder == null ? null : NodeAccess.of(reportFolder));
        EngineRegistry.add(this);
    }

    @Override
    public SSLEngine createClientSslEngine(String peerHost, int peerPort, String endpointIdentification) {
        if (!usedAsClient) {
            usedAsClient = true;
            EngineRegistry.scheduleUpdate();
        }
        return EngineMark.offeredBy(currentStores().engines.createClientSslEngine(peerHost, peerPort, endpointIdentification));
    }

    @Override
    public SSLEngine createServerSslEngine(String peerHost, int peerPort) {
        if (!usedAsServer) {
            usedAsServer = true;
            EngineRegistry.scheduleUpdate();
        }
        LoadedStores loaded = currentStores();
        SSLEngine engine = loaded.engines.createServerSslEngine(peerHost, peerPort);
        // Without a host, Kafka makes a handshake with itself to verify its stores (SslFactory.SslEngineValidator).
        return stores.access == null || "".equals(peerHost) ? engine : new GuardedEngine(engine, loaded, stores, listener);
    }

    /** True only if the configuration has changed. Changed files do not need a new factory. */
    @Override
    public boolean shouldBeRebuilt(Map<String, Object> nextConfigs) {
        return !configs.equals(nextConfigs);
    }

    @Override
    public Set<String> reconfigurableConfigs() {
        return SslConfigs.RECONFIGURABLE_CONFIGS;
    }

    @Override
    public KeyStore keystore() {
        return stores.loaded().engines.keystore();
    }

    @Override
    public KeyStore truststore() {
        return stores.loaded().engines.truststore();
    }

    @Override
    public void close() {
        EngineRegistry.remove(this);
    }

    ReloadableStores stores() {
        return stores;
    }

    /** The folder of the report, or null if there is no report. */
    Path reportFolder() {
        return reportFolder;
    }

    String listener() {
        return listener;
    }

    /**
     * The sides of connections for which Kafka has created engines so far, or null. For the inter-broker listener Kafka
     * creates both at startup, to verify a handshake with itself.
     */
    String side() {
        if (usedAsServer) {
            return usedAsClient ? "both" : "server";
        }
        return usedAsClient ? "client" : null;
    }

    private LoadedStores currentStores() {
        if (stores.needsReload()) {
            EngineRegistry.scheduleUpdate();
        }
        return stores.loaded();
    }

    /**
     * The keys that Kafka's default factory reads. Instances with equal values share their stores. The classes in
     * {@code security.providers} can read any key.
     */
    private static Map<String, Object> sslConfigs(Map<String, ?> configs) {
        boolean hasProviders = configs.get(SecurityConfig.SECURITY_PROVIDERS_CONFIG) != null;
        Map<String, Object> ssl = new TreeMap<>();
        for (String key : configs.keySet()) {
            if (hasProviders || key.startsWith("ssl.")) {
                // Kafka records calls of `get`, and logs keys without one as unused.
                ssl.put(key, configs.get(key));
            }
        }
        return ssl;
    }

    /** Kafka parses the value with the type of `log.dir`: a string, and a list since 4.2. */
    private static Path reportPath(Object value) {
        if (value instanceof List) {
            StringBuilder joined = new StringBuilder();
            for (Object part : (List<?>) value) {
                joined.append(joined.length() == 0 ? "" : ",").append(part);
            }
            return reportPath(joined.toString());
        }
        Path path = value == null ? null : Paths.get(value.toString());
        return path == null || path.getParent() == null ? null : path;
    }
}
