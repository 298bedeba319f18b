// For LD_PRELOAD. Delays each sync by the milliseconds in the file $FSYNC_DELAY_FILE.
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static void delay(void) {
    const char *path = getenv("FSYNC_DELAY_FILE");
    FILE *file = path == NULL ? NULL : fopen(path, "re");
    if (file == NULL) {
        return;
    }
    int millis = 0;
    if (fscanf(file, "%d", &millis) == 1) {
        poll(NULL, 0, millis);
    }
    fclose(file);
}

// The run folder is in memory in a pod, so only the files of the disk are slow.
static int is_on_disk(int descriptor) {
    char link[32];
    char path[4096] = {0};
    snprintf(link, sizeof link, "/proc/self/fd/%d", descriptor);
    return readlink(link, path, sizeof path - 1) > 0 && strstr(path, "/disk/") != NULL;
}

static int sync_slowly(long call, int descriptor) {
    if (is_on_disk(descriptor)) {
        delay();
    }
    return (int)syscall(call, descriptor);
}

int fsync(int descriptor) {
    return sync_slowly(SYS_fsync, descriptor);
}

int fdatasync(int descriptor) {
    return sync_slowly(SYS_fdatasync, descriptor);
}
