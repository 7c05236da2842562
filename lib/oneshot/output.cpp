// SPDX-License-Identifier: Apache-2.0
#include "oneshot/output.h"

#include "base/json.h"
#include "base/strings.h"

namespace drover::oneshot {
namespace {

using Json = nlohmann::json;

constexpr size_t kErrorBytesMax = 1024, kVersionMax = 64, kKeyShownMax = 64, kPathMax = 4095;

Error not_as_expected(std::string_view found, std::string_view expected) {
    return make_error(Code::FailedPrecondition, "{}; expected {}", found, expected);
}

Result<Json> object_in(std::string_view output, std::string_view example) {
    if (trim(output).empty()) return not_as_expected("it printed nothing", example);
    auto json = try_parse_json(output);
    if (json.is_discarded())
        return not_as_expected(fmt::format("it printed {} bytes that are not JSON", output.size()), example);
    if (!json.is_object())
        return not_as_expected(fmt::format("it printed a JSON {}", json.type_name()), example);
    return Result<Json>(tl::in_place, std::move(json));
}

// Looks up a key, ignoring case. Returns JSON null if it is absent.
const Json& member(const Json& object, std::string_view name) {
    static const Json kAbsent;
    for (auto at = object.begin(); at != object.end(); ++at)
        if (to_lower(at.key()) == name) return at.value();
    return kAbsent;
}

Error wrong_member(std::string_view name, const Json& found, std::string_view expected) {
    const auto what = found.is_null() ? std::string("missing") : fmt::format("a JSON {}", found.type_name());
    return not_as_expected(fmt::format("{:?} in its output is {}", name, what), expected);
}

std::string error_message_in(const Json& object) {
    const auto& reported = member(object, "error");
    if (reported.is_null()) return "";
    if (!reported.is_string()) return fmt::format("(a JSON {}; expected a string)", reported.type_name());
    return valid_utf8(reported.get_ref<const std::string&>().substr(0, kErrorBytesMax));
}

// Parses the output as an object, and fails if it has an "error" field.
Result<Json> successful_output(std::string_view output, std::string_view example) {
    auto json = object_in(output, example);
    if (const auto reported = json ? error_message_in(*json) : ""; !reported.empty())
        return make_error(Code::FailedPrecondition, "it reported: {}", reported);
    return json;
}

bool is_version(std::string_view text) {
    if (text.starts_with('v')) text.remove_prefix(1);
    const auto digit = [](char c) { return c >= '0' && c <= '9'; };
    return !text.empty() && text.size() <= kVersionMax && digit(text[0]) &&
           std::all_of(text.begin(), text.end(), [&](char c) {
               return digit(c) || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') ||
                      std::string_view(".-+~").find(c) != std::string_view::npos;
           });
}

}  // namespace

Result<std::string> read_version(std::string_view output, std::string_view type) {
    const auto example = type.empty() ? std::string(R"({"version": "1.0.0"})")
                                      : fmt::format(R"({{"type": "{}", "version": "1.0.0"}})", type);
    DROVER_TRY(const auto json, successful_output(output, example));
    const auto& reported = member(json, "type");
    if (!type.empty() && !reported.is_string()) return wrong_member("type", reported, example);
    if (!type.empty() && reported.get_ref<const std::string&>() != type)
        return not_as_expected("it reports the wrong \"type\"", example);
    const auto& version = member(json, "version");
    if (!version.is_string()) return wrong_member("version", version, example);
    if (!is_version(version.get_ref<const std::string&>()))
        return not_as_expected("\"version\" in its output is not a version number", example);
    return version.get<std::string>();
}

Result<StringMap> read_secret(std::string_view output) {
    constexpr std::string_view kExample = R"({"result": {"KEY": "VALUE"}})";
    DROVER_TRY(const auto json, successful_output(output, kExample));
    const auto& result = member(json, "result");
    if (!result.is_object()) return wrong_member("result", result, kExample);
    StringMap out;
    for (auto at = result.begin(); at != result.end(); ++at) {
        if (!at->is_string() && !at->is_null())
            return wrong_member("result." + at.key().substr(0, kKeyShownMax), *at, "a string");
        out[at.key()] = at->is_null() ? "" : at->get<std::string>();
    }
    return out;
}

Result<CreatedVolume> read_created_volume(std::string_view output) {
    constexpr std::string_view kExample = R"({"path": "/where/it/is", "bytes": 0})";
    DROVER_TRY(const auto json, successful_output(output, kExample));
    const auto &path = member(json, "path"), &bytes = member(json, "bytes");
    if (!path.is_string()) return wrong_member("path", path, kExample);
    CreatedVolume out{.path = path.get<std::string>()};
    if (!out.path.starts_with('/') || out.path.size() > kPathMax || out.path.find('\0') != std::string::npos)
        return not_as_expected("\"path\" in its output is not an absolute path", kExample);
    if (bytes.is_null()) return out;
    if (!bytes.is_number_unsigned() || bytes.get<uint64_t>() > INT64_MAX)
        return wrong_member("bytes", bytes, "a non-negative integer");
    out.bytes = bytes.get<int64_t>();
    return out;
}

std::string read_error_message(std::string_view output) {
    const auto json = object_in(output, "");
    return json ? error_message_in(*json) : "";
}

}  // namespace drover::oneshot
