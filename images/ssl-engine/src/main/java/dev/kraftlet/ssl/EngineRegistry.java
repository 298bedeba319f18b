package dev.kraftlet.ssl;

import java.util.ArrayList;
import java.util.Collections;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.WeakHashMap;
import java.util.concurrent.ScheduledFuture;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.stream.Collectors;

/** All factory instances in this JVM, and the background thread that reloads their stores and writes the reports. */
final class EngineRegistry {
    /**
     * The interval at which the files are checked. Without this check, the first connection after a change would start the
     * reload and still use the old files. A client that connects rarely would then present a leaf that has expired.
     */
    static final long CHECK_INTERVAL_MS = 200;

    /** Weak references, because Kafka does not close every factory (SslFactory.validateReconfiguration). */
    private static final Set<FileSslEngineFactory> INSTANCES = Collections.newSetFromMap(new WeakHashMap<>());

    /** True while an update is queued and has not started. It keeps the queue at one entry for any number of handshakes. */
    private static final AtomicBoolean UPDATE_QUEUED = new AtomicBoolean();

    /** One daemon thread, which ends when there are no instances. */
    static final ScheduledThreadPoolExecutor EXECUTOR = new ScheduledThreadPoolExecutor(1, work -> {
        Thread thread = new Thread(work, "kraftlet-ssl-engine");
        thread.setDaemon(true);
        return thread;
    });

    /** The repeated check, or null while there are no instances. Guarded by {@link #INSTANCES}. */
    private static ScheduledFuture<?> timer;

    static {
        EXECUTOR.setKeepAliveTime(10, TimeUnit.SECONDS);
        EXECUTOR.allowCoreThreadTimeOut(true);
    }

    private EngineRegistry() {}

    /** The stores of an existing instance with equal configuration; otherwise loads new ones. */
    static ReloadableStores storesFor(Map<String, Object> sslConfigs, NodeAccess access) {
        for (FileSslEngineFactory instance : instances()) {
            if (instance.stores().access == access && instance.stores().hasConfigs(sslConfigs)) {
                return instance.stores();
            }
        }
        return new ReloadableStores(sslConfigs, access);
    }

    /** Adds an instance whose stores are loaded. */
    static void add(FileSslEngineFactory instance) {
        synchronized (INSTANCES) {
            INSTANCES.add(instance);
            if (timer == null) {
                timer = EXECUTOR.scheduleWithFixedDelay(
                    EngineRegistry::check, CHECK_INTERVAL_MS, CHECK_INTERVAL_MS, TimeUnit.MILLISECONDS);
            }
        }
        scheduleUpdate();
    }

    static void remove(FileSslEngineFactory instance) {
        synchronized (INSTANCES) {
            INSTANCES.remove(instance);
        }
        scheduleUpdate();
    }

    /** Schedules a check of all files and a report on the background thread. Returns immediately and never throws. */
    static void scheduleUpdate() {
        if (UPDATE_QUEUED.compareAndSet(false, true)) {
            try {
                EXECUTOR.execute(EngineRegistry::update);
            } catch (RuntimeException | OutOfMemoryError noThread) {
                UPDATE_QUEUED.set(false);
            }
        }
    }

    /** One round of the timer. */
    private static void check() {
        try {
            Set<ReloadableStores> stores = new HashSet<>();
            for (FileSslEngineFactory instance : instances()) {
                stores.add(instance.stores());
            }
            stores.stream()
                .filter(one -> one.access != null)
                .collect(Collectors.groupingBy(one -> one.access))
                .forEach(NodeAccess::update);
            if (StatusFile.needsRetry() || stores.stream().anyMatch(ReloadableStores::needsReload)) {
                update();
            }
            stopTimerIfUnused();
        } catch (Throwable failure) {
            // Any exception or error would end the timer for ever. The next round repeats the work.
        }
    }

    private static void stopTimerIfUnused() {
        synchronized (INSTANCES) {
            if (INSTANCES.isEmpty() && timer != null) {
                timer.cancel(false);
                timer = null;
            }
        }
    }

    private static void update() {
        // Reset first, so that changes from now on schedule another update.
        UPDATE_QUEUED.set(false);
        List<FileSslEngineFactory> instances = instances();
        for (FileSslEngineFactory instance : instances) {
            instance.stores().reload();
        }
        StatusFile.report(instances);
    }

    private static List<FileSslEngineFactory> instances() {
        synchronized (INSTANCES) {
            return new ArrayList<>(INSTANCES);
        }
    }
}
