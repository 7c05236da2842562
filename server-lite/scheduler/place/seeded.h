// SPDX-License-Identifier: Apache-2.0
// The scheduler's only source of randomness: a splitmix64 generator, so that a seed determines a plan.
#pragma once
#include <cstdint>
#include <string>

namespace drover::server {

class Seeded {
 public:
    explicit Seeded(uint64_t seed) : state_(seed) {}
    uint64_t next();
    uint64_t below(uint64_t bound) { return bound ? next() % bound : 0; }
    std::string uuid();

 private:
    uint64_t state_;
};

}  // namespace drover::server
