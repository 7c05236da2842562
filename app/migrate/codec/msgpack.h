// SPDX-License-Identifier: Apache-2.0
// Decodes the MessagePack records of Nomad's snapshots and client state. Records hold secrets, so errors
// never quote a value.
#pragma once
#include <iosfwd>

#include <nlohmann/json.hpp>

#include "base/result.h"

namespace drover::migrate {

// A decoded value. Strings hold arbitrary bytes, because Nomad writes bytes and times as strings. Use the
// accessors below: those of the library throw on a wrong type, and dump() throws on invalid UTF-8.
using Record = nlohmann::json;

// Limits of one record. The number of values bounds the memory that it takes once decoded.
inline constexpr size_t kRecordDepthMax = 128;
inline constexpr size_t kRecordValuesMax = 2'000'000;

// Decodes `bytes`, which must be exactly one value.
Result<Record> decode_msgpack(std::string_view bytes);
// Decodes the next value of a stream, and reads no further. The caller limits the number of bytes.
Result<Record> decode_msgpack(std::istream& stream);

// Return a member of a map. Nomad omits empty fields, so a missing member, or one of another type, is null,
// empty or zero. A loop over null runs zero times.
const Record& member(const Record& map, std::string_view key);
const std::string& string_member(const Record& map, std::string_view key);
int64_t int_member(const Record& map, std::string_view key);
bool bool_member(const Record& map, std::string_view key);

// Converts a Go time.Time to Unix nanoseconds. Null and Go's zero time are 0.
Result<int64_t> decode_time(const Record& value);

// Tells whether a value is a Go zero value, an empty list, or a map of such values.
bool is_zero(const Record& value);

}  // namespace drover::migrate
