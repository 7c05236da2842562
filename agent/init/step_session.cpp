// SPDX-License-Identifier: Apache-2.0
#include "agent/init/step_session.h"

#include <fcntl.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include <optional>

#include "agent/init/command.h"
#include "agent/init/processes.h"
#include "agent/init/session.h"
#include "agent/init/sockets.h"

namespace drover::init {
namespace {

std::string socket_of_step(const std::string& name) {
    return std::string(kSessionSocket) + "-" + name;
}

class StepKeeper {
 public:
    StepKeeper(Session& session, const std::string& socket_file)
        : session_(session), socket_path_(secrets_path(socket_file.c_str())) {
        sigfillset(&signals_);  // those for all of the job's processes are not meant for this one
        ::sigprocmask(SIG_BLOCK, &signals_, nullptr);
        signal_events_.reset(::signalfd(-1, &signals_, SFD_CLOEXEC | SFD_NONBLOCK));
    }

    void run(char** argv) {
        while (!session_.has_had_viewer() && !must_end()) await_event();
        session_.announce_end(session_.has_had_viewer() ? run_command(argv) : 128 + SIGHUP);
        const auto may_wait = [&] { return !must_end() || session_.abandonment().has_recent_contact(); };
        for (session_.transfer(); session_.has_undelivered_output() && may_wait();) await_event();
        ::unlink(socket_path_.c_str());  // trusted path: removed as the task
    }

 private:
    using Clock = Abandonment::Clock;

    bool is_cancelled() const {
        return ::access(socket_path_.c_str(), F_OK) != 0;  // trusted path: checked as the task
    }
    bool is_unwanted() const { return is_cancelled() || session_.abandonment().is_due(); }
    static bool is_job_stopping() { return !read_text(secrets_path(kStopFile)).empty(); }
    bool must_end() const { return is_unwanted() || is_job_stopping(); }

    int run_command(char** argv) {
        constexpr std::chrono::seconds kGrace(30);
        const pid_t command = ::fork();
        if (command < 0) return 1;
        if (command == 0) {
            session_.enter();
            ::sigprocmask(SIG_UNBLOCK, &signals_, nullptr);
            exec_command(argv);
        }
        session_.close_command_ends();
        std::optional<Clock::time_point> kill_at;
        int status = 0;
        for (; ::waitpid(command, &status, WNOHANG) == 0; await_event()) {
            // The init signals a stopping job's processes, but a shell ignores that.
            if (!kill_at && (session_.is_terminal() ? must_end() : is_unwanted())) {
                ::kill(-command, session_.is_terminal() ? SIGHUP : SIGTERM);
                kill_at = Clock::now() + kGrace;
            }
            if (kill_at && Clock::now() >= *kill_at) ::kill(-command, SIGKILL);
        }
        return exit_code_of(status);
    }

    void await_event() {
        std::vector<pollfd> entries = {{signal_events_.get(), POLLIN, 0}};
        session_.add_wait_entries(entries);
        ::poll(entries.data(), entries.size(), 250);
        session_.transfer();
        for (signalfd_siginfo ignored{}; ::read(signal_events_.get(), &ignored, sizeof ignored) > 0;)
            continue;
    }

    Session& session_;
    const std::string socket_path_;
    sigset_t signals_{};
    UniqueFd signal_events_;
};

void create_step_session(const std::string& socket_file, char** start) {
    Session session(std::string_view(start[0]) == "terminal" ? Session::Kind::Terminal : Session::Kind::Pipes,
                    socket_file);
    const pid_t keeper = ::fork();
    if (keeper < 0) fail("cannot fork");
    if (keeper > 0) return;
    // The driver ends an exec by killing its Unix session, and waits until its output is closed.
    ::setsid();
    const UniqueFd null(::open("/dev/null", O_RDWR | O_CLOEXEC));  // trusted path: opened as the task
    for (const int stream : {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO}) ::dup2(null.get(), stream);
    StepKeeper(session, socket_file).run(start + 1);
    ::_exit(0);
}

}  // namespace

int attach_to_step(const std::string& name, char** start) {
    const auto socket_file = socket_of_step(name);
    // trusted path: checked as the task
    const bool exists = ::access(secrets_path(socket_file.c_str()).c_str(), F_OK) == 0;
    if (start[0] != nullptr && !exists) create_step_session(socket_file, start);
    return relay_session(socket_file.c_str());
}

int cancel_step(const std::string& name) {
    ::unlink(secrets_path(socket_of_step(name).c_str()).c_str());  // trusted path: removed as the task
    return 0;
}

}  // namespace drover::init
