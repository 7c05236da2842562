// SPDX-License-Identifier: Apache-2.0
// drover-shim: the small parent of a task that outlives plugin and agent.
//   drover-shim serve [FILE...] PADDING   forks a shim for each order on fd 3 (shim_wire.h, Order)
//   drover-shim chdir DIR COMMAND...      runs the command in DIR; chdir-search also looks for it there
//   drover-shim no-new-calls COMMAND...   runs the command without fchmodat2 and openat2
//   drover-shim init                      is PID 1 of a RuntimeDriver's sandbox (init.cpp)
//   drover-shim version
// Started by the SDK's ShimServer. What is the same for all shims of a plugin is done once, in this server.
// It leaves its caller at once (own session, parent 1; the FILEs, to which it writes "0", put it into the
// cgroup of shims) and ends with it. Its shims do not.
#include <signal.h>
#include <sys/socket.h>
#include <sys/stat.h>

#include "plugin-sdk/shim/failpoint.h"
#include "plugin-sdk/shim/shim.h"

namespace drover::shim {
namespace {

constexpr int kOrderSocket = 3;
constexpr int kInheritedMax = 4096;

Shim shim;

void say(const char* text) {
    ssize_t n = ::write(2, text, std::strlen(text));
    static_cast<void>(n);
}

// By the raw call: the C library keeps 32 to 34 for itself, but a task may inherit them ignored.
void handle_signal(int number, void (*handler)(int)) {
    struct {
        void (*handler)(int);
        unsigned long flags;
        void* restorer;
        uint64_t mask;
    } action{handler, 0, nullptr, 0};
    ::syscall(SYS_rt_sigaction, number, &action, nullptr, sizeof(uint64_t));
}

void clean_signals() {
    for (int number = 1; number <= 64; ++number) handle_signal(number, SIG_DFL);
    const uint64_t all = ~uint64_t{0};  // only SIGKILL ends a shim
    ::syscall(SYS_rt_sigprocmask, SIG_SETMASK, &all, nullptr, sizeof all);
}

// A shim must not be the one the OOM killer takes; its task gets the inherited value back, but never the protection
// that an agent's unit file gives to the agent.
void hide_from_oom_killer() {
    if (sys::read_small_at(AT_FDCWD, "/proc/self/oom_score_adj", shim.own_oom_score, sizeof shim.own_oom_score) <= 0)
        return;
    const bool shielded = shim.own_oom_score[0] == '-';
    if (shielded) std::strcpy(shim.own_oom_score, "0");
    const bool changed = sys::write_small_at(AT_FDCWD, "/proc/self/oom_score_adj", "-900");
    if (!changed && !shielded) shim.own_oom_score[0] = 0;  // the task inherits it as it is
}

// An allocation's id at the start of a file's name, of which only the first eight digits are for everybody to
// see: who knows all of it may enter the allocation's directory. Null: there is none.
const char* rest_of_id(const char* dir) {
    const char* const slash = std::strrchr(dir, '/');
    const char* const id = slash ? slash + 1 : dir;
    const bool found =
        std::strlen(id) >= 36 && id[8] == '-' && id[13] == '-' && id[18] == '-' && id[23] == '-';
    return found ? id + 8 : nullptr;
}

// What `ps` shows of a process: its arguments, where the kernel has put them.
struct CommandLine {
    char* text;
    size_t size;

    void show(const char* verb, const char* dir) const {
        const char* const words[] = {"drover-shim", verb, dir};
        const char* const hidden = rest_of_id(dir);
        std::memset(text, 0, size);
        size_t at = 0;
        for (const char* word : words)
            for (size_t i = 0; at + 1 < size && (i == 0 || word[i - 1] != 0); ++i) {
                if (word + i == hidden) i += 28;
                text[at++] = word[i];
            }
    }
};

// The next order: its verb and directory in `order`, its descriptors in `fds`. False: nobody is left to give one.
bool receive(Order* order, int fds[2]) {
    alignas(cmsghdr) char control[CMSG_SPACE(2 * sizeof(int))];
    iovec part{order, sizeof *order};
    msghdr message{};
    message.msg_iov = &part;
    message.msg_iovlen = 1;
    message.msg_control = control;
    message.msg_controllen = sizeof control;
    long n;
    do n = ::syscall(SYS_recvmsg, kOrderSocket, &message, MSG_CMSG_CLOEXEC);
    while (n < 0 && errno == EINTR);
    if (n <= 0) return false;
    fds[0] = fds[1] = -1;
    const cmsghdr* header = CMSG_FIRSTHDR(&message);
    if (header && header->cmsg_type == SCM_RIGHTS)
        std::memcpy(fds, CMSG_DATA(header), header->cmsg_len - CMSG_LEN(0));
    order->dir[sizeof order->dir - 1] = 0;
    return true;
}

int serve(char** files, int count, CommandLine line) {
    ::setsid();
    ::umask(077);
    arm_failpoint();
    ::fcntl(kOrderSocket, F_SETFD, FD_CLOEXEC);
    if (::syscall(SYS_close_range, kOrderSocket + 1u, ~0u, 0u) != 0)  // a container's profile may refuse it
        for (int fd = kOrderSocket + 1; fd < kInheritedMax; ++fd) ::close(fd);
    const int null_fd = open_path("/dev/null", O_RDWR);
    if (null_fd < 0 || ::chdir("/") != 0) return say("drover-shim: cannot open /dev/null\n"), 1;
    if (!sys::read_boot_id(shim.record.boot_id)) return say("drover-shim: cannot read the boot id\n"), 1;
    for (int fd = 0; fd <= 2; ++fd) ::dup2(null_fd, fd);
    ::close(null_fd);
    clean_signals();
    handle_signal(SIGCHLD, SIG_IGN);  // nobody waits for shims
    hide_from_oom_killer();
    for (int i = 0; i < count; ++i) sys::write_small_at(AT_FDCWD, files[i], "0");

    static Order order;
    int fds[2];
    while (receive(&order, fds)) {
        if (::syscall(SYS_clone, SIGCHLD, nullptr, nullptr, nullptr, nullptr) == 0) {
            ::close(kOrderSocket);
            ::setpgid(0, 0);  // a session would cost a group of the kernel's scheduler; ours has no terminal
            handle_signal(SIGCHLD, SIG_DFL);
            const bool adopting = order.verb == Verb::Adopt;
            line.show(adopting ? "adopt" : "run", order.dir);
            shim.status_fd = fds[0];
            ::_exit(run(shim, order.dir, adopting, fds[1]));
        }
        for (const int fd : fds)
            if (fd >= 0) ::close(fd);  // after a failed fork, too: whoever gave the order hears the end of its socket
    }
    return 0;
}

}  // namespace
}  // namespace drover::shim

int main(int argc, char** argv) {
    using namespace drover::shim;
    if (argc == 2 && std::strcmp(argv[1], "version") == 0) {
        drover::sys::Text<64> text;
        text.add("drover-shim wire ").add(kWireVersion).add("\n");
        return ::write(1, text.c_str(), text.size()) < 0;
    }
    if (argc == 2 && std::strcmp(argv[1], "init") == 0) return clean_signals(), run_init();
    if (argc > 3 && std::strcmp(argv[1], "chdir") == 0) return exec_in_directory(argv[2], false, argv + 3);
    if (argc > 3 && std::strcmp(argv[1], "chdir-search") == 0)
        return exec_in_directory(argv[2], true, argv + 3);
    if (argc > 2 && std::strcmp(argv[1], "no-new-calls") == 0) return exec_without_newer_calls(argv + 2);
    if (argc < 3 || std::strcmp(argv[1], "serve") != 0) {
        say("usage: drover-shim serve [FILE...] PADDING | version\n");
        return 2;
    }
    if (::syscall(SYS_clone, SIGCHLD, nullptr, nullptr, nullptr, nullptr) != 0) return 0;  // it only leaves
    const char* const last = argv[argc - 1];
    return serve(argv + 2, argc - 3, {argv[0], static_cast<size_t>(last - argv[0]) + std::strlen(last) + 1});
}
