// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/hardware/fragmentation.h"

#include <cmath>
#include <numeric>

#include "model/status.h"
#include "server-lite/scheduler/hardware/device_match.h"
#include "server-lite/scheduler/hardware/hardware_offer.h"

namespace drover::server {
namespace {

constexpr size_t kRequestClassesMax = 64;
// Stranded capacity is a weighted mean of two estimates: what the next request cannot use, and what would be
// left when a series of requests has used up the CPU or memory. This is the weight of the second.
constexpr double kShortfallWeight = 1.0 / 3;

std::span<const int64_t> parts_in_group(const Hardware::Group& group, std::span<const int64_t> parts) {
    return parts.subspan(group.first, group.end - group.first);
}

double sum_in_gpus(std::span<const int64_t> parts) {
    return static_cast<double>(std::accumulate(parts.begin(), parts.end(), int64_t{0})) / kDeviceParts;
}

double covered_fraction(int64_t available, double needed) {
    return needed > 0 ? std::clamp(static_cast<double>(available) / needed, 0.0, 1.0) : 1;
}

}  // namespace

Fragmentation::Fragmentation(const RequestMix& mix, std::string_view node_pool) {
    mix.each([&](std::string_view, const std::shared_ptr<const RequestClass>& one) {
        const bool competes = one->node_pool == node_pool || one->node_pool == model::kNodePoolAll ||
                              node_pool == model::kNodePoolAll;
        if (!competes || picks_instances(one->device)) return;
        classes_.insert(
            std::ranges::upper_bound(classes_, one->samples, std::greater(), &RequestClass::samples), one);
        if (classes_.size() > kRequestClassesMax) classes_.pop_back();
    });
    for (const auto& one : classes_) samples_ += one->samples;
}

const Fragmentation::Demand& Fragmentation::demand_for(const Hardware::Group& group) {
    const auto [entry, fresh] = demands_.try_emplace(group.model_hash);
    Demand& demand = entry->second;
    if (!fresh) return demand;
    double gpus = 0, cpu = 0, memory_mb = 0;
    for (const auto& one : classes_) {
        const int64_t samples = one->samples;
        const auto share = share_of({&one->device, one->device_memory_mb / samples}, *group.info,
                                    group.memory_mb, group.parents);
        if (!share) continue;
        const size_t count = device_count(one->device);
        demand.shapes.push_back({device_parts(*share), kDeviceParts / device_parts(*share), count,
                                 one->cpu / samples, one->memory_mb / samples, samples});
        gpus += static_cast<double>(samples) * static_cast<double>(count) * (*share > 0 ? *share : 1);
        cpu += static_cast<double>(one->cpu);
        memory_mb += static_cast<double>(one->memory_mb);
    }
    if (gpus > 0) {
        demand.cpu_per_gpu = cpu / gpus;
        demand.memory_mb_per_gpu = memory_mb / gpus;
    }
    return demand;
}

// Returns the GPU capacity that requests of one class could fill, averaged over all samples. Counting only
// whole shares charges an inevitable remainder in advance, so postponing it by taking an unused GPU gains
// nothing.
double Fragmentation::usable(const Demand& demand, std::span<const int64_t> free_parts, int64_t cpu,
                             int64_t memory_mb) {
    size_t unused = 0;
    remainders_.clear();
    for (const int64_t parts : free_parts) {
        if (parts == kDeviceParts)
            ++unused;
        else if (parts > 0)
            remainders_.push_back(static_cast<uint32_t>(parts));
    }
    std::ranges::sort(remainders_, std::greater());
    double total = 0;
    for (const auto& shape : demand.shapes) {
        if (cpu < shape.cpu || memory_mb < shape.memory_mb) continue;
        size_t gpus = unused;
        int64_t shares = static_cast<int64_t>(unused) * shape.shares_per_gpu;
        for (const uint32_t remainder : remainders_) {
            if (remainder < shape.parts) break;
            ++gpus;
            shares += remainder / static_cast<uint32_t>(shape.parts);
        }
        if (gpus >= shape.count)
            total += static_cast<double>(shape.samples) * static_cast<double>(shares * shape.parts);
    }
    return total / static_cast<double>(samples_ * kDeviceParts);
}

double Fragmentation::stranded(const Hardware& hardware, std::span<const int64_t> free_parts,
                               const model::Comparable& capacity, const model::Comparable& used) {
    const int64_t cpu = capacity.cpu - used.cpu, memory_mb = capacity.memory_mb - used.memory_mb;
    double free = 0, unusable = 0, cpu_needed = 0, memory_mb_needed = 0;
    for (const auto& group : hardware.groups) {
        const auto parts = parts_in_group(group, free_parts);
        const double gpus = group.is_accelerator_capacity() ? sum_in_gpus(parts) : 0;
        if (gpus == 0) continue;
        free += gpus;
        if (samples_ == 0) {
            // With nothing to learn from, assume that each GPU needs an equal part of its node.
            const double fraction = gpus / static_cast<double>(hardware.accelerators);
            cpu_needed += fraction * static_cast<double>(capacity.cpu);
            memory_mb_needed += fraction * static_cast<double>(capacity.memory_mb);
            continue;
        }
        const auto& demand = demand_for(group);
        unusable += std::max(0.0, gpus - usable(demand, parts, cpu, memory_mb));
        cpu_needed += gpus * demand.cpu_per_gpu;
        memory_mb_needed += gpus * demand.memory_mb_per_gpu;
    }
    const double covered =
        std::min(covered_fraction(cpu, cpu_needed), covered_fraction(memory_mb, memory_mb_needed));
    return (1 - kShortfallWeight) * unusable + kShortfallWeight * free * (1 - covered);
}

double free_gpus(const Hardware& hardware, std::span<const int64_t> free_parts) {
    double free = 0;
    for (const auto& group : hardware.groups)
        if (group.is_accelerator_capacity()) free += sum_in_gpus(parts_in_group(group, free_parts));
    return free;
}

double fragmentation_score(double growth) {
    constexpr double kLimit = 0.4, kGrowthAtHalfLimit = 0.5, kRoundingError = 1e-6;
    if (std::abs(growth) < kRoundingError) return 0;
    return -kLimit * growth / (kGrowthAtHalfLimit + std::abs(growth));
}

}  // namespace drover::server
