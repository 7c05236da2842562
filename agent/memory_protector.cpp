// SPDX-License-Identifier: Apache-2.0
#include "agent/memory_protector.h"

#include <boost/asio/steady_timer.hpp>

#include "agent/common/strand.h"
#include "base/log.h"
#include "cgroup/protection.h"

namespace drover::agent {

MemoryProtector::MemoryProtector(boost::asio::io_context& io, boost::asio::thread_pool& pool,
                                 std::string cgroup_parent)
    : io_(io), pool_(pool), cgroup_parent_(std::move(cgroup_parent)) {}

void MemoryProtector::update_soon() {
    constexpr std::chrono::seconds kBatchDelay{1};  // an update visits every task's cgroup
    if (cgroup_parent_.empty() || cgroup::mounted().version != cgroup::Version::V2) return;
    if (scheduled_.exchange(true)) return;
    const auto timer = std::make_shared<boost::asio::steady_timer>(io_, kBatchDelay);
    timer->async_wait(
        [this, timer](const boost::system::error_code&) { run_on(pool_, [this] { update(); }); });
}

void MemoryProtector::update() {
    const std::lock_guard lock(mutex_);
    scheduled_ = false;
    const uint64_t bytes = cgroup::sum_reservations(cgroup_parent_);
    if (bytes == protected_bytes_) return;  // a node without reservations keeps its operator's settings
    if (const auto done = cgroup::protect_memory(cgroup_parent_, bytes); !done)
        return log::warn("client", "cannot protect the tasks' reserved memory",
                         {{"error", done.error().message()}});
    protected_bytes_ = bytes;
}

}  // namespace drover::agent
