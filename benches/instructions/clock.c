// A virtual clock for `requests` under callgrind, loaded with LD_PRELOAD.
//
// A connection yields after 500 µs, and heartbeats are sent by the clock. With real time, the
// instructions per request would depend on how fast valgrind runs on this machine at this moment.
// Here time advances only by a tick per reading, and when the event loop sleeps out a timeout.

#define _GNU_SOURCE
#include <stdatomic.h>
#include <stdint.h>
#include <sys/epoll.h>
#include <time.h>

#define NS_PER_S 1000000000
#define TICK_NS 10

// Far ahead of the kernel's monotonic clock, so that absolute timeouts do not expire at once.
static _Atomic int64_t now_ns = (int64_t)2000000000 * NS_PER_S;

int clock_gettime(clockid_t clock, struct timespec *time) {
    (void)clock;
    int64_t now = now_ns += TICK_NS;
    time->tv_sec = now / NS_PER_S;
    time->tv_nsec = now % NS_PER_S;
    return 0;
}

int epoll_wait(int epoll, struct epoll_event *events, int capacity, int timeout_ms) {
    int ready = epoll_pwait(epoll, events, capacity, timeout_ms, NULL);
    if (ready == 0 && timeout_ms > 0) {
        now_ns += (int64_t)timeout_ms * (NS_PER_S / 1000);
    }
    return ready;
}
