// SPDX-License-Identifier: Apache-2.0
// TemplateWatcher: all templates of one task as a pure machine, step(event) -> actions. Says what to render
// and when, which data to follow, when the task may start, and what a changed file means for it.
// hooks/templates_hook.cpp performs the actions on the allocation's strand.
//
//   Begin -> Render each -> Rendered: asks for data -> Follow -> Answered -> Render ... nothing missing ->
//   Ready later: Answered -> wait (min, max) -> Render -> Rendered, the file is another -> splay -> Restart,
//   Signal or script
//
// The machine stores nothing. After an agent restart, Begin names the existing files and Running the pending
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
    bool once = false;                  // its data is not followed
    bool script_at_first = false;       // also once the task runs
    int64_t splay_ns = 5 * kSecond;     // a change acts after a random part of it
    int64_t wait_min_ns = 0;            // its data must have been at rest for so long,
    int64_t wait_max_ns = 4 * kMinute;  // but no longer than this,
    int64_t pause_ns = 0;               // and so long must have passed since it was rendered last
};

// When a source does not answer.
struct TemplateRetries {
    int64_t attempts = 12;  // 0: no end
    int64_t backoff_ns = 250 * kMillisecond;
    int64_t backoff_max_ns = kMinute;

    bool operator==(const TemplateRetries&) const = default;
};
struct SourceRetries {
    TemplateRetries nomad = {}, consul = {}, vault = {};
};

namespace watch_event {
struct Begin {                      // a start is prepared, or a task that runs was found again
    bool force = false;             // the files are rendered again, also where their data is the same
    std::set<size_t> written = {};  // by an earlier agent
    bool new_environment = false;   // render again, but keep the files if their data is unavailable
};
struct Rendered {
    size_t which = 0;
    std::set<templates::Dependency> asked;
    std::vector<std::string> missing;
    bool changed = false;  // nothing was missing, and the file has another text than before
    std::string error;     // final
};
struct Fetched {
    templates::Dependency question;
    size_t bytes = 0;
    std::string denial = {};  // why the task may not read it
};
struct FetchFailed {  // Follow has ended
    templates::Dependency question;
    std::string error;
    Retry retry = Retry::Yes;
};
struct Running {                    // also when the task's driver has reconnected
    std::set<size_t> pending = {};  // changes that have not been delivered
    bool recovered = false;         // an earlier agent started the task
};
struct VaultTokenReplaced {};
struct Ended {};
struct TimerFired {};
}  // namespace watch_event

using WatchInput = std::variant<watch_event::Begin, watch_event::Rendered, watch_event::Fetched,
                                watch_event::FetchFailed, watch_event::Running,
                                watch_event::VaultTokenReplaced, watch_event::Ended, watch_event::TimerFired>;

namespace watch_action {
struct Render {
    size_t which = 0;
};  // with all answers that are there; writes the file when nothing is missing -> Rendered
struct Follow {
    templates::Dependency question;
};  // -> Answered, each time it changes; Unanswered
struct Forget {
    templates::Dependency question;
};
struct Ready {};  // all files are written
struct EmitEvent {
    std::string what;
};  // what the task waits for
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
struct ArmTimer {
    int64_t at_ns = 0;
};  // replaces the one before -> TimerFired
}  // namespace watch_action

using WatchAction =
    std::variant<watch_action::Render, watch_action::Follow, watch_action::Forget, watch_action::Ready,
                 watch_action::EmitEvent, watch_action::Restart, watch_action::Signal,
                 watch_action::RunScript, watch_action::Fail, watch_action::ArmTimer>;

class TemplateWatcher {
 public:
    struct Tick {
        int64_t now_ns = 0;   // monotonic
        uint64_t random = 0;  // fresh bits
    };

    TemplateWatcher(std::vector<TemplateRules> rules, SourceRetries retries);

    std::vector<WatchAction> step(const WatchInput& input, Tick tick);

 private:
    struct One {
        TemplateRules rules;
        bool rendering = false;
        bool again = false;                 // data came while it was rendered
        uint64_t began = 0;                 // which news it was rendered with,
        int64_t began_at = 0;               // and when
        bool written = false;               // the file exists
        std::optional<int64_t> changed_at;  // its data, for the first time since it was rendered
        std::optional<int64_t> due_at;
        std::set<templates::Dependency> asked;
        std::vector<std::string> missing;
    };
    struct Source {
        uint64_t news = 0;     // when it answered last; 0: not yet
        int64_t attempts = 0;  // in vain, one after the other
        std::string error;
        std::optional<int64_t> again_at;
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
    bool refreshing(const One& one) const;
    void act();
    void tell_missing();
    void arm();
    bool rendering() const;
    bool all_written() const;

    const SourceRetries retries_;
    std::vector<One> all_;
    std::map<templates::Dependency, Source> followed_;
    uint64_t news_ = 0;  // answers so far
    bool begun_ = false, running_ = false, ready_ = false, failed_ = false;
    std::set<size_t> changed_;              // files that the task has not been told of
    std::optional<int64_t> act_at_;         // when it will be
    std::optional<int64_t> refresh_until_;  // after this, a start uses the files as they are
    std::optional<int64_t> tell_at_;
    std::string told_;

    Tick tick_;
    std::vector<WatchAction> actions_;
};

}  // namespace drover::agent
