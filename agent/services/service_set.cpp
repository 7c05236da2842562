// SPDX-License-Identifier: Apache-2.0
#include "agent/services/service_set.h"

#include <set>

#include "agent/services/script.h"
#include "base/clock.h"
#include "base/log.h"
#include "drover/exec.h"
#include "ports/exec_session.h"

namespace drover::agent {
namespace {

// Returns the status name that the HTTP API uses.
const char* shown_status(const CheckResult& result) {
    if (result.time_ns == 0) return "pending";
    return result.status == CheckStatus::Passing   ? "success"
           : result.status == CheckStatus::Warning ? "warning"
                                                   : "failure";
}

// Whether the check counts as healthy for a deployment.
bool is_healthy(const CheckResult& result, const std::string& on_update) {
    if (result.time_ns == 0 || on_update == "ignore") return false;
    return result.status <= (on_update == "ignore_warnings" ? CheckStatus::Warning : CheckStatus::Passing);
}

}  // namespace

ServiceSet::ServiceSet(Strand strand, NodeServices& services, ServiceOwner owner)
    : strand_(std::move(strand)), services_(services), owner_(std::move(owner)) {}

ServiceSet::~ServiceSet() = default;

void ServiceSet::begin(std::vector<ResolvedService> desired, Since since) {
    if (runner_) return;
    CheckRunner::Hooks hooks;
    hooks.run_script = [weak = weak_from_this()](const Check& check, const auto& done) {
        if (const auto self = weak.lock()) self->run_script(check.id, done);
    };
    hooks.ran = [weak = weak_from_this()](const CheckResult& result, bool changed) {
        if (const auto self = weak.lock()) self->ran(result, changed);
    };
    runner_ = std::make_unique<CheckRunner>(strand_, std::move(hooks));
    put(std::move(desired), since);
}

void ServiceSet::change(std::vector<ResolvedService> desired) {
    if (!runner_) return;
    std::set<std::string> services, checks;
    for (const auto& resolved : desired) {
        services.insert(resolved.row.id());
        for (const auto& check : resolved.checks) checks.insert(check.run.id);
    }
    for (const auto& [id, entry] : entries_)
        if (!services.contains(id)) services_.catalog(entry.resolved).remove(id);
    std::erase_if(entries_, [&](const auto& entry) { return !services.contains(entry.first); });
    for (const auto& [id, check] : checks_)
        if (!checks.contains(id)) services_.results.remove(owner_.alloc_id, id);
    std::erase_if(checks_, [&](const auto& check) { return !checks.contains(check.first); });
    put(std::move(desired), Since::Before);
}

void ServiceSet::end() {
    if (!runner_) return;
    change({});
    runner_.reset();
}

void ServiceSet::confirm(const std::function<void()>& done) {
    if (entries_.empty()) return done();
    const auto left = std::make_shared<size_t>(entries_.size());
    const auto confirmed = callback_on(strand_, weak_from_this(), [left, done](ServiceSet&) {
        if (--*left == 0) done();
    });
    for (const auto& [id, entry] : entries_) services_.catalog(entry.resolved).confirm(id, confirmed);
}

void ServiceSet::tasks_started() {
    if (!runner_) return;
    for (auto& [id, check] : checks_) check.watch = {check.definition.spec, mono_now()};
    runner_->restart_failing();
}

// Adds or updates the desired services and their checks. Unchanged checks keep their state.
void ServiceSet::put(std::vector<ResolvedService> desired, Since since) {
    std::vector<Check> runs;
    for (auto& resolved : desired) {
        auto& catalog = services_.catalog(resolved);
        auto& entry = entries_[resolved.row.id()];
        if (!entry.resolved.row.id().empty() && &services_.catalog(entry.resolved) != &catalog)
            services_.catalog(entry.resolved).remove(resolved.row.id());  // the provider or cluster changed
        if (since == Since::Before && entry.resolved.row.id().empty()) entry.hold = catalog.hold();
        for (auto& check : resolved.checks) {
            const auto before = checks_.find(check.run.id);
            const bool known = before != checks_.end();
            if (known) check.run.initial_status = before->second.definition.run.initial_status;
            const bool same = known && before->second.definition.run == check.run;
            if (!same && (known || since == Since::Before)) check.run.initial_status.reset();
            if (!catalog.runs(check.run)) runs.push_back(check.run);
            if (same) {
                before->second.definition = check;
                continue;
            }
            KnownCheck fresh{.service = resolved.row.id(),
                             .definition = check,
                             .result = {},
                             .watch = {check.spec, mono_now()}};
            fresh.result.id = check.run.id;
            store_result(fresh);
            checks_.insert_or_assign(check.run.id, std::move(fresh));
        }
        entry.resolved = std::move(resolved);
    }
    runner_->set(runs);
    for (auto& [id, entry] : entries_) publish(entry);
}

void ServiceSet::run_script(const std::string& id, const std::function<void(Result<ScriptResult>)>& done) {
    const auto found = checks_.find(id);
    if (found == checks_.end()) return;
    const auto& spec = found->second.definition.spec;
    sdk::ExecRequest request;
    request.command.push_back(spec.command());
    request.command.insert(request.command.end(), spec.args().begin(), spec.args().end());
    auto session = owner_.exec(spec.task_name(), request);
    if (!session) return done(std::move(session).error());
    const auto script = std::make_shared<Script>(strand_, std::move(*session));
    found->second.script = script;
    script->close_stdin();
    script->start(spec.timeout(), [done, &output = script->output()](const Result<int>& code) {
        if (!code) return done(code.error());
        done(ScriptResult{*code, output});
    });
}

void ServiceSet::ran(const CheckResult& result, bool changed) {
    const auto found = checks_.find(result.id);
    if (found == checks_.end()) return;
    auto& check = found->second;
    const bool is_new_status = check.result.time_ns == 0 || check.result.status != result.status;
    const bool began_failing = is_new_status && result.status == CheckStatus::Critical;
    check.result = result;
    if (owner_.redact) check.result.output = owner_.redact(result.output);
    const bool was_healthy = check.healthy_since_ns != 0;
    const bool healthy = is_healthy(result, check.definition.spec.on_update());
    if (healthy != was_healthy) check.healthy_since_ns = healthy ? result.time_ns : 0;
    store_result(check);
    auto& entry = entries_.at(check.service);
    // The output of a script and the body of a response are the task's own data, which stays out of the log.
    if (began_failing)
        log::info("client.checks", "a check is failing",
                  {{"alloc_id", entry.resolved.row.alloc_id()},
                   {"check", check.definition.spec.name()},
                   {"cause", result.status_code != 0 ? fmt::format("status {}", result.status_code)
                             : check.definition.spec.type() == "script" ? "the script failed"
                                                                        : check.result.output}});
    if (changed) publish(entry);
    const bool restart = check.watch.due(result.status, mono_now());
    const std::string why = fmt::format("service {:?} is {}: {}", entry.resolved.row.service_name(),
                                        check_status_text(result.status), check.result.output);
    // These callbacks come last, because either may call end(), which invalidates `check` and `entry`.
    if (is_new_status || healthy != was_healthy) owner_.health_changed();
    if (restart) owner_.restart(why);
}

// Registers the service, but only once every check that the agent runs has a status. Until then, the catalog
// keeps the previous registration and its last known health.
void ServiceSet::publish(Entry& entry) {
    auto& catalog = services_.catalog(entry.resolved);
    auto resolved = std::make_shared<ResolvedService>(entry.resolved);
    for (const auto& definition : resolved->checks) {
        const auto& check = checks_.at(definition.run.id);
        const auto& initial = check.definition.run.initial_status;
        if (check.result.time_ns == 0 && !initial && !catalog.runs(definition.run)) return;
        const auto status =
            check.result.time_ns == 0 ? initial.value_or(CheckStatus::Critical) : check.result.status;
        auto& state = *resolved->row.add_checks();
        state.set_name(definition.spec.name());
        state.set_status(std::string(check_status_text(status)));
        if (status != CheckStatus::Passing) state.set_output(check.result.output);
    }
    resolved->on_rejected = callback_on(
        strand_, weak_from_this(), [id = resolved->row.id()](ServiceSet& self, const std::string& reason) {
            self.rejected(id, reason);
        });
    catalog.put(std::move(resolved),
                callback_on(strand_, weak_from_this(),
                            [](ServiceSet& self, const CheckResult& result) { self.ran(result, false); }));
    entry.hold.reset();
}

// Shows the catalog's reason in a task event, and as the output of the checks that cannot begin.
void ServiceSet::rejected(const std::string& id, const std::string& reason) {
    const auto entry = entries_.find(id);
    if (entry == entries_.end()) return;
    auto message =
        fmt::format("cannot register service {:?}: {}", entry->second.resolved.row.service_name(), reason);
    if (owner_.redact) message = owner_.redact(message);
    for (auto& [check_id, check] : checks_) {
        if (check.service != id || check.result.time_ns != 0) continue;
        check.result.output = message;
        store_result(check);
    }
    if (owner_.report) owner_.report(message);
}

void ServiceSet::store_result(const KnownCheck& check) const {
    const auto& spec = check.definition.spec;
    CheckReport out;
    out.healthy_since_ns = check.healthy_since_ns;
    out.answered = check.result.time_ns != 0 && spec.on_update() != "ignore";
    out.passing_only = entries_.at(check.service).resolved.row.passing_only();
    auto& shown = out.status;
    shown.set_id(check.result.id);
    shown.set_check(spec.name());
    shown.set_group(owner_.alloc_name);
    shown.set_mode(spec.on_update() == "ignore" ? "readiness" : "healthiness");
    shown.set_service(check.definition.service);
    shown.set_task(spec.task_name());
    shown.set_status(shown_status(check.result));
    shown.set_status_code(check.result.status_code);
    shown.set_timestamp((check.result.time_ns != 0 ? check.result.time_ns : unix_now()) / kSecond);
    shown.set_output(check.result.output);
    services_.results.set(owner_.alloc_id, std::move(out));
}

}  // namespace drover::agent
