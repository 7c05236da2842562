// SPDX-License-Identifier: Apache-2.0
#include "daemon/agent_memory.h"

#include <sys/sysinfo.h>
#include <unistd.h>

#include <cstddef>
#include <mutex>

#include "base/clock.h"
#include "base/files.h"
#include "base/strings.h"

// Weak, because tests and sanitized builds do not link jemalloc.
extern "C" int mallctl(const char* name, void* old_value, size_t* old_size, void* new_value, size_t new_size)
    __attribute__((weak));

namespace drover::daemon {
namespace {

uint64_t detected_memory_limit() {
    struct sysinfo machine {};
    ::sysinfo(&machine);
    return std::min<uint64_t>(
        machine.totalram * machine.mem_unit,
        cgroup_memory_limit(cgroup::mounted(), read_file("/proc/self/cgroup").value_or(std::string())));
}

// Returns the resident memory that the kernel cannot reclaim, which excludes the pages of files.
uint64_t anonymous_bytes() {
    const auto pages = split(read_file("/proc/self/statm").value_or(std::string()), ' ');
    if (pages.size() < 3) return 0;
    const uint64_t resident = parse_uint(pages[1]).value_or(0), shared = parse_uint(pages[2]).value_or(0);
    return (resident - std::min(resident, shared)) * static_cast<uint64_t>(::sysconf(_SC_PAGESIZE));
}

// Returns the memory that has been freed, but that jemalloc has not returned yet. Arena 4096 means all
// arenas.
uint64_t freed_bytes() {
    if (mallctl == nullptr) return 0;
    uint64_t epoch = 1;
    mallctl("epoch", nullptr, nullptr, &epoch, sizeof epoch);  // refreshes the statistics
    size_t pages = 0, page_bytes = 0, size = sizeof pages;
    mallctl("stats.arenas.4096.pdirty", &pages, &size, nullptr, 0);
    mallctl("arenas.page", &page_bytes, &size, nullptr, 0);
    return pages * page_bytes;
}

class MemoryMeter {
 public:
    explicit MemoryMeter(uint64_t configured) : configured_(configured) {}

    server::MemoryUse read() {
        constexpr int64_t kUseValidNs = 50 * kMillisecond, kLimitValidNs = 5 * kSecond;
        const std::lock_guard lock(mutex_);
        const int64_t now = mono_now();
        if (now >= limit_expires_) {
            last_.limit = std::max<uint64_t>(configured_ > 0 ? configured_ : detected_memory_limit(), 1);
            limit_expires_ = now + kLimitValidNs;
        }
        if (now < use_expires_) return last_;
        use_expires_ = now + kUseValidNs;
        // In the other order, pages that the background thread returns in between would count as used.
        const uint64_t unreturned = freed_bytes();
        const server::MemoryUse resident{anonymous_bytes(), last_.limit};
        const uint64_t freed = std::min(unreturned, resident.used);
        // The kernel counts freed memory too, so near the limit it cannot wait for the background thread.
        if (resident.pressure() >= server::MemoryPressure::LargestUser && freed > resident.limit / 100)
            mallctl("arena.4096.purge", nullptr, nullptr, nullptr, 0);
        last_.used = resident.used - freed;
        return last_;
    }

 private:
    const uint64_t configured_;
    std::mutex mutex_;
    server::MemoryUse last_;
    int64_t use_expires_ = 0, limit_expires_ = 0;
};

}  // namespace

uint64_t cgroup_memory_limit(const cgroup::Layout& layout, std::string_view membership) {
    const bool unified = layout.version == cgroup::Version::V2;
    const std::string* root = unified ? &layout.root2 : layout.hierarchy("memory");
    if (root == nullptr) return UINT64_MAX;
    std::string path;
    for (const auto& line : split(membership, '\n')) {
        const auto fields = split(line, ':');  // hierarchy ID, controllers, path
        if (fields.size() < 3) continue;
        if (unified ? fields[1].empty() : std::ranges::count(split(fields[1], ','), "memory") > 0)
            path = line.substr(fields[0].size() + fields[1].size() + 2);
    }
    // A container may have its own cgroup mounted as the root, so missing directories are skipped.
    uint64_t limit = UINT64_MAX;
    for (;; path.resize(path.rfind('/'))) {
        for (const char* file : {"/memory.max", "/memory.high", "/memory.limit_in_bytes"})
            if (const auto text = read_file(*root + path + file))
                limit = std::min(limit, parse_uint(trim(*text)).value_or(UINT64_MAX));
        if (!path.starts_with('/')) return limit;
    }
}

server::MemoryBudget measured_memory_budget(int64_t configured_mb) {
    const auto meter = std::make_shared<MemoryMeter>(static_cast<uint64_t>(configured_mb) << 20U);
    return server::MemoryBudget([meter] { return meter->read(); });
}

void return_free_memory_in_background() {
    if (mallctl == nullptr) return;
    size_t threads = 1;
    mallctl("max_background_threads", nullptr, nullptr, &threads, sizeof threads);
    bool enabled = true;
    mallctl("background_thread", nullptr, nullptr, &enabled, sizeof enabled);
}

}  // namespace drover::daemon
