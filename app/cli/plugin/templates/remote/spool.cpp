// SPDX-License-Identifier: Apache-2.0
// A job's directory has the FIFO "control", on which each byte is a signal, and later the file "exit". Only
// the supervisor reads the FIFO, so it also shows whether the job is alive.
#include "spool.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>

#include <cstdio>
#include <filesystem>

using drover::Code, drover::Directory, drover::Error, drover::Result, drover::Status, drover::UniqueFd;

namespace {

constexpr char kSuperviseFlag[] = "--supervise";
constexpr int kControlFd = 3;
constexpr int kExitCannotRun = 127;

std::vector<char*> pointers(const std::vector<std::string>& strings) {
    std::vector<char*> out;
    for (const std::string& text : strings) out.push_back(const_cast<char*>(text.c_str()));
    out.push_back(nullptr);
    return out;
}

// The supervisor inherits the open FIFO, so a crash in here cannot leave an undetectable job.
Status spawn_supervisor(const std::string& dir, const UniqueFd& control, const SpoolJob& job) {
    std::vector<std::string> argv = {"spool", kSuperviseFlag, dir};
    argv.insert(argv.end(), job.argv.begin(), job.argv.end());
    posix_spawn_file_actions_t files;
    posix_spawn_file_actions_init(&files);
    posix_spawn_file_actions_adddup2(&files, control.get(), kControlFd);
    posix_spawn_file_actions_addclosefrom_np(&files, kControlFd + 1);
    posix_spawn_file_actions_addopen(&files, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
    posix_spawn_file_actions_addopen(&files, STDOUT_FILENO, job.stdout_path.c_str(), O_WRONLY | O_NOFOLLOW,
                                     0);
    posix_spawn_file_actions_addopen(&files, STDERR_FILENO, job.stderr_path.c_str(), O_WRONLY | O_NOFOLLOW,
                                     0);
    posix_spawn_file_actions_addchdir_np(&files, job.work_dir.c_str());
    pid_t pid = 0;
    const int error =
        posix_spawn(&pid, "/proc/self/exe", &files, nullptr, pointers(argv).data(), pointers(job.env).data());
    posix_spawn_file_actions_destroy(&files);
    if (error != 0) return Error::from_errno("start the job's supervisor", error);
    int status = 0;
    while (waitpid(pid, &status, 0) < 0 && errno == EINTR) continue;
    return status == 0 ? Status() : Error(Code::Internal, "the job's supervisor failed to start");
}

[[noreturn]] void exec_job(char** argv) {
    setsid();
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    close(kControlFd);
    sigset_t none;
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, nullptr);
    for (int number = 1; number < NSIG; ++number) ::signal(number, SIG_DFL);
    execvp(argv[0], argv);
    std::perror(argv[0]);
    _exit(kExitCannotRun);
}

// Forwards signals until the job has exited, kills the rest of its process group, and returns its status.
int wait_for_job(pid_t pid) {
    pollfd events[] = {{static_cast<int>(syscall(SYS_pidfd_open, pid, 0)), POLLIN, 0},
                       {kControlFd, POLLIN, 0}};
    unsigned char number = 0;
    while (events[0].fd >= 0 && poll(events, 2, -1) > 0 && events[0].revents == 0)
        if (read(kControlFd, &number, 1) == 1) kill(pid, number);
    kill(-pid, SIGKILL);
    int status = 0;
    waitpid(pid, &status, 0);
    return status;
}

}  // namespace

std::optional<int> Spool::run_supervisor(int argc, char** argv) {
    if (argc < 4 || std::string_view(argv[1]) != kSuperviseFlag) return std::nullopt;
    const auto dir = Directory::open(argv[2]);
    if (!dir) return 1;
    setsid();
    if (const pid_t detached = fork(); detached != 0) return detached < 0 ? 1 : 0;
    const pid_t job = fork();
    if (job == 0) exec_job(argv + 3);
    return job > 0 && dir->write("exit", std::to_string(wait_for_job(job)), {}) ? 0 : 1;
}

Result<Directory> Spool::connect() const {
    std::error_code ignored;  // open() reports it
    std::filesystem::create_directories(dir_, ignored);
    auto spool = Directory::open(dir_);
    if (!spool) return Error(Code::Unavailable, spool.error().message());
    if (spool->exists("offline"))
        return drover::make_error(Code::Unavailable, "the spool {} is offline", dir_);
    return spool;
}

// Returns an invalid descriptor if the job has no supervisor.
Result<UniqueFd> Spool::open_control(const std::string& name) const {
    const std::string path = dir_ + "/" + name + "/control";
    UniqueFd control(open(path.c_str(), O_WRONLY | O_NONBLOCK | O_CLOEXEC));
    if (!control && errno != ENXIO && errno != ENOENT) return Error::from_errno(path);
    return control;
}

Status Spool::ping() const {
    DROVER_CHECK(connect());
    return {};
}

Status Spool::submit(const std::string& name, const SpoolJob& job) const {
    DROVER_TRY(const Directory spool, connect());
    DROVER_TRY(const Directory dir, spool.ensure_dir(name, {.mode = 0700}));
    const std::string path = dir.path() + "/control";
    const UniqueFd control(mkfifo(path.c_str(), 0600) == 0 ? open(path.c_str(), O_RDWR | O_CLOEXEC) : -1);
    Status started = control ? spawn_supervisor(dir.path(), control, job) : Error::from_errno(path);
    if (!started) (void)spool.remove_all(name);
    return started;
}

Result<std::optional<int>> Spool::status(const std::string& name) const {
    DROVER_TRY(const Directory spool, connect());
    DROVER_TRY(const UniqueFd control, open_control(name));
    if (control) return std::optional<int>();
    DROVER_TRY(const std::string text, spool.read(name + "/exit", 16));
    return std::optional(std::stoi(text));
}

Status Spool::signal(const std::string& name, int number) const {
    DROVER_CHECK(connect());
    DROVER_TRY(const UniqueFd control, open_control(name));
    const auto byte = static_cast<unsigned char>(number);
    if (control && write(control.get(), &byte, 1) < 0 && errno != EPIPE) return Error::from_errno(name);
    return {};
}

Status Spool::remove(const std::string& name) const {
    DROVER_TRY(const Directory spool, connect());
    return spool.remove_all(name);
}
