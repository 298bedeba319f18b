package dev.kraftlet.ssl;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.Paths;
import java.nio.file.attribute.BasicFileAttributes;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.common.config.SslConfigs;

/**
 * The keystore and the truststore of a configuration: their files, the stores that were last loaded, and the error if
 * the present files cannot be loaded.
 *
 * <p>All instances with equal configuration share one object. A combined node has about twenty instances, and loading
 * takes 9 ms.
 */
final class ReloadableStores {
    /** The delay before files that could not be loaded are read again, even if they have not changed. */
    private static final long RETRY_NANOS = TimeUnit.SECONDS.toNanos(5);
    private static final int MAX_ERROR_LENGTH = 300;

    /** Null outside a node of kraftlet. */
    final NodeAccess access;
    private final Map<String, Object> configs;
    private final List<Path> files = new ArrayList<>();
    private volatile State state;
    /** Whether the open connections have not been checked since the stores were loaded. */
    private volatile boolean hasUncheckedConnections;

    /** Loads the files. Throws the exceptions of Kafka's default factory, or the reason why the key cannot be used. */
    ReloadableStores(Map<String, Object> configs, NodeAccess access) {
        this.access = access;
        this.configs = configs;
        // Stores in the configuration itself (inline PEM) have no location, and so no files to check.
        for (String key
                : Arrays.asList(SslConfigs.SSL_KEYSTORE_LOCATION_CONFIG, SslConfigs.SSL_TRUSTSTORE_LOCATION_CONFIG)) {
            if (configs.get(key) != null) {
                files.add(Paths.get(configs.get(key).toString()));
            }
        }
        List<Object> metadata = metadataOf(files);
        state = new State(LoadedStores.load(configs, access), metadata, null);
    }

    boolean hasConfigs(Map<String, Object> others) {
        return configs.equals(others);
    }

    boolean hasTruststoreOf(ReloadableStores other) {
        String key = SslConfigs.SSL_TRUSTSTORE_LOCATION_CONFIG;
        return other == this || configs.get(key) != null && Objects.equals(configs.get(key), other.configs.get(key));
    }

    boolean needsReload() {
        return hasUncheckedConnections || needsLoad();
    }

    /**
     * Loads the files if this is needed, and ends the connections of removed CAs. The report is written afterwards, so it
     * proves both. If the files cannot be loaded, the loaded stores stay in use and the error is recorded.
     */
    void reload() {
        if (needsLoad()) {
            load();
        }
        if (hasUncheckedConnections) {
            access.endUntrusted(this);
            hasUncheckedConnections = false;
        }
    }

    /** Whether the files have changed since the last attempt to load them, or that attempt failed 5 s ago or earlier. */
    private boolean needsLoad() {
        State last = state;
        return !metadataOf(files).equals(last.metadata)
            || last.error != null && System.nanoTime() - last.atNanos >= RETRY_NANOS;
    }

    private void load() {
        // The metadata is read before the files: a file that is replaced in between is then loaded again.
        List<Object> metadata = metadataOf(files);
        try {
            LoadedStores next = LoadedStores.load(configs, access);
            hasUncheckedConnections |= access != null && !next.anchors.containsAll(state.loaded.anchors);
            state = new State(next, metadata, null);
        } catch (Exception | LinkageError | OutOfMemoryError invalid) {
            state = new State(state.loaded, metadata, message(invalid));
        }
    }

    /** Replaces the SSL context by one with the same stores, so that no earlier session can be resumed. */
    void renewContext() {
        State last = state;
        if (last.error != null) {
            // The files do not have the loaded stores. GuardedEngine refuses the sessions with the old context too.
            return;
        }
        try {
            LoadedStores fresh = LoadedStores.load(configs, access);
            // Other files are left to `reload`, which records the change.
            if (metadataOf(files).equals(last.metadata)) {
                state = new State(fresh, last.metadata, null, last.atMs);
            }
        } catch (RuntimeException unusable) {
            // `reload` reports this.
        }
    }

    LoadedStores loaded() {
        return state.loaded;
    }

    State state() {
        return state;
    }

    /** The inode, size and modification time of each file, after symbolic links; the exception's class if unreadable. */
    static List<Object> metadataOf(List<Path> files) {
        List<Object> metadata = new ArrayList<>(6);
        for (Path file : files) {
            try {
                BasicFileAttributes attributes = Files.readAttributes(file, BasicFileAttributes.class);
                metadata.add(attributes.fileKey());
                metadata.add(attributes.size());
                metadata.add(attributes.lastModifiedTime());
            } catch (IOException | SecurityException unreadable) {
                metadata.add(unreadable.getClass());
            }
        }
        return metadata;
    }

    /** The messages of an exception and its causes, on one line and with a limited length. */
    private static String message(Throwable exception) {
        StringBuilder text = new StringBuilder();
        int depth = 0;
        for (Throwable cause = exception; cause != null && depth < 5; cause = cause.getCause(), depth++) {
            String message = cause.getMessage() == null ? cause.getClass().getSimpleName() : cause.getMessage();
            if (text.indexOf(message) < 0) {
                text.append(text.length() == 0 ? "" : ": ").append(message);
            }
        }
        String line = text.toString().replaceAll("\\s+", " ").trim();
        return line.length() <= MAX_ERROR_LENGTH ? line : line.substring(0, MAX_ERROR_LENGTH);
    }

    /** The loaded stores and the result of the last attempt to load them. */
    static final class State {
        final LoadedStores loaded;
        /** Why the present files could not be loaded, or null if they are loaded. */
        final String error;
        final long atMs;
        private final long atNanos = System.nanoTime();
        /** The metadata of the files at the last attempt. */
        private final List<Object> metadata;

        State(LoadedStores loaded, List<Object> metadata, String error) {
            this(loaded, metadata, error, System.currentTimeMillis());
        }

        State(LoadedStores loaded, List<Object> metadata, String error, long atMs) {
            this.atMs = atMs;
            this.loaded = loaded;
            this.metadata = metadata;
            this.error = error;
        }
    }
}
