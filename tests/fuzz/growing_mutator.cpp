// SPDX-License-Identifier: Apache-2.0
// Lets a fuzz target reach its parser's size limits. libFuzzer's own mutations almost never produce one huge
// element, very many elements or deep nesting. Repeating a short piece of the input produces all three.
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <random>

extern "C" size_t LLVMFuzzerMutate(uint8_t* data, size_t size, size_t size_max);

extern "C" size_t LLVMFuzzerCustomMutator(uint8_t* data, size_t size, size_t size_max, unsigned seed) {
    constexpr size_t kUsualGrowth = 256, kPieceBytesMax = 40, kGrowOnceIn = 100;
    std::minstd_rand random(seed);
    if (size == 0 || size >= size_max || random() % kGrowOnceIn != 0)
        return LLVMFuzzerMutate(data, size, std::min(size_max, size + kUsualGrowth));
    const size_t at = random() % size;
    const size_t piece = random() % 3 == 0 ? 1 : 1 + random() % std::min(size - at, kPieceBytesMax);
    const size_t added = ((size_max - size) >> random() % 16) / piece * piece;
    std::memmove(data + at + added, data + at, size - at);
    for (size_t i = piece; i < added; ++i) data[at + i] = data[at + i - piece];
    return size + added;
}
