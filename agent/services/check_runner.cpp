// SPDX-License-Identifier: Apache-2.0
#include "agent/services/check_runner.h"

#include <boost/asio/steady_timer.hpp>

#include "agent/services/check_policy.h"
#include "agent/services/grpc_health.h"
#include "base/clock.h"
#include "base/host_port.h"
#include "base/strings.h"
#include "http/async.h"

namespace drover::agent {
namespace {

constexpr size_t kOutputBytesMax = 4096;
constexpr int kTooManyRequests = 429;

struct RunResult {
    CheckStatus status = CheckStatus::Critical;
    int status_code = 0;
    std::string output;
};

// A passing check has a fixed output, as in Nomad. A failing one has the error or response body.
RunResult run_result(const Status& done, std::string_view passed) {
    if (done) return {CheckStatus::Passing, 0, std::string(passed)};
    return {CheckStatus::Critical, 0, done.error().message()};
}

RunResult run_result(const Result<http::Response>& response) {
    if (!response) return run_result(Status(response.error()), "");
    const int code = response->status;
    if (code >= 200 && code < 300) return {CheckStatus::Passing, code, "nomad: http ok"};
    std::string output = response->body.empty() ? fmt::format("status {}", code) : response->body;
    return {code == kTooManyRequests ? CheckStatus::Warning : CheckStatus::Critical, code, std::move(output)};
}

RunResult run_result(const Result<ScriptResult>& end) {
    if (!end) return run_result(Status(end.error()), "");
    const CheckStatus status = end->exit_code == 0   ? CheckStatus::Passing
                               : end->exit_code == 1 ? CheckStatus::Warning
                                                     : CheckStatus::Critical;
    return {status, 0, end->output};
}

http::Request request_of(const Check& check) {
    http::Request request{.method = check.method.empty() ? "GET" : check.method,
                          .url = fmt::format("{}://{}{}{}", check.tls ? "https" : "http",
                                             join_host_port(check.host, check.port),
                                             starts_with(check.path, "/") ? "" : "/", check.path),
                          .headers = check.headers,
                          .body = check.body,
                          .redirects_max = check.follow_redirects ? http::kRedirectsMax : 0};
    request.headers.emplace_back("Connection", "close");  // each run must test a new connection
    return request;
}

}  // namespace

// The state of one check. During a run, pending callbacks keep this object alive.
class CheckRunner::Running : public std::enable_shared_from_this<CheckRunner::Running> {
 public:
    Running(const Strand& strand, std::shared_ptr<const Hooks> hooks, const Check& check)
        : check_(check),
          strand_(strand),
          hooks_(std::move(hooks)),
          thresholds_(check),
          timer_(strand),
          client_({.tls = {.server_name = check.tls_server_name, .skip_verify = check.tls_skip_verify}}) {
        result_.id = check.id;
        result_.status = check.initial_status.value_or(CheckStatus::Critical);
    }

    const Check& check() const { return check_; }
    const CheckResult& result() const { return result_; }

    void start() { wait_until(first_run(check_, mono_now())); }
    void end() {
        ended_ = true;
        timer_.cancel();
        canceller_.cancel();
        grpc_.reset();
    }

 private:
    void wait_until(int64_t time) {
        timer_.expires_at(std::chrono::steady_clock::time_point(std::chrono::nanoseconds(time)));
        timer_.async_wait([weak = weak_from_this()](boost::system::error_code aborted) {
            const auto self = weak.lock();
            if (self && !aborted && !self->ended_) self->run();
        });
    }

    void run() {
        begun_ = mono_now();
        switch (check_.type) {
            case Check::Type::Http: {
                http::AsyncRequest request{.request = request_of(check_),
                                           .timeout_ns = check_.timeout_ns,
                                           .body_bytes_max = kOutputBytesMax,
                                           .oversized = http::OversizedBody::Truncate};
                request.request.canceller = &canceller_;
                return http::async_call(
                    strand_, client_, std::move(request),
                    [self = shared_from_this()](const auto& response) { self->found(run_result(response)); });
            }
            case Check::Type::Tcp:
                return http::async_connect(strand_, check_.host, check_.port, check_.timeout_ns, &canceller_,
                                           [self = shared_from_this()](const Status& done) {
                                               self->found(run_result(done, "nomad: tcp ok"));
                                           });
            case Check::Type::Grpc:
                grpc_ = GrpcHealth::start(
                    check_, callback_on(strand_, weak_from_this(), [](Running& self, const Status& done) {
                        self.found(run_result(done, "grpc ok"));
                    }));
                return;
            case Check::Type::Script:
                return hooks_->run_script(check_,
                                          callback_on(strand_, weak_from_this(),
                                                      [](Running& self, const Result<ScriptResult>& end) {
                                                          self.script_ended(end);
                                                      }));
        }
    }

    // Handles a script check's result. If the driver plugin was down, keeps the previous result and retries,
    // since that says nothing about the task's health.
    void script_ended(const Result<ScriptResult>& end) {
        if (end || (end.error().code() != Code::Unavailable && end.error().code() != Code::Aborted))
            return found(run_result(end));
        if (!ended_) wait_until(next_try(check_, 1, mono_now()));
    }

    void found(RunResult outcome) {
        if (ended_) return;
        grpc_.reset();
        const bool first = result_.time_ns == 0;
        const CheckStatus before = result_.status;
        result_.status = thresholds_.record(outcome.status);
        result_.status_code = outcome.status_code;
        result_.output = valid_utf8(std::string(trim(outcome.output).substr(0, kOutputBytesMax)));
        result_.time_ns = unix_now();
        const bool starting = failures_ >= 0 && result_.status != CheckStatus::Passing;
        failures_ = starting ? failures_ + 1 : -1;
        wait_until(starting ? next_try(check_, failures_, mono_now()) : next_run(check_, begun_, mono_now()));
        hooks_->ran(CheckResult(result_), first || result_.status != before);
    }

    const Check check_;
    const Strand strand_;
    const std::shared_ptr<const Hooks> hooks_;
    CheckThresholds thresholds_;
    CheckResult result_;
    boost::asio::steady_timer timer_;
    http::Canceller canceller_;
    const http::Client client_;
    std::unique_ptr<GrpcHealth> grpc_;
    int64_t begun_ = 0;
    // The number of failures before the check first passes. It is set to -1 once the check has passed.
    int failures_ = 0;
    bool ended_ = false;
};

CheckRunner::CheckRunner(Strand strand, Hooks hooks)
    : strand_(std::move(strand)), hooks_(std::make_shared<const Hooks>(std::move(hooks))) {}

CheckRunner::~CheckRunner() {
    set({});
}

void CheckRunner::set(const std::vector<Check>& checks) {
    std::vector<std::shared_ptr<Running>> next;
    for (const Check& check : checks) {
        const auto same = std::find_if(running_.begin(), running_.end(), [&](const auto& running) {
            return running && running->check() == check;
        });
        if (same != running_.end()) {
            next.push_back(std::move(*same));
            continue;
        }
        next.push_back(std::make_shared<Running>(strand_, hooks_, check));
        next.back()->start();
    }
    running_.swap(next);
    for (const auto& running : next)
        if (running) running->end();
}

void CheckRunner::restart_failing() {
    for (auto& running : running_) {
        if (running->result().time_ns == 0 || running->result().status != CheckStatus::Critical) continue;
        running->end();
        running = std::make_shared<Running>(strand_, hooks_, running->check());
        running->start();
    }
}

std::vector<CheckResult> CheckRunner::results() const {
    std::vector<CheckResult> results;
    for (const auto& running : running_) results.push_back(running->result());
    return results;
}

}  // namespace drover::agent
