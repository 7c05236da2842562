// SPDX-License-Identifier: Apache-2.0
// See msgpack.h.
#include "migrate/codec/msgpack.h"

#include <algorithm>
#include <istream>
#include <vector>

namespace drover::migrate {
namespace {

// Builds a Record from parser events. The library's own builder has no limits.
class RecordBuilder final : public Record::json_sax_t {
 public:
    bool null() override { return add(nullptr); }
    bool boolean(bool value) override { return add(value); }
    bool number_integer(int64_t value) override { return add(value); }
    bool number_unsigned(uint64_t value) override { return add(value); }
    bool number_float(double value, const std::string&) override { return add(value); }
    bool string(std::string& value) override { return add(std::move(value)); }
    bool binary(Record::binary_t& value) override { return add(std::string(value.begin(), value.end())); }
    bool start_object(size_t) override { return add(Record::object()); }
    bool start_array(size_t) override { return add(Record::array()); }
    bool end_object() override { return end_array(); }
    bool end_array() override {
        open_.pop_back();
        return true;
    }
    bool key(std::string& name) override {
        key_ = name;
        return true;
    }
    bool parse_error(size_t offset, const std::string&, const Record::exception& error) override {
        const bool truncated =
            std::string_view(error.what()).find("unexpected end") != std::string_view::npos;
        return fail(fmt::format("{} at byte {}", truncated ? "truncated" : "malformed", offset));
    }

    Result<Record> finish(bool parsed) {
        if (!parsed) return make_error(Code::DataLoss, "invalid MessagePack record: {}", error_);
        return Result<Record>(tl::in_place, std::move(root_));
    }

 private:
    bool add(Record value) {
        if (++values_ > kRecordValuesMax) return fail(fmt::format("more than {} values", kRecordValuesMax));
        if (open_.size() > kRecordDepthMax)
            return fail(fmt::format("nested more than {} levels deep", kRecordDepthMax));
        Record* slot = &root_;
        if (!open_.empty())
            slot = open_.back()->is_array() ? &open_.back()->emplace_back() : &(*open_.back())[key_];
        *slot = std::move(value);
        if (slot->is_structured()) open_.push_back(slot);
        return true;
    }
    bool fail(std::string error) {
        error_ = std::move(error);
        return false;
    }

    Record root_;
    std::vector<Record*> open_;  // the lists and maps being read, outermost first
    std::string key_, error_;
    size_t values_ = 0;
};

uint64_t big_endian_value(std::string_view bytes) {
    uint64_t value = 0;
    for (const char byte : bytes) value = value << 8 | static_cast<unsigned char>(byte);
    return value;
}

}  // namespace

Result<Record> decode_msgpack(std::string_view bytes) {
    RecordBuilder builder;
    return builder.finish(Record::sax_parse(bytes, &builder, Record::input_format_t::msgpack));
}

Result<Record> decode_msgpack(std::istream& stream) {
    RecordBuilder builder;
    return builder.finish(
        Record::sax_parse(stream, &builder, Record::input_format_t::msgpack, /*strict=*/false));
}

const Record& member(const Record& map, std::string_view key) {
    static const Record kNull;
    const auto found = map.find(key);
    return found == map.end() ? kNull : *found;
}

const std::string& string_member(const Record& map, std::string_view key) {
    static const std::string kEmpty;
    const Record& value = member(map, key);
    return value.is_string() ? value.get_ref<const std::string&>() : kEmpty;
}

int64_t int_member(const Record& map, std::string_view key) {
    const Record& value = member(map, key);
    return value.is_number_integer() ? value.get<int64_t>() : 0;
}

bool bool_member(const Record& map, std::string_view key) {
    const Record& value = member(map, key);
    return value.is_boolean() && value.get<bool>();
}

Result<int64_t> decode_time(const Record& value) {
    constexpr uint64_t kUnixEpoch = 62'135'596'800, kSecond = 1'000'000'000;
    if (value.is_null()) return 0;
    // A version, seconds since the year 1, nanoseconds, and a zone of 2 bytes (version 1) or 3 (version 2).
    std::string_view bytes;
    if (value.is_string()) bytes = value.get_ref<const std::string&>();
    if (!(bytes.size() == 15 && bytes[0] == 1) && !(bytes.size() == 16 && bytes[0] == 2))
        return make_error(Code::DataLoss, "expected a binary time, found {}", value.type_name());
    const uint64_t seconds = big_endian_value(bytes.substr(1, 8)), ns = big_endian_value(bytes.substr(9, 4));
    if (seconds < kUnixEpoch) return 0;
    // Times after the year 2262, such as that of a token meant never to expire, saturate.
    const uint64_t unix_seconds = std::min<uint64_t>(seconds - kUnixEpoch, INT64_MAX / kSecond - 1);
    return static_cast<int64_t>(unix_seconds * kSecond + ns % kSecond);
}

bool is_zero(const Record& value) {
    if (value.is_object()) return std::all_of(value.begin(), value.end(), is_zero);
    if (value.is_boolean()) return !value.get<bool>();
    if (value.is_number()) return value.get<double>() == 0;
    if (!value.is_string()) return value.empty();
    return value.get_ref<const std::string&>().empty() || decode_time(value).value_or(1) == 0;
}

}  // namespace drover::migrate
