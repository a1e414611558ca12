/* Changes the clocks of one process. LD_PRELOAD loads this library before libc.
 *
 * STRONGROOM_TEST_CLOCK is the path of a file, which is mapped. It contains two numbers of 8 bytes in the machine's
 * byte order:
 *
 *   seconds by which the wall clock is ahead      may change at any time
 *   speed of the monotonic clock in per mille     read once; 1000 is normal
 *
 * Rust's standard library reads both clocks with clock_gettime. gettimeofday and time are for C libraries.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

static volatile int64_t *moved;
static int64_t rate = 1000, from;

static int64_t nanoseconds(const struct timespec *at) {
    return (int64_t)at->tv_sec * 1000000000 + at->tv_nsec;
}

/* Without the file, a test would check nothing. So the process ends. */
__attribute__((constructor)) static void load(void) {
    if (moved) return;
    const char *name = getenv("STRONGROOM_TEST_CLOCK");
    int file = name ? open(name, O_RDONLY | O_CLOEXEC) : -1;
    void *mapped = file < 0 ? MAP_FAILED : mmap(0, 16, PROT_READ, MAP_SHARED, file, 0);
    if (mapped == MAP_FAILED) {
        fprintf(stderr, "STRONGROOM_TEST_CLOCK names no clock\n");
        _exit(1);
    }
    close(file);
    struct timespec now;
    syscall(SYS_clock_gettime, CLOCK_MONOTONIC, &now);
    from = nanoseconds(&now);
    moved = mapped;
    rate = moved[1];
}

int clock_gettime(clockid_t clock, struct timespec *at) {
    int failed = (int)syscall(SYS_clock_gettime, clock, at);
    if (failed) return failed;
    load();
    if (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE) {
        at->tv_sec += moved[0];
    } else if (clock == CLOCK_MONOTONIC && rate != 1000) {
        int64_t since = nanoseconds(at) - from;
        int64_t now = from + since / 1000 * rate;
        at->tv_sec = now / 1000000000;
        at->tv_nsec = now % 1000000000;
    }
    return 0;
}

/* A sleep goes by the monotonic clock, too. Otherwise a fast clock would look like a starved process. */
int clock_nanosleep(clockid_t clock, int flags, const struct timespec *length, struct timespec *left) {
    load();
    struct timespec real = *length;
    if (clock == CLOCK_MONOTONIC && !flags && rate != 1000 && length->tv_sec < 86400) {
        int64_t scaled = nanoseconds(length) * 1000 / rate;
        real = (struct timespec){scaled / 1000000000, scaled % 1000000000};
    }
    return syscall(SYS_clock_nanosleep, clock, flags, &real, left) ? errno : 0;
}

int nanosleep(const struct timespec *length, struct timespec *left) {
    return clock_nanosleep(CLOCK_MONOTONIC, 0, length, left) ? -1 : 0;
}

int gettimeofday(struct timeval *restrict at, void *restrict zone) {
    (void)zone;
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    at->tv_sec = now.tv_sec;
    at->tv_usec = now.tv_nsec / 1000;
    return 0;
}

time_t time(time_t *at) {
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    if (at) *at = now.tv_sec;
    return now.tv_sec;
}
