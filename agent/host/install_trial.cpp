// SPDX-License-Identifier: Apache-2.0
#include "agent/host/install_trial.h"

#include <future>
#include <thread>

#include "base/clock.h"
#include "model/isolation.h"

namespace drover::agent {
namespace {

constexpr std::chrono::milliseconds kTrialPollInterval(20);
// Catches a plugin that crashes in its first calls for the recovered tasks.
constexpr int64_t kTrialStableNs = kSecond;

std::future<Status> begin_launch(PluginSupervisor& supervisor, PluginSupervisor::Spec spec) {
    const auto promise = std::make_shared<std::promise<Status>>();
    auto future = promise->get_future();
    supervisor.replace_and_settle(std::move(spec),
                                  [promise](Status status) { promise->set_value(std::move(status)); });
    return future;
}

// Each step of a launch has its own deadline.
Status await_launch(std::future<Status> launched, const std::atomic<bool>& cancelled) {
    while (launched.wait_for(kTrialPollInterval) != std::future_status::ready)
        if (cancelled) return Error(Code::Cancelled, "the agent is stopping");
    return launched.get();
}

// Returns what the started plugin has yet to do, or "" if it is ready. Returns an error if it has failed.
Result<std::string> check_readiness(const InstallTrial& trial, uint64_t launch, bool was_usable) {
    const auto snapshot = trial.supervisor.snapshot();
    const auto progress = trial.driver ? trial.driver->trial_progress() : GuardedDriver::Progress();
    const auto status = trial.supervisor.status();
    if (status.state == PluginState::Stopped && !was_usable) return std::string();  // it found no devices
    if (status.state != PluginState::Healthy || status.launches != launch)
        return make_error(Code::FailedPrecondition, "the new plugin did not keep running: {}",
                          status.reason.empty() ? "it was restarted" : status.reason);
    if (!progress.failure.empty())
        return make_error(Code::FailedPrecondition, "the new plugin cannot recover {}", progress.failure);
    if (!snapshot.settled && !snapshot.fingerprint_error.empty())
        return make_error(Code::FailedPrecondition, "the new plugin started, but its fingerprint failed: {}",
                          snapshot.fingerprint_error);
    if (!snapshot.settled) return std::string("it sent no fingerprint");
    if (progress.waiting > 0) return fmt::format("it has not recovered {} of its tasks", progress.waiting);
    if (trial.driver && was_usable)
        if (const auto driver = trial.driver->status(); !driver.healthy)
            return "its driver is not healthy: " + driver.description;
    return std::string();
}

Status launch_and_watch(const InstallTrial& trial, bool was_usable) {
    DROVER_CHECK(await_launch(begin_launch(trial.supervisor, trial.spec), trial.cancelled)
                     .context("the new plugin did not start"));
    const uint64_t launch = trial.supervisor.status().launches;
    const int64_t began = mono_now();
    for (int64_t unready_at = began;; std::this_thread::sleep_for(kTrialPollInterval)) {
        if (trial.cancelled) return Error(Code::Cancelled, "the agent is stopping");
        const int64_t now = mono_now();
        DROVER_TRY(const auto missing, check_readiness(trial, launch, was_usable));
        const bool has_tasks = trial.driver && trial.driver->trial_progress().recovered > 0;
        const int64_t stable_ns = kTrialStableNs + (has_tasks ? trial.verdict_ns : 0);
        if (missing.empty() && now - unready_at >= stable_ns) return {};
        if (missing.empty()) continue;
        unready_at = now;
        if (now - began > trial.ready_ns)
            return make_error(Code::DeadlineExceeded, "the new plugin was not ready after {}: {}",
                              format_duration(trial.ready_ns), missing);
    }
}

Isolation enforced_level(const GuardedDriver* driver) {
    if (!driver) return Isolation::Privileged;
    auto status = driver->status();
    return parse_isolation(status.attributes[model::isolation_attribute(status.name)])
        .value_or(Isolation::Privileged);
}

Status check_level_is_kept(GuardedDriver* driver, Isolation before) {
    const Isolation now = enforced_level(driver);
    if (!driver || now >= before || driver->trial_progress().recovered == 0) return {};
    return make_error(Code::FailedPrecondition,
                      "the new plugin lowers the driver's isolation level from {} to {}, so isolated tasks "
                      "could not restart; drain the node first",
                      isolation_name(before), isolation_name(now));
}

void describe_started(const InstallTrial& trial, InstallOutcome& outcome) {
    if (!trial.driver) {
        outcome.problem = trial.supervisor.status().reason;
        return;
    }
    outcome.recovered_tasks = trial.driver->trial_progress().recovered;
    if (const auto driver = trial.driver->status(); !driver.healthy)
        outcome.problem =
            fmt::format("{}: {}", driver.detected ? "unhealthy" : "undetected", driver.description);
}

}  // namespace

Status run_install_trial(const InstallTrial& trial, InstallOutcome& outcome) {
    const auto before = trial.supervisor.snapshot();
    // The new plugin need not be more usable than the old one: it may still need its configuration.
    const bool was_usable = trial.driver
                                ? trial.driver->status().healthy
                                : before.settled && trial.supervisor.status().state == PluginState::Healthy;
    const Isolation level = enforced_level(trial.driver);
    if (trial.driver) trial.driver->begin_trial();
    Status result = trial.directory.replace(trial.staged_file, outcome.pin);
    if (result) result = launch_and_watch(trial, was_usable);
    if (result) result = check_level_is_kept(trial.driver, level);
    if (result) result = trial.directory.commit(outcome.pin);
    if (result) {
        describe_started(trial, outcome);
        if (trial.driver) trial.driver->end_trial(true);
        return {};
    }

    Status restored = trial.directory.roll_back();
    auto old_spec = before.spec;
    if (!restored) old_spec.file.clear();  // no plugin is safer for the tasks than the rejected one
    auto relaunched = begin_launch(trial.supervisor, std::move(old_spec));
    trial.supervisor.snapshot();  // returns after the rejected instance has been detached
    if (trial.driver) trial.driver->end_trial(false);
    if (restored) restored = await_launch(std::move(relaunched), trial.cancelled);
    std::string consequence;
    if (!restored && !trial.cancelled)
        consequence = "\nThe previous plugin did not start either: " + restored.error().message();
    else if (!before.spec.file.empty())
        consequence = "\nThe previous plugin was restored";
    return Error(result.error().code(), result.error().message() + consequence);
}

}  // namespace drover::agent
