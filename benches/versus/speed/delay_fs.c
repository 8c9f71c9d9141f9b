// A FUSE file system of one file, which passes reads and writes on to an image. SIGUSR1 turns a delay on or off: each
// read is answered DELAY_US after it arrived, however many are waiting. Speaks the kernel's protocol, without libfuse.
//
// Usage: delay_fs IMAGE MOUNT_POINT DELAY_US. The mount point is a regular file. Prints a line once it is mounted.

#define _GNU_SOURCE
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <poll.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

enum { PAGES_MAX = 256, TRANSFER_MAX = PAGES_MAX * 4096, WAITING_MAX = 1024, NS_PER_S = 1000000000 };

struct waiting_read {
    int64_t due_ns;
    uint64_t unique;
    struct fuse_read_in in;
};

// All reads wait equally long, so the ring is in the order of their deadlines.
static struct waiting_read waiting[WAITING_MAX];
static uint64_t head, tail;
static int device, image;
static off_t image_bytes;
static int64_t delay_ns;
static volatile sig_atomic_t is_slow;

static void toggle_delay(int) {
    is_slow = !is_slow;
}

static int64_t now_ns() {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * NS_PER_S + now.tv_nsec;
}

static void reply(uint64_t unique, int error, void *body, size_t size) {
    size = error ? 0 : size;
    struct fuse_out_header header = {.len = sizeof header + size, .error = -error, .unique = unique};
    struct iovec parts[] = {{&header, sizeof header}, {body, size}};
    // ENOENT: the request was interrupted.
    if (writev(device, parts, 2) < 0 && errno != ENOENT) err(1, "failed to reply");
}

static void answer_due_reads() {
    static char data[TRANSFER_MAX];
    for (; head < tail && waiting[head % WAITING_MAX].due_ns <= now_ns(); head++) {
        struct waiting_read *read = &waiting[head % WAITING_MAX];
        ssize_t size = pread(image, data, read->in.size, read->in.offset);
        reply(read->unique, size < 0 ? errno : 0, data, size);
    }
}

static void handle(struct fuse_in_header *header) {
    void *body = header + 1;
    switch (header->opcode) {
    case FUSE_INIT: {
        struct fuse_init_out out = {
            .major = FUSE_KERNEL_VERSION,
            .minor = FUSE_KERNEL_MINOR_VERSION,
            // Without FUSE_ASYNC_DIO, the loop device would wait for each read in turn.
            .flags = FUSE_ASYNC_READ | FUSE_ASYNC_DIO | FUSE_BIG_WRITES | FUSE_MAX_PAGES,
            .max_background = WAITING_MAX,
            .congestion_threshold = WAITING_MAX,
            .max_write = TRANSFER_MAX,
            .max_pages = PAGES_MAX,
        };
        reply(header->unique, 0, &out, sizeof out);
        break;
    }
    case FUSE_GETATTR:
    case FUSE_SETATTR: {
        struct fuse_attr attr = {.ino = FUSE_ROOT_ID, .size = image_bytes, .mode = S_IFREG | 0600, .nlink = 1};
        struct fuse_attr_out out = {.attr_valid = INT32_MAX, .attr = attr};
        reply(header->unique, 0, &out, sizeof out);
        break;
    }
    case FUSE_OPEN:
        reply(header->unique, 0, &(struct fuse_open_out){0}, sizeof(struct fuse_open_out));
        break;
    case FUSE_READ:
        if (tail - head == WAITING_MAX) errx(1, "more than %d reads are waiting", WAITING_MAX);
        waiting[tail++ % WAITING_MAX] =
            (struct waiting_read){now_ns() + (is_slow ? delay_ns : 0), header->unique, *(struct fuse_read_in *)body};
        break;
    case FUSE_WRITE: {
        struct fuse_write_in *in = body;
        ssize_t size = pwrite(image, in + 1, in->size, in->offset);
        struct fuse_write_out out = {.size = size};
        reply(header->unique, size < 0 ? errno : 0, &out, sizeof out);
        break;
    }
    case FUSE_FORGET:
    case FUSE_BATCH_FORGET:
    case FUSE_INTERRUPT:
        break;
    default:  // The kernel takes this for success in FLUSH and FSYNC.
        reply(header->unique, ENOSYS, nullptr, 0);
    }
}

int main(int count, char **arguments) {
    if (count != 4) errx(2, "usage: delay_fs IMAGE MOUNT_POINT DELAY_US");
    delay_ns = atoll(arguments[3]) * 1000;
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    prctl(PR_SET_TIMERSLACK, 1);
    signal(SIGUSR1, toggle_delay);
    if ((image = open(arguments[1], O_RDWR)) < 0) err(1, "%s", arguments[1]);
    image_bytes = lseek(image, 0, SEEK_END);
    if ((device = open("/dev/fuse", O_RDWR | O_NONBLOCK)) < 0) err(1, "/dev/fuse");
    char options[128];
    snprintf(options, sizeof options, "fd=%d,rootmode=%o,user_id=0,group_id=0,max_read=%d", device, S_IFREG, TRANSFER_MAX);
    if (mount("delay_fs", arguments[2], "fuse", 0, options) < 0) err(1, "failed to mount %s", arguments[2]);
    puts("mounted");
    fflush(stdout);

    static uint64_t request[(TRANSFER_MAX + 4096) / sizeof(uint64_t)];
    for (;;) {
        answer_due_reads();
        if (read(device, request, sizeof request) > 0) {
            handle((struct fuse_in_header *)request);
        } else if (errno == ENODEV) {
            return 0;  // Unmounted.
        } else if (errno == EAGAIN) {
            int64_t left_ns = head < tail ? waiting[head % WAITING_MAX].due_ns - now_ns() : NS_PER_S;
            struct timespec timeout = {left_ns / NS_PER_S, left_ns % NS_PER_S};
            if (left_ns > 0) ppoll(&(struct pollfd){.fd = device, .events = POLLIN}, 1, &timeout, nullptr);
        } else if (errno != EINTR && errno != ENOENT) {
            err(1, "failed to read a request");
        }
    }
}
