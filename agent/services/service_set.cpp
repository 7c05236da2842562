// SPDX-License-Identifier: Apache-2.0
#include "agent/services/service_set.h"

#include <set>

#include "agent/services/script_run.h"
#include "base/clock.h"
#include "drover/exec.h"
#include "ports/exec_session.h"

namespace drover::agent {
namespace {

// The words of the API.
const char* shown_status(const CheckResult& result) {
    if (result.time_ns == 0) return "pending";
    return result.status == CheckStatus::Passing   ? "success"
           : result.status == CheckStatus::Warning ? "warning"
                                                   : "failure";
}

// What deployments wait for.
bool is_healthy(const CheckResult& result, const std::string& on_update) {
    if (result.time_ns == 0 || on_update == "ignore") return false;
    return result.status <= (on_update == "ignore_warnings" ? CheckStatus::Warning : CheckStatus::Passing);
}

}  // namespace

ServiceSet::ServiceSet(Strand strand, NodeServices& services, ServiceOwner owner)
    : strand_(std::move(strand)), services_(services), owner_(std::move(owner)) {}

ServiceSet::~ServiceSet() = default;

void ServiceSet::begin(std::vector<ResolvedService> offers, Since since) {
    if (runner_) return;
    CheckRunner::Hooks hooks;
    hooks.run_script = [weak = weak_from_this()](const Check& check, const auto& done) {
        if (const auto self = weak.lock()) self->run_script(check.id, done);
    };
    hooks.ran = [weak = weak_from_this()](const CheckResult& result, bool changed) {
        if (const auto self = weak.lock()) self->ran(result, changed);
    };
    runner_ = std::make_unique<CheckRunner>(strand_, std::move(hooks));
    put(std::move(offers), since);
}

void ServiceSet::change(std::vector<ResolvedService> offers) {
    if (!runner_) return;
    std::set<std::string> services, checks;
    for (const auto& offer : offers) {
        services.insert(offer.row.id());
        for (const auto& check : offer.checks) checks.insert(check.run.id);
    }
    for (const auto& [id, entry] : entries_)
        if (!services.contains(id)) services_.catalog(entry.offer).remove(id);
    std::erase_if(entries_, [&](const auto& entry) { return !services.contains(entry.first); });
    for (const auto& [id, check] : checks_)
        if (!checks.contains(id)) services_.results.remove(owner_.alloc_id, id);
    std::erase_if(checks_, [&](const auto& check) { return !checks.contains(check.first); });
    put(std::move(offers), Since::Before);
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
    for (const auto& [id, entry] : entries_) services_.catalog(entry.offer).confirm(id, confirmed);
}

void ServiceSet::tasks_started() {
    if (!runner_) return;
    for (auto& [id, check] : checks_) check.watch = {check.offered.spec, mono_now()};
    runner_->restart_failing();
}

// A check that is as before goes on with what it knows.
void ServiceSet::put(std::vector<ResolvedService> offers, Since since) {
    std::vector<Check> runs;
    for (auto& offer : offers) {
        auto& catalog = services_.catalog(offer);
        auto& entry = entries_[offer.row.id()];
        if (!entry.offer.row.id().empty() && &services_.catalog(entry.offer) != &catalog)
            services_.catalog(entry.offer).remove(offer.row.id());  // the job has moved it
        if (since == Since::Before && entry.offer.row.id().empty()) entry.hold = catalog.hold();
        for (auto& check : offer.checks) {
            const auto before = checks_.find(check.run.id);
            const bool known = before != checks_.end();
            if (known) check.run.initial_status = before->second.offered.run.initial_status;
            const bool same = known && before->second.offered.run == check.run;
            if (!same && (known || since == Since::Before)) check.run.initial_status.reset();
            if (!catalog.runs(check.run)) runs.push_back(check.run);
            if (same) {
                before->second.offered = check;
                continue;
            }
            KnownCheck fresh{
                .service = offer.row.id(), .offered = check, .result = {}, .watch = {check.spec, mono_now()}};
            fresh.result.id = check.run.id;
            keep(fresh);
            checks_.insert_or_assign(check.run.id, std::move(fresh));
        }
        entry.offer = std::move(offer);
    }
    runner_->set(runs);
    for (auto& [id, entry] : entries_) tell(entry);
}

void ServiceSet::run_script(const std::string& id, const std::function<void(Result<ScriptEnd>)>& done) {
    const auto found = checks_.find(id);
    if (found == checks_.end()) return;
    const auto& spec = found->second.offered.spec;
    sdk::ExecRequest request;
    request.command.push_back(spec.command());
    request.command.insert(request.command.end(), spec.args().begin(), spec.args().end());
    auto session = owner_.exec(spec.task_name(), request);
    if (!session) return done(std::move(session).error());
    found->second.script = follow_script(strand_, std::move(*session), spec.timeout(), done);
}

void ServiceSet::ran(const CheckResult& result, bool changed) {
    const auto found = checks_.find(result.id);
    if (found == checks_.end()) return;
    auto& check = found->second;
    check.result = result;
    if (owner_.redact) check.result.output = owner_.redact(result.output);
    const bool was_healthy = check.healthy_since_ns != 0;
    const bool healthy = is_healthy(result, check.offered.spec.on_update());
    if (healthy != was_healthy) check.healthy_since_ns = healthy ? result.time_ns : 0;
    keep(check);
    auto& entry = entries_.at(check.service);
    if (changed) tell(entry);
    const bool restart = check.watch.due(result.status, mono_now());
    const std::string why = fmt::format("service {:?} is {}: {}", entry.offer.row.service_name(),
                                        check_status_text(result.status), check.result.output);
    // Each of these may lead to end().
    if (healthy != was_healthy) owner_.health_changed();
    if (restart) owner_.restart(why);
}

// Not before all checks that are run here are known: until then what was told before is nearer to the truth.
void ServiceSet::tell(Entry& entry) {
    auto& catalog = services_.catalog(entry.offer);
    auto offer = std::make_shared<ResolvedService>(entry.offer);
    for (const auto& offered : offer->checks) {
        const auto& check = checks_.at(offered.run.id);
        const auto& initial = check.offered.run.initial_status;
        if (check.result.time_ns == 0 && !initial && !catalog.runs(offered.run)) return;
        const auto status =
            check.result.time_ns == 0 ? initial.value_or(CheckStatus::Critical) : check.result.status;
        auto& state = *offer->row.add_checks();
        state.set_name(offered.spec.name());
        state.set_status(std::string(check_status_text(status)));
        if (status != CheckStatus::Passing) state.set_output(check.result.output);
    }
    catalog.put(std::move(offer),
                callback_on(strand_, weak_from_this(),
                            [](ServiceSet& self, const CheckResult& result) { self.ran(result, false); }));
    entry.hold.reset();
}

void ServiceSet::keep(const KnownCheck& check) const {
    const auto& spec = check.offered.spec;
    ShownCheck out;
    out.healthy_since_ns = check.healthy_since_ns;
    auto& shown = out.status;
    shown.set_id(check.result.id);
    shown.set_check(spec.name());
    shown.set_group(owner_.alloc_name);
    shown.set_mode(spec.on_update() == "ignore" ? "readiness" : "healthiness");
    shown.set_service(check.offered.service);
    shown.set_task(spec.task_name());
    shown.set_status(shown_status(check.result));
    shown.set_status_code(check.result.status_code);
    shown.set_timestamp((check.result.time_ns != 0 ? check.result.time_ns : unix_now()) / kSecond);
    shown.set_output(check.result.output);
    services_.results.set(owner_.alloc_id, std::move(out));
}

}  // namespace drover::agent
