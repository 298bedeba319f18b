package dev.kraftlet.ssl;

import java.nio.file.Path;
import java.util.Collections;
import java.util.List;

/**
 * Ends a stopping broker's wait for the controller, each time that kraftlet replaces a file in the run folder.
 *
 * <p>Without a quorum, {@code BrokerServer.shutdown} waits five minutes for the approval of its controlled shutdown, and
 * no property shortens that. After an interruption it logs an error, and closes its logs as after the timeout. In a
 * release of Kafka that waits elsewhere, no thread is interrupted.
 */
final class ControlledShutdownLimit {
    private static final String FILE_NAME = "end-controlled-shutdown";

    private final List<Path> file;
    private List<Object> metadata;

    ControlledShutdownLimit(Path reportFolder) {
        file = Collections.singletonList(reportFolder.resolveSibling(FILE_NAME));
        metadata = ReloadableStores.metadataOf(file);
    }

    /** One round of the timer. */
    void update() {
        List<Object> present = ReloadableStores.metadataOf(file);
        if (present.equals(metadata)) {
            return;
        }
        metadata = present;
        Thread.getAllStackTraces().forEach((thread, stack) -> {
            // The approval may have come while all stacks were read, and an interruption must not reach a later step.
            if (awaitsApproval(stack) && awaitsApproval(thread.getStackTrace())) {
                thread.interrupt();
            }
        });
    }

    private static boolean awaitsApproval(StackTraceElement[] stack) {
        for (int index = 2; index < stack.length; index++) {
            // The frame between these two is CompletableFuture.get.
            if (isIn(stack[index], "kafka.server.BrokerServer", "shutdown")) {
                return isIn(stack[index - 2], "java.util.concurrent.CompletableFuture", "timedGet");
            }
        }
        return false;
    }

    private static boolean isIn(StackTraceElement frame, String className, String method) {
        return frame.getClassName().equals(className) && frame.getMethodName().equals(method);
    }
}
