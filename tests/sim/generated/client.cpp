// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/generated/client.h"

#include "agent/alloc/diff.h"
#include "base/strings.h"
#include "model/inventory_jobs.h"
#include "model/node_instance.h"
#include "model/template_restart.h"
#include "proto/cluster/cluster.pb.h"
#include "proto/cluster/restart.pb.h"
#include "proto/cluster/restore.pb.h"
#include "server-lite/runs/dependencies.h"
#include "tests/sim/generated/availability.h"
#include "tests/sim/generated/gang_peers.h"
#include "tests/sim/generated/scenario.h"

namespace drover::server::sim::generated {

namespace {

int64_t task_setting(const Attempt& attempt, const Process& process, const std::string& name,
                     int64_t otherwise = 0) {
    const auto& env = model::find_task(attempt.group(), process.task)->env();
    return env.contains(name) ? parse_int(env.at(name)).value_or(otherwise) : otherwise;
}

}  // namespace

// ---- the driver

void Client::start_process(Attempt& attempt, const std::string& task, const std::string& task_id) {
    auto& process = ledger.start(attempt, task, task_id);
    if (const int64_t seconds = task_setting(attempt, process, "MISSES_PEERS_IN"))
        watch_peers(*this, attempt, process, seconds * kSecond);
    if (const int64_t seconds = task_setting(attempt, process, "WARMS_UP")) {
        set_check(attempt, false);
        world.after(seconds * kSecond, [this, &attempt, &process] {
            if (process.running) set_check(attempt, true);
        });
    }
    const int64_t index =
        model::runs_on_every_node(attempt.alloc->job().type()) ? node_.name().back() - '0' : attempt.index;
    if (task_setting(attempt, process, "BROKEN") != 0 ||
        (fails_batch_tasks && task == "main" && attempt.alloc->job().type() == model::kJobTypeBatch))
        return exit_process(attempt, process, 2 * kSecond, 1);
    if (const int64_t seconds = task_setting(attempt, process, "RUNS"))
        exit_process(attempt, process,
                     (seconds + index * task_setting(attempt, process, "STAGGER")) * kSecond,
                     task_setting(attempt, process, "FAILS", -1) == index ? 1 : 0);
}

void Client::set_check(Attempt& attempt, bool passes) {
    ledger.note(fmt::format("  {} {} its check", describe(attempt), passes ? "passes" : "fails"));
    (passes ? attempt.check_passed_at : attempt.check_failed_at) = world.unix_now();
    after(kMillisecond, [this, id = attempt.id] {
        if (runners.contains(id)) runners.at(id)->evaluate();
    });
}

void Client::signal_process(Attempt& attempt, Process& process, int64_t kill_timeout) {
    if (!process.running) return;
    attempt.stop_allowed |= serves_at_lost_address(node_, attempt.alloc->job(), *attempt.alloc);
    const auto undoes_attempt = [&](const auto& deployment) {
        const bool rejects_canary = attempt.canary && (deployment->status() == model::kDeploymentFailed ||
                                                       deployment->status() == model::kDeploymentCancelled);
        return deployment->modify_index() > attempt.first_version &&
               (rejects_canary || deployment->status_description().contains(" - rolling back"));
    };
    if (const auto state = servers_.state())
        attempt.rolled_back |= std::ranges::any_of(
            state->job_deployments(namespace_of(attempt.job_id), attempt.job_id), undoes_attempt);
    else
        attempt.rolled_back |= attempt.canary || attempt.group().update().auto_revert();
    ledger.signal(attempt, process);
    exit_process(attempt, process, kill_timeout, 137);
    exit_process(attempt, process, task_setting(attempt, process, "STOPS_IN") * kSecond,
                 task_setting(attempt, process, "EXITS_CLEANLY") != 0 ? 0 : 130);
}

void Client::warn_process(Attempt& attempt, Process& process) {
    if (!process.running) return;
    ledger.note(fmt::format("  {} warns {}", describe(attempt), process.task));
    process.told_to_stop |= attempt.alloc->desired_status() == model::kAllocDesiredEvict;
    if (process.task == "main" && task_setting(attempt, process, "EXITS_CLEANLY") != 0)
        exit_process(attempt, process, 3 * kSecond, 0);
}

void Client::exit_process(Attempt& attempt, Process& process, int64_t delay, int code) {
    world.after(delay, [this, &attempt, &process, code] {
        if (!process.running) return;
        process.told_to_stop |= shutting_down_ && process.task != "poststop";
        ledger.exit(attempt, process, code);
        if (runners.contains(attempt.id)) runners.at(attempt.id)->deliver_exits();
    });
}

// ---- faults

void Client::mark_fault() {
    for (const auto& [id, runner] : runners) runner->attempt.node_failed = true;
}

bool Client::boot() {
    if (shutting_down_) return !std::exchange(reboots_, true);
    if (std::exchange(agent_runs_, true)) return false;
    for (const auto& [id, stored] : store) {
        if (stored.record.terminal_at_ns() == 0)
            memory_.gate.add_started(*stored.alloc);
        else
            memory_.fetched[id] = stored.alloc->alloc_modify_index();
        (runners[id] = std::make_shared<Runner>(*this, stored.alloc))->begin(&stored);
    }
    memory_.response_due = world.mono_now() + 10 * kSecond;
    watch_silence();
    if (!store.empty()) {
        cluster::NodeUpdateStatusRequest notice;
        notice.set_node_id(node_.id());
        notice.set_secret_id(node_.secret_id());
        notice.set_status(model::kAgentRestarting);
        call<cluster::NodeHeartbeatResponse>(
            "Node.UpdateStatus", notice, [](const auto&) {}, [] {});
    }
    register_node();
    return true;
}

bool Client::kill_agent() {
    mark_fault();
    for (const auto& [id, runner] : runners) runner->attempt.agent_down |= runner->attempt.runs();
    // A task that a shutdown has begun to stop stays interrupted, even if the agent dies before signalling
    // it.
    for (const auto& [id, stored] : store)
        for (const auto& [task, record] : stored.tasks)
            if (shutting_down_ && agent::StopRequest::load(record).kind() == agent::StopRequest::Shutdown)
                for (auto& process : ledger.attempts.at(id).processes)
                    process.told_to_stop |= process.running && process.task == task;
    // The next agent starts on a repaired disk, and commits what this one could not.
    last_written_.reset();
    model::remove_conditions(node_, model::ConditionKind::StateUnwritable);
    runners.clear();
    memory_ = {};
    ++agents_;
    shutting_down_ = reboots_ = false;
    return std::exchange(agent_runs_, false);
}

bool Client::power_off() {
    for (auto& [id, attempt] : ledger.attempts)
        for (auto& process : attempt.processes)
            if (attempt.node == node_.name() && process.running) ledger.exit(attempt, process, std::nullopt);
    // A broken disk has stored neither a signal nor an exit status, so these ends look like a power loss.
    for (const auto& [id, runner] : runners)
        for (auto& process : runner->attempt.processes) {
            if (!last_written_ || process.ended_at < disk_broke_at_ || !process.told_to_stop) continue;
            process.exit_is_lost = true;
            if (runner->attempt.reported_at != 0) continue;
            process.told_to_stop = false;
            process.exit_code.reset();
        }
    if (last_written_) {
        for (const auto& [id, runner] : runners)
            runner->attempt.repeat_allowed |= runner->attempt.reported_at == 0;
        store = *last_written_;
    }
    ++boots_;
    return kill_agent();
}

bool Client::shut_down() {
    if (!agent_runs_ || std::exchange(shutting_down_, true)) return false;
    mark_fault();
    advance_shutdown(0);
    return true;
}

void Client::advance_shutdown(int seconds) {
    using agent::alloc_event::NodeShutdown;
    bool stopped = seconds > 0;
    for (const auto& [id, runner] : runners) {
        runner->attempt.met_shutdown |= runner->attempt.reported_at == 0;
        if (seconds % 60 == 0 && seconds <= 120)
            runner->input(NodeShutdown{static_cast<NodeShutdown::Urgency>(seconds / 60)});
        stopped = stopped && runner->machine().stopped_for_shutdown(runner->views());
    }
    if (!stopped && seconds < 200) return after(kSecond, [this, seconds] { advance_shutdown(seconds + 1); });
    ledger.check("a shutdown ends in time", stopped, node_.name());
    for (const auto& [id, runner] : runners) runner->check_shutdown(world.unix_now() - seconds * kSecond);
    const bool reboots = reboots_;
    power_off();
    if (reboots) boot();
}

bool Client::set_partitioned(bool partitioned) {
    if (partitioned) mark_fault();
    return std::exchange(partitioned_, partitioned) != partitioned;
}

void Client::delay_stream(const std::string& stream, int64_t for_ns) {
    static const std::map<std::string, std::string_view> kMethods = {{"heartbeats", "Node.UpdateStatus"},
                                                                     {"list", "Node.GetClientAllocs"},
                                                                     {"reports", "Node.UpdateAllocs"}};
    late_method_ = kMethods.at(stream);
    late_until_ = world.mono_now() + for_ns;
}

bool Client::set_disk_broken(bool broken) {
    if (broken == disk_is_broken() || !agent_runs_) return false;
    disk_broke_at_ = world.unix_now();
    last_written_ = broken ? std::optional(store) : std::nullopt;
    model::remove_conditions(node_, model::ConditionKind::StateUnwritable);
    if (broken) model::add_condition(node_, {model::ConditionKind::StateUnwritable, "", "read-only"});
    update_node();
    return true;
}

// Reports at once what an agent reports after a minute.
bool Client::change_address() {
    auto& address = *node_.mutable_node_resources()->mutable_node_networks(0)->mutable_addresses(0);
    model::add_condition(node_, {model::ConditionKind::AddressGone, address.address(), "Services move"});
    auto& evacuated = (*node_.mutable_attributes())[model::kEvacuatedAddresses];
    evacuated += (evacuated.empty() ? "" : ",") + address.address();
    address.set_address(fmt::format("192.0.2.{}", ++address_));
    if (agent_runs_) update_node();
    return true;
}

bool Client::change_hardware(std::string_view verb) {
    if (verb == "change-address" || verb == "evacuate-gpu")
        ledger.evacuated_at.try_emplace(node_.name(), world.unix_now());
    if (verb == "change-address") return change_address();
    if (verb == "break-disk") return set_disk_broken(true);
    const bool repaired_disk = verb == "repair-hardware" && set_disk_broken(false);
    if (verb == "break-node") return !std::exchange(fails_batch_tasks, true);
    if (verb == "break-setup") return !std::exchange(fails_batch_setup, true);
    auto& attributes = *node_.mutable_attributes();
    auto& gpu = *node_.mutable_node_resources()->mutable_devices(0)->mutable_instances(0);
    const size_t before = attributes.size();
    if (verb == "fail-check") attributes[model::kNodeCheckFailure] = "exit code 1";
    if (verb == "evacuate-gpu") attributes[model::kEvacuatedDevices] = gpu.id();
    if (verb == "repair-hardware") {
        fails_batch_tasks = fails_batch_setup = check_finds_fault = false;
        for (const char* name : {model::kNodeCheckFailure, model::kEvacuatedDevices}) attributes.erase(name);
    }
    gpu.set_healthy(!attributes.contains(model::kEvacuatedDevices));
    if (attributes.size() != before && agent_runs_) update_node();
    return repaired_disk || attributes.size() != before;
}

bool Client::set_volume_hung(bool hung) {
    if (hung == volume_hangs()) return false;
    const auto attribute = std::string(model::kVolumeFaultPrefix) + volume_id;
    node_.mutable_attributes()->erase(attribute);
    if (hung) node_.mutable_attributes()->insert({attribute, "no response"});
    if (agent_runs_) update_node();
    return true;
}

// ---- the connection to the servers

void Client::after(int64_t delay, const std::function<void()>& work) {
    world.after(delay, [this, agent = agents_, work] {
        if (agent == agents_) work();
    });
}

template <class Response, class Request>
void Client::call(std::string_view method, Request request, const std::function<void(const Response&)>& then,
                  const std::function<void()>& failed) {
    const bool is_late = method == late_method_ && world.mono_now() < late_until_;
    if (partitioned_ || is_late) return after(2 * kSecond, failed);
    ports::call<Response>(
        servers_, method, std::move(request),
        [this, agent = agents_, then, failed](Result<Response> response) {
            if (agent != agents_) return;
            if (!response || partitioned_) return after(2 * kSecond, failed);
            after(5 * kMillisecond,
                  [then, received = std::make_shared<Response>(std::move(*response))] { then(*received); });
        });
}

void Client::register_node() {
    cluster::NodeRegisterRequest request;
    *request.mutable_node() = node_;
    request.mutable_node()->set_status(std::string(model::kNodeStatusInit));
    call<cluster::NodeHeartbeatResponse>(
        "Node.Register", request, [this](const auto&) { heartbeat(); }, [this] { register_node(); });
}

void Client::update_node() {
    // Like the real agent, it sends one update at a time, so that they arrive in order.
    if (!memory_.contacted || std::exchange(memory_.updating, true))
        return after(kSecond, [this] { update_node(); });
    cluster::NodeRegisterRequest request;
    *request.mutable_node() = node_;
    request.mutable_node()->set_status(std::string(model::kNodeStatusInit));
    call<cluster::NodeHeartbeatResponse>(
        "Node.Register", request, [this](const auto&) { memory_.updating = false; },
        [this] {
            memory_.updating = false;
            update_node();
        });
}

void Client::heartbeat() {
    cluster::NodeUpdateStatusRequest request;
    request.set_node_id(node_.id());
    request.set_secret_id(node_.secret_id());
    request.set_status(std::string(model::kNodeStatusReady));
    if (memory_.answered_at != 0) request.set_last_answer_age_ns(world.mono_now() - memory_.answered_at);
    const auto answered = [this](const cluster::NodeHeartbeatResponse& response) {
        memory_.answered_at = world.mono_now();
        memory_.response_due = world.mono_now() + response.heartbeat_ttl_ns();
        after(response.heartbeat_ttl_ns(), [this] { heartbeat(); });
        if (!std::exchange(memory_.polling, true)) poll(0);
    };
    call<cluster::NodeHeartbeatResponse>("Node.UpdateStatus", request, answered, [this] {
        const auto state = servers_.state();
        state && !state->node(node_.id()) ? register_node() : heartbeat();
    });
}

void Client::watch_silence() {
    if (const int64_t silent = world.mono_now() - memory_.response_due; silent > kSecond) {
        mark_fault();
        for (const auto& [id, runner] : runners) runner->servers_silent(silent);
    }
    after(kSecond, [this] { watch_silence(); });
}

void Client::poll(uint64_t index) {
    cluster::NodeClientAllocsRequest request;
    request.set_node_id(node_.id());
    request.set_secret_id(node_.secret_id());
    request.mutable_query()->set_min_index(index);
    const auto again = [this] { poll(0); };
    const auto listed = [this, index, again](const cluster::NodeClientAllocsResponse& response) {
        if (response.unreported_restore() != 0) return send_inventory(response.unreported_restore());
        if (response.meta().index() < index) return after(kSecond, again);
        const AllocList list(response.allocs().begin(), response.allocs().end());
        const auto ids = agent::diff_allocs(list, memory_.fetched, {}).fetch;
        const auto fetched = [this, ids, list, again,
                              next = response.meta().index()](std::vector<model::Allocation> allocs) {
            if (allocs.size() < ids.size()) return after(kSecond, again);
            apply(list, std::move(allocs));
            poll(next);
        };
        ids.empty() ? fetched({}) : fetch(ids, fetched, again);
    };
    call<cluster::NodeClientAllocsResponse>("Node.GetClientAllocs", request, listed, again);
}

void Client::fetch(const std::vector<std::string>& ids,
                   const std::function<void(std::vector<model::Allocation>)>& then,
                   const std::function<void()>& failed) {
    cluster::AllocGetManyRequest request;
    request.mutable_alloc_ids()->Add(ids.begin(), ids.end());
    request.mutable_query()->set_auth_token(node_.secret_id());
    const auto received = [then](const cluster::AllocGetManyResponse& response) {
        then({response.allocs().begin(), response.allocs().end()});
    };
    call<cluster::AllocGetManyResponse>("Alloc.GetMany", request, received, failed);
}

void Client::send_inventory(uint64_t restore_index) {
    cluster::InventoryRequest request;
    request.set_secret_id(node_.secret_id());
    auto& inventory = *request.mutable_inventory();
    inventory.set_node_id(node_.id());
    inventory.set_restore_index(restore_index);
    memory_.fetched.clear();
    for (const auto& [id, runner] : runners) {
        kept_.insert(id);
        auto& held = *inventory.add_allocs();
        auto& alloc = *held.mutable_alloc() = *runner->attempt.alloc;
        const auto& disk = runner->attempt.group().ephemeral_disk();
        held.set_sticky_data(runner->attempt.has_disk && (disk.sticky() || disk.migrate()));
        held.set_job_modify_index(alloc.job().job_modify_index());
        held.set_job_submit_time(alloc.job().submit_time());
        runner->write_status(alloc);
        alloc.clear_handover();
    }
    model::extract_inventory_jobs(request);
    call<cluster::WriteMeta>(
        "Restores.Report", request, [this](const auto&) { poll(0); }, [this] { poll(0); });
}

void Client::report(const model::Allocation& update) {
    memory_.unsent[update.id()] = update;
    if (!std::exchange(memory_.sending, true)) after(report_delay_, [this] { send_reports(); });
}

void Client::send_reports() {
    memory_.sending = !memory_.unsent.empty();
    if (!memory_.sending) return;
    if (!memory_.contacted || partitioned_) return after(kSecond, [this] { send_reports(); });
    cluster::NodeUpdateAllocsRequest request;
    request.set_node_id(node_.id());
    request.set_secret_id(node_.secret_id());
    const auto sent = std::make_shared<decltype(memory_.unsent)>(std::exchange(memory_.unsent, {}));
    for (const auto& [id, update] : *sent) *request.add_allocs() = update;
    const auto stored = [this, sent](const auto&) {
        for (const auto& [id, update] : *sent)
            if (!memory_.unsent.contains(id) && runners.contains(id))
                runners.at(id)->input(agent::alloc_event::Acknowledged{update.client_status()});
        after(report_delay_, [this] { send_reports(); });
    };
    call<cluster::NodeUpdateAllocsResponse>("Node.UpdateAllocs", request, stored, [this, sent] {
        memory_.unsent.merge(*sent);
        send_reports();
    });
}

void Client::request_restart(const std::string& id, int64_t since) {
    const auto is_running = [this, id] {
        return runners.contains(id) && runners.at(id)->attempt.runs("main") &&
               !runners.at(id)->attempt.stop_known;
    };
    if (!is_running() || !memory_.restarts_due.insert(id).second) return;
    cluster::TakeTurnRequest request;
    request.set_node_id(node_.id());
    request.set_secret_id(node_.secret_id());
    request.set_alloc_id(id);
    request.set_waited(world.unix_now() - since + 1);  // 0 means unknown
    const auto again = [this, id, since] {
        memory_.restarts_due.erase(id);
        request_restart(id, since);
    };
    const auto answered = [this, id, since, is_running, again](const cluster::TakeTurnResponse& response) {
        auto& attempt = ledger.attempts.at(id);
        if (std::exchange(attempt.restart_held_for, response.reason()) != response.reason() &&
            !response.reason().empty())
            ledger.note(fmt::format("  {} must not restart: {}", describe(attempt), response.reason()));
        if (!response.held_by().empty() || !is_running()) return after(2 * kSecond, again);
        memory_.restarts_due.erase(id);
        const auto state = servers_.state();
        auto job = state ? state->job(namespace_of(attempt.job_id), attempt.job_id) : nullptr;
        // An edit can follow the grant in the log, and still precede its response.
        while (job && job->job_modify_index() > response.meta().index())
            job = state->job_version(namespace_of(attempt.job_id), attempt.job_id, job->version() - 1);
        if (job) job = version_to_run(*state, job);
        ledger.note(fmt::format("  {} may restart", describe(attempt)));
        if (const auto record = state ? state->alloc(id) : nullptr; record && record->brief.server_terminal)
            ledger.check("a stopped allocation gets no turn",
                         record->brief.alloc_modify_index > response.meta().index(), describe(attempt));
        if (const auto record = job && !job->stop() ? state->alloc(id) : nullptr;
            record && !record->brief.terminal() &&
            world.unix_now() < since + model::template_deadline(attempt.group()) / 2)
            check_voluntary_stop(ledger, *job, attempt, since, world.unix_now(), StopKind::Restart);
        attempt.stop_allowed = true;
        attempt.restart_began_at = world.unix_now();
        runners.at(id)->input(agent::alloc_event::Restart{{"main"}, "a template has changed"});
    };
    call<cluster::TakeTurnResponse>("Restarts.TakeTurn", request, answered, again);
}

// ---- the list of allocations

void Client::apply(const AllocList& list, std::vector<model::Allocation> allocs) {
    std::erase_if(kept_, [&](const std::string& id) { return list.contains(id) || !runners.contains(id); });
    for (const auto& id : kept_)
        if (const auto& attempt = runners.at(id)->attempt; !attempt.stop_known)
            allocs.emplace_back(*attempt.alloc).set_desired_status(std::string(model::kAllocDesiredStop));
    memory_.gate.mark_unlisted(list);
    std::ranges::stable_sort(allocs, {}, &model::Allocation::create_index);
    for (auto& one : allocs) {
        const auto alloc = std::make_shared<const model::Allocation>(std::move(one));
        memory_.fetched[alloc->id()] = alloc->alloc_modify_index();
        if (model::server_terminal(*alloc))
            memory_.gate.mark_stopping(alloc->id(), agent::is_urgent_stop(*alloc));
        if (!runners.contains(alloc->id())) {
            if (!shutting_down_) add(alloc);
            continue;
        }
        auto& runner = *runners.at(alloc->id());
        const bool is_unchanged = !memory_.contacted && !kept_.contains(alloc->id()) &&
                                  alloc->alloc_modify_index() == runner.attempt.alloc->alloc_modify_index();
        if (!is_unchanged || agent::has_reported_end(*alloc)) runner.update(alloc);
    }
    for (const auto& [id, runner] : runners) {
        if (list.contains(id) || kept_.contains(id)) continue;
        runner->attempt.stop_known = true;
        runner->attempt.has_disk = false;
        if (memory_.gate.skip_wait(id)) runner->begin(nullptr);
        runner->input(agent::alloc_event::Destroy{});
    }
    advance_gate();
    if (std::exchange(memory_.contacted, true)) return;
    for (const auto& [id, runner] : runners) runner->input(agent::alloc_event::ServerContact{});
}

void Client::add(const AllocationPtr& alloc) {
    if (model::client_terminal(*alloc)) return;
    if (model::server_terminal(*alloc) && !memory_.gate.has_predecessor(*alloc)) {
        model::Allocation update;
        update.set_id(alloc->id());
        update.set_client_status(std::string(model::kAllocClientComplete));
        update.set_node_fault(model::NODE_FAULT_NOT_STARTED);
        return report(update);
    }
    const auto runner = runners[alloc->id()] = std::make_shared<Runner>(*this, alloc);
    if (memory_.gate.add(*alloc, kept_).empty()) runner->begin(nullptr);
}

void Client::on_ended(const std::string& id) {
    memory_.gate.remove(id);
    after(0, [this] { advance_gate(); });
}

void Client::advance_gate() {
    const auto decisions = memory_.gate.advance();
    for (const auto& id : decisions.start) runners.at(id)->begin(nullptr);
    for (const auto& id : decisions.hurry) runners.at(id)->input(agent::alloc_event::Hurry{});
}

}  // namespace drover::server::sim::generated
