import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.LinkedList;
import java.util.List;
import java.util.concurrent.TimeUnit;

/**
 * Runs Kafka beside a stand-in for a full heap: many live objects, and full collections for the percentage of the time
 * in the file $GC_PERCENT_FILE. A heap that is really full would end the JVM at a random time.
 */
public final class FullHeap {
    /** About 100 MB. */
    private static final int OBJECTS = 4_000_000;
    private static final List<Object> BALLAST = new LinkedList<>();

    private FullHeap() {
    }

    public static void main(String[] args) throws ReflectiveOperationException {
        Thread collector = new Thread(FullHeap::collectForever);
        collector.setDaemon(true);
        collector.start();
        Class.forName("kafka.Kafka").getMethod("main", String[].class).invoke(null, (Object) args);
    }

    private static void collectForever() {
        Path file = Path.of(System.getenv("GC_PERCENT_FILE"));
        try {
            while (true) {
                TimeUnit.NANOSECONDS.sleep(collect(Integer.parseInt(Files.readString(file))));
            }
        } catch (IOException | InterruptedException failure) {
            throw new IllegalStateException(failure);
        }
    }

    /** Returns the nanoseconds until the next call. */
    private static long collect(int percent) {
        if (percent == 0) {
            BALLAST.clear();
            return TimeUnit.SECONDS.toNanos(1);
        }
        while (BALLAST.size() < OBJECTS) {
            BALLAST.add(null);
        }
        long start = System.nanoTime();
        System.gc();
        return (System.nanoTime() - start) * (100 - percent) / percent;
    }
}
