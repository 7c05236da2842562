// SPDX-License-Identifier: Apache-2.0
// A server's memory limit, and every size and threshold that follows from it. The use is measured, not added
// up, so that the state and all buffers and caches count. Nothing that applies the log may depend on it.
// Thread-safe.
#pragma once
#include <algorithm>
#include <cstdint>
#include <functional>
#include <string>

namespace drover::server {

// The levels of use, in ascending order. The last quarter of the limit is left to requests in progress,
// snapshots and work that has already been accepted.
enum class MemoryPressure : uint8_t {
    None,
    High,         // `health` warns
    LargestUser,  // the namespace that stores the most gets no new work
    AllUsers,     // no namespace does
    Exhausted,    // only small writes, and those that stop work or free memory, are accepted
};

// In bytes.
struct MemoryUse {
    uint64_t used = 0;
    uint64_t limit = uint64_t{16} << 30U;  // for tests and simulations, which measure nothing

    uint64_t percent() const { return used * 100 / limit; }
    MemoryPressure pressure() const {
        const uint64_t full = percent();
        if (full >= 90) return MemoryPressure::Exhausted;
        if (full >= 75) return MemoryPressure::AllUsers;
        if (full >= 65) return MemoryPressure::LargestUser;
        return full >= 55 ? MemoryPressure::High : MemoryPressure::None;
    }
};

struct ServerMemoryUse : MemoryUse {
    std::string server;  // its name
};

class MemoryBudget {
 public:
    using Meter = std::function<MemoryUse()>;  // must be quick, and return a limit above 0

    MemoryBudget() = default;
    explicit MemoryBudget(Meter meter) : meter_(std::move(meter)), initial_limit_(meter_().limit) {}

    MemoryUse use() const { return meter_ ? meter_() : MemoryUse(); }

    // The sizes of buffers, in bytes. They follow the limit that the server started with.
    uint64_t http_requests() const { return share(64, 32 * kMiB); }  // each is held about three times
    uint64_t http_responses() const { return share(16); }
    uint64_t running_writes() const { return share(128, 8 * kMiB); }  // see kWriteCopies
    uint64_t waiting_writes() const { return share(12); }
    uint64_t event_buffer() const { return share(24, 48 * kMiB); }
    uint64_t raft_log() const { return share(16); }

    // How often a write is in memory while it is validated, proposed, replicated and applied.
    static constexpr uint64_t kWriteCopies = 8;

 private:
    static constexpr uint64_t kMiB = uint64_t{1} << 20U;

    uint64_t share(uint64_t parts, uint64_t most = UINT64_MAX) const {
        return std::min(initial_limit_ / parts, most);
    }

    Meter meter_;
    uint64_t initial_limit_ = MemoryUse().limit;
};

}  // namespace drover::server
