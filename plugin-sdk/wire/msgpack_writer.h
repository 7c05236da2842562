// SPDX-License-Identifier: Apache-2.0
// Writes MessagePack for the SDK and the agent's plugin host. Integers and lengths take their shortest form,
// as in Nomad, because plugins' decoders are strict about it.
#pragma once
#include <bit>
#include <cstdint>
#include <string>
#include <string_view>

#include "base/result.h"

namespace drover::sdk {

class MsgpackWriter {
 public:
    void null() { put(0xc0); }
    void boolean(bool value) { put(value ? 0xc3 : 0xc2); }
    void float64(double value) { put(0xcb, std::bit_cast<uint64_t>(value), 8); }
    void integer(int64_t value) {
        const auto bits = static_cast<uint64_t>(value);
        if (value > UINT32_MAX) return put(0xcf, bits, 8);
        if (value > UINT16_MAX) return put(0xce, bits, 4);
        if (value > UINT8_MAX) return put(0xcd, bits, 2);
        if (value > INT8_MAX) return put(0xcc, bits, 1);
        if (value >= -32) return put(bits);
        if (value >= INT8_MIN) return put(0xd0, bits, 1);
        if (value >= INT16_MIN) return put(0xd1, bits, 2);
        if (value >= INT32_MIN) return put(0xd2, bits, 4);
        put(0xd3, bits, 8);
    }
    void string(std::string_view value) {
        if (value.size() < 32)
            put(0xa0 | value.size());
        else if (value.size() <= UINT8_MAX)
            put(0xd9, value.size(), 1);
        else
            put_length(0xda, value.size());
        out_ += value;
    }
    // These start an array or a map. The caller must then write `size` values or key-value pairs.
    void array(size_t size) { size < 16 ? put(0x90 | size) : put_length(0xdc, size); }
    void map(size_t size) { size < 16 ? put(0x80 | size) : put_length(0xde, size); }

    std::string take() { return std::move(out_); }

 private:
    // Appends a tag byte and a big-endian payload.
    void put(uint64_t tag, uint64_t payload = 0, int bytes = 0) {
        out_ += static_cast<char>(tag);
        while (bytes-- > 0) out_ += static_cast<char>(payload >> (8 * bytes));
    }
    // Appends a 16-bit or 32-bit length with its tag. In MessagePack, the 32-bit tag is always `tag16` + 1.
    void put_length(uint64_t tag16, size_t size) {
        DROVER_ASSERT(size <= UINT32_MAX);
        size <= UINT16_MAX ? put(tag16, size, 2) : put(tag16 + 1, size, 4);
    }

    std::string out_;
};

}  // namespace drover::sdk
