// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/place/seeded.h"

#include "base/strings.h"

namespace drover::server {

uint64_t Seeded::next() {
    uint64_t z = (state_ += 0x9e3779b97f4a7c15ull);
    z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9ull;
    z = (z ^ (z >> 27)) * 0x94d049bb133111ebull;
    return z ^ (z >> 31);
}

std::string Seeded::uuid() {
    const uint64_t a = (next() & ~0xf000ull) | 0x4000, b = (next() & ~(3ull << 62)) | (2ull << 62);
    return fmt::format("{:08x}-{:04x}-{:04x}-{:04x}-{:012x}", a >> 32, (a >> 16) & 0xffff, a & 0xffff,
                       b >> 48, b & 0xffffffffffffull);
}

}  // namespace drover::server
