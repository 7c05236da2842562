// SPDX-License-Identifier: Apache-2.0
// WorkLock: lets one thread of one process do a piece of work while others wait for it. It is a locked file,
// in which the owner can leave a note for those who wait. The kernel releases it if the owner dies.
#pragma once
#include <string>

#include "base/fd.h"
#include "base/result.h"

namespace drover::drivers::images {

class WorkLock {
 public:
    enum class State {
        Owned,
        Busy,
        Finished,  // the owner has released the lock; note() returns its last note
    };

    explicit WorkLock(std::string path) : path_(std::move(path)) {}
    ~WorkLock();

    // Never blocks. May be called again unless it has returned Owned.
    Result<State> try_lock();

    // Notes are best effort: one may be lost on a full disk, or read incomplete while the lock is busy.
    void set_note(std::string_view text) const;
    std::string note() const;

 private:
    const std::string path_;
    UniqueFd file_;
    State state_ = State::Finished;
};

}  // namespace drover::drivers::images
