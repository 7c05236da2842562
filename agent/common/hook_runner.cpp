// SPDX-License-Identifier: Apache-2.0
#include "agent/common/hook_runner.h"

#include <utility>

#include "agent/common/failpoint.h"

namespace drover::agent {

HookRunner::HookRunner(Strand strand, std::vector<Row> rows, Steps steps)
    : strand_(std::move(strand)),
      rows_(std::move(rows)),
      steps_(std::move(steps)),
      hooks_(rows_.size()),
      asked_(rows_.size()) {}

void HookRunner::prestart(Done done) {
    done_ = std::move(done);
    cancelled_ = false;
    ++run_;
    go_on(0);
}

void HookRunner::cancel() {
    if (!done_ || std::exchange(cancelled_, true)) return;
    if (hooks_[row_]) hooks_[row_]->cancel();
}

void HookRunner::go_on(size_t row) {
    row_ = row;
    if (row == rows_.size()) return end(row, {});
    if (cancelled_) return end(row, make_error(Code::Aborted, "it is to end"));
    const Answer answer = [weak = weak_from_this(), strand = strand_, row, run = run_](size_t next,
                                                                                       Status status) {
        run_on(strand, [weak, row, run, next, status = std::move(status)] {
            const auto self = weak.lock();
            if (!self || self->run_ != run || self->row_ != row || !self->done_) return;
            if (status) return self->go_on(next);
            self->end(next, status);
        });
    };
    if (!rows_[row].make) return steps_(row, answer);
    LifecycleHook* hook = made(row);
    if (hook == nullptr) return go_on(row + 1);
    const char* name = rows_[row].name;
    failpoint("hook", name, "before prestart");
    hook->prestart([answer, row, name](Status status) {
        failpoint("hook", name, "after prestart");
        const size_t next = status ? row + 1 : row;
        answer(next, std::move(status));
    });
}

void HookRunner::end(size_t row, Status status) {
    std::exchange(done_, nullptr)(row, std::move(status));
}

LifecycleHook* HookRunner::made(size_t row) {
    if (rows_[row].make && !asked_[row]) {
        asked_[row] = true;
        hooks_[row] = rows_[row].make();
    }
    return hooks_[row].get();
}

void HookRunner::make() {
    for (size_t row = 0; row < rows_.size(); ++row) made(row);
}

void HookRunner::ask_again() {
    for (size_t row = 0; row < rows_.size(); ++row) asked_[row] = hooks_[row] != nullptr;
    make();
}

bool HookRunner::any() const {
    for (const auto& hook : hooks_)
        if (hook) return true;
    return false;
}

void HookRunner::running() {
    tell(&LifecycleHook::running, "running");
}

void HookRunner::updated() {
    tell(&LifecycleHook::updated, "updated");
}

void HookRunner::before_kill() {
    tell(&LifecycleHook::before_kill, "before_kill");
}

void HookRunner::exited() {
    tell(&LifecycleHook::exited, "exited");
}

void HookRunner::recovered() {
    tell(&LifecycleHook::recovered, "recovered");
}

void HookRunner::tell(void (LifecycleHook::*turn)(), const char* name) {
    for (size_t row = 0; row < hooks_.size(); ++row) {
        if (!hooks_[row]) continue;
        failpoint("hook", rows_[row].name, name);
        (hooks_[row].get()->*turn)();
    }
}

void HookRunner::stop(Done done) {
    ask(&LifecycleHook::stop, "stop", std::move(done));
}

void HookRunner::check(Done done) {
    ask(&LifecycleHook::check, "check", [this, run = run_, done = std::move(done)](size_t row, Status there) {
        if (!there && run != run_) return check(done);
        done(row, std::move(there));
    });
}

void HookRunner::ask(void (LifecycleHook::*question)(LifecycleHook::Done), const char* name, Done done) {
    struct All {
        size_t open = 1;  // one extra count, in case there are no hooks
        size_t row = 0;
        Status status;
    };
    const auto all = std::make_shared<All>();
    const Answer answer = [weak = weak_from_this(), strand = strand_, all, done = std::move(done)](
                              size_t row, Status status) {
        run_on(strand, [weak, all, done, row, status = std::move(status)] {
            if (!status && all->status) {
                all->row = row;
                all->status = status;
            }
            const auto self = weak.lock();
            if (--all->open == 0 && self) done(all->row, std::move(all->status));
        });
    };
    for (size_t row = 0; row < hooks_.size(); ++row) {
        if (!hooks_[row]) continue;
        ++all->open;
        failpoint("hook", rows_[row].name, name);
        // The callback keeps the hook alive until it finishes, even if this runner is destroyed.
        (hooks_[row].get()->*question)(
            [answer, row, hook = hooks_[row]](Status status) { answer(row, std::move(status)); });
    }
    answer(0, {});
}

}  // namespace drover::agent
