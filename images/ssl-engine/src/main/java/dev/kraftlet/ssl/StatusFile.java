package dev.kraftlet.ssl;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.SortedMap;
import java.util.TreeMap;
import java.util.UUID;
import java.util.concurrent.TimeUnit;

/**
 * The report {@code status.jsonl}, which contains the loaded state of the instances in this JVM. Each update writes a
 * complete temporary file and renames it, so that a reader never gets a partial report.
 *
 * <p>The first line has the format version, the id of the process and the number of lines that follow. Each of those
 * lines describes the instances of one listener and side that share their stores and therefore their state. At most
 * {@link #MAX_LINES} are written, but all are counted, so that a reader notices missing lines. The report of an earlier
 * process is deleted before the first load. If the file cannot be written, TLS still works, and the write is repeated
 * later.
 *
 * <p>The report contains only instances for which Kafka has created an engine. Kafka also creates instances to validate
 * a new configuration, and does not close them (SslFactory.validateReconfiguration).
 */
final class StatusFile {
    static final String NAME = "status.jsonl";
    static final int MAX_LINES = 48;
    private static final int MAX_ANCHORS = 16;
    private static final int MAX_TEXT_LENGTH = 300;
    private static final long RETRY_NANOS = TimeUnit.SECONDS.toNanos(1);
    private static final int FORMAT_VERSION = 1;
    /** The id of this process begins with the format version. */
    private static final String PROCESS = "v" + FORMAT_VERSION + "-" + UUID.randomUUID();

    /** The folders in which this process has deleted the previous report. */
    private static final Set<Path> CLEANED_FOLDERS = new HashSet<>();
    /** The last report in each folder. Used only by the thread of {@link EngineRegistry}. */
    private static final Map<Path, String> WRITTEN_REPORTS = new HashMap<>();
    private static volatile boolean failed;
    private static volatile long failedNanos;

    private StatusFile() {}

    /** Deletes the report of an earlier process, once for each folder. */
    static void deletePrevious(Path folder) {
        synchronized (CLEANED_FOLDERS) {
            if (folder != null && CLEANED_FOLDERS.add(folder)) {
                try {
                    Files.deleteIfExists(folder.resolve(NAME));
                } catch (IOException | SecurityException failure) {
                    recordFailure();
                }
            }
        }
    }

    /** Whether a write has failed and should be repeated now. */
    static boolean needsRetry() {
        return failed && System.nanoTime() - failedNanos >= RETRY_NANOS;
    }

    /** Writes the reports of these instances that have changed. */
    static void report(List<FileSslEngineFactory> instances) {
        Map<Path, SortedMap<String, Integer>> folders = new HashMap<>();
        for (Path folder : WRITTEN_REPORTS.keySet()) {
            folders.put(folder, new TreeMap<>());
        }
        for (FileSslEngineFactory instance : instances) {
            if (instance.reportFolder() != null && instance.side() != null) {
                folders.computeIfAbsent(instance.reportFolder(), folder -> new TreeMap<>())
                    .merge(lineStart(instance), 1, Integer::sum);
            }
        }
        failed = false;
        folders.forEach((folder, lines) -> {
            String text = text(lines);
            if (!text.equals(WRITTEN_REPORTS.get(folder)) || !Files.exists(folder.resolve(NAME))) {
                try {
                    ReportFormat.replace(folder.resolve(NAME), text);
                    WRITTEN_REPORTS.put(folder, text);
                    if (lines.isEmpty()) {
                        WRITTEN_REPORTS.remove(folder);
                    }
                } catch (IOException | RuntimeException failure) {
                    recordFailure();
                }
            }
        });
    }

    private static void recordFailure() {
        failedNanos = System.nanoTime();
        failed = true;
    }

    private static String text(SortedMap<String, Integer> lines) {
        StringBuilder text = new StringBuilder();
        text.append("{\"process\":").append(quoted(PROCESS)).append(",\"lines\":").append(lines.size()).append("}\n");
        int written = 0;
        for (Map.Entry<String, Integer> line : lines.entrySet()) {
            if (written++ < MAX_LINES) {
                text.append(line.getKey()).append(",\"instances\":").append(line.getValue()).append("}\n");
            }
        }
        return text.toString();
    }

    /** The line of an instance without its end, which is the number of instances with an equal line. */
    private static String lineStart(FileSslEngineFactory instance) {
        ReloadableStores.State state = instance.stores().state();
        StringBuilder anchors = new StringBuilder();
        int count = 0;
        for (String anchor : state.loaded.anchors) {
            if (count++ < MAX_ANCHORS) {
                anchors.append(anchors.length() == 0 ? "" : ",").append(quoted(anchor.substring(0, 8)));
            }
        }
        return "{\"listener\":" + quoted(instance.listener())
            + ",\"side\":" + quoted(instance.side())
            + ",\"leaf\":" + quoted(state.loaded.leaf)
            + ",\"trust\":" + quoted(state.loaded.trust)
            + ",\"anchors\":[" + anchors + "]"
            + ",\"atMs\":" + state.atMs
            + ",\"error\":" + quoted(state.error);
    }

    /** A JSON string, or null. */
    private static String quoted(String text) {
        // Only ASCII is written, so that the limits of the texts also limit the size of the file.
        return ReportFormat.quoted(text, MAX_TEXT_LENGTH).replaceAll("[^ -~]", "?");
    }
}
