// SPDX-License-Identifier: Apache-2.0
// Estimates how much of a node's free GPU capacity is stranded: unusable for the cluster's typical requests.
// Placement prefers the node and the GPU where that amount grows least. docs/decisions/0031 has the method
// and its source. Pure.
#pragma once
#include <boost/unordered/unordered_flat_map.hpp>
#include <span>

#include "server-lite/scheduler/hardware/hardware.h"
#include "server-lite/state/request_mix.h"

namespace drover::server {

class Fragmentation {
 public:
    // Uses the most common classes in `mix` that compete for the nodes of `node_pool`.
    Fragmentation(const RequestMix& mix, std::string_view node_pool);

    int64_t samples() const { return samples_; }

    // Returns the stranded capacity in GPUs, from 0 to free_gpus(). `free_parts` is as returned by
    // Hardware::free_parts().
    double stranded(const Hardware& hardware, std::span<const int64_t> free_parts,
                    const model::Comparable& capacity, const model::Comparable& used);

 private:
    // The mean request of a class, on one GPU model.
    struct Shape {
        int64_t parts;  // of each GPU
        int64_t shares_per_gpu;
        size_t count;
        int64_t cpu, memory_mb, samples;
    };
    struct Demand {
        std::vector<Shape> shapes;  // of the classes that accept the model
        double cpu_per_gpu = 0, memory_mb_per_gpu = 0;
    };
    const Demand& demand_for(const Hardware::Group& group);
    double usable(const Demand& demand, std::span<const int64_t> free_parts, int64_t cpu, int64_t memory_mb);

    std::vector<std::shared_ptr<const RequestClass>> classes_;
    int64_t samples_ = 0;
    boost::unordered_flat_map<size_t, Demand> demands_;  // by Hardware::Group::model_hash
    std::vector<uint32_t> remainders_;                   // scratch space for usable()
};

double free_gpus(const Hardware& hardware, std::span<const int64_t> free_parts);

// Converts a growth in stranded GPUs to a score between -0.4 and 0.4. The range is less than 1, so that an
// affinity or a reschedule penalty outweighs it.
double fragmentation_score(double growth);

}  // namespace drover::server
