// SPDX-License-Identifier: Apache-2.0
#include "agent/alloc/node_fault.h"
#include "agent/task/events.h"
#include "agent/task/task_spec.h"
#include "model/gangs.h"
#include "tests/sim/generated/client.h"

namespace drover::server::sim::generated {

namespace alloc_event = agent::alloc_event;
namespace task_event = agent::task_event;

Runner::Runner(Client& client, const AllocationPtr& alloc)
    : attempt(client.ledger.attempt(*alloc, alloc->job())),
      client_(client),
      machine_(agent::make_alloc_spec(*alloc)),
      received_at_(client.world.unix_now()) {
    attempt.alloc = alloc;
    attempt.stop_known = model::server_terminal(*alloc);
}

agent::TaskSpec Runner::task_spec(const model::Task& task) const {
    auto spec = agent::make_task_spec(*attempt.alloc, attempt.group(), task, 30 * kSecond);
    spec.boot_id = client_.boot_id();
    return spec;
}

void Runner::begin(const StoredAlloc* stored) {
    using agent::TaskMachine;
    for (const auto& task : attempt.group().tasks()) {
        auto spec = task_spec(task);
        if (stored) spec.boot_id = stored->record.boot_id();
        auto machine = stored && stored->tasks.contains(task.name())
                           ? TaskMachine::loaded(spec, stored->tasks.at(task.name()))
                           : TaskMachine::fresh(spec, {client_.world.unix_now(), 0});
        machine.set_spec(task_spec(task));
        tasks_.emplace(task.name(), Task{std::move(machine)});
    }
    if (stored) {
        machine_ = agent::AllocMachine(agent::make_alloc_spec(*attempt.alloc), stored->record);
        return input(alloc_event::Restarted{});
    }
    input(alloc_event::ServerContact{});
    input(alloc_event::Begin{client_.boot_id(), received_at_});
}

void Runner::update(const AllocationPtr& alloc) {
    // The observer may not have seen that yet.
    attempt.unreachable |=
        !alloc->alloc_states().empty() || alloc->client_status() == model::kAllocClientLost;
    attempt.node_failed |= attempt.unreachable;
    attempt.alloc = alloc;
    attempt.stop_known = model::server_terminal(*alloc);
    for (auto& [name, task] : tasks_)
        task.machine.set_spec(task_spec(*model::find_task(attempt.group(), name)));
    input(alloc_event::Updated{agent::make_alloc_spec(*alloc)});
    if (machine_.record().terminal_at_ns() == 0 || model::client_terminal(*alloc)) return;
    input(alloc_event::Acknowledged{""});
    if (machine_.phase() != agent::AllocMachine::Phase::Ending) report();
}

std::vector<agent::TaskView> Runner::views() const {
    std::vector<agent::TaskView> all;
    all.reserve(tasks_.size());
    for (const auto& [name, task] : tasks_)
        all.push_back(agent::view_of(*model::find_task(attempt.group(), name), task.machine));
    return all;
}

void Runner::after(int64_t delay, const std::function<void()>& work) {
    client_.world.after(delay, [weak = weak_from_this(), work] {
        if (const auto self = weak.lock()) work();
    });
}

void Runner::input(const agent::AllocInput& event) {
    for (const auto& action : machine_.step(event, views(), client_.world.unix_now())) perform(action);
}

void Runner::input(const std::string& task, const agent::TaskInput& event) {
    const int64_t now = client_.world.unix_now();
    for (const auto& action : tasks_.at(task).machine.step(event, {now, static_cast<uint64_t>(now / 1000)}))
        perform(task, action);
    if (std::exchange(evaluation_posted_, true)) return;
    after(kMillisecond, [this] {
        evaluation_posted_ = false;
        evaluate();
    });
}

void Runner::evaluate() {
    agent::ChecksView checks;
    if (attempt.check_failed_at != 0 && attempt.runs("main")) {
        checks.answered = 1;
        checks.healthy = attempt.fails_check() ? 0 : 1;
        checks.since_ns = attempt.check_passed_at;
        checks.hiding = attempt.fails_check() ? "no response" : "";
        checks.critical = attempt.check_warns ? "" : checks.hiding;
    }
    input(alloc_event::TasksChanged{checks});
}

void Runner::perform(const agent::AllocAction& action) {
    using namespace agent::alloc_action;
    const auto reply = [this](const agent::AllocInput& event) {
        after(kMillisecond, [this, event] { input(event); });
    };
    if (const auto* persist = std::get_if<Persist>(&action)) {
        const bool times_out = persist->record.stop_cause() == model::END_TIMED_OUT &&
                               client_.store[attempt.id].record.stop_cause() != model::END_TIMED_OUT;
        if (times_out && attempt.requeued_at != 0)
            client_.ledger.check(
                "a requeue renews the time limit",
                client_.world.unix_now() >= attempt.requeued_at + attempt.group().max_run_duration(),
                describe(attempt));
        client_.store[attempt.id].alloc = attempt.alloc;
        client_.store[attempt.id].record = persist->record;
        reply(alloc_event::Stored{});
    } else if (std::holds_alternative<BuildDirs>(action)) {
        const bool is_batch = attempt.alloc->job().type() == model::kJobTypeBatch;
        const bool fails =
            !machine_.has_run() && (client_.disk_is_broken() || (client_.fails_batch_setup && is_batch));
        attempt.setup_failed |= fails;
        reply(alloc_event::DirsBuilt{fails ? "no space left on device" : ""});
    } else if (std::holds_alternative<PrepareHooks>(action)) {
        after(kMillisecond, [this] { await_handover(*attempt.alloc); });
    } else if (std::holds_alternative<CancelHooks>(action)) {
        reply(alloc_event::HooksReady{});
    } else if (std::holds_alternative<StopHooks>(action)) {
        const auto poststop = tasks_.find("poststop");
        const bool cut_short =
            poststop != tasks_.end() && std::ranges::count(poststop->second.machine.record().state().events(),
                                                           "Stop Cut Short", &model::TaskEvent::type) > 0;
        client_.ledger.end(attempt,
                           cut_short || !attempt.has_disk || attempt.setup_failed || attempt.collected);
        run_node_check();
        reply(alloc_event::HooksStopped{});
    } else if (const auto* send = std::get_if<SendToTask>(&action)) {
        input(send->task, send->input);
    } else if (const auto* warn = std::get_if<WarnTask>(&action)) {
        client_.warn_process(attempt, *find_process(warn->task));
        input(warn->task, task_event::Remember{agent::kWarningStateKey, warn->key});
    } else if (std::holds_alternative<Report>(action)) {
        report();
    } else if (const auto* timer = std::get_if<ArmTimer>(&action)) {
        after(timer->delay_ns, [this, armed = ++timer_] {
            if (armed == timer_) input(alloc_event::TimerFired{});
        });
    } else if (std::holds_alternative<Remove>(action)) {
        client_.store.erase(attempt.id);
        reply(alloc_event::Removed{});
    } else if (std::holds_alternative<Release>(action)) {
        client_.on_ended(attempt.id);
        client_.runners.erase(attempt.id);
    }
}

void Runner::run_node_check() {
    if (!client_.check_finds_fault || !attempt.has_failed_process() || machine_.record().acknowledged() ||
        attempt.reported_at != 0)
        return;
    attempt.check_failed = true;
    client_.change_hardware("fail-check");
    for (const auto& [name, task] : tasks_)
        input(name, task_event::Note{agent::events::node_check_failed(client_.world.unix_now())});
}

void Runner::await_handover(const model::Allocation& current) {
    if (machine_.phase() != agent::AllocMachine::Phase::Setup) return;
    if (machine_.has_run()) return input(alloc_event::HooksReady{});
    if (!agent::awaited_allocation(current).empty()) {
        const auto seen = [weak = weak_from_this(), current](const std::vector<model::Allocation>& allocs) {
            if (const auto self = weak.lock()) self->await_handover(allocs.empty() ? current : allocs[0]);
        };
        return after(kSecond, [this, seen] { client_.fetch({attempt.id}, seen, [seen] { seen({}); }); });
    }
    const auto& disk = attempt.group().ephemeral_disk();
    const bool takes_disk = disk.sticky() || disk.migrate() || current.handover().resumes();
    for (const auto& previous : current.handover().predecessors()) {
        const auto found = client_.ledger.attempts.find(previous.alloc_id());
        if (!takes_disk || found == client_.ledger.attempts.end() || !previous.disk_error().empty()) continue;
        const auto& source = found->second;
        attempt.inherited_disk |= source.has_disk && (source.inherited_disk || !source.processes.empty());
    }
    attempt.has_disk = true;
    input(alloc_event::HooksReady{});
}

// Only the main task mounts the group's volume.
void Runner::await_volume(const std::string& task) {
    after(700 * kMillisecond, [this, task] {
        const auto& machine = tasks_.at(task).machine;
        attempt.setup_failed |= machine.node_wait() && machine.failed();  // it was given back
        if (task != "main" || attempt.group().volumes().empty() || !client_.volume_hangs() ||
            machine.stop_request().kills())
            return input(task, task_event::SetupDone{});
        if (!machine.node_wait()) input(task, task_event::AwaitsNode{"Waiting for a volume"});
        await_volume(task);
    });
}

void Runner::write_status(model::Allocation& out) const {
    if (tasks_.empty()) return;
    machine_.write_status(views(), out);
    for (const auto& [name, task] : tasks_)
        (*out.mutable_task_states())[name] = task.machine.record().state();
    agent::write_node_fault(out);
    agent::keep_final_report(*attempt.alloc, out);
}

void Runner::report() {
    model::Allocation update;
    update.set_id(attempt.id);
    update.set_client_status(std::string(model::kAllocClientPending));
    write_status(update);
    if (machine_.record().has_deployment_status()) {
        *update.mutable_deployment_status() = machine_.record().deployment_status();
        update.set_deployment_id(attempt.alloc->deployment_id());
    }
    client_.report(update);
    if (machine_.record().terminal_at_ns() != 0) client_.on_ended(attempt.id);
}

void Runner::check_shutdown(int64_t began_at) {
    const auto& group = attempt.group();
    const bool is_requeued_run =
        group.requeue() && group.tasks(0).has_init() && group.restart_policy().attempts() == 0;
    const auto* process = is_requeued_run && tasks_.contains("main") ? find_process("main") : nullptr;
    if (!process || !process->told_to_stop || process->ended_at <= began_at) return;
    const auto& main = tasks_.at("main").machine;
    if (main.stop_request().kills())
        return;  // it had another cause to end, such as a stop or a failed device
    attempt.shut_down = model::recovers_together(attempt.alloc->job(), group.name());
    if (!group.gang().empty()) return;
    client_.ledger.check("a shutdown keeps a requeued run's files", !main.dead(), describe(attempt));
    attempt.requeued_at = client_.world.unix_now();
}

Process* Runner::find_process(const std::string& task) {
    const auto& task_id = tasks_.at(task).machine.record().task_id();
    const auto found = std::ranges::find(attempt.processes, task_id, &Process::task_id);
    return found == attempt.processes.end() ? nullptr : &*found;
}

void Runner::deliver_exits() {
    for (auto& [name, task] : tasks_) {
        const auto* process = task.awaits_exit ? find_process(name) : nullptr;
        if (!process || !process->exit_code) continue;
        task.awaits_exit = false;
        task_event::Exited exited;
        exited.exit.set_exit_code(*process->exit_code);
        input(name, exited);
    }
}

void Runner::perform(const std::string& name, const agent::TaskAction& action) {
    using namespace agent::task_action;
    auto& task = tasks_.at(name);
    auto* process = find_process(name);
    const auto reply = [&](int64_t ms, const agent::TaskInput& event) {
        after(ms * kMillisecond, [this, name, event] { input(name, event); });
    };
    if (const auto* persist = std::get_if<Persist>(&action)) {
        client_.store[attempt.id].tasks[name].ParseFromString(persist->record);
    } else if (std::holds_alternative<RunSetup>(action)) {
        await_volume(name);
    } else if (std::holds_alternative<StartTask>(action) && client_.disk_is_broken()) {
        attempt.setup_failed = attempt.node_failed = true;
        reply(1, task_event::StartFailed{"read-only", Retry::No, false,
                                         model::runs_to_completion(attempt.alloc->job().type())});
    } else if (const auto* start = std::get_if<StartTask>(&action)) {
        client_.start_process(attempt, name, start->task_id);
        reply(100, task_event::Started{});
    } else if (std::holds_alternative<RecoverTask>(action)) {
        if (!process || (!process->running && (!process->exit_code || process->exit_is_lost)))
            return reply(50, task_event::RecoverFailed{"unknown task"});
        reply(50, task_event::Recovered{"", {}, !process->running});
    } else if (std::holds_alternative<WaitTask>(action)) {
        task.awaits_exit = true;
        after(kMillisecond, [this] { deliver_exits(); });
    } else if (const auto* stop = std::get_if<StopTask>(&action)) {
        if (process) client_.signal_process(attempt, *process, stop->timeout_ns);
    } else if (std::holds_alternative<Destroy>(action) || std::holds_alternative<Abandon>(action)) {
        if (process) client_.signal_process(attempt, *process, 0);
        reply(50, task_event::Destroyed{});
    } else if (const auto* timer = std::get_if<ArmTimer>(&action)) {
        after(timer->delay_ns, [this, name, armed = ++task.timer] {
            if (armed == tasks_.at(name).timer) input(name, task_event::TimerFired{});
        });
    }
}

}  // namespace drover::server::sim::generated
