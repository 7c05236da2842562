// SPDX-License-Identifier: Apache-2.0
// Finds the OOM kills that do not end a task. Asks the drivers only after the kernel's own counter has risen.
#pragma once
#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>

#include "agent/alloc/alloc_registry.h"

namespace drover::agent {

class OomWatcher {
 public:
    // Must outlive the threads of `io`.
    OomWatcher(boost::asio::io_context& io, AllocRegistry& registry);

 private:
    void poll_later();

    AllocRegistry& registry_;
    boost::asio::steady_timer timer_;
    uint64_t kills_;
    uint64_t polls_ = 0;
};

}  // namespace drover::agent
