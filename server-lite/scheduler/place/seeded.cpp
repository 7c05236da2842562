// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/place/seeded.h"

namespace drover::server {

uint64_t Seeded::next() {
    uint64_t z = (state_ += 0x9e3779b97f4a7c15ull);
    z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9ull;
    z = (z ^ (z >> 27)) * 0x94d049bb133111ebull;
    return z ^ (z >> 31);
}

std::string Seeded::uuid() {
    const uint64_t a = (next() & ~0xf000ull) | 0x4000, b = (next() & ~(3ull << 62)) | (2ull << 62);
    // With fmt::format, this would be a twentieth of a placement's cost.
    std::string text = "00000000-0000-0000-0000-000000000000";
    auto digit = text.begin();
    for (const uint64_t half : {a, b})
        for (int shift = 60; shift >= 0; shift -= 4) {
            if (*digit == '-') ++digit;
            *digit++ = "0123456789abcdef"[(half >> shift) & 0xf];
        }
    return text;
}

}  // namespace drover::server
