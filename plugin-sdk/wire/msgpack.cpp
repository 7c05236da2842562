// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/wire/msgpack.h"

#include <bit>
#include <limits>

#include "plugin-sdk/wire/msgpack_writer.h"

namespace drover::sdk {
namespace {

constexpr int kDepthMax = 64;

// --- encode

void put(MsgpackWriter& out, const Value& value) {
    if (const bool* flag = value.as_bool()) return out.boolean(*flag);
    if (const int64_t* number = value.as_int()) return out.integer(*number);
    if (const double* real = value.as_double()) return out.float64(*real);
    if (const std::string* text = value.as_string()) return out.string(*text);
    if (const Value::List* list = value.as_list()) {
        out.array(list->size());
        for (const Value& item : *list) put(out, item);
    } else if (const Value::Map* map = value.as_map()) {
        out.map(map->size());
        for (const auto& [key, item] : *map) {
            out.string(key);
            put(out, item);
        }
    } else {
        out.null();
    }
}

// --- decode

class Reader {
 public:
    explicit Reader(std::string_view bytes) : bytes_(bytes) {}

    Result<Value> whole() {
        DROVER_TRY(Value value, read(0));
        if (at_ != bytes_.size()) return fail("{} bytes follow the value", bytes_.size() - at_);
        return value;
    }

 private:
    template <class... Args>
    Error fail(fmt::format_string<Args...> format, Args&&... args) const {
        return make_error(Code::InvalidArgument, "msgpack, byte {}: {}", at_,
                          fmt::format(format, std::forward<Args>(args)...));
    }

    template <class U>
    Result<U> number() {
        if (bytes_.size() - at_ < sizeof(U)) return fail("truncated number");
        uint64_t value = 0;
        for (size_t i = 0; i < sizeof(U); ++i) value = value << 8 | static_cast<uint8_t>(bytes_[at_ + i]);
        at_ += sizeof(U);
        return static_cast<U>(value);
    }

    template <class U>
    Result<Value> signed_number() {
        DROVER_TRY(U raw, number<U>());
        return Value(static_cast<int64_t>(static_cast<std::make_signed_t<U>>(raw)));
    }

    template <class U>
    Result<Value> unsigned_number() {
        DROVER_TRY(U raw, number<U>());
        uint64_t value = raw;
        if (value > static_cast<uint64_t>(std::numeric_limits<int64_t>::max())) return Value(std::to_string(value));
        return Value(static_cast<int64_t>(value));
    }

    Result<Value> text(size_t length) {
        if (bytes_.size() - at_ < length) return fail("a string of {} bytes is truncated", length);
        Value value(bytes_.substr(at_, length));
        at_ += length;
        return value;
    }
    template <class U>
    Result<Value> sized_text() {
        DROVER_TRY(U length, number<U>());
        return text(length);
    }

    Result<Value> list(size_t length, int depth) {
        // Each item takes a byte at least: a length beyond what is left is not allocated for.
        if (bytes_.size() - at_ < length) return fail("a list of {} items is truncated", length);
        Value::List items;
        for (size_t i = 0; i < length; ++i) {
            DROVER_TRY(Value item, read(depth + 1));
            items.push_back(std::move(item));
        }
        return Value(std::move(items));
    }
    template <class U>
    Result<Value> sized_list(int depth) {
        DROVER_TRY(U length, number<U>());
        return list(length, depth);
    }

    Result<Value> map(size_t length, int depth) {
        if ((bytes_.size() - at_) / 2 < length) return fail("a map of {} keys is truncated", length);
        Value::Map items;
        for (size_t i = 0; i < length; ++i) {
            size_t start = at_;
            DROVER_TRY(Value key, read(depth + 1));
            if (!key.as_string()) {
                at_ = start;
                return fail("a map key must be a string, found {}", key.kind_name());
            }
            DROVER_TRY(Value item, read(depth + 1));
            items.insert_or_assign(*key.as_string(), std::move(item));
        }
        return Value(std::move(items));
    }
    template <class U>
    Result<Value> sized_map(int depth) {
        DROVER_TRY(U length, number<U>());
        return map(length, depth);
    }

    Result<Value> read(int depth) {
        if (depth > kDepthMax) return fail("more than {} levels deep", kDepthMax);
        if (at_ >= bytes_.size()) return fail("truncated input");
        auto tag = static_cast<uint8_t>(bytes_[at_++]);
        if (tag < 0x80) return Value(static_cast<int64_t>(tag));
        if (tag < 0x90) return map(tag & 0x0f, depth);
        if (tag < 0xa0) return list(tag & 0x0f, depth);
        if (tag < 0xc0) return text(tag & 0x1f);
        if (tag >= 0xe0) return Value(static_cast<int64_t>(static_cast<int8_t>(tag)));
        switch (tag) {
            case 0xc0: return Value();
            case 0xc2: return Value(false);
            case 0xc3: return Value(true);
            case 0xc4:
            case 0xd9: return sized_text<uint8_t>();
            case 0xc5:
            case 0xda: return sized_text<uint16_t>();
            case 0xc6:
            case 0xdb: return sized_text<uint32_t>();
            case 0xca: {
                DROVER_TRY(uint32_t raw, number<uint32_t>());
                return Value(static_cast<double>(std::bit_cast<float>(raw)));
            }
            case 0xcb: {
                DROVER_TRY(uint64_t raw, number<uint64_t>());
                return Value(std::bit_cast<double>(raw));
            }
            case 0xcc: return unsigned_number<uint8_t>();
            case 0xcd: return unsigned_number<uint16_t>();
            case 0xce: return unsigned_number<uint32_t>();
            case 0xcf: return unsigned_number<uint64_t>();
            case 0xd0: return signed_number<uint8_t>();
            case 0xd1: return signed_number<uint16_t>();
            case 0xd2: return signed_number<uint32_t>();
            case 0xd3: return signed_number<uint64_t>();
            case 0xdc: return sized_list<uint16_t>(depth);
            case 0xdd: return sized_list<uint32_t>(depth);
            case 0xde: return sized_map<uint16_t>(depth);
            case 0xdf: return sized_map<uint32_t>(depth);
            default:
                --at_;
                return fail("type 0x{:02x} is not supported (an ext type, or invalid msgpack)", tag);
        }
    }

    std::string_view bytes_;
    size_t at_ = 0;
};

}  // namespace

std::string msgpack_encode(const Value& value) {
    MsgpackWriter out;
    put(out, value);
    return out.take();
}

Result<Value> msgpack_decode(std::string_view bytes) { return Reader(bytes).whole(); }

}  // namespace drover::sdk
