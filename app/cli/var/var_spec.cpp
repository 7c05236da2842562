// SPDX-License-Identifier: Apache-2.0
#include "cli/var/var_spec.h"

#include "base/strings.h"
#include "cli/framework/spec_file.h"
#include "model/json/json.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

constexpr uint64_t kSpecBytesMax = 1u << 20;  // enough for the largest variable plus comments

Result<std::string> read_argument(Invocation& in, const std::string& argument) {
    return read_input(in, argument == "-" ? argument : argument.substr(1), kSpecBytesMax);
}

}  // namespace

const std::string_view kExampleHcl = R"(# A variable, for `drover var put @spec.nv.hcl`.

# A path on the command line overrides this one. Tasks of the job "web" may read
# nomad/jobs/web without an ACL policy.
# path = "nomad/jobs/web"

# namespace = "default"

# The items are stored encrypted. Templates read them by name; names of letters,
# digits and "_" are the easiest to use.
items {
  user     = "alice"
  password = "change me"
}
)";

const std::string_view kExampleJson = R"({
  "Path": "nomad/jobs/web",
  "Namespace": "default",
  "Items": {
    "user": "alice",
    "password": "change me"
  }
}
)";

bool is_spec(std::string_view argument) {
    return argument == "-" || starts_with(argument, "@");
}

Status read_spec(Invocation& in, const std::string& argument, const std::string& format,
                 model::Variable& variable) {
    DROVER_TRY(auto text, read_argument(in, argument));
    const auto name = argument == "-" ? std::string("stdin") : argument.substr(1);
    const bool is_hcl =
        ends_with(to_lower(name), ".hcl") || (format == "hcl" && !ends_with(to_lower(name), ".json"));
    if (is_hcl) return parse_spec_hcl(text, name, variable);
    const auto decoded = model::json::decode(text, variable);
    if (decoded) return {};
    // Omit the offending value from the error, because it may be a secret.
    const auto& why = decoded.error().message();
    return make_error(Code::InvalidArgument, "{} is read as JSON (-in hcl for the other format): {}", name,
                      why.substr(0, why.find(", found ")));
}

Status read_item(Invocation& in, const std::string& argument, model::Variable& variable) {
    const auto equals = argument.find('=');
    if (equals == 0 || equals == std::string::npos)
        return make_error(Code::InvalidArgument, "Expected an item as NAME=VALUE, found {}",
                          quoted(argument.substr(0, equals)));
    const auto name = argument.substr(0, equals);
    auto value = argument.substr(equals + 1);
    if (is_spec(value)) {
        DROVER_TRY(value, read_argument(in, value).context(fmt::format("item {}", quoted(name))));
    }
    // JSON carries only valid UTF-8; other bytes would be corrupted.
    if (valid_utf8(value) != value)
        return make_error(Code::InvalidArgument,
                          "The value of {} is not valid UTF-8: encode it, for example with base64",
                          quoted(name));
    if (value.empty())
        variable.mutable_items()->erase(name);
    else
        (*variable.mutable_items())[name] = std::move(value);
    return {};
}

}  // namespace drover::cli
