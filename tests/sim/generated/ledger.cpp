// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/generated/ledger.h"

#include "base/strings.h"
#include "model/dependencies.h"
#include "model/gangs.h"

namespace drover::server::sim::generated {

namespace {

// Returns the share that the attempt uses of each exclusive resource.
std::map<std::string, double> locks_of(const Attempt& attempt) {
    std::map<std::string, double> locks;
    const auto& given = attempt.alloc->allocated_resources();
    for (const auto& port : given.shared().ports())
        locks[fmt::format("port {}:{}", port.host_ip(), port.value())] = 1;
    const auto& task = given.tasks().at("main");
    for (const auto core : task.cpu().reserved_cores()) locks[fmt::format("core {}", core)] = 1;
    for (const auto& device : task.devices())
        for (const auto& id : device.device_ids()) {
            locks[id] = device.share() > 0 ? device.share() : 1;
            if (device.name() == "chip") locks[id + "a"] = locks[id + "b"] = 1;
        }
    if (!attempt.group().volumes().empty()) locks["volume"] = 1;
    return locks;
}

// Returns true if the group promises a single copy even while the attempt's node is unreachable.
bool is_guarded(const Attempt& attempt) {
    const auto& block = attempt.group().disconnect();
    return (block.has_replace() && !block.replace()) ||
           (block.stop_on_client_after() > 0 && !attempt.agent_down);
}

}  // namespace

std::string describe(const Attempt& attempt) {
    return fmt::format("{} ({:.4} on {})", attempt.slot, attempt.id, attempt.node);
}

bool Attempt::runs(std::string_view task) const {
    return std::ranges::any_of(
        processes, [&](const Process& one) { return one.running && (task.empty() || one.task == task); });
}

bool Attempt::task_succeeded(std::string_view task) const {
    const auto last = std::find_if(processes.rbegin(), processes.rend(),
                                   [&](const Process& one) { return one.task == task; });
    return last != processes.rend() && last->exit_code == 0 && !last->told_to_stop;
}

bool Attempt::succeeded() const {
    return task_succeeded("main") && model::runs_to_completion(alloc->job().type()) &&
           (group().tasks(0).leader() || !model::find_task(group(), "sibling") || task_succeeded("sibling"));
}

bool Attempt::has_failed_process() const {
    if (setup_failed) return true;
    return std::ranges::any_of(processes, [](const Process& one) {
        return !one.running && one.exit_code != 0 && !one.told_to_stop;
    });
}

void Permits::grant(uint64_t at, int64_t first, int64_t last, const std::string& group) {
    grants_.push_back({at, first, last, group});
}

bool Permits::granted_after(uint64_t at, std::string_view group, int64_t index) const {
    return std::ranges::any_of(grants_, [&](const Grant& one) {
        return one.at > at && index >= one.first && index <= one.last &&
               (one.group.empty() || one.group == group);
    });
}

bool Permits::cover(const Attempt& attempt) const {
    return granted_after(attempt.first_version, attempt.alloc->task_group(), attempt.index);
}

void Ledger::note(const std::string& event) {
    const auto line = fmt::format("{:9.3f} {}\n", static_cast<double>(world_.mono_now()) / kSecond, event);
    digest_ = digest_ * 31 + std::hash<std::string>()(line);
    if (trace_) fmt::print("{}", line);
}

void Ledger::check(const std::string& invariant, bool holds, const std::string& detail) {
    count("invariant " + invariant);
    if (holds || !violation_.empty()) return;
    violation_ = invariant + ": " + detail;
    if (trace_) fmt::print("violated: {}\n", violation_);
}

bool Ledger::excuses(std::initializer_list<Exception> exceptions) {
    static const char* const disabled = std::getenv("DROVER_SIM_WITHOUT");
    const auto found = std::ranges::find_if(exceptions, [](const Exception& one) {
        return one.applies && (disabled == nullptr || one.name != disabled);
    });
    if (found != exceptions.end()) count(fmt::format("exception {}", found->name));
    return found != exceptions.end();
}

Attempt& Ledger::attempt(const model::Allocation& alloc, const model::Job& job) {
    auto& one = attempts[alloc.id()];
    if (!one.id.empty()) return one;
    one.id = alloc.id();
    one.job_id = job.id();
    one.previous = alloc.previous_allocation();
    one.node = alloc.node_name();
    one.slot = model::runs_on_every_node(job.type()) ? alloc.name() + "@" + one.node : alloc.name();
    one.index = model::alloc_index(alloc.name());
    one.first_version = job.job_modify_index();
    one.placed_at = alloc.create_time();
    one.canary = alloc.deployment_status().canary();
    const auto& group = *model::find_group(job, alloc.task_group());
    auto& limit = intents[job.id()].concurrency_max;
    if (group.name() == "g")
        limit = std::max(limit, group.has_max_concurrent() ? group.max_concurrent() : INT64_MAX);
    return one;
}

bool Ledger::success_binds(const Attempt& attempt) {
    const auto& intent = intents[attempt.job_id];
    if (!attempt.succeeded() || attempt.has_failed_process() || attempt.repeat_allowed ||
        intent.repeat.cover(attempt) ||
        model::recovers_together(attempt.alloc->job(), attempt.alloc->task_group()))
        return false;
    if (attempt.unreachable && (attempt.reported_at == 0 || intent.reopen.cover(attempt))) return false;
    return std::ranges::none_of(attempts, [&](const auto& entry) {
        const auto& other = entry.second;
        if (other.slot != attempt.slot || &other == &attempt) return false;
        return attempt.unreachable && other.placed_at > attempt.placed_at &&
               other.placed_at < attempt.reported_at;
    });
}

Process& Ledger::start(Attempt& attempt, const std::string& task, const std::string& task_id) {
    note(fmt::format("  {} starts {}", describe(attempt), task));
    if (task != "poststop") check("no start after a stop", !attempt.stop_known, describe(attempt));
    for (const auto& [id, other] : attempts) {
        if (other.slot != attempt.slot) continue;
        if (&other != &attempt && !other.processes.empty()) check_overlap(attempt, other, task);
        if (task == "main" && other.succeeded() && (&other == &attempt || !attempt.unreachable))
            check("success never repeats", !success_binds(other),
                  describe(attempt) + " repeats " + describe(other));
    }
    check_order(attempt, task);
    if (attempt.processes.empty()) {
        check_admission(attempt);
        check_disk(attempt);
    }
    auto& process = attempt.processes.emplace_back(Process{task, task_id});
    process.started_at = world_.unix_now();
    check_resources(attempt);
    return process;
}

void Ledger::check_overlap(const Attempt& attempt, const Attempt& other, const std::string& task) {
    const auto& [older, newer] =
        other.placed_at < attempt.placed_at ? std::tie(other, attempt) : std::tie(attempt, other);
    // A new version without the setting asks not to wait.
    if (const auto& block = older.group().disconnect();
        block.wait_until_lost() && newer.group().disconnect().wait_until_lost() && &older == &other &&
        other.runs() && !older.abandoned && task != "poststop")
        check("a requeue waits for lost_after",
              world_.unix_now() >= older.placed_at + block.lost_after() - kSecond, describe(newer));
    if (other.runs() &&
        excuses({{"overlap: canary", newer.canary || older.canary},
                 {"overlap: surge", older.surges},
                 {"overlap: given up", older.released || newer.released},
                 {"overlap: unreachable successor", newer.unreachable && !is_guarded(newer)}}))
        return;
    if (const auto& block = older.group().disconnect();
        block.wait_until_lost() && newer.previous == older.id && other.runs() && !older.stop_allowed &&
        older.group().gang().empty() && newer.first_version == older.first_version &&
        !intents[older.job_id].stop.cover(older))
        check("no second copy before lost_after",
              newer.placed_at >= older.placed_at + block.lost_after() - kSecond, describe(newer));
    const bool involves_poststop = task == "poststop" || other.runs("poststop");
    check("one copy of an index",
          !other.runs() || excuses({{"overlap: unreachable", older.unreachable && !is_guarded(older)},
                                    {"overlap: poststop", older.unreachable && involves_poststop}}),
          describe(attempt) + " starts beside " + describe(other));
}

void Ledger::check_resources(const Attempt& attempt) {
    if (locks_of(attempt).empty()) return;
    for (const auto& given : attempt.alloc->allocated_resources().tasks().at("main").devices())
        if (given.name() == "chip" && given.device_ids_size() == 2)  // opposite chips of the ring are 2 apart
            check("devices form a valid set",
                  (given.device_ids(0).back() - given.device_ids(1).back()) % 2 != 0, describe(attempt));
    std::map<std::string, double> used;
    for (const auto& [id, other] : attempts)
        if (other.node == attempt.node && other.runs())
            for (const auto& [name, share] : locks_of(other)) used[name] += share;
    for (const auto& [name, share] : used)
        check("one user of a resource", share < 1.001, fmt::format("{} of {}", name, describe(attempt)));
}

void Ledger::check_order(const Attempt& attempt, const std::string& task) {
    const auto detail = task + " of " + describe(attempt);
    if (task == "poststop") return check("lifecycle order", !attempt.runs(), detail);
    check("lifecycle order", !attempt.runs("poststop") && !attempt.runs(task), detail);
    const auto prepared = [](const Process& one) { return one.task == "prestart" && one.exit_code == 0; };
    if (task == "main" && model::find_task(attempt.group(), "prestart"))
        check("lifecycle order", std::ranges::any_of(attempt.processes, prepared), detail);
}

void Ledger::check_admission(const Attempt& attempt) {
    const auto& job = attempt.alloc->job();
    const auto& intent = intents[job.id()];
    const auto count_attempts = [&](const auto& matches) {
        return std::ranges::count_if(
            attempts, [&](const auto& entry) { return entry.second.alloc && matches(entry.second); });
    };
    const auto counts = [](const Attempt& other) {
        return other.runs() && !other.unreachable && !other.released;
    };
    for (const auto& [index, since] : intent.held_since)
        if (index < 0 || (index == attempt.index && attempt.group().name() == "g"))
            check("holds",
                  attempt.placed_at < since + kSecond || !attempt.alloc->previous_allocation().empty(),
                  describe(attempt));
    if (attempt.group().has_max_concurrent() && !attempt.unreachable) {
        const auto others = count_attempts([&](const Attempt& other) {
            return counts(other) && other.job_id == job.id() &&
                   other.group().name() == attempt.group().name();
        });
        check("max_concurrent", others < intent.concurrency_max, describe(attempt));
    }
    for (const auto& dependency : job.dependencies()) {
        const auto& awaited = dependency.job_id();
        const auto succeeded = [&](const Attempt& other) {
            const bool has_counterpart = dependency.paired() && attempt.index < other.group().count();
            const int64_t index = dependency.has_index() ? dependency.index() : attempt.index;
            return other.job_id == awaited && other.succeeded() &&
                   (other.index == index || !(has_counterpart || dependency.has_index()));
        };
        // A job that is scaled to 0 succeeds without running.
        // A retry of a paired index does not wait.
        const bool was_retried = dependency.paired() && intent.reopen.granted_after(0);
        if (dependency.after() == "success" && !intents[awaited].repeat.granted_after(0) && !was_retried)
            check("dependencies", count_attempts(succeeded) > 0, describe(attempt));
    }
    if (!job.start_after().empty() && job.version() == 0)
        check("start time", attempt.alloc->create_time() >= model::earliest_start(job), describe(attempt));
    // An earlier run that is started again, or submitted anew, does not wait for later ones.
    const auto is_earlier_namesake = [&](const Attempt& other) {
        const auto& of = other.alloc->job();
        return counts(other) && of.name() == job.name() && of.create_index() < job.create_index() &&
               of.id() != job.id() && of.version() == 0 && !intents[of.id()].reopen.granted_after(0);
    };
    if (job.singleton()) check("singleton", count_attempts(is_earlier_namesake) == 0, describe(attempt));
    if (job.parent_id().empty() || job.dispatched() || intents[job.parent_id()].launched_by_hand) return;
    const auto siblings = count_attempts([&](const Attempt& other) {
        return counts(other) && other.job_id != job.id() && other.alloc->job().parent_id() == job.parent_id();
    });
    check("prohibit_overlap", siblings == 0 || attempt.unreachable, describe(attempt));
}

// `last` is the index's previous attempt that started. The disk is not sticky.
void Ledger::check_gang_files(const Attempt& attempt, const Attempt& last) {
    bool was_shut_down = false, has_moved = false;
    std::map<std::string, std::string> node_of;  // by slot
    for (const auto& [id, other] : attempts) {
        if (other.job_id != attempt.job_id) continue;
        was_shut_down = was_shut_down || other.shut_down || other.met_shutdown;
        has_moved = has_moved || node_of.try_emplace(other.slot, other.node).first->second != other.node;
    }
    if (attempt.inherited_disk)
        check("only a shutdown hands on a gang's files", was_shut_down, describe(attempt));
    const auto& intent = intents[attempt.job_id];
    const bool was_given_up =
        last.unreachable || last.released || intent.discard.cover(last) || intent.reopen.cover(last);
    if (last.shut_down && !has_moved && !was_given_up)
        check("a gang resumes with its files", attempt.inherited_disk, describe(attempt));
}

void Ledger::check_disk(const Attempt& attempt) {
    const auto* last = std::exchange(last_started_[attempt.slot], &attempt);
    // Of two duplicates, the one that was kept hands on its disk.
    if (const auto kept = attempts.find(attempt.previous);
        last && last->stopped_as_duplicate && kept != attempts.end() && !kept->second.processes.empty())
        last = &kept->second;
    const auto& disk = attempt.group().ephemeral_disk();
    if (last && !disk.sticky() && !disk.migrate()) check_gang_files(attempt, *last);
    if (!last || !(disk.sticky() || disk.migrate()) || attempt.canary || last->canary) return;
    // A promoted canary has displaced the data, even if it never started.
    for (auto at = attempts.find(attempt.previous); at != attempts.end() && &at->second != last;
         at = attempts.find(at->second.previous))
        if (at->second.canary) return;
    const auto& intent = intents[attempt.job_id];
    const auto& last_disk = last->group().ephemeral_disk();
    check("sticky data",
          attempt.inherited_disk ||
              excuses(
                  {{"disk: discarded", intent.discard.cover(*last) || intent.reopen.cover(*last)},
                   {"disk: given up", last->released || last->runs()},
                   {"disk: was not sticky", last->unreachable && !last_disk.sticky() && !last_disk.migrate()},
                   {"disk: other node", last->node != attempt.node && !disk.migrate()},
                   {"disk: old node failed", last->node != attempt.node && last->node_failed}}),
          describe(attempt) + " lacks the disk of " + describe(*last));
}

// Returns true if another member has ended or must end, or has not started.
bool Ledger::gang_is_incomplete(const Attempt& member) const {
    const auto& job = member.alloc->job();
    int64_t missing = 0;
    for (const auto& group : job.task_groups()) missing += group.count();
    std::set<std::string> running;
    for (const auto& [id, other] : attempts) {
        const bool is_whole = other.runs("main") && !other.stop_allowed && !other.node_failed &&
                              !other.has_failed_process() && !other.task_succeeded("sibling") &&
                              !evacuated_at.contains(other.node);
        if (other.job_id == member.job_id && is_whole && other.placed_at <= member.placed_at &&
            (!other.stop_known || &other == &member))
            running.insert(other.slot);
    }
    return std::ssize(running) < missing;
}

bool Ledger::has_cause_to_stop(const Attempt& attempt) {
    const auto& group = attempt.group();
    const auto& intent = intents[attempt.job_id];
    const bool has_duplicate = std::ranges::any_of(attempts, [&](const auto& entry) {
        const auto& other = entry.second;
        return other.slot == attempt.slot && &other != &attempt && other.unreachable &&
               (other.reported_at == 0 || other.reported_at >= attempt.placed_at);
    });
    // A gang's time runs from its first placement, and one member's limit ends all.
    const bool over_limit = std::ranges::any_of(attempts, [&](const auto& entry) {
        const auto& other = entry.second;
        if (other.job_id != attempt.job_id || (&other != &attempt && group.gang().empty())) return false;
        return std::ranges::any_of(attempt.alloc->job().task_groups(), [&](const model::TaskGroup& one) {
            int64_t end = other.placed_at + one.max_run_duration();
            // A gang's deadline is set when its placement is planned, shortly before that is stored.
            if (const int64_t planned = attempt.alloc->gang().deadline(); planned > end - kSecond)
                end = std::min(end, planned);
            return (one.name() == group.name() || !group.gang().empty()) && one.max_run_duration() > 0 &&
                   world_.unix_now() >= end;
        });
    });
    const bool stops_itself = attempt.node_failed && group.disconnect().stop_on_client_after() > 0;
    return excuses({
        {"stop: command", attempt.stop_allowed || intent.stop.cover(attempt)},
        {"stop: end of its group", attempt.has_failed_process() || attempt.task_succeeded("main")},
        {"stop: time limit", over_limit},
        {"stop: preemption", attempt.alloc->desired_status() == model::kAllocDesiredEvict},
        {"stop: shutdown", attempt.met_shutdown},
        {"stop: unreachable", attempt.unreachable || stops_itself},
        {"stop: surplus canary", attempt.canary && attempt.index >= group.count()},
        {"stop: rollback", attempt.rolled_back},
        {"stop: duplicate", has_duplicate},
        {"stop: gang resized", !group.gang().empty() && intent.stop.granted_after(attempt.first_version)},
        {"stop: gang", !group.gang().empty() && gang_is_incomplete(attempt)},
    });
}

void Ledger::signal(Attempt& attempt, Process& process) {
    note(fmt::format("  {} signals {}", describe(attempt), process.task));
    process.told_to_stop = true;
    check("no stop without a cause", has_cause_to_stop(attempt),
          describe(attempt) + ": " + attempt.alloc->desired_description());
}

void Ledger::exit(const Attempt& attempt, Process& process, std::optional<int> code) {
    note(fmt::format("  {} {} exits with {}", describe(attempt), process.task, code.value_or(-1)));
    process.running = false;
    process.ended_at = world_.unix_now();
    process.exit_code = code;
}

void Ledger::end(const Attempt& attempt, bool cut_short) {
    check("no process outlives its allocation", !attempt.runs(), describe(attempt));
    if (attempt.processes.empty() || !model::find_task(attempt.group(), "poststop") || cut_short) return;
    const auto& last = attempt.processes.back();
    check("poststop tasks run",
          last.task == "poststop" && (!last.told_to_stop || attempt.stop_allowed || attempt.node_failed),
          describe(attempt));
}

}  // namespace drover::server::sim::generated
