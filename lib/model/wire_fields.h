// SPDX-License-Identifier: Apache-2.0
// Reads single fields of a serialized protobuf message without parsing all of it.
#pragma once
#include <google/protobuf/io/coded_stream.h>

#include <array>
#include <cstdint>
#include <string>
#include <string_view>

namespace drover::model {

// A protobuf wire type, stored in the low three bits of a field's tag. The remaining bits hold the field
// number.
enum class WireType { Varint, Fixed64, Delimited, GroupStart, GroupEnd, Fixed32 };

// Skips the value that follows `tag`. Returns false if it is malformed.
inline bool skip_wire_value(google::protobuf::io::CodedInputStream& in, uint32_t tag) {
    const auto type = static_cast<WireType>(tag & 7);
    if (uint64_t ignored = 0; type == WireType::Varint) return in.ReadVarint64(&ignored);
    if (int size = 0; type == WireType::Delimited) return in.ReadVarintSizeAsInt(&size) && in.Skip(size);
    if (type == WireType::Fixed32 || type == WireType::Fixed64)
        return in.Skip(type == WireType::Fixed32 ? 4 : 8);
    if (type != WireType::GroupStart || !in.IncrementRecursionDepth()) return false;
    const uint32_t group_end = tag + 1;
    for (uint32_t inner = in.ReadTag(); inner != group_end; inner = in.ReadTag())
        if (inner >> 3 == 0 || !skip_wire_value(in, inner)) return false;
    in.DecrementRecursionDepth();
    return true;
}

struct WireField {
    int number = 0;
    // These give the field's wire type. Callers should ignore a field whose type is not the one they expect.
    bool is_integer = false, is_text = false;
    uint64_t integer = 0;
    std::string_view text;   // a string or a serialized message
    std::string_view whole;  // the encoded field, including its tag
};

// Calls fn(field) for each field of a serialized message. Returns false if the bytes are malformed.
template <class Fn>
bool each_wire_field(std::string_view bytes, const Fn& fn) {
    google::protobuf::io::CodedInputStream in(reinterpret_cast<const uint8_t*>(bytes.data()),
                                              static_cast<int>(bytes.size()));
    const auto position = [&] { return static_cast<size_t>(in.CurrentPosition()); };
    for (size_t at = 0; at < bytes.size(); at = position()) {
        const uint32_t tag = in.ReadTag();
        WireField field;
        field.number = static_cast<int>(tag >> 3);
        if (field.number == 0) return false;
        field.is_integer = static_cast<WireType>(tag & 7) == WireType::Varint;
        field.is_text = static_cast<WireType>(tag & 7) == WireType::Delimited;
        if (field.is_integer) {
            if (!in.ReadVarint64(&field.integer)) return false;
        } else if (field.is_text) {
            int size = 0;
            if (!in.ReadVarintSizeAsInt(&size) || !in.Skip(size)) return false;
            field.text = bytes.substr(position() - static_cast<size_t>(size), static_cast<size_t>(size));
        } else if (!skip_wire_value(in, tag)) {
            return false;
        }
        field.whole = bytes.substr(at, position() - at);
        fn(field);
    }
    return true;
}

// Returns a singular string or message field, or "" if it is absent.
inline std::string_view wire_text(std::string_view bytes, int number) {
    std::string_view text;
    each_wire_field(bytes, [&](const WireField& field) {
        if (field.number == number && field.is_text) text = field.text;
    });
    return text;
}

// Appends a string or message field to a serialized message.
inline void add_wire_text(std::string& bytes, int number, std::string_view text) {
    std::array<uint8_t, 16> head{};
    const auto tag = static_cast<uint32_t>(number) << 3 | static_cast<uint32_t>(WireType::Delimited);
    uint8_t* end = google::protobuf::io::CodedOutputStream::WriteTagToArray(tag, head.data());
    end = google::protobuf::io::CodedOutputStream::WriteVarint64ToArray(text.size(), end);
    bytes.reserve(bytes.size() + head.size() + text.size());
    bytes.append(head.data(), end).append(text);
}

}  // namespace drover::model
