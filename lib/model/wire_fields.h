// SPDX-License-Identifier: Apache-2.0
// The fields of a serialized Protobuf message, for who wants a few of them without the cost of its object.
#pragma once
#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/wire_format_lite.h>

#include <array>
#include <cstdint>
#include <string>
#include <string_view>

namespace drover::model {

struct WireField {
    int number = 0;
    bool is_integer = false, is_text = false;  // a field of another kind than expected is an unknown one
    uint64_t integer = 0;
    std::string_view text;   // or a message
    std::string_view whole;  // with its tag
};

// Calls fn(field) for each field of a serialized message. False: the bytes end in something else.
template <class Fn>
bool each_wire_field(std::string_view bytes, const Fn& fn) {
    using Wire = google::protobuf::internal::WireFormatLite;
    google::protobuf::io::CodedInputStream in(reinterpret_cast<const uint8_t*>(bytes.data()),
                                              static_cast<int>(bytes.size()));
    const auto position = [&] { return static_cast<size_t>(in.CurrentPosition()); };
    for (size_t at = 0; at < bytes.size(); at = position()) {
        const uint32_t tag = in.ReadTag();
        WireField field;
        field.number = Wire::GetTagFieldNumber(tag);
        if (field.number == 0) return false;
        field.is_integer = Wire::GetTagWireType(tag) == Wire::WIRETYPE_VARINT;
        field.is_text = Wire::GetTagWireType(tag) == Wire::WIRETYPE_LENGTH_DELIMITED;
        if (field.is_integer) {
            if (!in.ReadVarint64(&field.integer)) return false;
        } else if (field.is_text) {
            int size = 0;
            if (!in.ReadVarintSizeAsInt(&size) || !in.Skip(size)) return false;
            field.text = bytes.substr(position() - static_cast<size_t>(size), static_cast<size_t>(size));
        } else if (!Wire::SkipField(&in, tag)) {
            return false;
        }
        field.whole = bytes.substr(at, position() - at);
        fn(field);
    }
    return true;
}

// The text or the serialized message of a field that is not repeated; empty when it is not there.
inline std::string_view wire_text(std::string_view bytes, int number) {
    std::string_view text;
    each_wire_field(bytes, [&](const WireField& field) {
        if (field.number == number && field.is_text) text = field.text;
    });
    return text;
}

// Adds such a field, as if it had been set before the message was serialized.
inline void add_wire_text(std::string& bytes, int number, std::string_view text) {
    using Wire = google::protobuf::internal::WireFormatLite;
    std::array<uint8_t, 16> head{};
    uint8_t* end = Wire::WriteTagToArray(number, Wire::WIRETYPE_LENGTH_DELIMITED, head.data());
    end = google::protobuf::io::CodedOutputStream::WriteVarint64ToArray(text.size(), end);
    bytes.reserve(bytes.size() + head.size() + text.size());
    bytes.append(head.data(), end).append(text);
}

}  // namespace drover::model
