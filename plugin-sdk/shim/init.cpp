// SPDX-License-Identifier: Apache-2.0
// PID 1 of a RuntimeDriver's sandbox. The runtime starts it as root, with nothing that the job chose. It
// becomes the job's user before it uses the job's command, environment or directory. The commands of
// `alloc exec` are its descendants, so they have every restriction that the runtime has put on the task.
#include "plugin-sdk/shim/init.h"

#include <linux/capability.h>
#include <signal.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <sys/wait.h>

#include "plugin-sdk/shim/shim.h"

namespace drover::shim {
namespace {

constexpr size_t kPayloadGroupsMax = 1024;
// The most that root keeps. None of these reaches beyond the sandbox's files, processes and ports.
constexpr uint32_t kRootCapabilities = 1U << CAP_CHOWN | 1U << CAP_DAC_OVERRIDE | 1U << CAP_FOWNER |
                                       1U << CAP_FSETID | 1U << CAP_KILL | 1U << CAP_SETGID |
                                       1U << CAP_SETUID | 1U << CAP_NET_BIND_SERVICE;

int status_file = STDERR_FILENO;

template <size_t N>
void write_status(const sys::Text<N>& text) {
    [[maybe_unused]] const ssize_t written = ::write(status_file, text.c_str(), text.size());
}

[[noreturn]] void fail_start(const char* action, const char* object, const char* reason = nullptr) {
    if (!reason) reason = std::strerror(errno);
    write_status(
        sys::Text<1024>().add(&kInitFailed, 1).add(action).add(" ").add(object).add(": ").add(reason));
    ::_exit(127);
}

SpecReader map_payload() {
    const int file = open_path(kInitPayload, O_RDONLY);
    const auto size = static_cast<size_t>(::lseek(file, 0, SEEK_END));
    const void* bytes = file < 0 ? MAP_FAILED : ::mmap(nullptr, size, PROT_READ, MAP_PRIVATE, file, 0);
    if (bytes == MAP_FAILED) fail_start("read", kInitPayload);
    ::close(file);
    SpecReader payload;
    if (const char* wrong = payload.open(bytes, size)) fail_start("read", kInitPayload, wrong);
    return payload;
}

int listen_for_plugin() {
    sockaddr_un address{};
    address.sun_family = AF_UNIX;
    std::memcpy(address.sun_path, kInitSocket, sizeof kInitSocket);
    const int listener = ::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (::bind(listener, reinterpret_cast<sockaddr*>(&address), sizeof address) != 0 ||
        ::listen(listener, SOMAXCONN) != 0)
        fail_start("create a Unix socket in", kInitDir);
    return listener;
}

void become_user(SpecReader& payload) {
    uint32_t uid = UINT32_MAX, gid = UINT32_MAX, groups[kPayloadGroupsMax];
    size_t group_count = 0;
    Tag tag{};
    const char* field = nullptr;
    uint32_t size = 0;
    for (payload.rewind(); payload.next(&tag, &field, &size);) {
        if (tag == Tag::Uid) std::memcpy(&uid, field, size);
        if (tag == Tag::Gid) std::memcpy(&gid, field, size);
        if (tag == Tag::Group && group_count < kPayloadGroupsMax)
            std::memcpy(&groups[group_count++], field, size);
    }
    // To the kernel, the highest ID means "unchanged", which here is root.
    if (uid == UINT32_MAX || gid == UINT32_MAX) fail_start("set", "the user", "4294967295 is not a valid ID");

    const uint32_t kept = uid == 0 ? kRootCapabilities : 0;
    // This fails without CAP_SETPCAP. no_new_privs alone then keeps a program from regaining any.
    for (unsigned long capability = 0; capability < 64; ++capability)
        if ((uint64_t{kept} >> capability & 1) == 0) ::prctl(PR_CAPBSET_DROP, capability, 0UL, 0UL, 0UL);
    if (::prctl(PR_SET_NO_NEW_PRIVS, 1UL, 0UL, 0UL, 0UL) != 0) fail_start("set", "no_new_privs");
    if (::syscall(SYS_setgroups, group_count, groups) != 0 || ::syscall(SYS_setresgid, gid, gid, gid) != 0 ||
        ::syscall(SYS_setresuid, uid, uid, uid) != 0)
        fail_start("set the user,", "which needs CAP_SETUID and CAP_SETGID");

    __user_cap_header_struct header{_LINUX_CAPABILITY_VERSION_3, 0};
    __user_cap_data_struct held[2] = {}, wanted[2] = {};
    ::syscall(SYS_capget, &header, held);
    wanted[0].permitted = wanted[0].effective = held[0].permitted & kept;
    if (::syscall(SYS_capset, &header, wanted) != 0) fail_start("drop", "capabilities");
    ::prctl(PR_SET_DUMPABLE, 0UL, 0UL, 0UL, 0UL);  // The task may not trace its init.
}

// Delivers a signal without forking, so that it also arrives in a task that is at its limit of processes.
void serve_connection(int connection, pid_t command) {
    InitFrame request;
    if (!receive_exactly(connection, &request, sizeof request)) return;
    if (request.type == InitFrameType::Signal || request.type == InitFrameType::SignalAll) {
        const pid_t target = request.type == InitFrameType::Signal ? command : -1;
        if (::kill(target, static_cast<int>(request.value)) == 0) {
            send_frame(connection, {InitFrameType::Done});
            return;
        }
    } else if (request.type == InitFrameType::Exec || request.type == InitFrameType::ExecTerminal) {
        const pid_t session = ::fork();
        if (session > 0) return;
        if (session == 0) {
            serve_exec(connection, request);
            ::_exit(0);
        }
    } else {
        errno = ENOSYS;
    }
    send_frame(connection, {InitFrameType::Failed, static_cast<uint32_t>(errno)});
}

// Returns the command's wait status.
int supervise_command(pid_t command, int listener, int child_events) {
    int status = 0;
    while (!reap_children(child_events, command, &status)) {
        pollfd items[] = {{listener, POLLIN, 0}, {child_events, POLLIN, 0}};
        if (::poll(items, 2, -1) <= 0 || items[0].revents == 0) continue;
        const int connection = ::accept4(listener, nullptr, nullptr, SOCK_CLOEXEC);
        if (connection < 0) continue;
        serve_connection(connection, command);
        ::close(connection);
    }
    return status;
}

}  // namespace

char** spec_strings(SpecReader& spec, Tag tag) {
    const size_t count_max = spec.size() / sizeof(FieldHeader) + 2;
    void* memory = ::mmap(nullptr, count_max * sizeof(char*), PROT_READ | PROT_WRITE,
                          MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (memory == MAP_FAILED) return nullptr;
    auto** strings = static_cast<char**>(memory);
    size_t count = 0;
    Tag found{};
    const char* field = nullptr;
    uint32_t size = 0;
    for (spec.rewind(); spec.next(&found, &field, &size);)
        if (found == tag) strings[count++] = const_cast<char*>(field);
    return strings;
}

pid_t start_command(char** argv, const CommandStdio& stdio) {
    int failure[2];  // A successful exec closes it.
    if (::pipe2(failure, O_CLOEXEC) != 0) return -1;
    const pid_t pid = ::fork();
    if (pid == 0) {
        ::setsid();
        if (stdio.is_terminal) ::ioctl(stdio.in, TIOCSCTTY, 0);
        const uint64_t none = 0;
        ::syscall(SYS_rt_sigprocmask, SIG_SETMASK, &none, nullptr, sizeof none);
        if (::dup2(stdio.in, 0) >= 0 && ::dup2(stdio.out, 1) >= 0 && ::dup2(stdio.err, 2) >= 0)
            ::execvp(argv[0], argv);
        [[maybe_unused]] const ssize_t written = ::write(failure[1], &errno, sizeof errno);
        ::_exit(127);
    }
    int error_number = errno;
    ::close(failure[1]);
    const bool failed = pid < 0 || ::read(failure[0], &error_number, sizeof error_number) > 0;
    ::close(failure[0]);
    errno = error_number;
    return failed ? -1 : pid;
}

int open_child_events() {
    const uint64_t child_only = uint64_t{1} << (SIGCHLD - 1);
    return static_cast<int>(
        ::syscall(SYS_signalfd4, -1, &child_only, sizeof child_only, SFD_CLOEXEC | SFD_NONBLOCK));
}

bool reap_children(int events, pid_t command, int* status) {
    signalfd_siginfo event{};
    [[maybe_unused]] const ssize_t size = ::read(events, &event, sizeof event);
    for (pid_t child = 0; (child = ::waitpid(-1, status, WNOHANG)) > 0;)
        if (child == command) return true;
    return false;
}

int run_init() {
    ::umask(022);
    for (int fd = STDERR_FILENO + 1; fd < 1024; ++fd) ::close(fd);  // The runtime's, which may lead outside.
    if (::chdir(kInitDir) != 0) fail_start("enter", kInitDir);
    const int status_fd = open_path(kInitStatus, O_WRONLY);
    if (status_fd < 0) fail_start("open", kInitStatus);
    status_file = status_fd;
    // Anywhere else, a signal for all of the task's processes would reach others with the same user.
    if (::getpid() != 1)
        fail_start("start", "the init", "the runtime must run it as PID 1 of a new namespace");

    SpecReader payload = map_payload();
    const int listener = listen_for_plugin(), child_events = open_child_events();
    become_user(payload);
    char** const argv = spec_strings(payload, Tag::Arg);
    char** const work_dir = spec_strings(payload, Tag::WorkDir);
    environ = spec_strings(payload, Tag::Env);
    if (!argv || !work_dir || !environ || child_events < 0) fail_start("start", "the init");
    if (::chdir(work_dir[0]) != 0) fail_start("enter work_dir", work_dir[0]);
    const pid_t command = start_command(argv + 1, {});
    if (command < 0) fail_start("run", argv[1]);
    write_status(sys::Text<2>().add(&kInitStarted, 1));

    const int status = supervise_command(command, listener, child_events);
    // PID 1 cannot end itself by a signal, and not every runtime passes its exit code on.
    write_status(sys::Text<16>().add(status));
    ::fsync(status_file);
    return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

}  // namespace drover::shim
