// For LD_PRELOAD. Delays each sync by the milliseconds in the file $FSYNC_DELAY_FILE, and each lookup by those in $DNS_DELAY_FILE.
// Blocks each write of the threads whose names contain the text in $BLOCKED_THREADS_FILE, and each read of a log by
// those in $BLOCKED_READERS_FILE.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <netdb.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

static void delay(const char *variable) {
    const char *path = getenv(variable);
    FILE *file = path == nullptr ? nullptr : fopen(path, "re");
    if (file == nullptr) {
        return;
    }
    int millis = 0;
    if (fscanf(file, "%d", &millis) == 1) {
        poll(nullptr, 0, millis);
    }
    fclose(file);
}

// The run folder is in memory in a pod, so only the files of the disk are slow.
static bool is_on_disk(int descriptor) {
    char link[32];
    char path[4096] = {};
    snprintf(link, sizeof link, "/proc/self/fd/%d", descriptor);
    return readlink(link, path, sizeof path - 1) > 0 && strstr(path, "/disk/") != nullptr;
}

static int sync_slowly(long call, int descriptor) {
    if (is_on_disk(descriptor)) {
        delay("FSYNC_DELAY_FILE");
    }
    return (int)syscall(call, descriptor);
}

int fsync(int descriptor) {
    return sync_slowly(SYS_fsync, descriptor);
}

int fdatasync(int descriptor) {
    return sync_slowly(SYS_fdatasync, descriptor);
}

int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints, struct addrinfo **result) {
    delay("DNS_DELAY_FILE");
    typeof(getaddrinfo) *original = dlsym(RTLD_NEXT, "getaddrinfo");
    return original(name, service, hints, result);
}

// Signal handlers write too, so this allocates nothing.
static bool is_thread_blocked(const char *variable) {
    const char *path = getenv(variable);
    int file = path == nullptr ? -1 : open(path, O_RDONLY | O_CLOEXEC);
    if (file < 0) {
        return false;
    }
    char blocked[16] = {};
    char name[16] = {};
    ssize_t length = read(file, blocked, sizeof blocked - 1);
    close(file);
    return length > 0 && prctl(PR_GET_NAME, name) == 0 && strstr(name, blocked) != nullptr;
}

ssize_t write(int descriptor, const void *bytes, size_t count) {
    while (is_thread_blocked("BLOCKED_THREADS_FILE")) {
        poll(nullptr, 0, 100);
    }
    return syscall(SYS_write, descriptor, bytes, count);
}

ssize_t pread64(int descriptor, void *bytes, size_t count, off64_t offset) {
    while (is_thread_blocked("BLOCKED_READERS_FILE")) {
        poll(nullptr, 0, 100);
    }
    return syscall(SYS_pread64, descriptor, bytes, count, offset);
}
