// SPDX-License-Identifier: Apache-2.0
// A summary of the checks that count toward an allocation's health.
#pragma once
#include <cstdint>
#include <string>

namespace drover::agent {

struct ChecksView {
    int healthy = 0;       // number of healthy checks
    int64_t since_ns = 0;  // when the last of them became healthy
    int answered = 0;      // number of checks that have a result
    // These describe the first such check, and are empty if there is none.
    std::string critical = {};
    std::string hiding = {};  // it does not pass, so lookups omit its service (`passing_only`)

    friend bool operator==(const ChecksView&, const ChecksView&) = default;
};

}  // namespace drover::agent
