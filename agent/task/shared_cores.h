// SPDX-License-Identifier: Apache-2.0
// SharedCores: which cores are left to the tasks that have reserved none. Nothing is stored: after a start of
// the agent each task says again what it holds. Any thread.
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
    explicit SharedCores(const model::Node& node);

    std::string now() const;  // "0,1,4"; empty: all, since none or all are reserved
    // Both last as long as what they return is held. `changed` must not block, nor call this class.
    std::shared_ptr<void> reserve(std::vector<uint32_t> cores);
    std::shared_ptr<void> watch(std::function<void()> changed);

 private:
    void change(const std::vector<uint32_t>& cores, int by);

    const std::vector<uint32_t> all_;
    mutable std::mutex mutex_;
    std::multiset<uint32_t> reserved_;
    std::list<std::function<void()>> watchers_;
};

}  // namespace drover::agent
