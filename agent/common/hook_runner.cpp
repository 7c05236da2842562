// SPDX-License-Identifier: Apache-2.0
#include "agent/common/hook_runner.h"

#include <utility>

#include "agent/common/failpoint.h"
#include "base/clock.h"

namespace drover::agent {

HookRunner::HookRunner(Strand strand, std::vector<Entry> entries, Steps steps)
    : strand_(std::move(strand)),
      entries_(std::move(entries)),
      steps_(std::move(steps)),
      hooks_(entries_.size()),
      attempted_(entries_.size()) {}

void HookRunner::prestart(Done done) {
    done_ = std::move(done);
    cancelled_ = false;
    ++run_;
    run_from(0);
}

void HookRunner::cancel() {
    if (!done_ || std::exchange(cancelled_, true)) return;
    if (hooks_[index_]) hooks_[index_]->cancel();
}

std::optional<HookRunner::Progress> HookRunner::progress() const {
    if (!done_) return std::nullopt;
    return Progress{index_, entry_began_ns_};
}

void HookRunner::run_from(size_t index) {
    index_ = index;
    entry_began_ns_ = unix_now();
    if (index == entries_.size()) return finish(index, {});
    if (cancelled_) return finish(index, make_error(Code::Aborted, "cancelled by a stop request"));
    const Resume resume = [weak = weak_from_this(), strand = strand_, index, run = run_](size_t next,
                                                                                         Status status) {
        run_on(strand, [weak, index, run, next, status = std::move(status)] {
            const auto self = weak.lock();
            if (!self || self->run_ != run || self->index_ != index || !self->done_) return;
            if (status) return self->run_from(next);
            self->finish(next, status);
        });
    };
    if (!entries_[index].make) return steps_(index, resume);
    LifecycleHook* hook = get_or_make(index);
    if (hook == nullptr) return run_from(index + 1);
    const char* name = entries_[index].name;
    failpoint("hook", name, "before prestart");
    hook->prestart([resume, index, name](Status status) {
        failpoint("hook", name, "after prestart");
        const size_t next = status ? index + 1 : index;
        resume(next, std::move(status));
    });
}

void HookRunner::finish(size_t index, Status status) {
    std::exchange(done_, nullptr)(index, std::move(status));
}

LifecycleHook* HookRunner::get_or_make(size_t index) {
    if (entries_[index].make && !attempted_[index]) {
        attempted_[index] = true;
        hooks_[index] = entries_[index].make();
    }
    return hooks_[index].get();
}

void HookRunner::make() {
    for (size_t index = 0; index < entries_.size(); ++index) get_or_make(index);
}

void HookRunner::refresh() {
    for (size_t index = 0; index < entries_.size(); ++index) attempted_[index] = hooks_[index] != nullptr;
    make();
}

bool HookRunner::any() const {
    for (const auto& hook : hooks_)
        if (hook) return true;
    return false;
}

void HookRunner::notify(void (LifecycleHook::*method)(), const char* name) {
    for (size_t index = 0; index < hooks_.size(); ++index) {
        if (!hooks_[index]) continue;
        // An update arrives at any time, so it would make the numbering of the other calls vary.
        failpoint(method == &LifecycleHook::updated ? "hook_update" : "hook", entries_[index].name, name);
        (hooks_[index].get()->*method)();
    }
}

void HookRunner::check(Done done) {
    call_all(&LifecycleHook::check, "check",
             [this, run = run_, done = std::move(done)](size_t index, Status status) {
                 if (!status && run != run_) return check(done);
                 done(index, std::move(status));
             });
}

void HookRunner::call_all(void (LifecycleHook::*method)(LifecycleHook::Done), const char* name, Done done) {
    struct All {
        // Counts the unfinished calls. It starts at 1, so that `done` is called even if there are no hooks.
        size_t open = 1;
        size_t index = 0;
        Status status;
    };
    const auto all = std::make_shared<All>();
    const Resume resume = [weak = weak_from_this(), strand = strand_, all, done = std::move(done)](
                              size_t index, Status status) {
        run_on(strand, [weak, all, done, index, status = std::move(status)] {
            if (!status && all->status) {
                all->index = index;
                all->status = status;
            }
            const auto self = weak.lock();
            if (--all->open == 0 && self) done(all->index, std::move(all->status));
        });
    };
    for (size_t index = 0; index < hooks_.size(); ++index) {
        if (!hooks_[index]) continue;
        ++all->open;
        failpoint("hook", entries_[index].name, name);
        // The callback keeps the hook alive until it finishes, even if this runner is destroyed.
        (hooks_[index].get()->*method)(
            [resume, index, hook = hooks_[index]](Status status) { resume(index, std::move(status)); });
    }
    resume(0, {});
}

}  // namespace drover::agent
