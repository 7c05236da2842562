// SPDX-License-Identifier: Apache-2.0
//   drover-init run COMMAND...                    runs the task
//   drover-init exec COMMAND...                   becomes a command with the task's private environment
//   drover-init signal all|command|steps NUMBER   asks the running init to send a signal
//   drover-init attach session                    connects its standard streams to the running init's session
//   drover-init step NAME [terminal|pipes COMMAND...]   the same for a step's session, which it can create
//   drover-init cancel NAME                             ends that step
#include <fcntl.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <optional>

#include "agent/init/command.h"
#include "agent/init/processes.h"
#include "agent/init/session.h"
#include "agent/init/sockets.h"
#include "agent/init/step_session.h"
#include "base/fd.h"

namespace drover::init {
namespace {

using Clock = std::chrono::steady_clock;

// A queued SIGRTMIN has the value `position * NSIG + signal`.
constexpr std::array<std::string_view, 3> kTargets = {"all", "command", "steps"};

class Init {
 public:
    explicit Init(Entries settings) : settings_(std::move(settings)) {
        auto earlier = decode_entries(read_text(secrets_path(kStatusFile)));  // before a restart of the task
        peak_bytes_ = to_number(earlier["peak_bytes"]);
        earlier_cpu_ns_ = to_number(earlier["cpu_ns"]);
    }

    int run(char** argv) {
        sigfillset(&signals_);
        ::sigprocmask(SIG_BLOCK, &signals_, nullptr);
        signal_events_.reset(::signalfd(-1, &signals_, SFD_CLOEXEC | SFD_NONBLOCK));
        ::prctl(PR_SET_CHILD_SUBREAPER, 1);
        for (const char* path : {"/var", "/var/tmp"})
            ::mkdir(path, 0777);  // trusted path: created as the task
        open_streams(settings_);
        const auto session = settings_["session"];
        if (session == "terminal") session_.emplace(Session::Kind::Terminal, kSessionSocket);
        if (session == "pipes") session_.emplace(Session::Kind::Pipes, kSessionSocket);
        report();  // the command may look for this process at once
        if (session.empty()) start(argv);
        // The kernel drops a request that arrives before this process has blocked its signal.
        if (!read_text(secrets_path(kStopFile)).empty()) stop();
        // An idle member of a gang only holds its resources.
        while (command_ == 0 && !kill_at_)
            session_ && session_->has_had_viewer() ? start(argv) : await_event();
        if (command_ == 0 && !exit_code_) exit_code_ = 128 + number("kill_signal");
        // During a stop, a script's programs may save their work after the script has ended.
        while (reap() && (!exit_code_ || kill_at_)) await_event();
        signal_all(SIGKILL);
        deliver_output();
        const int64_t kills = report().memory_kills;
        explain(kills);
        if (exit_code_ == 0 && kills > 0 && settings_.contains("memory_kills_fail")) return 128 + SIGKILL;
        return exit_code_.value_or(1);
    }

 private:
    int number(const char* name) { return static_cast<int>(to_number(settings_[name])); }

    void start(char** argv) {
        command_ = ::fork();
        if (command_ < 0) fail("cannot fork");
        if (command_ == 0) {
            session_ ? session_->enter() : static_cast<void>(::setpgid(0, 0));
            ::sigprocmask(SIG_UNBLOCK, &signals_, nullptr);
            exec_command(argv);
        }
        if (session_) session_->close_command_ends();
    }

    void deliver_output() {
        const auto may_wait = [&] {
            const auto& viewer = session_->abandonment();
            return !viewer.is_due() &&
                   (!kill_at_ || (viewer.has_recent_contact() && Clock::now() < *kill_at_));
        };
        if (!session_) return;
        // The run's record has the exit code too, so it is not worth waiting for an absent viewer.
        if (session_->abandonment().has_recent_contact()) session_->announce_end(exit_code_.value_or(1));
        for (session_->transfer(); session_->has_undelivered_output() && may_wait();) await_event();
    }

    // The command must not take the loss of its viewer for the end of its input, and succeed.
    void end_abandoned_session() {
        if (!session_ || !session_->abandonment().is_due() || kill_at_) return;
        std::fprintf(stderr, "no terminal was connected for %ld seconds\n",
                     session_->abandonment().limit_seconds());
        stop();
        if (!exit_code_) exit_code_ = 128 + SIGHUP;
    }

    // Returns true if children are left.
    bool reap() {
        int status = 0;
        pid_t pid = 0;
        while ((pid = ::waitpid(-1, &status, WNOHANG)) > 0)
            if (pid == command_ && !exit_code_) exit_code_ = exit_code_of(status);
        return pid == 0;
    }

    void await_event() {
        const auto now = Clock::now();
        if (now >= report_at_) report();
        if (kill_at_ && now >= *kill_at_) signal_all(SIGKILL);
        std::vector<pollfd> entries = {{signal_events_.get(), POLLIN, 0}};
        if (session_) session_->add_wait_entries(entries);
        ::poll(entries.data(), entries.size(), kill_at_ ? 50 : session_ ? 250 : 1000);
        if (session_) session_->transfer();
        end_abandoned_session();
        if (signalfd_siginfo info{}; ::read(signal_events_.get(), &info, sizeof info) > 0)
            handle_signal(info);
    }

    void handle_signal(const signalfd_siginfo& info) {
        const auto signal = static_cast<int>(info.ssi_signo);
        if (signal == kStopRequest)
            stop();
        else if (signal == kWarnRequest)
            warn(settings_["warn"], number("warning_signal"));
        else if (signal == SIGRTMIN && info.ssi_code == SI_QUEUE)
            send(kTargets[static_cast<size_t>(info.ssi_int / NSIG) % kTargets.size()], info.ssi_int % NSIG);
        else if (signal != SIGCHLD && !(session_ && signal == SIGPIPE))  // from a write to the command
            send("command", signal);
    }

    void send(std::string_view target, int signal) const {
        if (target == "all") signal_all(signal);
        if (target == "command" && command_ != 0 && !exit_code_) ::kill(command_, signal);
        if (target == "steps")
            for (const auto& process : task_processes())
                if (process.name == kStepProcessName) ::sigqueue(process.pid, SIGRTMIN, {signal});
    }

    // The run ends with its command, so a launcher that died of the warning would take its workers along.
    void warn(std::string_view target, int signal) const {
        if (target != "all" || exit_code_ || !is_unprepared_for(command_, signal))
            return send(target, signal);
        for (const auto& process : task_processes())
            if (process.pid != command_) ::kill(process.pid, signal);
        std::fputs(
            "drover: the command has no handler for the warning signal, so only the run's other "
            "processes received it\n",
            stderr);
    }

    // Many programs take a second signal as a demand to exit without cleaning up.
    void stop() {
        constexpr int64_t kExplainMs = 250;  // before the driver kills this process too
        if (kill_at_) return;
        kill_at_ =
            Clock::now() + std::chrono::milliseconds(to_number(settings_["kill_timeout_ms"]) - kExplainMs);
        signal_all(number("kill_signal"));
        if (session_ && session_->is_terminal()) send("command", SIGHUP);  // a shell ignores the others
        signal_all(SIGCONT);
    }

    Usage report() {
        report_at_ = Clock::now() + std::chrono::seconds(1);
        const Usage usage = measure();
        peak_bytes_ = std::max(peak_bytes_, usage.memory_bytes);
        const auto text = encode_entries({{"pid", std::to_string(::getpid())},
                                          {"peak_bytes", std::to_string(peak_bytes_)},
                                          {"cpu_ns", std::to_string(earlier_cpu_ns_ + usage.cpu_ns)}});
        const auto path = secrets_path(kStatusFile), next = path + ".new";
        // trusted path: opened as the task
        const UniqueFd file(::open(next.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644));
        if (::write(file.get(), text.data(), text.size()) == std::ssize(text))
            ::rename(next.c_str(), path.c_str());  // trusted path: renamed as the task
        return usage;
    }

    void explain(int64_t memory_kills) const {
        if (!settings_.contains("explain")) return;
        if (memory_kills > 0)
            std::fprintf(stderr, "drover: the kernel killed %ld of the run's processes for lack of memory\n",
                         memory_kills);
        if (const auto reason = read_text(secrets_path(kStopFile)); !reason.empty())
            std::fprintf(stderr, "drover: %s\n", reason.c_str());
    }

    Entries settings_;
    sigset_t signals_{};
    UniqueFd signal_events_;
    std::optional<Session> session_;
    pid_t command_ = 0;
    std::optional<int> exit_code_;
    std::optional<Clock::time_point> kill_at_;
    Clock::time_point report_at_;
    int64_t peak_bytes_ = 0, earlier_cpu_ns_ = 0;
};

int request_signal(std::string_view target, int64_t signal) {
    const auto* found = std::ranges::find(kTargets, target);
    const auto pid =
        static_cast<pid_t>(to_number(decode_entries(read_text(secrets_path(kStatusFile)))["pid"]));
    sigset_t all;
    sigfillset(&all);
    ::sigprocmask(SIG_BLOCK, &all, nullptr);  // this process may get it too
    errno = EINVAL;
    if (found == kTargets.end() || signal <= 0 || signal >= NSIG || pid <= 0 ||
        ::sigqueue(pid, SIGRTMIN, {static_cast<int>((found - kTargets.begin()) * NSIG + signal)}) != 0)
        fail("cannot send the signal");
    return 0;
}

}  // namespace
}  // namespace drover::init

int main(int argc, char** argv) {
    using namespace drover::init;
    const std::string_view mode = argc > 2 ? argv[1] : "";
    auto settings = decode_entries(read_text(secrets_path(kSettingsFile)));
    if (!settings["umask"].empty())
        ::umask(static_cast<mode_t>(std::strtoul(settings["umask"].c_str(), nullptr, 8)));
    if (mode == "run") return Init(std::move(settings)).run(argv + 2);
    if (mode == "exec") exec_command(argv + 2);
    if (mode == "attach") return relay_session(kSessionSocket);
    if (mode == "step" && argc != 4) return attach_to_step(argv[2], argv + 3);
    if (mode == "cancel") return cancel_step(argv[2]);
    if (mode == "signal" && argc == 4) return request_signal(argv[2], to_number(argv[3]));
    std::fputs(
        "usage: drover-init run COMMAND... | exec COMMAND... | signal all|command|steps NUMBER | attach "
        "session | step NAME [terminal|pipes COMMAND...] | cancel NAME\n",
        stderr);
    return 2;
}
