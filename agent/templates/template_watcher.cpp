// SPDX-License-Identifier: Apache-2.0
#include "agent/templates/template_watcher.h"

#include <algorithm>

#include <fmt/format.h>

#include "agent/templates/limits.h"
#include "base/strings.h"

namespace drover::agent {
namespace {

constexpr int64_t kTellAfterNs = 3 * kSecond;  // most data is there sooner
constexpr size_t kNamesTold = 3;
// A start that has its files waits this long for newer data, which would otherwise restart it again.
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
    for (auto& one : rules) all_.push_back({.rules = std::move(one)});
}

std::vector<WatchAction> TemplateWatcher::step(const WatchInput& input, Tick tick) {
    tick_ = tick;
    actions_.clear();
    if (!failed_) {
        std::visit([this](const auto& event) { on(event); }, input);
        if (!failed_) check_ready();
        // What is being rendered may have changed too.
        if (!failed_ && act_at_ && *act_at_ <= tick_.now_ns && !rendering()) act();
        if (!failed_) arm();
    }
    return std::move(actions_);
}

void TemplateWatcher::on(const watch_event::Begin& event) {
    changed_.clear();  // a new start finds the files as they are
    act_at_.reset();
    ready_ = false;
    tell_at_ = tick_.now_ns + kTellAfterNs;
    refresh_until_ = tick_.now_ns + kRefreshWaitNs;
    const bool render_all = !begun_ || event.force || event.new_environment;
    begun_ = true;
    for (size_t i = 0; i < all_.size(); ++i) {
        auto& one = all_[i];
        one.written = !event.force && (one.written || event.written.contains(i));
        if ((render_all || one.due_at) && !(one.rules.once && one.written)) render(i);
    }
}

void TemplateWatcher::check_ready() {
    if (refresh_until_ && *refresh_until_ <= tick_.now_ns) refresh_until_.reset();
    if (!begun_ || ready_ || !all_written()) return;
    if (refresh_until_ && std::ranges::any_of(all_, [this](const One& one) { return refreshing(one); }))
        return;
    ready_ = true;
    tell_at_.reset();
    refresh_until_.reset();
    actions_.emplace_back(watch_action::Ready{});
}

bool TemplateWatcher::refreshing(const One& one) const {
    const auto unanswered = [this](const auto& question) { return followed_.at(question).news == 0; };
    return one.rendering || (!one.missing.empty() && std::ranges::any_of(one.asked, unanswered));
}

void TemplateWatcher::render(size_t which) {
    auto& one = all_[which];
    one.due_at.reset();
    one.changed_at.reset();
    if (one.rendering) {
        one.again = true;
        return;
    }
    one.rendering = true;
    one.again = false;
    one.began = news_;
    one.began_at = tick_.now_ns;
    actions_.emplace_back(watch_action::Render{which});
}

void TemplateWatcher::on(const watch_event::Rendered& event) {
    auto& one = all_[event.which];
    one.rendering = false;
    if (!event.error.empty()) return fail(event.error);
    one.asked = event.asked;
    one.missing = event.missing;
    one.written |= event.missing.empty();
    if (one.rules.once && one.written) one.asked.clear();
    follow();
    if (failed_) return;
    const auto denied = [this](const auto& question) { return followed_.at(question).denied; };
    if (one.written && std::ranges::any_of(one.asked, denied)) tell_missing();  // the file stays as it is
    // Another template may have asked the same, and been answered meanwhile. What this one heard itself is
    // due in time.
    if (!one.due_at)
        for (const auto& question : one.asked) one.again |= followed_[question].news > one.began;
    if (event.changed && (ready_ || running_)) note_change(event.which);
    if (one.again && !(one.rules.once && one.written)) render(event.which);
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

// What any template asks for, and no more.
void TemplateWatcher::follow() {
    std::set<templates::Dependency> wanted;
    for (const auto& one : all_) wanted.insert(one.asked.begin(), one.asked.end());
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
    if (source->second.denied && event.denial.empty()) told_.clear();  // the next denial is reported again
    source->second = {
        .news = ++news_, .error = event.denial, .bytes = event.bytes, .denied = !event.denial.empty()};
    check_limits(followed_.size());
    if (failed_) return;
    for (size_t i = 0; i < all_.size(); ++i) {
        auto& one = all_[i];
        if (!one.asked.contains(event.question)) continue;
        if (!ready_ && !running_) {  // the task waits for it
            render(i);
            continue;
        }
        if (!one.changed_at) one.changed_at = tick_.now_ns;
        const int64_t rested =
            std::min(tick_.now_ns + one.rules.wait_min_ns, *one.changed_at + one.rules.wait_max_ns);
        one.due_at = std::max(rested, one.began_at + one.rules.pause_ns);
        if (*one.due_at <= tick_.now_ns) render(i);
    }
}

void TemplateWatcher::on(const watch_event::FetchFailed& event) {
    const auto found = followed_.find(event.question);
    if (found == followed_.end()) return;
    auto& source = found->second;
    source.error = event.error;
    ++source.attempts;
    // A task that has its files goes on with them, however long the source is away.
    const bool needed = std::any_of(all_.begin(), all_.end(), [&](const One& one) {
        return !one.written && one.asked.contains(event.question);
    });
    const auto& retries = retries_for(event.question, retries_);
    const bool last =
        event.retry == Retry::No || (retries.attempts > 0 && source.attempts >= retries.attempts);
    if (needed && last) return fail(event.error);
    const auto doublings = std::min<int64_t>(source.attempts - 1, 30);
    const bool capped = retries.backoff_ns > (retries.backoff_max_ns >> doublings);
    const int64_t delay = capped ? retries.backoff_max_ns : retries.backoff_ns << doublings;
    const auto jitter = tick_.random % static_cast<uint64_t>(std::max<int64_t>(delay / 4, 1));
    source.again_at = tick_.now_ns + delay - static_cast<int64_t>(jitter);
}

void TemplateWatcher::on(const watch_event::Running& event) {
    const bool started = !std::exchange(running_, true) && !event.recovered;
    tell_at_.reset();
    for (size_t i = 0; i < all_.size(); ++i)
        if (started && all_[i].rules.script_at_first) actions_.emplace_back(watch_action::RunScript{i});
    changed_.insert(event.pending.begin(), event.pending.end());
    for (const auto which : std::exchange(changed_, {})) note_change(which);
}

// Drops Vault's responses, so that no file mixes secrets of both tokens and a restart waits for the new ones.
void TemplateWatcher::on(const watch_event::VaultTokenReplaced&) {
    for (auto& [question, source] : followed_) {
        if (!reads_vault(question)) continue;
        source = {};
        actions_.emplace_back(watch_action::Forget{question});
        actions_.emplace_back(watch_action::Follow{question});
    }
    for (size_t i = 0; i < all_.size(); ++i)
        if (std::ranges::any_of(all_[i].asked, reads_vault)) render(i);
}

void TemplateWatcher::on(const watch_event::Ended&) {
    running_ = false;
    act_at_.reset();
}

void TemplateWatcher::note_change(size_t which) {
    if (all_[which].rules.change == TemplateChange::Noop) return;
    changed_.insert(which);
    if (!running_ || act_at_) return;
    int64_t splay = 0;
    for (const auto changed : changed_) splay = std::max(splay, all_[changed].rules.splay_ns);
    act_at_ =
        tick_.now_ns + (splay > 0 ? static_cast<int64_t>(tick_.random % static_cast<uint64_t>(splay)) : 0);
}

// One restart for all of them, and then no signal and no script besides.
void TemplateWatcher::act() {
    act_at_.reset();
    const auto changed = std::exchange(changed_, {});
    const bool restart = std::any_of(changed.begin(), changed.end(), [&](size_t which) {
        return all_[which].rules.change == TemplateChange::Restart;
    });
    if (restart) {
        actions_.emplace_back(watch_action::Restart{});
        return;
    }
    std::set<std::string> signals;
    for (const auto which : changed) {
        const auto& rules = all_[which].rules;
        if (rules.change == TemplateChange::Script) actions_.emplace_back(watch_action::RunScript{which});
        if (rules.change == TemplateChange::Signal && signals.insert(rules.signal).second)
            actions_.emplace_back(watch_action::Signal{rules.signal});
    }
}

void TemplateWatcher::on(const watch_event::TimerFired&) {
    const auto passed = [&](const std::optional<int64_t>& at) { return at && *at <= tick_.now_ns; };
    for (size_t i = 0; i < all_.size(); ++i)
        if (passed(all_[i].due_at)) render(i);
    for (auto& [question, source] : followed_) {
        if (!passed(source.again_at)) continue;
        source.again_at.reset();
        actions_.emplace_back(watch_action::Follow{question});
    }
    if (!passed(tell_at_)) return;
    tell_at_ = tick_.now_ns + kTellAfterNs;  // the set may change
    tell_missing();
}

void TemplateWatcher::tell_missing() {
    std::set<std::string> names;
    for (const auto& one : all_) names.insert(one.missing.begin(), one.missing.end());
    if (names.empty()) return;
    std::vector<std::string> shown(names.begin(), names.end());
    auto text =
        "Missing: " +
        join({shown.begin(), shown.begin() + static_cast<int64_t>(std::min(shown.size(), kNamesTold))}, ", ");
    if (shown.size() > kNamesTold) text += fmt::format(", and {} more", shown.size() - kNamesTold);
    for (const auto& [question, source] : followed_)
        if (!source.error.empty()) {
            text += fmt::format(" ({})", source.error);
            break;
        }
    if (std::exchange(told_, text) != text) actions_.emplace_back(watch_action::EmitEvent{text});
}

void TemplateWatcher::arm() {
    std::optional<int64_t> at;
    for (const auto& one : all_) earlier(at, one.due_at);
    for (const auto& [question, source] : followed_) earlier(at, source.again_at);
    if (!rendering()) earlier(at, act_at_);
    earlier(at, tell_at_);
    earlier(at, refresh_until_);
    if (at) actions_.emplace_back(watch_action::ArmTimer{*at});
}

bool TemplateWatcher::rendering() const {
    return std::any_of(all_.begin(), all_.end(), [](const One& one) { return one.rendering; });
}

bool TemplateWatcher::all_written() const {
    return std::all_of(all_.begin(), all_.end(), [](const One& one) { return one.written; });
}

}  // namespace drover::agent
