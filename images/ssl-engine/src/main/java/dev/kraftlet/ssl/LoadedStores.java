package dev.kraftlet.ssl;

import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Paths;
import java.security.GeneralSecurityException;
import java.security.Key;
import java.security.KeyManagementException;
import java.security.KeyStore;
import java.security.PrivateKey;
import java.security.SecureRandom;
import java.security.Signature;
import java.security.cert.Certificate;
import java.security.cert.CertificateException;
import java.security.cert.X509Certificate;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.SortedSet;
import java.util.TreeSet;
import java.util.concurrent.atomic.AtomicBoolean;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.TrustManager;
import javax.net.ssl.TrustManagerFactory;
import javax.net.ssl.X509ExtendedTrustManager;
import javax.net.ssl.X509TrustManager;
import org.apache.kafka.common.config.ConfigException;
import org.apache.kafka.common.config.SslConfigs;
import org.apache.kafka.common.config.types.Password;
import org.apache.kafka.common.errors.InvalidConfigurationException;
import org.apache.kafka.common.security.ssl.DefaultSslEngineFactory;
import org.slf4j.LoggerFactory;

/**
 * A keystore and a truststore that were loaded and verified, with their fingerprints (SHA-256 of the DER encoding, in
 * lower-case hex).
 */
final class LoadedStores {
    private static final AtomicBoolean HAS_LOGGED_FALLBACK = new AtomicBoolean();

    final DefaultSslEngineFactory engines;
    /** The leaf's fingerprint; null without a key. */
    final String leaf;
    final TrustAnchors trustAnchors;
    /** The fingerprints of all trust anchors. */
    final SortedSet<String> anchors;
    /** SHA-256 of the sorted and concatenated fingerprints of the anchors; null if the JVM's default trust is used. */
    final String trust;
    /** The trust manager without the check for revocation; null if the context has not been changed. */
    private final X509TrustManager verifier;

    private LoadedStores(DefaultSslEngineFactory engines, X509TrustManager verifier, Map<String, Object> configs) {
        this.engines = engines;
        this.verifier = verifier;
        try {
            leaf = leaf(engines.keystore(), configs);
            trustAnchors = new TrustAnchors(engines.truststore());
            anchors = new TreeSet<>(fingerprints(trustAnchors.certificates));
            trust = engines.truststore() == null ? null : combined(anchors);
        } catch (GeneralSecurityException invalid) {
            throw new ConfigException("the stores cannot be used: " + invalid.getMessage());
        }
    }

    /** {@code access} is null outside a node of kraftlet, for example in an application. */
    static LoadedStores load(Map<String, Object> configs, NodeAccess access) {
        if (access != null) {
            DefaultSslEngineFactory engines = defaultFactory(configs);
            try {
                return new LoadedStores(engines, addRevocationCheck(engines, configs, access), configs);
            } catch (GeneralSecurityException notSupported) {
                // A provider in FIPS mode accepts only its own trust managers. GuardedEngine still refuses the clients.
                if (!HAS_LOGGED_FALLBACK.getAndSet(true)) {
                    LoggerFactory.getLogger(LoadedStores.class).warn(
                        "kraftlet cannot add its trust manager, so revoked clients are refused without a TLS alert, and "
                            + "this node does not refuse a server with a revoked certificate: {}", notSupported.toString());
                }
            }
        }
        return new LoadedStores(defaultFactory(configs), null, configs);
    }

    /**
     * A resumed session is not verified again, and can be resumed for ever. So a chain with an expired certificate gets the
     * check of a full handshake. It can pass that check: Java ignores the dates of trust anchors.
     */
    void checkAgainIfExpired(X509Certificate[] chain) throws CertificateException {
        try {
            for (X509Certificate certificate : chain) {
                certificate.checkValidity();
            }
        } catch (CertificateException expired) {
            if (verifier == null) {
                chain[0].checkValidity();
            } else {
                verifier.checkClientTrusted(chain, chain[0].getPublicKey().getAlgorithm());
            }
        }
    }

    /** Whether a full handshake refuses a client for this cause, and so sends it an alert. */
    boolean sendsAlertFor(FailureCause cause) {
        return verifier != null || cause != FailureCause.REVOKED;
    }

    boolean isLeaf(X509Certificate certificate) {
        try {
            return certificate != null && ReportFormat.fingerprint(certificate.getEncoded()).equals(leaf);
        } catch (CertificateException notEncoded) {
            return false;
        }
    }

    /** The fingerprints of the trust anchors on which the chain depends. */
    List<String> anchorsOf(List<CertificateId> chain) {
        return fingerprints(trustAnchors.of(chain));
    }

    private static DefaultSslEngineFactory defaultFactory(Map<String, Object> configs) {
        DefaultSslEngineFactory engines = new DefaultSslEngineFactory();
        try {
            engines.configure(configs);
        } catch (InvalidConfigurationException refused) {
            // Before 3.3, Kafka takes a PEM key without a password only from the configuration itself (KAFKA-12703).
            if (!String.valueOf(refused.getMessage()).contains("key password is not specified")) {
                throw refused;
            }
            engines.configure(withInlineKeystore(configs));
        }
        return engines;
    }

    private static Map<String, Object> withInlineKeystore(Map<String, Object> configs) {
        Map<String, Object> inline = new HashMap<>(configs);
        String file = inline.remove(SslConfigs.SSL_KEYSTORE_LOCATION_CONFIG).toString();
        try {
            Password pem = new Password(new String(Files.readAllBytes(Paths.get(file)), StandardCharsets.US_ASCII));
            inline.put(SslConfigs.SSL_KEYSTORE_KEY_CONFIG, pem);
            inline.put(SslConfigs.SSL_KEYSTORE_CERTIFICATE_CHAIN_CONFIG, pem);
            return inline;
        } catch (IOException unreadable) {
            throw new InvalidConfigurationException("cannot read the keystore " + file, unreadable);
        }
    }

    /**
     * Initialises the factory's context again, as DefaultSslEngineFactory.createSSLContext does, but with a
     * {@link GuardedTrustManager}. A subclass cannot do this: the method to override has a parameter of a private type.
     * Returns the trust manager of Kafka.
     */
    private static X509TrustManager addRevocationCheck(
        DefaultSslEngineFactory engines, Map<String, Object> configs, NodeAccess access) throws GeneralSecurityException {
        String keyAlgorithm = (String) configs.get(SslConfigs.SSL_KEYMANAGER_ALGORITHM_CONFIG);
        KeyManagerFactory keys =
            KeyManagerFactory.getInstance(keyAlgorithm != null ? keyAlgorithm : KeyManagerFactory.getDefaultAlgorithm());
        keys.init(engines.keystore(), engines.keystore() == null ? null : keyPassword(configs));
        String trustAlgorithm = (String) configs.get(SslConfigs.SSL_TRUSTMANAGER_ALGORITHM_CONFIG);
        TrustManagerFactory trust = TrustManagerFactory.getInstance(
            trustAlgorithm != null ? trustAlgorithm : TrustManagerFactory.getDefaultAlgorithm());
        trust.init(engines.truststore());
        TrustManager[] managers = trust.getTrustManagers();
        if (managers.length != 1 || !(managers[0] instanceof X509ExtendedTrustManager)) {
            throw new KeyManagementException("the provider has other trust managers than the JDK");
        }
        X509ExtendedTrustManager verifier = (X509ExtendedTrustManager) managers[0];
        String random = (String) configs.get(SslConfigs.SSL_SECURE_RANDOM_IMPLEMENTATION_CONFIG);
        TrustManager[] guarded = {new GuardedTrustManager(verifier, new TrustAnchors(engines.truststore()), access)};
        engines.sslContext().init(keys.getKeyManagers(), guarded, random == null ? null : SecureRandom.getInstance(random));
        return verifier;
    }

    /** Verifies every key of the keystore, and returns the fingerprint of the first leaf. */
    private static String leaf(KeyStore keystore, Map<String, Object> configs) throws GeneralSecurityException {
        if (keystore == null) {
            return null;
        }
        String first = null;
        for (String alias : Collections.list(keystore.aliases())) {
            if (keystore.isKeyEntry(alias)) {
                Certificate leaf = keystore.getCertificate(alias);
                verifyKey(key(keystore, alias, configs), leaf);
                first = first == null ? ReportFormat.fingerprint(leaf.getEncoded()) : first;
            }
        }
        return first;
    }

    /**
     * Verifies that the key belongs to the leaf, with a test signature. Neither Java nor Kafka check this. Only RSA and
     * EC keys are verified.
     */
    private static void verifyKey(Key key, Certificate leaf) throws GeneralSecurityException {
        String keyAlgorithm = leaf.getPublicKey().getAlgorithm();
        if (!keyAlgorithm.equals("RSA") && !keyAlgorithm.equals("EC")) {
            return;
        }
        boolean matches = key.getAlgorithm().equals(keyAlgorithm);
        if (matches) {
            byte[] message = {1, 2, 3};
            String algorithm = keyAlgorithm.equals("RSA") ? "SHA256withRSA" : "SHA256withECDSA";
            Signature signer = Signature.getInstance(algorithm);
            signer.initSign((PrivateKey) key);
            signer.update(message);
            byte[] signature = signer.sign();
            Signature verifier = Signature.getInstance(algorithm);
            verifier.initVerify(leaf.getPublicKey());
            verifier.update(message);
            matches = verifier.verify(signature);
        }
        if (!matches) {
            throw new ConfigException("the keystore's key does not belong to its leaf");
        }
    }

    /** The key password, or the store password if there is none, as in Kafka's default factory. */
    private static char[] keyPassword(Map<String, Object> configs) {
        Password keyPassword = (Password) configs.get(SslConfigs.SSL_KEY_PASSWORD_CONFIG);
        Password password =
            keyPassword != null ? keyPassword : (Password) configs.get(SslConfigs.SSL_KEYSTORE_PASSWORD_CONFIG);
        return password == null ? null : password.value().toCharArray();
    }

    private static Key key(KeyStore keystore, String alias, Map<String, Object> configs) throws GeneralSecurityException {
        char[] characters = keyPassword(configs);
        try {
            return keystore.getKey(alias, characters);
        } finally {
            if (characters != null) {
                Arrays.fill(characters, '\0');
            }
        }
    }

    private static List<String> fingerprints(Iterable<X509Certificate> certificates) {
        List<String> fingerprints = new ArrayList<>();
        try {
            for (X509Certificate certificate : certificates) {
                fingerprints.add(ReportFormat.fingerprint(certificate.getEncoded()));
            }
        } catch (CertificateException notEncoded) {
            throw new ConfigException("the stores cannot be used: " + notEncoded.getMessage());
        }
        return fingerprints;
    }

    private static String combined(SortedSet<String> anchors) {
        return ReportFormat.fingerprint(String.join("", anchors).getBytes(StandardCharsets.US_ASCII));
    }
}
