// SPDX-License-Identifier: Apache-2.0
#include "drover/usage.h"

#include <unistd.h>

#include <algorithm>

#include "base/clock.h"

namespace drover::sdk {
namespace {

constexpr int64_t kAverageMinNs = 100 * kMillisecond;  // since the start; shorter ones say nothing

}  // namespace

double core_speed_mhz(const std::optional<AgentConfig>& agent) {
    if (!agent || !agent->topology || agent->topology->cores.empty()) return 0;
    double total = 0;
    for (const CpuCore& core : agent->topology->cores)
        total += static_cast<double>(core.base_mhz ? core.base_mhz : core.guess_mhz ? core.guess_mhz : core.max_mhz);
    return total / static_cast<double>(agent->topology->cores.size());
}

TaskStats UsageMeter::measure(const cgroup::Stats& now, int64_t started_unix_ns, double core_mhz) {
    TaskStats out;
    out.timestamp_unix_ns = unix_now();
    out.total.memory = {.rss_bytes = now.memory_rss_bytes,
                        .cache_bytes = now.memory_cache_bytes,
                        .max_usage_bytes = now.memory_peak_bytes,
                        .kernel_bytes = now.memory_kernel_bytes,
                        .kernel_max_bytes = now.memory_kernel_peak_bytes,
                        .usage_bytes = now.memory_usage_bytes,
                        .swap_bytes = now.memory_swap_bytes};
    if (cgroup::mounted().version == cgroup::Version::V2)
        out.total.memory.kernel_max_bytes.reset();  // not measured
    const auto pressure = [](const std::optional<cgroup::Pressure>& of) -> std::optional<Pressure> {
        if (!of) return std::nullopt;
        return Pressure{of->some, of->full};
    };
    out.total.pressure = {pressure(now.cpu_pressure), pressure(now.memory_pressure), pressure(now.io_pressure)};
    CpuUsage& cpu = out.total.cpu;
    cpu.throttled_periods = now.cpu_throttled_periods;
    cpu.throttled_ns = now.cpu_throttled_ns;

    const int64_t at = mono_now(), elapsed = sampled_ns_ ? at - sampled_ns_ : unix_now() - started_unix_ns;
    // What was used before the start that we were told of cannot be told from what was used since.
    static const auto cores = static_cast<uint64_t>(std::max(1L, ::sysconf(_SC_NPROCESSORS_ONLN)));
    const bool known = sampled_ns_ != 0 ||
                       (elapsed >= kAverageMinNs && now.cpu_ns <= static_cast<uint64_t>(elapsed) * cores);
    auto percent = [&](uint64_t before, uint64_t after) -> std::optional<double> {
        if (!known) return std::nullopt;
        return elapsed > 0 && after >= before
                   ? 100.0 * static_cast<double>(after - before) / static_cast<double>(elapsed)
                   : 0.0;
    };
    cpu.percent = percent(cpu_ns_, now.cpu_ns);
    cpu.user_percent = percent(cpu_user_ns_, now.cpu_user_ns);
    cpu.system_percent = percent(cpu_system_ns_, now.cpu_system_ns);
    if (core_mhz > 0 && cpu.percent) cpu.total_mhz = *cpu.percent / 100 * core_mhz;
    cpu_ns_ = now.cpu_ns;
    cpu_user_ns_ = now.cpu_user_ns;
    cpu_system_ns_ = now.cpu_system_ns;
    sampled_ns_ = at;
    return out;
}

}  // namespace drover::sdk
