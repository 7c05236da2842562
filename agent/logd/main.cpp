// SPDX-License-Identifier: Apache-2.0
// drover-logd: drains the FIFOs of tasks and plugins into rotated files, whoever else on the node is dead.
//   drover-logd keeper DIR [FILE...]    started by the agent; writes "0" to each FILE first (its cgroup);
//   ends once a
//                                       process that it leaves behind answers, or nothing is left
//   drover-logd worker DIR KEEPER-PID   started by the keeper
//   drover-logd output STATE-FILE       started by the agent for a task with `logs.output`; detaches likewise
//   drover-logd version
#include <poll.h>
#include <sys/stat.h>

#include "agent/logd/common.h"
#include "agent/logd/output.h"
#include "base/sys/standard_fds.h"

namespace {

constexpr int kStartMs = 5000;  // longer than any start on a busy machine; our caller looks for itself then

int say(const char* text) {
    ssize_t n = ::write(2, text, std::strlen(text));
    static_cast<void>(n);
    return 2;
}

}  // namespace

int main(int argc, char** argv) {
    using namespace drover;
    sys::open_standard_fds();
    if (argc == 2 && std::strcmp(argv[1], "version") == 0) {
        sys::Text<64> text;
        text.add("drover-logd wire ").add(logd::kWireVersion).add("\n");
        return ::write(1, text.c_str(), text.size()) < 0;
    }
    const bool keeper = argc >= 3 && std::strcmp(argv[1], "keeper") == 0;
    const bool output = argc == 3 && std::strcmp(argv[1], "output") == 0;
    if (argc < 3 || (!keeper && !output && std::strcmp(argv[1], "worker") != 0))
        return say(
            "usage: drover-logd keeper DIR [CGROUP-FILE...] | worker DIR KEEPER-PID | output FILE | "
            "version\n");
    logd::Home home;
    home.path = argv[2];
    ::closefrom(3);
    if (keeper || output) {
        int started[2];
        if (::pipe2(started, O_CLOEXEC) != 0) return say("drover-logd: cannot create a pipe\n");
        home.starter = started[1];
        if (::fork() != 0) {
            ::close(started[1]);
            pollfd end{started[0], POLLIN, 0};
            ::poll(&end, 1, kStartMs);
            ::_exit(0);
        }
        ::close(started[0]);
        ::setsid();
    }
    if (output) return logd::calm_process(), logd::run_output(argv[2], home.starter);
    ::umask(077);
    home.fd = ::open(home.path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (home.fd < 0) return say("drover-logd: cannot open its directory\n");
    home.streams = ::openat(home.fd, logd::kStreamsFile, O_RDONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (home.streams < 0) return say("drover-logd: cannot open its stream table\n");
    int null_fd = ::open("/dev/null", O_RDWR | O_CLOEXEC);
    for (int fd = 0; fd <= 2; ++fd) ::dup2(null_fd, fd);
    ::close(null_fd);
    if (::chdir("/") != 0) return 1;
    logd::calm_process();
    for (int i = 3; keeper && i < argc; ++i)
        if (!sys::write_small_at(AT_FDCWD, argv[i], "0")) logd::note(home, "keeper", "join", argv[i], errno);
    return keeper
               ? logd::run_keeper(home)
               : logd::run_worker(home, argc > 3 ? static_cast<pid_t>(std::strtol(argv[3], nullptr, 10)) : 0);
}
