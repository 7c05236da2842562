// SPDX-License-Identifier: Apache-2.0
// var lock: runs a command while it holds the lock of a variable, so that of many who try only one runs at a
// time. Who loses the lock ends its command before the lock's delay is over and another one starts.
#include <poll.h>
#include <signal.h>
#include <sys/signalfd.h>
#include <sys/wait.h>

#include <thread>

#include "base/launch.h"
#include "base/strings.h"
#include "cli/var/var_response.h"
#include "cli/var/var_spec.h"
#include "cli/verbs.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

constexpr int64_t kKillAfter = 5 * kSecond;  // half of the shortest delay
constexpr int64_t kAnswerTimeoutMs = 2'000;

void say(Invocation& in, std::string_view text) {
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
    say(in, fmt::format("The servers are unavailable, trying again: {}", error.message()));
    std::this_thread::sleep_for(std::chrono::seconds(1));
    return true;
}

// Returns when the successful request was sent, or nothing after printing an error. The first request is not
// retried, so that a wrong address is reported.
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
            fail(in, "Error locking the variable: {}", written.error().message());
            return std::nullopt;
        }
        if (*written == Written::Yes) return sent;
        if (in.on("early-return")) {
            say_conflict(in, variable, 0);
            return std::nullopt;
        }
        say(in, fmt::format("The variable {} is locked: waiting", quoted(wanted.path())));
        // Until it changes, which it does when the lock ends.
        auto changed =
            client.get(variable_path(wanted.path()),
                       {{"index", std::to_string(variable.modify_index())}, {"wait", format_duration(wait)}});
        if (!changed && changed.error().code() != Code::NotFound && !pause_for_retry(in, changed.error())) {
            fail(in, "Error waiting for the lock: {}", changed.error().message());
            return std::nullopt;
        }
    }
}

// An outage can begin a whole interval after the last renewal, so the holder retries for the TTL plus one
// interval. That interval, the last request and the command's end must all fit into the lock's delay.
int64_t renewal_interval(const model::Variable& variable) {
    constexpr int64_t kMargin = 2 * kSecond;
    const int64_t spare =
        variable.lock().lock_delay() - kAnswerTimeoutMs * kMillisecond - kKillAfter - kMargin;
    return std::max(kSecond, std::min(variable.lock().ttl() / 3, spare));
}

// The command, from its start to its end or that of the lock.
class Guarded {
 public:
    Guarded(Invocation& in, api::Client client, model::Variable variable, int64_t acquired)
        : in_(in), client_(std::move(client)), variable_(std::move(variable)), renewed_(acquired) {}

    int run(const std::vector<std::string>& command) {
        // From here on they are for the command, and the lock must be released after it.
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
            return fail(in_, "Error starting the command: {}", child.error().message());
        }
        pid_ = child->pid;
        for (;;) {
            pollfd entries[] = {{child->pidfd.get(), POLLIN, 0}, {received.get(), POLLIN, 0}};
            ::poll(entries, 2, static_cast<int>(std::max<int64_t>(0, next_ - mono_now()) / kMillisecond + 1));
            if (entries[1].revents != 0) pass_on(received.get());
            if (entries[0].revents != 0) break;
            if (mono_now() >= next_) lost_ ? signal(SIGKILL) : renew();
        }
        int status = 0;
        while (::waitpid(pid_, &status, 0) < 0 && errno == EINTR) {
        }
        // A shell ends at once, and what it was running may take its time.
        while (lost_ && ::kill(-pid_, 0) == 0) {
            if (mono_now() >= next_) signal(SIGKILL);
            std::this_thread::sleep_for(std::chrono::milliseconds(20));
        }
        if (lost_) return kExitError;
        release();
        return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
    }

 private:
    // To all of it: the command leads a session of its own.
    void signal(int number) { ::kill(-pid_, number); }

    void pass_on(int received) {
        signalfd_siginfo info{};
        while (::read(received, &info, sizeof info) == sizeof info) signal(static_cast<int>(info.ssi_signo));
    }

    Result<api::HttpReply> ask(std::string_view operation) {
        model::Variable about;
        about.mutable_lock()->set_id(variable_.lock().id());
        return client_.put(variable_path(variable_.path()), model::json::encode(about),
                           {{std::string(operation), ""}, {"namespace", variable_.namespace_()}});
    }

    void renew() {
        const int64_t ttl = variable_.lock().ttl(), asked = mono_now();
        const auto reply = ask("lock-renew");
        if (reply) {
            renewed_ = asked;
            failures_ = 0;
            next_ = asked + renewal_interval(variable_);
            return;
        }
        ++failures_;
        const bool conflict = reply.error().code() == Code::Aborted;
        const bool exhausted = in_.given("max-retry") && failures_ > in_.number("max-retry");
        const int64_t deadline = renewed_ + ttl + renewal_interval(variable_);
        if (!conflict && !exhausted && mono_now() < deadline) {
            say(in_, fmt::format("The lock could not be renewed, trying again: {}", reply.error().message()));
            next_ = std::min(deadline, mono_now() + ttl / 10);
            return;
        }
        lost_ = true;
        next_ = mono_now() + kKillAfter;
        in_.io.error_line(fmt::format("The lock of {} is lost, the command is ended: {}",
                                      quoted(variable_.path()),
                                      conflict ? "it was not renewed in time" : reply.error().message()));
        signal(SIGTERM);
    }

    void release() {
        if (const auto reply = ask("lock-release"); !reply)
            in_.io.warn_line(fmt::format("The lock of {} was not released, and ends by itself: {}",
                                         quoted(variable_.path()), reply.error().message()));
    }

    Invocation& in_;
    api::Client client_;
    const model::Variable variable_;
    int64_t renewed_;  // since then the lock is ours for its TTL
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

}  // namespace

int var_lock(Invocation& in) {
    const auto format = in.text("out");
    if (format != "none" && format != "json" && format != "hcl" && format != "table")
        return usage_error(in,
                           fmt::format("-out is one of hcl, json, none, table, found {}", quoted(format)));
    model::Variable variable;
    size_t next = 0;
    std::string path;
    if (!is_spec(in.args[0])) path = in.args[next++];
    if (next < in.args.size() && is_spec(in.args[next]))
        if (auto read = read_spec(in, in.args[next++], "json", variable); !read)
            return fail(in, "Error reading the specification: {}", read.error().message());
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
    say(in, fmt::format("The lock of {} is held", quoted(variable.path())));
    print_variable(in, *client, variable, format);
    // Whoever waits too long for an answer does not notice that the lock is over.
    return Guarded(in, with_timeout(*client, kAnswerTimeoutMs), std::move(variable), *acquired).run(command);
}

}  // namespace drover::cli
