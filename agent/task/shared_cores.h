// SPDX-License-Identifier: Apache-2.0
// Tracks the CPU cores that remain for tasks without reserved cores. Nothing is persisted: tasks repeat their
// reservations after an agent restart. Thread-safe.
#pragma once
#include <functional>
#include <list>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <vector>

#include "model/fwd.h"

namespace drover::agent {

class SharedCores : public std::enable_shared_from_this<SharedCores> {
 public:
    explicit SharedCores(const model::Node& node) { follow(node); }
    void follow(const model::Node& node);  // takes the node's current cores

    // Returns the unreserved cores as a cpuset such as "0,1,4". Returns an empty string, meaning no
    // restriction, if no core is reserved or all are.
    std::string now() const;
    // reserve() takes cores out of the shared set, and watch() calls `changed` when that set changes. Both
    // last until the returned handle is released. `changed` must not block or call this object.
    std::shared_ptr<void> reserve(std::vector<uint32_t> cores);
    std::shared_ptr<void> watch(std::function<void()> changed);

 private:
    void change(const std::vector<uint32_t>& cores, int by);

    mutable std::mutex mutex_;
    std::vector<uint32_t> all_;
    std::multiset<uint32_t> reserved_;
    std::list<std::function<void()>> watchers_;
};

}  // namespace drover::agent
