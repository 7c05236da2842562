// SPDX-License-Identifier: Apache-2.0
#include "oneshot/output.h"

#include <nlohmann/json.hpp>

#include "base/strings.h"

namespace drover::oneshot {
namespace {

using Json = nlohmann::json;

constexpr size_t kComplaintMax = 1024, kVersionMax = 64, kKeyShownMax = 64, kPathMax = 4095;

Error not_as_expected(std::string_view found, std::string_view expected) {
    return make_error(Code::FailedPrecondition, "{}; expected {}", found, expected);
}

Result<Json> object_in(std::string_view output, std::string_view example) {
    if (trim(output).empty()) return not_as_expected("it printed nothing", example);
    auto json = Json::parse(output, nullptr, false);
    if (json.is_discarded())
        return not_as_expected(fmt::format("it printed {} bytes that are no JSON", output.size()), example);
    if (!json.is_object())
        return not_as_expected(fmt::format("it printed a JSON {}", json.type_name()), example);
    return Result<Json>(tl::in_place, std::move(json));
}

// Null when it is absent.
const Json& member(const Json& object, std::string_view name) {
    static const Json kAbsent;
    for (auto at = object.begin(); at != object.end(); ++at)
        if (to_lower(at.key()) == name) return at.value();
    return kAbsent;
}

Error wrong_member(std::string_view name, const Json& found, std::string_view expected) {
    const auto what = found.is_null() ? std::string("missing") : fmt::format("a JSON {}", found.type_name());
    return not_as_expected(fmt::format("{:?} of its answer is {}", name, what), expected);
}

std::string complaint_in(const Json& object) {
    const auto& said = member(object, "error");
    if (said.is_null()) return "";
    if (!said.is_string()) return fmt::format("(a JSON {}; expected a string)", said.type_name());
    return valid_utf8(said.get_ref<const std::string&>().substr(0, kComplaintMax));
}

// An object in which the plugin does not complain.
Result<Json> answer_in(std::string_view output, std::string_view example) {
    auto json = object_in(output, example);
    if (const auto said = json ? complaint_in(*json) : ""; !said.empty())
        return make_error(Code::FailedPrecondition, "it says: {}", said);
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
    DROVER_TRY(const auto json, answer_in(output, example));
    const auto& said = member(json, "type");
    if (!type.empty() && !said.is_string()) return wrong_member("type", said, example);
    if (!type.empty() && said.get_ref<const std::string&>() != type)
        return not_as_expected("it is of another \"type\"", example);
    const auto& version = member(json, "version");
    if (!version.is_string()) return wrong_member("version", version, example);
    if (!is_version(version.get_ref<const std::string&>()))
        return not_as_expected("\"version\" of its answer is no version number", example);
    return version.get<std::string>();
}

Result<StringMap> read_secret(std::string_view output) {
    constexpr std::string_view kExample = R"({"result": {"KEY": "VALUE"}})";
    DROVER_TRY(const auto json, answer_in(output, kExample));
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

Result<CreatedVolume> read_made_volume(std::string_view output) {
    constexpr std::string_view kExample = R"({"path": "/where/it/is", "bytes": 0})";
    DROVER_TRY(const auto json, answer_in(output, kExample));
    const auto &path = member(json, "path"), &bytes = member(json, "bytes");
    if (!path.is_string()) return wrong_member("path", path, kExample);
    CreatedVolume out{.path = path.get<std::string>()};
    if (!out.path.starts_with('/') || out.path.size() > kPathMax || out.path.find('\0') != std::string::npos)
        return not_as_expected("\"path\" of its answer is no absolute path", kExample);
    if (bytes.is_null()) return out;
    if (!bytes.is_number_unsigned() || bytes.get<uint64_t>() > INT64_MAX)
        return wrong_member("bytes", bytes, "a whole number from 0 on");
    out.bytes = bytes.get<int64_t>();
    return out;
}

std::string read_complaint(std::string_view output) {
    const auto json = object_in(output, "");
    return json ? complaint_in(*json) : "";
}

}  // namespace drover::oneshot
