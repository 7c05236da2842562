// SPDX-License-Identifier: Apache-2.0
#include "agent/task/task_reaper.h"

#include <algorithm>

#include "base/backoff.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/strings.h"

namespace drover::agent {
namespace {

constexpr const char* kReaperLog = "client.task_reaper";
constexpr int64_t kListIntervalNs = 5 * kMinute;
constexpr int64_t kSweepIntervalNs = kSecond;
constexpr int64_t kReapRetryMaxNs = kMinute;
constexpr int64_t kOrphanReportDelayNs = 5 * kSecond;  // most are taken over or destroyed sooner
constexpr size_t kLeftoversMax = 10'000;
constexpr size_t kReapsAtOnce = 16;
constexpr int kReportedProblemsMax = 32;
constexpr size_t kReportedBytesMax = 256;

// Invalid UTF-8 would make the servers reject the heartbeat.
std::string reported_text(const std::string& text) {
    return valid_utf8(text.substr(0, kReportedBytesMax));
}

PluginProblem new_problem(PluginProblem::Kind kind, const std::string& driver, const TaskId& id) {
    PluginProblem problem;
    problem.set_kind(kind);
    problem.set_plugin(driver);
    problem.set_alloc_id(id.alloc_id);
    problem.set_task(id.task);
    problem.set_since(unix_now());
    return problem;
}

}  // namespace

TaskReaper::TaskReaper(boost::asio::io_context& io, DriverLookup driver, const std::string& state_dir)
    : strand_(boost::asio::make_strand(io)),
      driver_(std::move(driver)),
      store_(state_dir),
      sweep_timer_(strand_) {}

void TaskReaper::start(VerdictSource verdict) {
    auto stored = store_.load();
    const std::lock_guard lock(mutex_);
    verdict_ = std::move(verdict);
    for (auto& [task_id, problem] : stored) {
        const bool inherited = problem.kind() == PluginProblem::TASK_ORPHANED;
        leftovers_[task_id] = {
            .problem = std::move(problem), .inherited = inherited, .stored = true, .found_at_ns = mono_now()};
    }
    sweep_soon();
}

// ---- runners

void TaskReaper::track(const std::string& alloc_id, const std::string& task, const std::string& task_id,
                       std::optional<PluginProblem> problem) {
    const std::lock_guard lock(mutex_);
    const auto owner = owners_.try_emplace({alloc_id, task}).first;
    if (owner->second.task_id != task_id) {
        if (listings_ > 0) removed_.insert(owner->second.task_id);
        if (const auto found = leftovers_.find(task_id); found != leftovers_.end()) erase(found);
    }
    owner->second = {task_id, std::move(problem)};
    if (task_id.empty() && !owner->second.problem) owners_.erase(owner);
}

void TaskReaper::claim(Claim claim, Done<std::string> done) {
    on_strand([claim = std::move(claim), done = std::move(done)](TaskReaper& self) {
        Watch& watch = self.watched(claim.driver);
        if (watch.listed || (watch.failures > 0 && !claim.needs_list)) return done(self.take_orphan(claim));
        watch.claims.emplace_back(claim, done);
        if (!watch.listing) self.list(claim.driver);
    })();
}

std::string TaskReaper::take_orphan(const Claim& claim) {
    const std::lock_guard lock(mutex_);
    for (auto next = leftovers_.lower_bound(claim.alloc_id);
         next != leftovers_.end() && next->first.starts_with(claim.alloc_id); ++next) {
        const auto& [task_id, task] = *next;
        if (task.abandoned() || task.problem.task() != claim.task || task.problem.plugin() != claim.driver)
            continue;
        std::string taken = task_id;
        log::info(kReaperLog, "taking over an orphaned task", {{"task_id", taken}});
        erase(next);
        return taken;
    }
    return "";
}

void TaskReaper::abandon(const std::string& driver, const std::string& task_id, const std::string& error) {
    const auto id = parse_task_id(task_id);
    std::unique_lock lock(mutex_);
    if (!id || leftovers_.size() >= kLeftoversMax)
        return log::error(kReaperLog, "cannot keep track of a task that was not removed; remove it by hand",
                          {{"task_id", task_id}, {"error", error}});
    lock.unlock();
    Leftover task{.problem = new_problem(PluginProblem::TASK_NOT_REMOVED, driver, *id),
                  .due_at_ns = mono_now() + kSweepIntervalNs};
    task.problem.set_error(reported_text(error));
    save(task_id, task);
    lock.lock();
    leftovers_[task_id] = std::move(task);
    sweep_soon();
}

// ---- listing

void TaskReaper::watch(const std::string& driver) {
    on_strand([driver](TaskReaper& self) { self.watched(driver); })();
}

TaskReaper::Watch& TaskReaper::watched(const std::string& driver) {
    Watch& watch = watches_.try_emplace(driver, strand_).first->second;
    if (watch.connections) return watch;
    if (const auto found = driver_(driver))
        watch.connections =
            (*found)->on_connected(on_strand([driver](TaskReaper& self, uint64_t) { self.list(driver); }));
    return watch;
}

void TaskReaper::list(const std::string& driver) {
    Watch& watch = watches_.at(driver);
    watch.list_again = watch.listing;
    if (std::exchange(watch.listing, true)) return;
    {
        const std::lock_guard lock(mutex_);
        ++listings_;
    }
    auto done = on_strand([driver](TaskReaper& self, const TaskIds& ids) { self.listed(driver, ids); });
    if (const auto found = driver_(driver))
        (*found)->list_tasks(done);
    else
        done(TaskIds(found.error()));
}

void TaskReaper::listed(const std::string& driver, const TaskIds& ids) {
    Watch& watch = watches_.at(driver);
    watch.listing = false;
    const bool installed = driver_(driver).has_value();
    const bool answered = ids || ids.error().code() == Code::Unimplemented;
    {
        const std::lock_guard lock(mutex_);
        if (ids) update_orphans(driver, *ids, cluster_changed_ && !watch.listed);
        if (!ids && (answered || !installed)) update_orphans(driver, {}, false);
        if (--listings_ == 0) removed_.clear();
    }
    watch.listed |= answered;
    watch.failures = answered ? 0 : watch.failures + 1;
    if (watch.failures == 1 && installed && !plugin_down(ids.error()))
        log::warn(kReaperLog, "cannot list a driver's tasks",
                  {{"driver", driver}, {"error", ids.error().message()}});
    for (const auto& [claim, done] : std::exchange(watch.claims, {})) {
        if (!answered && claim.needs_list)
            done(ids.error());
        else
            done(take_orphan(claim));
    }
    if (watch.list_again) return list(driver);
    watch.timer.expires_after(std::chrono::nanoseconds(
        answered ? kListIntervalNs : backoff_delay(kSweepIntervalNs, kListIntervalNs, watch.failures)));
    watch.timer.async_wait([weak = weak_from_this(), driver](const boost::system::error_code& cancelled) {
        if (const auto self = weak.lock(); self && !cancelled) self->list(driver);
    });
}

void TaskReaper::update_orphans(const std::string& driver, const std::vector<std::string>& ids,
                                bool inherited) {
    const std::set<std::string_view> present(ids.begin(), ids.end());
    for (auto next = leftovers_.begin(); next != leftovers_.end();) {
        const auto& [task_id, task] = *next;
        const bool gone = !task.abandoned() && task.problem.plugin() == driver && !present.contains(task_id);
        next = gone ? erase(next) : std::next(next);
    }
    for (const auto& task_id : ids) {
        const auto id = parse_task_id(task_id);
        if (!id || removed_.contains(task_id) || leftovers_.size() >= kLeftoversMax) continue;
        const auto owner = owners_.find({id->alloc_id, id->task});
        if (owner != owners_.end() && owner->second.task_id == task_id) continue;
        leftovers_.try_emplace(task_id,
                               Leftover{.problem = new_problem(PluginProblem::TASK_ORPHANED, driver, *id),
                                        .inherited = inherited,
                                        .found_at_ns = mono_now()});
    }
    sweep_soon();
}

void TaskReaper::cluster_changed() {
    const std::lock_guard lock(mutex_);
    cluster_changed_ = true;
    for (auto& [task_id, task] : leftovers_) task.inherited = !task.abandoned();
    sweep_soon();
}

// ---- destroying

void TaskReaper::sweep_soon() {
    if (!leftovers_.empty()) on_strand([](TaskReaper& self) { self.sweep(); })();
}

bool TaskReaper::is_unwanted(const Leftover& task, Verdict verdict) const {
    if (task.abandoned() || verdict == Verdict::Ended) return true;
    if (verdict == Verdict::Unlisted) return !task.inherited;
    if (verdict == Verdict::Unknown) return false;
    // The runner has another copy. Without one, it may still claim this.
    const auto owner = owners_.find({task.problem.alloc_id(), task.problem.task()});
    return owner != owners_.end() && !owner->second.task_id.empty();
}

void TaskReaper::sweep() {
    std::unique_lock lock(mutex_);
    const VerdictSource verdict = verdict_;
    if (!verdict || leftovers_.empty()) return;
    std::map<std::string, Verdict> verdicts;
    for (const auto& [task_id, task] : leftovers_) verdicts[task.problem.alloc_id()] = Verdict::Unknown;
    lock.unlock();
    for (auto& [alloc_id, one] : verdicts) one = verdict(alloc_id);
    std::vector<std::pair<std::string, std::string>> due;
    size_t saves = 0;
    lock.lock();
    for (auto next = leftovers_.begin(); next != leftovers_.end();) {
        auto& [task_id, task] = *next;
        if (task.stored && !store_.contains(task_id)) {  // an operator has deleted the file
            task.stored = task.inherited = false;
            if (task.abandoned()) {
                log::warn(kReaperLog, "giving up on a task whose record was deleted", {{"task_id", task_id}});
                next = erase(next);
                continue;
            }
        }
        ++next;
        if (task.destroying || mono_now() < task.due_at_ns) continue;
        if (!task.stored && (task.inherited || task.abandoned()) && saves++ < kReapsAtOnce)
            save(task_id, task);
        if (destroys_ >= kReapsAtOnce || !is_unwanted(task, verdicts[task.problem.alloc_id()])) continue;
        task.destroying = true;
        ++destroys_;
        due.emplace_back(task.problem.plugin(), task_id);
    }
    lock.unlock();
    for (const auto& [driver, task_id] : due) destroy(driver, task_id);
    sweep_timer_.expires_after(std::chrono::nanoseconds(kSweepIntervalNs));
    sweep_timer_.async_wait([weak = weak_from_this()](const boost::system::error_code& cancelled) {
        if (const auto self = weak.lock(); self && !cancelled) self->sweep();
    });
}

void TaskReaper::destroy(const std::string& driver, const std::string& task_id) {
    auto done =
        on_strand([task_id](TaskReaper& self, const Status& status) { self.destroyed(task_id, status); });
    if (const auto found = driver_(driver))
        (*found)->destroy_task(task_id, Driver::Destroy::Force, done);
    else
        done(Status(Error(Code::Unavailable, found.error().message())));
}

void TaskReaper::destroyed(const std::string& task_id, const Status& status) {
    const std::lock_guard lock(mutex_);
    --destroys_;
    const auto found = leftovers_.find(task_id);
    if (found == leftovers_.end()) return;
    Leftover& task = found->second;
    if (status || (task_unknown(status.error()) && status.error().retry() == Retry::No)) {
        log::warn(kReaperLog, task.abandoned() ? "removed an abandoned task" : "removed an orphaned task",
                  {{"task_id", task_id}});
        erase(found);
        return;
    }
    task.destroying = false;
    task.due_at_ns = mono_now() + backoff_delay(kSweepIntervalNs, kReapRetryMaxNs, task.retries);
    if (task.retries++ == 0)
        log::warn(kReaperLog, "cannot remove a task yet",
                  {{"task_id", task_id}, {"error", status.error().message()}});
    // An abandoned task keeps its first error: its secrets, which a later one may contain, are no longer
    // known.
    if (!task.abandoned()) task.problem.set_error(reported_text(status.error().message()));
}

void TaskReaper::save(const std::string& task_id, Leftover& task) {
    const Status saved = store_.put(task_id, task.problem);
    task.stored = saved.has_value();
    if (saved) return;
    task.due_at_ns = mono_now() + kReapRetryMaxNs;
    log::error(kReaperLog, "cannot record a leftover task",
               {{"task_id", task_id}, {"error", saved.error().message()}});
}

TaskReaper::Leftovers::iterator TaskReaper::erase(Leftovers::iterator task) {
    if (task->second.stored) store_.erase(task->first);
    if (listings_ > 0) removed_.insert(task->first);
    return leftovers_.erase(task);
}

// ---- reading

std::vector<std::string> TaskReaper::abandoned() const {
    const std::lock_guard lock(mutex_);
    std::vector<std::string> ids;
    for (const auto& [task_id, task] : leftovers_)
        if (task.abandoned()) ids.push_back(task_id);
    return ids;
}

std::set<std::string> TaskReaper::orphaned_allocs() const {
    const std::lock_guard lock(mutex_);
    std::set<std::string> ids;
    for (const auto& [task_id, task] : leftovers_)
        if (!task.abandoned()) ids.insert(task.problem.alloc_id());
    return ids;
}

void TaskReaper::report(model::NodeReport& report) const {
    int count = 0;
    const auto add = [&](const PluginProblem& problem) {
        if (++count > kReportedProblemsMax) return;
        PluginProblem& added = *report.add_plugin_problems() = problem;
        added.set_task(reported_text(problem.task()));
        added.set_error(reported_text(problem.error()));
    };
    const std::lock_guard lock(mutex_);
    for (const auto& [key, owner] : owners_)
        if (owner.problem) add(*owner.problem);
    for (const auto& [task_id, task] : leftovers_)
        if (task.abandoned() || task.retries > 0 || mono_now() - task.found_at_ns >= kOrphanReportDelayNs)
            add(task.problem);
}

}  // namespace drover::agent
