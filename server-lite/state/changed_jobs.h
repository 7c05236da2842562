// SPDX-License-Identifier: Apache-2.0
// Collects the jobs whose own rows, nodes, parents or children have changed, for one reader that caches a
// result per job. It costs nothing until that reader first asks, or once it falls far behind. Thread-safe.
#pragma once
#include <mutex>

#include "server-lite/state/change.h"
#include "server-lite/state/state.h"

namespace drover::server {

class ChangedJobs {
 public:
    using Keys = std::set<std::string, std::less<>>;
    struct Batch {
        StatePtr state;
        std::optional<Keys> jobs;  // nullopt if any job may have changed
        uint64_t sequence = 0;     // counts the calls of take(), so that a reader notices a missed batch
    };

    void add(StatePtr state, const Changes& changes);
    void restart(StatePtr state);
    // Returns the current state, and the job keys that changed since the previous call.
    Batch take();

 private:
    struct Pending {
        Keys jobs, nodes;
        Keys parents;  // jobs that were created or purged, which affects their children
        void add(const Change& change);
    };

    std::mutex mutex_;
    StatePtr state_ = std::make_shared<const State>();
    std::optional<Pending> pending_;
    uint64_t sequence_ = 0;
};

}  // namespace drover::server
