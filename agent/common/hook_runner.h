// SPDX-License-Identifier: Apache-2.0
// Runs the hooks of one task or allocation: creates them lazily, calls their prestart() in order, and
// notifies them of later lifecycle changes. Use it only on the allocation's strand.
#pragma once
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "agent/common/lifecycle_hook.h"
#include "agent/common/strand.h"

namespace drover::agent {

class HookRunner : public std::enable_shared_from_this<HookRunner> {
 public:
    struct Entry {
        const char* name;
        // Creates the hook, or returns null if it is not needed. If `make` is empty, the runner's Steps
        // function handles this entry instead.
        std::function<std::shared_ptr<LifecycleHook>()> make;
    };
    // A Steps function handles the entries that have no `make` function. It runs the entry at `index` and may
    // run the following ones too. It then calls `resume`, from any thread, with the index of the next entry
    // to run or of the one that failed.
    using Resume = std::function<void(size_t index, Status)>;
    using Steps = std::function<void(size_t index, Resume resume)>;

    HookRunner(Strand strand, std::vector<Entry> entries, Steps steps = nullptr);

    // A Done callback receives the result and, on failure, the index of the hook that failed. It is called
    // once on the strand, possibly synchronously, and never after this runner is destroyed.
    using Done = std::function<void(size_t index, Status)>;
    void prestart(Done done);
    void cancel();  // interrupts the prestart in progress, if any
    struct Progress {
        size_t index;
        int64_t since_ns;  // Unix time
    };
    // Returns the entry that the prestart in progress is running, if any.
    std::optional<Progress> progress() const;

    void make();  // creates the hooks that prestart() has not created yet
    // Creates the hooks that an updated job needs. Unlike make(), it also calls the factories that returned
    // null before.
    void refresh();
    bool any() const;  // whether any hook exists

    // These notify the existing hooks in order.
    void running() { notify(&LifecycleHook::running, "running"); }
    void updated() { notify(&LifecycleHook::updated, "updated"); }
    void before_kill() { notify(&LifecycleHook::before_kill, "before_kill"); }
    void exited() { notify(&LifecycleHook::exited, "exited"); }
    void recovered() { notify(&LifecycleHook::recovered, "recovered"); }
    // These call all existing hooks, wait for them, and pass the first error to `done`. A failed check() is
    // repeated if a prestart() began meanwhile, since its result is stale.
    void stop(Done done) { call_all(&LifecycleHook::stop, "stop", std::move(done)); }
    void check(Done done);

 private:
    void run_from(size_t index);
    void finish(size_t index, Status status);
    void notify(void (LifecycleHook::*method)(), const char* name);
    void call_all(void (LifecycleHook::*method)(LifecycleHook::Done), const char* name, Done done);
    LifecycleHook* get_or_make(size_t index);

    Strand strand_;
    std::vector<Entry> entries_;
    Steps steps_;
    std::vector<std::shared_ptr<LifecycleHook>> hooks_;  // indexed like entries_
    std::vector<bool> attempted_;                        // whether each entry's factory has been called
    Done done_;                                          // completes the prestart in progress
    size_t index_ = 0;                                   // the entry that prestart is running
    uint64_t run_ = 0;  // counts prestart() calls, to discard stale callbacks
    bool cancelled_ = false;
    int64_t entry_began_ns_ = 0;
};

}  // namespace drover::agent
