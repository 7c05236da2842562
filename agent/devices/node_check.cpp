// SPDX-License-Identifier: Apache-2.0
#include "agent/devices/node_check.h"

#include <csignal>

#include "base/clock.h"
#include "base/log.h"
#include "base/strings.h"
#include "base/subprocess.h"
#include "model/device_model.h"
#include "model/node_conditions.h"

namespace drover::agent {
namespace {

constexpr int64_t kFailedCheckRetryNs = 30 * kSecond;
// The servers should learn of a failure before the allocation that waits for the check frees its devices.
constexpr std::chrono::seconds kFailureReportTime{1};
constexpr size_t kReportedOutputMax = 280, kLoggedOutputMax = 8192;

std::string check_option(const agentconfig::Client& client, const std::string& name) {
    const auto found = client.options().find("check." + name);
    return found == client.options().end() ? "" : found->second;
}

int64_t check_duration(const agentconfig::Client& client, const std::string& name, int64_t by_default) {
    const int64_t ns = parse_duration(check_option(client, name)).value_or(0);
    return ns > 0 ? std::min(ns, kHour * 24 * 365) : by_default;
}

std::string end_of_output(std::string_view output, size_t size) {
    output = trim(output);
    return valid_utf8(output.size() > size ? fmt::format("...{}", output.substr(output.size() - size))
                                           : std::string(output));
}

}  // namespace

NodeCheck::NodeCheck(const agentconfig::Client& client, std::function<std::vector<std::string>()> free_gpus,
                     Callback changed)
    : program_(check_option(client, "program")),
      interval_ns_(check_duration(client, "interval", 5 * kMinute)),
      timeout_ns_(check_duration(client, "timeout", 2 * kMinute)),
      free_gpus_(std::move(free_gpus)),
      changed_(std::move(changed)),
      failure_(program_.empty() ? "" : program_ + " has not finished its first run") {}

void NodeCheck::start() {
    const std::lock_guard lock(mutex_);
    if (!program_.empty() && !stopping_) thread_ = std::thread([this] { run_periodically(); });
}

void NodeCheck::stop() {
    {
        const std::lock_guard lock(mutex_);
        stopping_ = true;
    }
    wake_.notify_one();
    if (thread_.joinable()) thread_.join();
    for (const auto& done : std::exchange(after_next_, {})) done();
}

void NodeCheck::run_soon(Callback done) {
    std::unique_lock lock(mutex_);
    if (program_.empty() || stopping_) {
        lock.unlock();
        return done();
    }
    after_next_.push_back(std::move(done));
    wake_.notify_one();
}

bool NodeCheck::await_run(Callback done) {
    const std::lock_guard lock(mutex_);
    if (running_) after_current_.push_back(std::move(done));
    return running_;
}

bool NodeCheck::is_running() const {
    const std::lock_guard lock(mutex_);
    return running_;
}

bool NodeCheck::has_failed() const {
    const std::lock_guard lock(mutex_);
    return !stopping_ && !failure_.empty();  // a stop cuts the run short
}

void NodeCheck::apply(model::Node& node) {
    if (program_.empty()) return;
    const std::lock_guard lock(mutex_);
    model::remove_conditions(node, model::ConditionKind::CheckFailing);
    if (!failure_.empty()) model::add_condition(node, {model::ConditionKind::CheckFailing, "", failure_});
    for (auto& group : *node.mutable_node_resources()->mutable_devices())
        for (auto& gpu : *group.mutable_instances()) {
            if (!model::is_accelerator(group)) break;
            if (!gpu.healthy()) {
                unchecked_.insert(gpu.id());
                due_.erase(gpu.id());
                in_run_.erase(gpu.id());
            } else if (unchecked_.contains(gpu.id())) {
                if (!in_run_.contains(gpu.id())) due_.insert(gpu.id());
                gpu.set_healthy(false);
                gpu.set_health_description("waiting for the node's check");
            }
        }
    wake_.notify_one();
}

void NodeCheck::run_periodically() {
    for (std::unique_lock lock(mutex_); !stopping_;) {
        running_ = true;
        in_run_ = std::exchange(due_, {});
        after_current_ = std::exchange(after_next_, {});
        lock.unlock();
        const auto failure = run_program();
        lock.lock();
        const auto checked = std::exchange(in_run_, {});
        if (!stopping_ && (std::exchange(failure_, failure) != failure || !checked.empty())) {
            for (const auto& id : checked) unchecked_.erase(id);
            lock.unlock();
            changed_();
            lock.lock();
            if (!failure.empty())
                wake_.wait_for(lock, kFailureReportTime, [this] { return stopping_.load(); });
        }
        running_ = false;
        auto waiting = std::exchange(after_current_, {});
        lock.unlock();
        for (const auto& done : std::exchange(waiting, {})) done();
        lock.lock();
        const int64_t pause = failure.empty() ? interval_ns_ : std::min(interval_ns_, kFailedCheckRetryNs);
        wake_.wait_for(lock, std::chrono::nanoseconds(pause),
                       [this] { return stopping_ || !after_next_.empty() || !due_.empty(); });
    }
}

std::string NodeCheck::run_program() const {
    // The agent's environment may hold tokens, and everyone who can read the node sees the output.
    const std::vector<std::string> environment{
        "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
        "DROVER_FREE_GPUS=" + join(free_gpus_(), ",")};
    const auto ran = run_command({program_}, {.timeout_ns = timeout_ns_,
                                              .environment = &environment,
                                              .grace_ns = kSecond,
                                              .death_signal = SIGKILL,
                                              .given_up = [this] { return stopping_.load(); }});
    if (stopping_ || (ran && ran->exit_code == 0)) return "";
    const auto describe = [&](size_t size) {
        if (const auto* partial = ran ? nullptr : ran.error().detail<CommandOutput>();
            partial && !partial->both().empty())
            return fmt::format("check.program: {}: {}", ran.error().message(),
                               end_of_output(partial->both(), size));
        return ran ? fmt::format("{} exited with code {}: {}", program_, ran->exit_code,
                                 end_of_output(ran->both(), size))
                   : "check.program: " + ran.error().message();
    };
    log::warn("client", "the node's check failed", {{"error", describe(kLoggedOutputMax)}});
    return describe(kReportedOutputMax);
}

}  // namespace drover::agent
