// SPDX-License-Identifier: Apache-2.0
#include "cli/plugin/run/plugin_session.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/wait.h>

#include "base/launch.h"

namespace drover::cli {

PluginSession::PluginSession(Options options, Transcript& transcript)
    : options_(std::move(options)), transcript_(transcript) {
    constexpr int64_t kYear = kMinute * 60 * 24 * 365;
    if (options_.gdb)
        limits_.launch_ns = limits_.call_ns = limits_.stop_slack_ns = limits_.shutdown_ns = kYear;
}

PluginSession::~PluginSession() {
    if (rpc_) rpc_->close();
    while (rpc_ && !rpc_->idle()) io_.run_for(std::chrono::milliseconds(1));
    if (exited()) return;
    ::kill(pid_, options_.gdb ? SIGTERM : SIGKILL);  // gdb restores the terminal and kills the plugin
    for (const int64_t deadline = mono_now() + limits_.kill_ns; !exited() && mono_now() < deadline;)
        transcript_.poll();
}

Status PluginSession::spawn(const std::string& out, const std::string& err) {
    std::vector<std::string> environment;
    for (const auto& [key, value] : options_.env) environment.push_back(key + "=" + value);
    const UniqueFd out_fd(::open(out.c_str(), O_WRONLY | O_CLOEXEC));
    const UniqueFd err_fd(::open(err.c_str(), O_WRONLY | O_CLOEXEC));
    if (!out_fd || !err_fd) return Error::from_errno("open the plugin's output");
    // In its own session, the plugin does not receive Ctrl-C and can still stop the task.
    Launch process{.argv = {options_.binary},
                   .environment = &environment,
                   .descriptors = {-1, out_fd.get(), err_fd.get()},
                   .death_signal = SIGKILL};
    if (options_.gdb) {
        process.argv = {"gdb",          "-quiet",
                        "-ex",          "set print thread-events off",
                        "-ex",          fmt::format("set args </dev/null >'{}' 2>'{}'", out, err),
                        options_.binary};
        process.descriptors = {0, 1, 2};
        process.session = false;
        transcript_.print("drover", "Starting gdb. Set breakpoints, then enter \"run\".");
    }
    DROVER_TRY(const Launched child,
               launch(process).context(options_.gdb ? "-gdb needs gdb in PATH" : "start the plugin"));
    pid_ = child.pid;
    return {};
}

Status PluginSession::start() {
    const std::string out = options_.fifo_prefix + ".stdout", err = options_.fifo_prefix + ".stderr";
    DROVER_CHECK(transcript_.follow(out, "plugin stdout"));
    DROVER_CHECK(transcript_.follow(err, "plugin stderr"));
    DROVER_CHECK(spawn(out, err));
    const int64_t deadline = mono_now() + limits_.launch_ns;
    DROVER_CHECK(wait([&] { return transcript_.first_line(out) || exited() || mono_now() > deadline; }));
    const auto line = transcript_.first_line(out);
    if (!line) return make_error(Code::Unavailable, "{} did not print a plugin handshake", options_.binary);
    DROVER_TRY(const auto address, agent::parse_handshake(*line));
    DROVER_TRY(rpc_, agent::PluginRpc::connect(address, limits_, io_));
    return {};
}

void PluginSession::finish() {
    open_calls_.clear();
    if (rpc_ && !exited()) (void)call<void>([&](auto done) { rpc_->shutdown(done); });
    if (options_.gdb && !exited())
        transcript_.print("drover", "The run is over. Enter \"quit\" to leave gdb.");
    const int64_t deadline = mono_now() + limits_.shutdown_ns;
    (void)wait([&] { return exited() || mono_now() > deadline; });
}

Status PluginSession::wait(const std::function<bool()>& condition) {
    while (!condition()) {
        if (options_.interrupted()) return make_error(Code::Cancelled, "interrupted");
        transcript_.poll();
        io_.poll();
    }
    return {};
}

bool PluginSession::exited() {
    int status = 0;
    if (pid_ == 0) return true;
    if (::waitpid(pid_, &status, WNOHANG) == 0) return false;
    pid_ = 0;
    const char* name = options_.gdb ? "gdb" : "The plugin";
    if (WIFSIGNALED(status))
        transcript_.print("drover", fmt::format("{} was killed by signal {} ({})", name, WTERMSIG(status),
                                                ::strsignal(WTERMSIG(status))));
    else
        transcript_.print("drover", fmt::format("{} exited with code {}", name, WEXITSTATUS(status)));
    return true;
}

}  // namespace drover::cli
