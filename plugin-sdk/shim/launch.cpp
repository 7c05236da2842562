// SPDX-License-Identifier: Apache-2.0
// From the spec to a running task. A record that names what runs is there before the command is: a shim that dies at
// any point leaves that, or none and nothing running.
#include <linux/close_range.h>
#include <linux/sched.h>
#include <sched.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "base/sys/task_output.h"
#include "plugin-sdk/shim/failpoint.h"
#include "plugin-sdk/shim/shim.h"

namespace drover::shim {
namespace {

constexpr int kRoomTries = 500;  // a task on a busy machine may need a second for its first steps

// What a child tells the shim when it cannot become the command. Both have the same texts at the same places.
struct Failure {
    const char* step;
    int error_number;
};
int failure_pipe[2];

uint32_t number(const char* payload) {
    uint32_t value;
    std::memcpy(&value, payload, sizeof value);
    return value;
}

// ---- the child, between clone and exec: system calls only

[[noreturn]] void child_fail(const char* step) {
    const Failure failure{step, errno};
    [[maybe_unused]] const ssize_t written = ::write(failure_pipe[1], &failure, sizeof failure);
    ::_exit(127);
}

void child_identity(Shim& shim) {
    bool has_user = false;
    uint32_t uid = 0, gid = 0;
    uint32_t groups[1024];
    size_t group_count = 0;
    Tag tag;
    const char* payload;
    uint32_t bytes;
    shim.spec.reader.rewind();
    while (shim.spec.reader.next(&tag, &payload, &bytes)) {
        if (tag == Tag::Uid) uid = number(payload), has_user = true;
        if (tag == Tag::Gid) gid = number(payload);
        if (tag == Tag::Group && group_count < 1024) groups[group_count++] = number(payload);
    }
    if (!has_user) return;
    if (::syscall(SYS_setgroups, group_count, groups) != 0) child_fail("set groups");
    if (::syscall(SYS_setresgid, gid, gid, gid) != 0) child_fail("set group");
    if (::syscall(SYS_setresuid, uid, uid, uid) != 0) child_fail("set user");
}

void join_unified(const char* group) {
    sys::Text<4096> file;
    file.add(group).add("/cgroup.procs");
    if (!sys::write_small_at(AT_FDCWD, file.c_str(), "0")) child_fail("join cgroup");
}

void child_settings(Shim& shim) {
    mode_t mask = 022;
    const char* oom_score = shim.own_oom_score;
    sys::Text<16> wanted_score;
    Tag tag;
    const char* payload;
    uint32_t bytes;
    shim.spec.reader.rewind();
    while (shim.spec.reader.next(&tag, &payload, &bytes)) {
        if (tag == Tag::TaskJoin && !sys::write_small_at(AT_FDCWD, payload, "0"))
            child_fail("join cgroup");
        if (tag == Tag::NetNs) {
            int network = open_path(payload, O_RDONLY);
            if (network < 0 || ::setns(network, CLONE_NEWNET) != 0)
                child_fail("join network namespace");
            ::close(network);
        }
        if (tag == Tag::Umask) mask = static_cast<mode_t>(number(payload) & 0777);
        if (tag == Tag::OomScoreAdj) {
            wanted_score.add(static_cast<int32_t>(number(payload)));
            oom_score = wanted_score.c_str();
        }
        if (tag == Tag::Rlimit) {
            RlimitField field;
            std::memcpy(&field, payload, sizeof field);
            rlimit64 limit{field.soft, field.hard};
            if (::syscall(SYS_prlimit64, 0, field.resource, &limit, nullptr) != 0)
                child_fail("set rlimit");
        }
        if (tag == Tag::NoNewPrivs && number(payload) && ::prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0)
            child_fail("no_new_privs");
    }
    if (*oom_score && !sys::write_small_at(AT_FDCWD, "/proc/self/oom_score_adj", oom_score))
        child_fail("set oom_score_adj");
    ::umask(mask);
}

// A FIFO the shim holds is the task's as it is, read-write: then its pipe has a reader as long as the task lives, and
// no write of it ends in SIGPIPE even if logd, shim and agent are all killed in the same moment.
int open_output(int fifo_fd, const char* path) {
    return fifo_fd >= 0 ? fifo_fd : sys::open_task_output(path, O_WRONLY | O_APPEND);
}

void child_stdio(Shim& shim) {
    int in = open_path(shim.spec.stdin_path, O_RDONLY | O_NOCTTY);
    if (in < 0) child_fail("open stdin");
    int out = open_output(shim.fifo_fds[0], shim.spec.stdout_path);
    if (out < 0) child_fail("open stdout");
    int err = open_output(shim.fifo_fds[1], shim.spec.stderr_path);
    if (err < 0) child_fail("open stderr");
    // All three are above 2 (those are /dev/null in the shim), so no dup2 can hit a source of a later one.
    if (::dup2(in, 0) < 0 || ::dup2(out, 1) < 0 || ::dup2(err, 2) < 0) child_fail("set up stdio");
}

// argv and envp in one: each ends with a null pointer.
char** make_words(Shim& shim) {
    const size_t size = (shim.spec.args + shim.spec.envs + 2) * sizeof(char*);
    void* words = ::mmap(nullptr, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (words == MAP_FAILED) child_fail("make argv");
    char** const argv = static_cast<char**>(words);
    char** const envp = argv + shim.spec.args + 1;
    size_t args = 0, envs = 0;
    Tag tag;
    const char* payload;
    uint32_t bytes;
    shim.spec.words.rewind();
    while (shim.spec.words.next(&tag, &payload, &bytes)) {
        if (tag == Tag::Arg) argv[args++] = const_cast<char*>(payload);
        if (tag == Tag::Env) envp[envs++] = const_cast<char*>(payload);
    }
    return argv;
}

[[noreturn]] void run_child(Shim& shim, bool joined) {
    Record& record = shim.record;
    record.pid = ::getpid();
    record.start_ticks = sys::read_proc_stat(record.pid).start_ticks;
    failpoint("cloned");
    if (!write_record(shim))
        child_fail("write record");  // before the task's limits hold, file sizes among them
    failpoint("started");
    ::setsid();
    if (!joined) join_unified(shim.spec.cgroup2);
    child_settings(shim);
    child_stdio(shim);
    char** const argv = make_words(shim);
    child_identity(shim);
    if (::chdir(shim.spec.work_dir) != 0) child_fail("change directory");
    // Without its shim this process dies as that did, and no exit code claims that the command ran.
    if (::getppid() != record.shim_pid) ::kill(record.pid, SIGKILL);
    const uint64_t none = 0;
    ::syscall(SYS_rt_sigprocmask, SIG_SETMASK, &none, nullptr, sizeof none);
    ::execve(shim.spec.command, argv, argv + shim.spec.args + 1);  // all else that is open has O_CLOEXEC
    child_fail("exec");
}

// Returns as fork(2) does, here only when the child has become the command or has ended. `joined`: it is in
// its group from the start. That takes clone3, which profiles of containers refuse (Docker's default among
// them): then it joins by itself, which takes the kernel some milliseconds.
pid_t fork_child(Shim& shim, bool* joined) {
    *joined = shim.spec.cgroup2 == nullptr;
    const int group = *joined ? -1 : open_path(shim.spec.cgroup2, O_RDONLY | O_DIRECTORY);
    if (group >= 0) {
        clone_args args = {};
        args.flags = CLONE_VFORK | CLONE_PIDFD | CLONE_INTO_CGROUP;
        args.pidfd = reinterpret_cast<uint64_t>(&shim.pidfd);
        args.exit_signal = SIGCHLD;
        args.cgroup = static_cast<uint64_t>(group);
        *joined = true;
        const long pid = ::syscall(SYS_clone3, &args, sizeof args);
        if (pid != 0) ::close(group);
        if (pid >= 0) return static_cast<pid_t>(pid);
        *joined = false;
    }
    return static_cast<pid_t>(
        ::syscall(SYS_clone, CLONE_VFORK | CLONE_PIDFD | SIGCHLD, nullptr, &shim.pidfd, nullptr, nullptr));
}

const char* describe_failure(const Shim& shim, const char* step, char* text, size_t size) {
    sys::Text<kMessageBytesMax - 64> message;
    message.add(step);
    if (std::strcmp(step, "exec") == 0) message.add(" ").add(shim.spec.command);
    if (std::strcmp(step, "change directory") == 0) message.add(" to ").add(shim.spec.work_dir);
    if (std::strcmp(step, "open stdout") == 0) message.add(" ").add(shim.spec.stdout_path);
    if (std::strcmp(step, "open stderr") == 0) message.add(" ").add(shim.spec.stderr_path);
    if (std::strcmp(step, "open stdin") == 0) message.add(" ").add(shim.spec.stdin_path);
    std::memcpy(text, message.c_str(), message.size() < size ? message.size() + 1 : size);
    return text;
}

// runc is gone before its last process has become the task: until then the memory is still runc's.
void await_task(pid_t pid) {
    sys::Text<48> path;
    path.add("/proc/").add(pid).add("/comm");
    char name[32];
    for (int i = 0; i < 500; ++i, sys::nap_ms(2))
        if (sys::read_small_at(AT_FDCWD, path.c_str(), name, sizeof name) <= 0 || std::strncmp(name, "runc:[", 6) != 0)
            return;
}

// With cgroup v2 the kernel takes any limit and kills the task for what is above it, even for pages on their
// way out: runc's copy of itself goes a moment after its last process has become the task. So that is waited
// for, and what only caches files is taken back (Linux 5.19). v1 does the latter by itself, and says EBUSY
// for the rest.
void await_room(const char* limit_file, const char* limit) {
    const char* name = std::strrchr(limit_file, '/');
    if (!name || std::strcmp(name, "/memory.max") != 0) return;
    const size_t dir_size = static_cast<size_t>(name - limit_file);
    sys::Text<4096> usage, reclaim;
    usage.add(limit_file, dir_size).add("/memory.current");
    reclaim.add(limit_file, dir_size).add("/memory.reclaim");
    char digits[24];
    for (int i = 0; i < kRoomTries; ++i, sys::nap_ms(2)) {
        if (sys::read_small_at(AT_FDCWD, usage.c_str(), digits, sizeof digits) <= 0) return;
        const int64_t excess = sys::leading_decimal<int64_t>(digits) - sys::leading_decimal<int64_t>(limit);
        if (excess <= 0) return;
        sys::write_small_at(AT_FDCWD, reclaim.c_str(), sys::Text<24>().add(excess).c_str());
    }
}

// What the kernel could not be told while the launcher was in the task's group. False: the task already has more than
// the limit, and the kernel (v1) does not take it.
bool limit_memory(Shim& shim) {
    Tag tag;
    const char* payload;
    uint32_t bytes;
    shim.spec.reader.rewind();
    while (shim.spec.reader.next(&tag, &payload, &bytes)) {
        const char* file = tag == Tag::MemoryLimit ? std::strchr(payload, ' ') : nullptr;
        if (!file) continue;
        await_task(shim.record.pid);
        sys::Text<24> value;
        value.add(payload, static_cast<size_t>(file++ - payload));
        await_room(file, value.c_str());
        for (int i = 0; !sys::write_small_at(AT_FDCWD, file, value.c_str()); ++i) {
            if (errno == EBUSY && i < kRoomTries) {
                sys::nap_ms(2);
                continue;
            }
            if (errno == EBUSY) return false;
            if (errno != ENOENT) note(shim, file, errno);  // not there: a kernel that does not count swap
            break;
        }
    }
    return true;
}

}  // namespace

const char* load_spec(Shim& shim, int* error_number) {
    Spec& spec = shim.spec;
    struct stat st {};
    if (::fstat(shim.task_fd, &st) != 0) return *error_number = errno, "stat the spec";
    spec.file_size = static_cast<size_t>(st.st_size);
    if (spec.file_size <= kSpecOffset || spec.file_size > kSpecOffset + kSpecBytesMax)
        return "spec: invalid size";
    spec.file = ::mmap(nullptr, spec.file_size, PROT_READ, MAP_PRIVATE, shim.task_fd, 0);
    if (spec.file == MAP_FAILED) return *error_number = errno, "map the spec";
    if (const char* wrong = spec.reader.open(static_cast<char*>(spec.file) + kSpecOffset, spec.file_size - kSpecOffset))
        return wrong;

    Tag tag;
    const char* payload;
    uint32_t bytes;
    while (spec.reader.next(&tag, &payload, &bytes)) {
        switch (tag) {
            case Tag::Command:
                spec.command = payload;
                break;
            case Tag::WorkDir:
                spec.work_dir = payload;
                break;
            case Tag::StdinPath:
                spec.stdin_path = payload;
                break;
            case Tag::StdoutPath:
                spec.stdout_path = payload;
                break;
            case Tag::StderrPath:
                spec.stderr_path = payload;
                break;
            case Tag::TaskCgroup2:
                spec.cgroup2 = payload;
                break;
            case Tag::KillFreezer:
                spec.kill_freezer = payload;
                break;
            case Tag::KillCgroup2:
                spec.kill_cgroup2 = payload;
                break;
            case Tag::PidFile:
                spec.pid_file = payload;
                break;
            case Tag::WordsFile:
                spec.words_file = payload;
                break;
            case Tag::LaunchMs:
                spec.launch_ms = number(payload);
                break;
            case Tag::OomFile:
                if (spec.oom_files_count < kOomFilesMax) spec.oom_files[spec.oom_files_count++] = payload;
                break;
            default:
                break;
        }
    }
    return spec.command ? nullptr : "spec: no command";
}

// Who adopts a task does not need them, and after a restart of the machine would not find them.
const char* load_words(Shim& shim, int* error_number) {
    Spec& spec = shim.spec;
    spec.words = spec.reader;
    if (spec.words_file) {
        const int fd = open_path(spec.words_file, O_RDONLY | O_NOFOLLOW | O_NONBLOCK);
        struct stat st {};
        if (fd < 0 || ::fstat(fd, &st) != 0)
            return *error_number = errno, "open the arguments and environment";
        const size_t size = static_cast<size_t>(st.st_size);
        const bool ours =
            S_ISREG(st.st_mode) && st.st_uid == ::geteuid() && size > 0 && size <= kSpecBytesMax;
        if (ours) spec.words_map = ::mmap(nullptr, size, PROT_READ, MAP_PRIVATE, fd, 0);
        ::close(fd);
        if (!ours) return "arguments and environment: the file has the wrong type, owner or size";
        if (spec.words_map == MAP_FAILED) return *error_number = errno, "map the arguments and environment";
        if (const char* wrong = spec.words.open(spec.words_map, size)) return wrong;
    }
    Tag tag;
    const char* payload;
    uint32_t bytes;
    spec.words.rewind();
    while (spec.words.next(&tag, &payload, &bytes)) {
        if (tag == Tag::Arg) ++spec.args;
        if (tag == Tag::Env) ++spec.envs;
    }
    return spec.args > 0 ? nullptr : "spec: no command";
}

void drop_words(Shim& shim) {
    if (shim.spec.words_map) ::munmap(shim.spec.words_map, shim.spec.words.size());
    shim.spec.words_map = nullptr;
}

const char* open_fifos(Shim& shim, int* error_number) {
    const char* const paths[2] = {shim.spec.stdout_path, shim.spec.stderr_path};
    for (int i = 0; i < 2; ++i) {
        // Read-write, so that it needs no reader. Not blocking, should it be another file: those the task opens itself.
        struct stat st {};
        const int fd = sys::open_task_output(paths[i], O_RDWR | O_NONBLOCK);
        if (fd < 0 && errno == ENOENT) return *error_number = errno, i == 0 ? "open stdout" : "open stderr";
        if (fd < 0) continue;  // the task's own try will tell why
        if (::fstat(fd, &st) == 0 && S_ISFIFO(st.st_mode) && ::fcntl(fd, F_SETFL, 0) == 0)
            shim.fifo_fds[i] = fd;
        else
            ::close(fd);
    }
    return nullptr;
}

const char* launch(Shim& shim, int* error_number) {
    if (::pipe2(failure_pipe, O_CLOEXEC | O_NONBLOCK) != 0) return *error_number = errno, "create a pipe";
    shim.record.started_ns = sys::unix_ns();
    shim.record.phase = shim.spec.pid_file ? Phase::Launching : Phase::Running;
    bool joined;
    const pid_t pid = fork_child(shim, &joined);
    if (pid == 0) run_child(shim, joined);
    if (pid < 0) return *error_number = errno, "clone";
    Failure failure{};
    const bool failed = ::read(failure_pipe[0], &failure, sizeof failure) > 0;
    for (const int fd : failure_pipe) ::close(fd);
    shim.is_child = true;
    if (!read_record(shim, &shim.record)) {  // it has ended before it could write one
        shim.record.pid = pid;
        shim.record.start_ticks = sys::read_proc_stat(pid).start_ticks;
    }
    shim.launch_deadline_ns = sys::mono_ns() + static_cast<int64_t>(shim.spec.launch_ms) * 1'000'000;
    if (!failed) return failpoint("running"), nullptr;
    reap(shim, WEXITED);
    static char text[kMessageBytesMax - 64];
    *error_number = failure.error_number;
    return describe_failure(shim, failure.step, text, sizeof text);
}

void launcher_done(Shim& shim, bool status_known, int wait_status) {
    failpoint("launcher_gone");
    reap(shim, WEXITED);
    ::close(shim.pidfd);
    shim.pidfd = -1;
    if (status_known && wait_status != 0) {
        shim.record.exit_code =
            WIFEXITED(wait_status) ? WEXITSTATUS(wait_status) : 128 + WTERMSIG(wait_status);
        sys::Text<128> text;
        text.add(shim.spec.command).add(" exited with code ").add(shim.record.exit_code);
        return end_with(shim, Phase::StartFailed, text.c_str(), 0);
    }
    char digits[32];
    pid_t pid = 0;
    if (sys::read_small_at(AT_FDCWD, shim.spec.pid_file, digits, sizeof digits) > 0)
        pid = sys::leading_decimal<pid_t>(digits);
    const int pidfd = pid > 1 ? sys::pidfd_open(pid) : -1;
    const sys::ProcStat stat = pid > 1 ? sys::read_proc_stat(pid) : sys::ProcStat{};
    // A pid file of an earlier life, its number used again, would name a process older than the launcher.
    if (!stat.found || stat.start_ticks < shim.record.start_ticks) {
        if (pidfd >= 0) ::close(pidfd);
        if (status_known)
            return end_with(shim, Phase::StartFailed, "the launcher left no running process", 0);
        return end_with(shim, Phase::Lost, "the launcher exited while its shim was dead, and left no process",
                        0);
    }
    shim.pidfd = pidfd;
    shim.is_child = stat.parent == ::getpid();
    shim.record.pid = pid;
    shim.record.start_ticks = stat.start_ticks;
    shim.record.phase = Phase::Running;
    shim.launch_deadline_ns = 0;
    failpoint("task_found");
    const bool fits = limit_memory(shim);
    failpoint("memory_limited");
    if (!write_record(shim)) note(shim, "write record", errno);
    failpoint("task_recorded");
    send_status(shim);
    failpoint("told");
    if (fits) return;
    shim.over_memory = true;
    kill_tree(shim);
}

}  // namespace drover::shim
