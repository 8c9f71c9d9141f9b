// A virtual clock for `requests` under callgrind, loaded with LD_PRELOAD.
//
// A connection yields after 500 µs, and heartbeats are sent by the clock. With real time, the
// instructions per request would depend on how fast valgrind runs on this machine at this moment.
// Here time advances only by a tick per reading, and when the event loop sleeps out a timeout. The
// ticks of a thread are its own, so that the measured one does not see how far the others have got.

#define _GNU_SOURCE
#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <time.h>

constexpr int NS_PER_S = 1'000'000'000;
constexpr int TICK_NS = 10;
// The event loop also sleeps while it waits for another thread. If its timeout ended only because that
// thread got no CPU, timers would fire. So even the shortest timeout takes this much real time.
constexpr int WAIT_MS_MIN = 20;
constexpr int GET_AUXV = 0x41555856;

// Far ahead of the kernel's monotonic clock, so that absolute timeouts do not expire at once.
static _Atomic int64_t now_ns = (int64_t)2000000000 * NS_PER_S;
static thread_local int64_t ticks_ns __attribute__((tls_model("initial-exec")));

int clock_gettime(clockid_t, struct timespec *time) {
    int64_t now = now_ns + (ticks_ns += TICK_NS);
    time->tv_sec = now / NS_PER_S;
    time->tv_nsec = now % NS_PER_S;
    return 0;
}

int epoll_wait(int epoll, struct epoll_event *events, int capacity, int timeout_ms) {
    int wait_ms = timeout_ms > 0 && timeout_ms < WAIT_MS_MIN ? WAIT_MS_MIN : timeout_ms;
    int ready = epoll_pwait(epoll, events, capacity, wait_ms, nullptr);
    if (ready == 0 && timeout_ms > 0) {
        now_ns += (int64_t)timeout_ms * (NS_PER_S / 1000);
    }
    return ready;
}

// For a thread's CPU clock, rustix asks the kernel where the vDSO is, and crashes because valgrind
// has unmapped it. If that call fails, it reads /proc/self/auxv, which valgrind emulates. This runs
// in valgrind's launcher, from which the program inherits the filter.
__attribute__((constructor)) static void hide_kernel_auxv() {
    struct sock_filter filter[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_prctl, 0, 3),
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, args)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, GET_AUXV, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EINVAL),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    struct sock_fprog program = {sizeof filter / sizeof *filter, filter};
    if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0) {
        prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program);
    }
}
