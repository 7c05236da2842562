// SPDX-License-Identifier: Apache-2.0
#include "agent/metrics/oom_watcher.h"

#include "base/files.h"
#include "cgroup/cgroup.h"

namespace drover::agent {
namespace {

constexpr std::chrono::seconds kOomPollPeriod{2};
constexpr uint64_t kPollsUntilRecovered = 15;

uint64_t oom_kills_since_boot() {
    return cgroup::keyed(read_file("/proc/vmstat").value_or(""), "oom_kill");
}

}  // namespace

OomWatcher::OomWatcher(boost::asio::io_context& io, AllocRegistry& registry)
    : registry_(registry), timer_(io), kills_(oom_kills_since_boot()) {
    poll_later();
}

void OomWatcher::poll_later() {
    timer_.expires_after(kOomPollPeriod);
    timer_.async_wait([this](const boost::system::error_code& aborted) {
        if (aborted) return;
        if (++polls_ == kPollsUntilRecovered) kills_ = 0;  // finds the kills while no agent ran
        if (const uint64_t kills = oom_kills_since_boot(); std::exchange(kills_, kills) != kills)
            for (const auto& runner : registry_.all())
                run_on(runner->strand(), [runner] { runner->check_oom_kills(); });
        poll_later();
    });
}

}  // namespace drover::agent
