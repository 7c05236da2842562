// SPDX-License-Identifier: Apache-2.0
// LifeHooks: the hooks of one task or of one allocation. It makes them from the rows of a table, lets each
// prepare the start in its turn, and tells all of them what happens later. Lives on the allocation's strand.
#pragma once
#include <functional>
#include <memory>
#include <vector>

#include "agent/common/lifecycle_hook.h"
#include "agent/common/strand.h"

namespace drover::agent {

class HookRunner : public std::enable_shared_from_this<HookRunner> {
 public:
    struct Row {
        const char* name;
        // Null when there is nothing for the hook to do here. Empty: the row is left to `steps`.
        std::function<std::shared_ptr<LifecycleHook>()> make;
    };
    // Does the work of `row`, which has no hook, and of as many after it as it likes. Answers from any thread
    // with the row that comes next, or with the one that failed.
    using Answer = std::function<void(size_t row, Status)>;
    using Steps = std::function<void(size_t row, Answer answer)>;

    HookRunner(Strand strand, std::vector<Row> rows, Steps steps = nullptr);

    // `done` is called once, on the strand, perhaps inside of the call, with the row that failed; not after
    // this object is gone.
    using Done = std::function<void(size_t row, Status)>;
    void prestart(Done done);
    void cancel();  // the prestart under way, if there is one: it fails soon

    void make();       // those that no prestart() of this process has made
    void ask_again();  // those that had nothing to do: a change may have brought something
    bool any() const;  // whether one was made

    // To those that were made, in order.
    void running();
    void updated();
    void before_kill();
    void exited();
    void recovered();
    // The same, and `done` when all have answered: with the first error. That of a check() during which a
    // prestart() has made things anew tells nothing, so it is asked again.
    void stop(Done done);
    void check(Done done);

 private:
    void go_on(size_t row);
    void end(size_t row, Status status);
    void tell(void (LifecycleHook::*turn)(), const char* name);
    void ask(void (LifecycleHook::*question)(LifecycleHook::Done), const char* name, Done done);
    LifecycleHook* made(size_t row);

    Strand strand_;
    std::vector<Row> rows_;
    Steps steps_;
    std::vector<std::shared_ptr<LifecycleHook>> hooks_;  // by row
    std::vector<bool> asked_;                       // whether that row's hook was to be made
    Done done_;                                     // of the prestart under way
    size_t row_ = 0;                                // where it is
    uint64_t run_ = 0;                              // which prestart an answer belongs to
    bool cancelled_ = false;
};

}  // namespace drover::agent
