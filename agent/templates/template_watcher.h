// SPDX-License-Identifier: Apache-2.0
// A pure state machine for the templates of one task. It decides when to render, which dependencies to watch,
// when the task may start and how to apply change_mode. The templates hook performs its actions.
//
//   start:   Begin -> Render -> Rendered -> Follow -> Fetched -> Render ... nothing missing -> Ready
//   change:  Fetched -> wait -> Render -> Rendered (changed) -> splay -> Restart, Signal or RunScript
//
// Nothing is persisted. After an agent restart, Begin lists the existing files and Running the pending
// changes.
#pragma once
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <variant>
#include <vector>

#include "base/clock.h"
#include "base/result.h"
#include "template/sources.h"

namespace drover::agent {

enum class TemplateChange { Noop, Restart, Signal, Script };

struct TemplateRules {
    TemplateChange change = TemplateChange::Restart;
    std::string signal;
    bool once = false;                  // stop watching after the first render
    bool script_at_first = false;       // also run the change script when the task starts
    int64_t splay_ns = 5 * kSecond;     // maximum random delay before change_mode applies
    int64_t wait_min_ns = 0;            // render once the data has been stable this long
    int64_t wait_max_ns = 4 * kMinute;  // render after this long even if the data keeps changing
    int64_t pause_ns = 0;               // minimum time between two renders
};

// The retry policy for failed fetches.
struct TemplateRetries {
    int64_t attempts = 12;  // 0 means unlimited
    int64_t backoff_ns = 250 * kMillisecond;
    int64_t backoff_max_ns = kMinute;

    bool operator==(const TemplateRetries&) const = default;
};
struct SourceRetries {
    TemplateRetries nomad = {}, consul = {}, vault = {};
};

namespace watch_event {
struct Begin {                      // the task is about to start, or was recovered
    bool force = false;             // render again even if the data is unchanged
    std::set<size_t> written = {};  // templates written before an agent restart
    bool new_environment = false;   // render again, but keep the files if their data is unavailable
};
struct Rendered {
    size_t which = 0;
    std::set<templates::Dependency> dependencies;
    std::vector<std::string> missing;
    bool changed = false;    // rendering was complete and changed the file
    std::string error;       // if not empty, the task fails with this error
    bool disk_full = false;  // the error is temporary, and the existing file was kept
};
struct Fetched {
    templates::Dependency question;
    size_t bytes = 0;
    std::string denial = {};  // if set, why the task may not read this dependency
};
struct FetchFailed {  // the dependency could not be fetched and is no longer watched
    templates::Dependency question;
    std::string error;
    Retry retry = Retry::Yes;
};
struct Running {                    // the task has started, or its driver has reconnected
    std::set<size_t> pending = {};  // templates whose change_mode has yet to be applied
    bool recovered = false;         // the task started before an agent restart
};
struct VaultTokenReplaced {};
struct Ended {};
struct TimerFired {};
}  // namespace watch_event

using WatchInput = std::variant<watch_event::Begin, watch_event::Rendered, watch_event::Fetched,
                                watch_event::FetchFailed, watch_event::Running,
                                watch_event::VaultTokenReplaced, watch_event::Ended, watch_event::TimerFired>;

namespace watch_action {
// Renders a template, and writes its file unless data is missing. Produces a `Rendered` event.
struct Render {
    size_t which = 0;
};
// Starts watching a dependency. Each change produces a `Fetched` event, and an error a `FetchFailed` event.
struct Follow {
    templates::Dependency question;
};
struct Forget {
    templates::Dependency question;
};
struct Ready {};  // all files are written
// A task event, such as the list of missing dependencies.
struct EmitEvent {
    std::string what;
};
struct Restart {};
struct Signal {
    std::string signal;
};
struct RunScript {
    size_t which = 0;
};
struct Fail {
    std::string why;
};
// Sets the timer, replacing any earlier setting. Produces a `TimerFired` event when it expires.
struct ArmTimer {
    int64_t at_ns = 0;
};
}  // namespace watch_action

using WatchAction =
    std::variant<watch_action::Render, watch_action::Follow, watch_action::Forget, watch_action::Ready,
                 watch_action::EmitEvent, watch_action::Restart, watch_action::Signal,
                 watch_action::RunScript, watch_action::Fail, watch_action::ArmTimer>;

class TemplateWatcher {
 public:
    struct Tick {
        int64_t now_ns = 0;   // monotonic
        uint64_t random = 0;  // a new random value for each step
    };

    TemplateWatcher(std::vector<TemplateRules> rules, SourceRetries retries);

    std::vector<WatchAction> step(const WatchInput& input, Tick tick);

 private:
    struct TemplateState {
        TemplateRules rules;
        bool rendering = false;
        bool again = false;           // data arrived during rendering, so another render must follow
        uint64_t began_sequence = 0;  // the value of `sequence_` when rendering began
        int64_t began_at = 0;
        bool written = false;               // the file exists
        bool disk_full = false;             // as of the last render
        std::optional<int64_t> changed_at;  // when the data first changed after the last render
        std::optional<int64_t> due_at;
        std::set<templates::Dependency> dependencies;
        std::vector<std::string> missing;
    };
    struct Source {
        uint64_t sequence = 0;  // the value of `sequence_` when its last result arrived; 0 before the first
        int64_t attempts = 0;   // consecutive failures
        std::string error;
        std::optional<int64_t> retry_at;
        size_t bytes = 0;
        bool denied = false;
    };

    void on(const watch_event::Begin&);
    void on(const watch_event::Rendered&);
    void on(const watch_event::Fetched&);
    void on(const watch_event::FetchFailed&);
    void on(const watch_event::Running&);
    void on(const watch_event::VaultTokenReplaced&);
    void on(const watch_event::Ended&);
    void on(const watch_event::TimerFired&);

    void render(size_t which);
    void follow();
    void fail(const std::string& why);
    void check_limits(size_t dependencies);
    void note_change(size_t which);
    void check_ready();
    bool refreshing(const TemplateState& state) const;
    void act();
    void report_missing();
    void arm();
    bool rendering() const;
    bool all_written() const;

    const SourceRetries retries_;
    std::vector<TemplateState> templates_;
    std::map<templates::Dependency, Source> followed_;
    uint64_t sequence_ = 0;  // counts the results received
    bool begun_ = false, running_ = false, ready_ = false, failed_ = false;
    std::set<size_t> changed_;       // changed templates whose change_mode is still to be applied
    std::optional<int64_t> act_at_;  // when to apply change_mode
    // A starting task waits for fresh data until this time, and then uses the existing files.
    std::optional<int64_t> refresh_until_;
    std::optional<int64_t> report_at_;
    std::string last_report_;

    Tick tick_;
    std::vector<WatchAction> actions_;
};

}  // namespace drover::agent
