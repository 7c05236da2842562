// SPDX-License-Identifier: Apache-2.0
// A summary of the checks that count toward an allocation's health.
#pragma once
#include <cstdint>

namespace drover::agent {

struct ChecksView {
    int healthy = 0;       // number of healthy checks
    int64_t since_ns = 0;  // when the last of them became healthy

    friend bool operator==(const ChecksView&, const ChecksView&) = default;
};

}  // namespace drover::agent
