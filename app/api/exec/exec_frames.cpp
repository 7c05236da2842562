// SPDX-License-Identifier: Apache-2.0
#include "api/exec/exec_frames.h"

#include "base/strings.h"
#include "model/json/json.h"
#include "proto/model/model.pb.h"

namespace drover::api {
namespace {

using Fields = google::protobuf::Map<std::string, model::Value>;

Error wrong(std::string_view what) {
    return make_error(Code::InvalidArgument, "malformed exec message: {}", what);
}

Result<model::Value> parse_object(std::string_view json) {
    auto value = model::json::parse_value(json);
    if (!value) return wrong(value.error().message());
    if (!value->has_map_value()) return wrong("expected an object");
    return std::move(*value);
}

// The object under `name`; null when it is not there.
Result<const Fields*> object_at(const Fields& fields, const std::string& name) {
    auto it = fields.find(name);
    if (it == fields.end() || it->second.kind_case() == model::Value::KIND_NOT_SET ||
        it->second.has_null_value())
        return nullptr;
    if (!it->second.has_map_value()) return wrong(fmt::format("\"{}\": expected an object", name));
    return &it->second.map_value().fields();
}

Result<bool> bool_at(const Fields& fields, const std::string& name) {
    auto it = fields.find(name);
    if (it == fields.end()) return false;
    if (!it->second.has_bool_value()) return wrong(fmt::format("\"{}\": expected true or false", name));
    return it->second.bool_value();
}

Result<int> int_at(const Fields& fields, const std::string& name) {
    auto it = fields.find(name);
    if (it == fields.end()) return 0;
    if (!it->second.has_int_value() || std::abs(it->second.int_value()) > INT32_MAX)
        return wrong(fmt::format("\"{}\": expected a number", name));
    return static_cast<int>(it->second.int_value());
}

// {"data": "b64"} or {"close": true}
Status read_bytes(const Fields& fields, const std::string& name, std::string& bytes, bool& closed) {
    DROVER_TRY(const auto* part, object_at(fields, name));
    if (part == nullptr) return {};
    DROVER_TRY(closed, bool_at(*part, "close"));
    auto data = part->find("data");
    if (data == part->end() || data->second.has_null_value()) return {};
    auto decoded =
        data->second.has_string_value() ? base64_decode(data->second.string_value()) : std::nullopt;
    if (!decoded) return wrong(fmt::format("\"{}\".\"data\": expected a base64 string", name));
    bytes = std::move(*decoded);
    return {};
}

void add_part(std::string& out, std::string_view name, std::string_view bytes, bool closed) {
    if (bytes.empty() && !closed) return;
    out += fmt::format("{}\"{}\":{{", out.size() > 1 ? "," : "", name);
    if (!bytes.empty()) out += fmt::format("\"data\":\"{}\"{}", base64_encode(bytes), closed ? "," : "");
    out += closed ? "\"close\":true}" : "}";
}

}  // namespace

std::string encode_exec(const ports::ExecInput& input) {
    std::string out = "{";
    add_part(out, "stdin", input.stdin_bytes, input.stdin_closed);
    if (input.size)
        out += fmt::format("{}\"tty_size\":{{\"height\":{},\"width\":{}}}", out.size() > 1 ? "," : "",
                           input.size->rows, input.size->columns);
    return out + "}";
}

std::string encode_exec(const ports::ExecOutput& output) {
    std::string out = "{";
    add_part(out, "stdout", output.stdout_bytes, output.stdout_closed);
    add_part(out, "stderr", output.stderr_bytes, output.stderr_closed);
    if (output.exit_code)
        out += fmt::format("{}\"exited\":true,\"result\":{{\"exit_code\":{}}}", out.size() > 1 ? "," : "",
                           *output.exit_code);
    return out + "}";
}

Result<ports::ExecInput> decode_exec_input(std::string_view json) {
    DROVER_TRY(const auto value, parse_object(json));
    const auto& fields = value.map_value().fields();
    ports::ExecInput input;
    DROVER_CHECK(read_bytes(fields, "stdin", input.stdin_bytes, input.stdin_closed));
    DROVER_TRY(const auto* size, object_at(fields, "tty_size"));
    if (size != nullptr) {
        ports::WindowSize window;
        DROVER_TRY(window.rows, int_at(*size, "height"));
        DROVER_TRY(window.columns, int_at(*size, "width"));
        if (window.rows < 0 || window.columns < 0 || window.rows > UINT16_MAX || window.columns > UINT16_MAX)
            return wrong("\"tty_size\": expected a height and width from 0 to 65535");
        input.size = window;
    }
    return input;
}

Result<ports::ExecOutput> decode_exec_output(std::string_view json) {
    DROVER_TRY(const auto value, parse_object(json));
    const auto& fields = value.map_value().fields();
    ports::ExecOutput output;
    DROVER_CHECK(read_bytes(fields, "stdout", output.stdout_bytes, output.stdout_closed));
    DROVER_CHECK(read_bytes(fields, "stderr", output.stderr_bytes, output.stderr_closed));
    DROVER_TRY(const bool exited, bool_at(fields, "exited"));
    if (!exited) return output;
    DROVER_TRY(const auto* result, object_at(fields, "result"));
    output.exit_code = 0;
    if (result != nullptr) {
        DROVER_TRY(output.exit_code, int_at(*result, "exit_code"));
    }
    return output;
}

Result<std::string> decode_exec_handshake(std::string_view json) {
    DROVER_TRY(const auto value, parse_object(json));
    DROVER_TRY(const int version, int_at(value.map_value().fields(), "version"));
    if (version != 1) return wrong(fmt::format("handshake version {}, expected 1", version));
    const auto& fields = value.map_value().fields();
    const auto token = fields.find("auth_token");
    if (token == fields.end() || token->second.has_null_value()) return std::string();
    const auto& text = token->second.string_value();
    // It becomes a header, also of a request to another agent.
    if (!token->second.has_string_value() ||
        !std::all_of(text.begin(), text.end(), [](char each) { return each > ' ' && each <= '~'; }))
        return wrong("\"auth_token\": expected a token");
    return text;
}

Result<HandshakeFrame> read_handshake_frame(std::string_view bytes) {
    constexpr size_t kLast = 0x80, kText = 1, kBinary = 2, kMasked = 0x80, kTwoMore = 126,
                     kMaskBytes = 4;  // RFC 6455
    const auto byte = [&](size_t at) -> size_t { return static_cast<unsigned char>(bytes[at]); };
    if (bytes.size() < 2) return HandshakeFrame{2 - bytes.size(), ""};
    if ((byte(0) != kLast + kText && byte(0) != kLast + kBinary) || byte(1) < kMasked ||
        byte(1) > kMasked + kTwoMore)
        return wrong("expected the handshake first, in one frame of less than 64 KiB");
    const bool is_long = byte(1) == kMasked + kTwoMore;
    const size_t mask = is_long ? 4 : 2, head = mask + kMaskBytes;
    if (bytes.size() < head) return HandshakeFrame{head - bytes.size(), ""};
    const size_t size = is_long ? byte(2) << 8 | byte(3) : byte(1) - kMasked;
    if (bytes.size() < head + size) return HandshakeFrame{head + size - bytes.size(), ""};
    std::string text(size, '\0');
    for (size_t at = 0; at < size; ++at)
        text[at] = static_cast<char>(byte(head + at) ^ byte(mask + at % kMaskBytes));
    return HandshakeFrame{0, std::move(text)};
}

}  // namespace drover::api
