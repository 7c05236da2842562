// SPDX-License-Identifier: Apache-2.0
// Runs the trials with which the client agent finds out whether its node works. Each has its own turn on the
// blocking pool, so one that is slow delays no other, and reports nothing.
#include "agent/agent_impl.h"
#include "agent/network/bridge_config.h"
#include "agent/trials/write_trial.h"
#include "base/interfaces.h"
#include "model/image_tasks.h"
#include "net/probe.h"

namespace drover::agent {
namespace {

using model::ConditionKind;

constexpr int64_t kFirstTrialNs = 2 * kSecond;  // leaves the start to the recovery of tasks
constexpr int64_t kMachinePeriodNs = 10 * kSecond;
constexpr int64_t kTrialPeriodNs = 30 * kSecond;

// Returns those of the addresses that no interface has.
Result<std::set<std::string>> missing_addresses(std::set<std::string> addresses, const model::Node& machine) {
    for (const auto& network : machine.node_resources().node_networks())
        for (const auto& offered : network.addresses()) addresses.erase(offered.address());
    std::erase_if(addresses, [](const std::string& ip) { return ip.starts_with("127."); });
    if (addresses.empty()) return addresses;
    DROVER_TRY(const auto own, interface_addresses());
    for (const auto& address : own) addresses.erase(address.ip);
    return addresses;
}

void report_bridge_result(ReportedConditions& conditions, const char* step, const Status& result) {
    if (result || result.error().code() != Code::DeadlineExceeded)
        conditions.set(ConditionKind::BridgeFailing, step, result ? "" : result.error().message());
}

}  // namespace

void ClientAgent::Impl::start_trials() {
    store_->on_fault([this] { run_on(*pool_, [this] { check_state_writable(); }); });
    repeat(kFirstTrialNs, kTrialPeriodNs, [this] { check_state_writable(); });
    repeat(0, kMachinePeriodNs, [this] { check_machine(); });  // an address may have gone since the last run
    repeat(kFirstTrialNs, kTrialPeriodNs, [this] { check_bridge(); });
    networks_->watch_firewall(
        io_, [this](const Status& repaired) { report_bridge_result(conditions_, "repair", repaired); });
}

void ClientAgent::Impl::repeat(int64_t delay_ns, int64_t period_ns, std::function<void()> work) {
    const auto timer = std::make_shared<boost::asio::steady_timer>(io_, std::chrono::nanoseconds(delay_ns));
    timer->async_wait([this, timer, period_ns, work = std::move(work)](const boost::system::error_code&) {
        run_on(*pool_, [this, period_ns, work] {
            work();
            repeat(period_ns, period_ns, work);
        });
    });
}

void ClientAgent::Impl::check_state_writable() {
    auto fault = try_writing({client_.state_dir(), client_.alloc_dir()});
    if (fault.empty()) fault = store_->fault();
    conditions_.set(ConditionKind::StateUnwritable, "", fault);
}

void ClientAgent::Impl::check_machine() {
    const std::lock_guard lock(machine_mutex_);
    if (stopping_) return;
    bool changed = refresher_.refresh(machine_);
    if (const auto missing = missing_addresses(registry_->addresses(), machine_))
        changed |= lost_addresses_.update(*missing, machine_, mono_now());
    if (changed) describe_node();
}

// After one success, the periodic repair of the real bridge takes over.
void ClientAgent::Impl::check_bridge() {
    if (bridge_works_ || !node()->attributes().contains("plugins.cni.version.bridge") ||
        !node()->attributes().contains("nomad.bridge.hairpin_mode"))
        return;
    const Status tried = net::try_bridge(bridge_of(client_));
    bridge_works_ = tried.has_value();
    report_bridge_result(conditions_, "trial", tried);
}

void ClientAgent::Impl::note_missing_driver(const DriverStatus& status) {
    if (status.name == model::kDockerDriver && client_.docker_driver() == model::kOciDriver) return;
    const auto current = node();
    const auto before = current->drivers().find(status.name);
    const bool was_detected = before != current->drivers().end() && before->second.detected();
    // The operator has removed or disabled a plugin that is not running, or that says so.
    const bool is_intended = status.generation == 0 || status.description.starts_with("disabled");
    if (status.detected || is_intended)
        conditions_.set(ConditionKind::DriverMissing, status.name, "");
    else if (was_detected)
        conditions_.set(ConditionKind::DriverMissing, status.name,
                        status.description.empty() ? "it gives no reason" : status.description);
}

Status ClientAgent::Impl::health() const {
    for (const auto& condition : model::conditions_of(*node()))
        if (condition.kind == ConditionKind::StateUnwritable)
            return Error(Code::FailedPrecondition, model::describe(condition));
    return link_->health();
}

}  // namespace drover::agent
