// The same random bytes in each run of `requests`, loaded with LD_PRELOAD.
//
// They seed hash tables, host IDs and the node's own generators, and choose the addresses of the
// allocator, which seed further hash tables. Each of these changes the instructions of a request.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/syscall.h>
#include <sys/types.h>

typedef long (*Syscall)(long, ...);

pid_t gettid();
pid_t getpid();

// The measured thread has a sequence of its own, which does not depend on when the others draw.
static _Atomic uint64_t measured_state = 1, other_state = UINT64_MAX / 3;

// SplitMix64.
ssize_t getrandom(void *buffer, size_t length, unsigned) {
    _Atomic uint64_t *state = gettid() == getpid() ? &measured_state : &other_state;
    for (size_t at = 0; at < length; at++) {
        uint64_t word = *state += 0x9e3779b97f4a7c15;
        word = (word ^ word >> 30) * 0xbf58476d1ce4e5b9;
        word = (word ^ word >> 27) * 0x94d049bb133111eb;
        ((uint8_t *)buffer)[at] = word >> 56;
    }
    return length;
}

// mimalloc asks for its bytes by the number of the system call. Linux passes variadic integers as
// it passes named ones.
long syscall(long number, long a, long b, long c, long d, long e, long f) {
    static _Atomic Syscall next;
    if (number == SYS_getrandom) {
        return getrandom((void *)a, b, c);
    }
    if (!next) {
        next = (Syscall)dlsym(RTLD_NEXT, "syscall");
    }
    return next(number, a, b, c, d, e, f);
}
