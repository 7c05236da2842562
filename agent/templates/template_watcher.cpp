// SPDX-License-Identifier: Apache-2.0
#include "agent/templates/template_watcher.h"

#include <algorithm>

#include <fmt/format.h>

#include "agent/templates/limits.h"
#include "base/backoff.h"
#include "base/strings.h"

namespace drover::agent {
namespace {

constexpr int64_t kReportAfterNs = 3 * kSecond;  // delay before missing data is reported
constexpr int64_t kDiskFullRetryNs = 5 * kSecond;
constexpr size_t kNamesReported = 3;
// How long a starting task waits for fresh data when its rendered files already exist. Without the wait, data
// that arrived just after the start would restart the task again.
constexpr int64_t kRefreshWaitNs = 10 * kSecond;

bool reads_vault(const templates::Dependency& question) {
    using Kind = templates::Dependency::Kind;
    return question.kind == Kind::VaultSecret || question.kind == Kind::VaultSecrets ||
           question.kind == Kind::VaultCertificate;
}

const TemplateRetries& retries_for(const templates::Dependency& question, const SourceRetries& all) {
    using Kind = templates::Dependency::Kind;
    if (reads_vault(question)) return all.vault;
    return question.kind >= Kind::ConsulKey && question.kind <= Kind::ConsulCaLeaf ? all.consul : all.nomad;
}

void earlier(std::optional<int64_t>& at, const std::optional<int64_t>& other) {
    if (other && (!at || *other < *at)) at = other;
}

}  // namespace

TemplateWatcher::TemplateWatcher(std::vector<TemplateRules> rules, SourceRetries retries)
    : retries_(retries) {
    for (auto& state : rules) templates_.push_back({.rules = std::move(state)});
}

std::vector<WatchAction> TemplateWatcher::step(const WatchInput& input, Tick tick) {
    tick_ = tick;
    actions_.clear();
    if (!failed_) {
        std::visit([this](const auto& event) { on(event); }, input);
        if (!failed_) check_ready();
        // Apply change_mode only when no render is in progress, so that several changes cause a single
        // restart.
        if (!failed_ && act_at_ && *act_at_ <= tick_.now_ns && !rendering()) act();
        if (!failed_) arm();
    }
    return std::move(actions_);
}

void TemplateWatcher::on(const watch_event::Begin& event) {
    changed_.clear();  // a starting task reads the current files anyway
    act_at_.reset();
    ready_ = false;
    report_at_ = tick_.now_ns + kReportAfterNs;
    last_report_.clear();
    refresh_until_ = tick_.now_ns + kRefreshWaitNs;
    const bool render_all = !begun_ || event.force || event.new_environment;
    begun_ = true;
    for (size_t i = 0; i < templates_.size(); ++i) {
        auto& state = templates_[i];
        state.written = !event.force && (state.written || event.written.contains(i));
        if ((render_all || state.due_at) && !(state.rules.once && state.written)) render(i);
    }
}

void TemplateWatcher::check_ready() {
    if (refresh_until_ && *refresh_until_ <= tick_.now_ns) refresh_until_.reset();
    if (!begun_ || ready_ || !all_written()) return;
    if (refresh_until_ &&
        std::ranges::any_of(templates_, [this](const TemplateState& state) { return refreshing(state); }))
        return;
    ready_ = true;
    report_at_.reset();
    refresh_until_.reset();
    actions_.emplace_back(watch_action::Ready{});
}

bool TemplateWatcher::refreshing(const TemplateState& state) const {
    const auto unanswered = [this](const auto& question) { return followed_.at(question).sequence == 0; };
    return state.rendering || (!state.missing.empty() && std::ranges::any_of(state.dependencies, unanswered));
}

void TemplateWatcher::render(size_t which) {
    auto& state = templates_[which];
    state.due_at.reset();
    state.changed_at.reset();
    if (state.rendering) {
        state.again = true;
        return;
    }
    state.rendering = true;
    state.again = false;
    state.began_sequence = sequence_;
    state.began_at = tick_.now_ns;
    actions_.emplace_back(watch_action::Render{which});
}

void TemplateWatcher::on(const watch_event::Rendered& event) {
    auto& state = templates_[event.which];
    state.rendering = false;
    if (!event.error.empty() && !event.disk_full) return fail(event.error);
    if (!std::exchange(state.disk_full, event.disk_full) && event.disk_full)
        actions_.emplace_back(
            watch_action::EmitEvent{"Keeping the existing file until there is space: " + event.error});
    if (event.disk_full) state.due_at = tick_.now_ns + kDiskFullRetryNs;
    state.dependencies = event.dependencies;
    state.missing = event.missing;
    state.written |= event.missing.empty();
    if (state.rules.once && state.written) state.dependencies.clear();
    follow();
    if (failed_) return;
    const auto denied = [this](const auto& question) { return followed_.at(question).denied; };
    if (state.written && std::ranges::any_of(state.dependencies, denied))
        report_missing();  // report the denied access, but keep the existing file
    // Render again if a dependency shared with another template arrived during this render, unless a render
    // is already scheduled.
    if (!state.due_at)
        for (const auto& question : state.dependencies)
            state.again |= followed_[question].sequence > state.began_sequence;
    if (event.changed && (ready_ || running_)) note_change(event.which);
    if (state.again && !(state.rules.once && state.written)) render(event.which);
}

void TemplateWatcher::fail(const std::string& why) {
    failed_ = true;
    actions_.emplace_back(watch_action::Fail{why});
}

void TemplateWatcher::check_limits(size_t dependencies) {
    size_t bytes = 0;
    for (const auto& [question, source] : followed_) bytes += source.bytes;
    if (const auto within = check_template_dependencies(dependencies, bytes); !within)
        fail(within.error().message());
}

// Starts and stops watches to match the dependencies of all templates.
void TemplateWatcher::follow() {
    std::set<templates::Dependency> wanted;
    for (const auto& state : templates_) wanted.insert(state.dependencies.begin(), state.dependencies.end());
    check_limits(wanted.size());
    if (failed_) return;
    for (auto at = followed_.begin(); at != followed_.end();) {
        if (wanted.contains(at->first)) {
            ++at;
            continue;
        }
        actions_.emplace_back(watch_action::Forget{at->first});
        at = followed_.erase(at);
    }
    for (const auto& question : wanted)
        if (followed_.emplace(question, Source{}).second)
            actions_.emplace_back(watch_action::Follow{question});
}

void TemplateWatcher::on(const watch_event::Fetched& event) {
    const auto source = followed_.find(event.question);
    if (source == followed_.end()) return;
    if (source->second.denied && event.denial.empty())
        last_report_.clear();  // the next denial is reported again
    source->second = {.sequence = ++sequence_,
                      .error = event.denial,
                      .bytes = event.bytes,
                      .denied = !event.denial.empty()};
    check_limits(followed_.size());
    if (failed_) return;
    for (size_t i = 0; i < templates_.size(); ++i) {
        auto& state = templates_[i];
        if (!state.dependencies.contains(event.question)) continue;
        if (!ready_ && !running_) {  // the task is waiting to start, so render at once
            render(i);
            continue;
        }
        if (!state.changed_at) state.changed_at = tick_.now_ns;
        const int64_t rested =
            std::min(tick_.now_ns + state.rules.wait_min_ns, *state.changed_at + state.rules.wait_max_ns);
        state.due_at = std::max(rested, state.began_at + state.rules.pause_ns);
        if (*state.due_at <= tick_.now_ns) render(i);
    }
}

void TemplateWatcher::on(const watch_event::FetchFailed& event) {
    const auto found = followed_.find(event.question);
    if (found == followed_.end()) return;
    auto& source = found->second;
    source.error = event.error;
    ++source.attempts;
    // Fail the task only if a template that needs this dependency has never been written. Otherwise retry
    // indefinitely, so that the task survives an outage of any length.
    const bool needed = std::any_of(templates_.begin(), templates_.end(), [&](const TemplateState& state) {
        return !state.written && state.dependencies.contains(event.question);
    });
    const auto& retries = retries_for(event.question, retries_);
    const bool last =
        event.retry == Retry::No || (retries.attempts > 0 && source.attempts >= retries.attempts);
    if (needed && last) return fail(event.error);
    const int64_t delay = backoff_delay(retries.backoff_ns, retries.backoff_max_ns, source.attempts - 1);
    source.retry_at = tick_.now_ns + with_jitter(delay, tick_.random);
}

void TemplateWatcher::on(const watch_event::Running& event) {
    const bool started = !std::exchange(running_, true) && !event.recovered;
    report_at_.reset();
    for (size_t i = 0; i < templates_.size(); ++i)
        if (started && templates_[i].rules.script_at_first) actions_.emplace_back(watch_action::RunScript{i});
    changed_.insert(event.pending.begin(), event.pending.end());
    for (const auto which : std::exchange(changed_, {})) note_change(which);
}

// Fetches all Vault secrets again, so that no file mixes secrets from the old and the new token, and a
// restarting task waits for the new secrets.
void TemplateWatcher::on(const watch_event::VaultTokenReplaced&) {
    for (auto& [question, source] : followed_) {
        if (!reads_vault(question)) continue;
        source = {};
        actions_.emplace_back(watch_action::Forget{question});
        actions_.emplace_back(watch_action::Follow{question});
    }
    for (size_t i = 0; i < templates_.size(); ++i)
        if (std::ranges::any_of(templates_[i].dependencies, reads_vault)) render(i);
}

void TemplateWatcher::on(const watch_event::Ended&) {
    running_ = false;
    act_at_.reset();
}

void TemplateWatcher::note_change(size_t which) {
    if (templates_[which].rules.change == TemplateChange::Noop) return;
    changed_.insert(which);
    if (!running_ || act_at_) return;
    int64_t splay = 0;
    for (const auto changed : changed_) splay = std::max(splay, templates_[changed].rules.splay_ns);
    act_at_ =
        tick_.now_ns + (splay > 0 ? static_cast<int64_t>(tick_.random % static_cast<uint64_t>(splay)) : 0);
}

// Applies change_mode for all changed templates. A restart supersedes signals and scripts.
void TemplateWatcher::act() {
    act_at_.reset();
    const auto changed = std::exchange(changed_, {});
    const bool restart = std::any_of(changed.begin(), changed.end(), [&](size_t which) {
        return templates_[which].rules.change == TemplateChange::Restart;
    });
    if (restart) {
        actions_.emplace_back(watch_action::Restart{});
        return;
    }
    std::set<std::string> signals;
    for (const auto which : changed) {
        const auto& rules = templates_[which].rules;
        if (rules.change == TemplateChange::Script) actions_.emplace_back(watch_action::RunScript{which});
        if (rules.change == TemplateChange::Signal && signals.insert(rules.signal).second)
            actions_.emplace_back(watch_action::Signal{rules.signal});
    }
}

void TemplateWatcher::on(const watch_event::TimerFired&) {
    const auto passed = [&](const std::optional<int64_t>& at) { return at && *at <= tick_.now_ns; };
    for (size_t i = 0; i < templates_.size(); ++i)
        if (passed(templates_[i].due_at)) render(i);
    for (auto& [question, source] : followed_) {
        if (!passed(source.retry_at)) continue;
        source.retry_at.reset();
        actions_.emplace_back(watch_action::Follow{question});
    }
    if (!passed(report_at_)) return;
    report_at_ = tick_.now_ns + kReportAfterNs;  // check again later, when other data may be missing
    report_missing();
}

void TemplateWatcher::report_missing() {
    std::set<std::string> names;
    for (const auto& state : templates_) names.insert(state.missing.begin(), state.missing.end());
    if (names.empty()) return;
    std::vector<std::string> shown(names.begin(), names.end());
    auto text =
        "Missing: " +
        join({shown.begin(), shown.begin() + static_cast<int64_t>(std::min(shown.size(), kNamesReported))},
             ", ");
    if (shown.size() > kNamesReported) text += fmt::format(", and {} more", shown.size() - kNamesReported);
    for (const auto& [question, source] : followed_)
        if (!source.error.empty()) {
            text += fmt::format(" ({})", source.error);
            break;
        }
    if (std::exchange(last_report_, text) != text) actions_.emplace_back(watch_action::EmitEvent{text});
}

void TemplateWatcher::arm() {
    std::optional<int64_t> at;
    for (const auto& state : templates_) earlier(at, state.due_at);
    for (const auto& [question, source] : followed_) earlier(at, source.retry_at);
    if (!rendering()) earlier(at, act_at_);
    earlier(at, report_at_);
    earlier(at, refresh_until_);
    if (at) actions_.emplace_back(watch_action::ArmTimer{*at});
}

bool TemplateWatcher::rendering() const {
    return std::any_of(templates_.begin(), templates_.end(),
                       [](const TemplateState& state) { return state.rendering; });
}

bool TemplateWatcher::all_written() const {
    return std::all_of(templates_.begin(), templates_.end(),
                       [](const TemplateState& state) { return state.written; });
}

}  // namespace drover::agent
