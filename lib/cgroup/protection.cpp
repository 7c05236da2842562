// SPDX-License-Identifier: Apache-2.0
#include "cgroup/protection.h"

#include "base/clock.h"
#include "base/files.h"
#include "base/strings.h"
#include "base/systemd.h"
#include "cgroup/delegation.h"
#include "cgroup/tree.h"

namespace drover::cgroup {
namespace {

// "max" counts as 0, since it states no amount.
uint64_t reservation_of(const std::string& dir) {
    return parse_uint(trim(read_file(dir + "/memory.low", 64).value_or(""))).value_or(0);
}

uint64_t reservations_below(const std::string& dir) {
    uint64_t sum = 0;
    for (const auto& child : subgroups(dir)) sum += reservation_of(child);
    return sum;
}

}  // namespace

uint64_t sum_reservations(const std::string& parent, const Layout& layout) {
    const auto dir = join_path(layout.root2, parent);
    for (const auto& child : subgroups(dir))
        if (child.ends_with(".slice"))  // a slice that is being removed needs no protection
            static_cast<void>(set(child + "/memory.low", std::to_string(reservations_below(child))));
    return reservations_below(dir);
}

Status protect_memory(const std::string& parent, uint64_t bytes, const Layout& layout) {
    const auto own = join_path(layout.root2, parent);
    const uint64_t before = reservation_of(own);
    DROVER_CHECK(set(own + "/memory.low", std::to_string(bytes)));
    std::string path = parent;
    for (size_t slash = path.rfind('/'); slash != std::string::npos; slash = path.rfind('/')) {
        path.resize(slash);
        const auto dir = join_path(layout.root2, path);
        if (trim(read_file(dir + "/memory.low", 64).value_or("")) == "max") continue;
        const uint64_t of_others = std::max(reservation_of(dir), before) - before;
        const auto sum = std::to_string(std::max(of_others + bytes, reservations_below(dir)));
        if (!is_delegated(parent)) {
            DROVER_CHECK(set(dir + "/memory.low", sum));
            continue;
        }
        const auto unit = dir.substr(dir.rfind('/') + 1);
        DROVER_CHECK(systemd::systemctl({"set-property", "--runtime", unit, "MemoryLow=" + sum}, kMinute));
    }
    return {};
}

}  // namespace drover::cgroup
