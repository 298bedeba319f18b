package dev.kraftlet.ssl;

import java.lang.management.GarbageCollectorMXBean;
import java.lang.management.ManagementFactory;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.concurrent.TimeUnit;

import javax.management.JMException;
import javax.management.MBeanServer;
import javax.management.ObjectName;

/** How well this JVM runs, in percent of the last 15 seconds. Only the thread of {@link EngineRegistry} uses it. */
final class VitalSigns {
    static final String FILE_NAME = "vitals.json";
    private static final long REPORT_INTERVAL_MS = 5_000;
    private static final long WINDOW_MS = 15_000;

    private final Deque<Sample> samples = new ArrayDeque<>();
    private long rounds;

    /** The totals at one time. */
    private static final class Sample {
        final long atMs = TimeUnit.NANOSECONDS.toMillis(System.nanoTime());
        final long gcMs = pauseMs();
        final long timerMs;

        Sample(long rounds) {
            timerMs = rounds * EngineRegistry.CHECK_INTERVAL_MS;
        }
    }

    /** Counts a round of the timer. Returns a report if one is due, and otherwise null. */
    String countRound() {
        rounds++;
        long nowMs = TimeUnit.NANOSECONDS.toMillis(System.nanoTime());
        if (!samples.isEmpty() && nowMs - samples.getLast().atMs < REPORT_INTERVAL_MS) {
            return null;
        }
        Sample now = new Sample(rounds);
        samples.addLast(now);
        Sample first = null;
        while (now.atMs - samples.getFirst().atMs >= WINDOW_MS) {
            first = samples.removeFirst();
        }
        if (first == null) {
            return null;
        }
        samples.addFirst(first);
        long elapsedMs = now.atMs - first.atMs;
        return "{\"formatVersion\":1,\"timerLossPercent\":" + percent(elapsedMs - (now.timerMs - first.timerMs), elapsedMs)
            + ",\"gcPercent\":" + percent(now.gcMs - first.gcMs, elapsedMs)
            + ",\"descriptorsPercent\":" + descriptorsPercent() + "}\n";
    }

    /** The cycles of ZGC and Shenandoah run beside the application. Their pauses have a bean of their own. */
    static long pauseMs() {
        return ManagementFactory.getGarbageCollectorMXBeans().stream()
            .filter(collector -> !collector.getName().endsWith("Cycles"))
            .mapToLong(GarbageCollectorMXBean::getCollectionTime)
            .sum();
    }

    /** Null if this JVM does not count them. Without a free descriptor, the count itself fails. */
    private static Long descriptorsPercent() {
        try {
            MBeanServer beans = ManagementFactory.getPlatformMBeanServer();
            ObjectName system = new ObjectName(ManagementFactory.OPERATING_SYSTEM_MXBEAN_NAME);
            long open = (Long) beans.getAttribute(system, "OpenFileDescriptorCount");
            return percent(open, (Long) beans.getAttribute(system, "MaxFileDescriptorCount"));
        } catch (JMException | RuntimeException unknown) {
            return null;
        }
    }

    private static long percent(long part, long whole) {
        return Math.max(0, Math.min(100, 100 * part / whole));
    }
}
