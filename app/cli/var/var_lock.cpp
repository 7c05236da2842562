// SPDX-License-Identifier: Apache-2.0
// `var lock`: runs a command while holding a variable's lock. After a lock expires, nobody can acquire it for
// a period called the lock delay. If this process loses the lock, it terminates its command within that
// period, so that two commands never run at once.
#include <poll.h>
#include <signal.h>
#include <sys/signalfd.h>
#include <sys/wait.h>

#include <thread>

#include "base/launch.h"
#include "base/strings.h"
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"
#include "cli/var/var_response.h"
#include "cli/var/var_spec.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

// Time between SIGTERM and SIGKILL for the command when the lock is lost: half of the minimum lock delay.
constexpr int64_t kKillAfter = 5 * kSecond;
constexpr int64_t kRenewTimeoutMs = 2'000;

void log_verbose(Invocation& in, std::string_view text) {
    if (in.on("verbose")) in.io.err(fmt::format("{}\n", text));
}

api::Client with_timeout(const api::Client& client, int64_t timeout_ms) {
    auto options = client.options();
    options.connect_timeout_ms = std::min(options.connect_timeout_ms, timeout_ms);
    options.read_timeout_ms = timeout_ms;
    return std::move(*api::Client::create(std::move(options)));
}

// Sleeps before a retry. Returns false if the request was rejected, so that a retry cannot help.
bool pause_for_retry(Invocation& in, const Error& error) {
    for (const Code code :
         {Code::InvalidArgument, Code::Unauthenticated, Code::PermissionDenied, Code::FailedPrecondition})
        if (error.code() == code) return false;
    log_verbose(in, fmt::format("The servers are unavailable, trying again: {}", error.message()));
    std::this_thread::sleep_for(std::chrono::seconds(1));
    return true;
}

// Acquires the lock, and returns the time at which the successful request was sent. On failure, prints an
// error and returns nullopt. An error on the first request is not retried, so that a wrong agent address is
// reported at once.
std::optional<int64_t> acquire(Invocation& in, const api::Client& base, model::Variable& variable) {
    const auto wanted = variable;
    const int64_t wait = in.number("backoff") > 0 ? in.number("backoff") : kMinute;
    auto client = with_timeout(base, (wait + kMinute) / kMillisecond);
    for (bool waiting = false;; waiting = true) {
        variable = wanted;
        const int64_t sent = mono_now();
        const auto written = try_write_variable(client, "PUT", variable, {{"lock-acquire", ""}});
        if (!written) {
            if (waiting && pause_for_retry(in, written.error())) continue;
            fail(in, "Error locking the variable: {}", written.error());
            return std::nullopt;
        }
        if (*written == WriteOutcome::Written) return sent;
        if (in.on("early-return")) {
            report_conflict(in, variable, 0);
            return std::nullopt;
        }
        log_verbose(in, fmt::format("The variable {} is locked: waiting", quoted(wanted.path())));
        // Block until the variable changes, as it does when the lock is released or expires.
        auto changed =
            client.get(variable_path(wanted.path()),
                       {{"index", std::to_string(variable.modify_index())}, {"wait", format_duration(wait)}});
        if (!changed && changed.error().code() != Code::NotFound && !pause_for_retry(in, changed.error())) {
            fail(in, "Error waiting for the lock: {}", changed.error());
            return std::nullopt;
        }
    }
}

// Returns how often to renew the lock: every third of its TTL, or more often if the lock delay is short. (The
// lock delay is the time for which nobody can acquire an expired lock.)
//
// Failed renewals are retried until one interval after the TTL ends, because a server outage can begin a
// whole interval after the last renewal. The lock delay must therefore cover one interval, the last request's
// timeout and the time to kill the command.
int64_t renewal_interval(const model::Variable& variable) {
    constexpr int64_t kMargin = 2 * kSecond;
    const int64_t spare =
        variable.lock().lock_delay() - kRenewTimeoutMs * kMillisecond - kKillAfter - kMargin;
    return std::max(kSecond, std::min(variable.lock().ttl() / 3, spare));
}

// Runs the command and renews the lock, until the command exits or the lock is lost.
class LockedProcess {
 public:
    LockedProcess(Invocation& in, api::Client client, model::Variable variable, int64_t acquired)
        : in_(in), client_(std::move(client)), variable_(std::move(variable)), renewed_(acquired) {}

    int run(const std::vector<std::string>& command) {
        // Forward these signals to the command; this process must survive them to release the lock.
        sigset_t signals;
        ::sigemptyset(&signals);
        for (const int signal : {SIGHUP, SIGINT, SIGQUIT, SIGTERM}) ::sigaddset(&signals, signal);
        ::sigprocmask(SIG_BLOCK, &signals, nullptr);
        const UniqueFd received(::signalfd(-1, &signals, SFD_CLOEXEC | SFD_NONBLOCK));
        Launch what;
        what.argv = command;
        what.descriptors = {0, 1, 2};
        what.death_signal = SIGTERM;
        auto child = launch(what);
        if (!child) {
            release();
            return fail(in_, "Error starting the command: {}", child.error());
        }
        pid_ = child->pid;
        for (;;) {
            pollfd entries[] = {{child->pidfd.get(), POLLIN, 0}, {received.get(), POLLIN, 0}};
            ::poll(entries, 2, static_cast<int>(std::max<int64_t>(0, next_ - mono_now()) / kMillisecond + 1));
            if (entries[1].revents != 0) forward_signals(received.get());
            if (entries[0].revents != 0) break;
            if (mono_now() >= next_) lost_ ? signal(SIGKILL) : renew();
        }
        int status = 0;
        while (::waitpid(pid_, &status, 0) < 0 && errno == EINTR) {
        }
        // If the lock was lost, wait for the command's whole process group. The shell exits at once on
        // SIGTERM, but its children may still be running.
        while (lost_ && ::kill(-pid_, 0) == 0) {
            if (mono_now() >= next_) signal(SIGKILL);
            std::this_thread::sleep_for(std::chrono::milliseconds(20));
        }
        if (lost_) return kExitError;
        release();
        return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
    }

 private:
    // Signals the command's whole process group.
    void signal(int number) { ::kill(-pid_, number); }

    void forward_signals(int received) {
        signalfd_siginfo info{};
        while (::read(received, &info, sizeof info) == sizeof info) signal(static_cast<int>(info.ssi_signo));
    }

    Result<api::HttpReply> lock_request(std::string_view operation) {
        model::Variable request;
        request.mutable_lock()->set_id(variable_.lock().id());
        return client_.put(variable_path(variable_.path()), model::json::encode(request),
                           {{std::string(operation), ""}, {"namespace", variable_.namespace_()}});
    }

    void renew() {
        const int64_t ttl = variable_.lock().ttl(), sent = mono_now();
        const auto reply = lock_request("lock-renew");
        if (reply) {
            renewed_ = sent;
            failures_ = 0;
            next_ = sent + renewal_interval(variable_);
            return;
        }
        ++failures_;
        const bool conflict = reply.error().code() == Code::Aborted;
        const bool exhausted = in_.given("max-retry") && failures_ > in_.number("max-retry");
        const int64_t deadline = renewed_ + ttl + renewal_interval(variable_);
        if (!conflict && !exhausted && mono_now() < deadline) {
            log_verbose(
                in_, fmt::format("The lock could not be renewed, trying again: {}", reply.error().message()));
            next_ = std::min(deadline, mono_now() + ttl / 10);
            return;
        }
        lost_ = true;
        next_ = mono_now() + kKillAfter;
        fail(in_, "The lock on {} was lost; terminating the command: {}", quoted(variable_.path()),
             conflict ? Error(Code::Aborted, "it was not renewed in time") : reply.error());
        signal(SIGTERM);
    }

    void release() {
        if (const auto reply = lock_request("lock-release"); !reply)
            print_warning(in_, "The lock on {} was not released and will expire: {}",
                          quoted(variable_.path()), reply.error());
    }

    Invocation& in_;
    api::Client client_;
    const model::Variable variable_;
    int64_t renewed_;  // the start of the lock's current TTL
    int64_t next_ = renewed_ + renewal_interval(variable_);
    int64_t failures_ = 0;
    bool lost_ = false;
    pid_t pid_ = 0;
};

std::vector<std::string> command_of(Invocation& in, size_t first) {
    std::vector<std::string> words(in.args.begin() + static_cast<ptrdiff_t>(first), in.args.end());
    if (!in.on("shell") || words.empty()) return words;
    const char* shell = std::getenv("SHELL");
    return {shell && *shell ? shell : "/bin/sh", "-c", join(words, " ")};
}

int var_lock(Invocation& in) {
    const auto format = in.text("out");
    if (format != "none" && format != "json" && format != "hcl" && format != "table")
        return usage_error(
            in, fmt::format("-out must be one of hcl, json, none, table, found {}", quoted(format)));
    model::Variable variable;
    size_t next = 0;
    std::string path;
    if (!is_spec(in.args[0])) path = in.args[next++];
    if (next < in.args.size() && is_spec(in.args[next]))
        if (auto read = read_spec(in, in.args[next++], "json", variable); !read)
            return fail(in, "Error reading the specification: {}", read.error());
    if (!path.empty()) variable.set_path(path);
    const auto command = command_of(in, next);
    if (variable.path().empty() || command.empty())
        return usage_error(in, "This command takes a path or a specification, and the command to run");
    auto& lock = *variable.mutable_lock();
    if (in.given("ttl") || lock.ttl() == 0) lock.set_ttl(in.number("ttl"));
    if (in.given("delay") || lock.lock_delay() == 0) lock.set_lock_delay(in.number("delay"));

    auto client = make_client(in);
    const auto acquired = client ? acquire(in, *client, variable) : std::nullopt;
    if (!acquired) return kExitError;
    log_verbose(in, fmt::format("The lock on {} is already held", quoted(variable.path())));
    print_variable(in, *client, variable, format);
    // Use a short timeout, so that a hanging renewal cannot hide the loss of the lock.
    return LockedProcess(in, with_timeout(*client, kRenewTimeoutMs), std::move(variable), *acquired)
        .run(command);
}

}  // namespace

std::vector<Command> var_lock_commands() {
    return {
        {.name = "var lock",
         .synopsis = "Runs a command while holding a variable's lock",
         .usage = "[options] <path or specification> [<specification>] <command> [<args>...]",
         .description = "Waits for the lock, runs the command, releases the lock, and exits with the "
                        "command's exit code. If the lock cannot be renewed in time, the command is "
                        "terminated. The variable is created if it does not exist.",
         .flags = {{"ttl", kDuration, "How long the lock lasts without being renewed.", "15s"},
                   {"delay", kDuration, "How long an expired lock stays unavailable to others.", "15s"},
                   {"shell", kBool, "Run the command with $SHELL -c, or with /bin/sh if that is unset.",
                    "true"},
                   {"early-return", kBool, "Fail instead of waiting if the lock is held."},
                   {"backoff", kDuration,
                    "Retry after this time even if the lock still appears to be held. Default: 1m."},
                   {"max-retry", kInt,
                    "How many renewals in a row may fail. Default: no limit until the lock expires."},
                   {"out", kText, "Print the variable first, in this format: hcl, json, none or table.",
                    "none"},
                   {"verbose", kBool, "Report progress on standard error."}},
         .args = {2, kUnlimitedArgs, "This command takes a path or a specification, and the command to run"},
         .own_args = 1,
         .run = var_lock},
    };
}

}  // namespace drover::cli
