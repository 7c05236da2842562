// SPDX-License-Identifier: Apache-2.0
#include "cli/framework/flags.h"

#include "api/server/request.h"
#include "base/clock.h"
#include "base/strings.h"

namespace drover::cli {
namespace {

const Flag* find_flag(const Command& command, std::string_view name) {
    for (const auto& flag : command.flags)
        if (flag.name == name) return &flag;
    if (command.general == General::Api)
        for (const auto& flag : general_flags())
            if (flag.name == name) return &flag;
    return nullptr;
}

Status unknown_flag(const Command& command, std::string_view name) {
    std::vector<std::string> known = {"help"};
    for (const auto& flag : command.flags) known.emplace_back(flag.name);
    if (command.general == General::Api)
        for (const auto& flag : general_flags()) known.emplace_back(flag.name);
    const auto completes = [&](const std::string& flag) { return flag.starts_with(name); };
    // One letter is another tool's flag rather than the beginning of a general one, such as -force-color.
    if (name.size() == 1) known.resize(1 + command.flags.size());
    const auto close = std::ranges::count_if(known, completes) == 1
                           ? std::optional(*std::ranges::find_if(known, completes))
                       : name.size() > 1 ? closest(name, known)  // any two letters are close
                                         : std::nullopt;
    return make_error(Code::InvalidArgument, "flag provided but not defined: -{}{}", name,
                      close ? fmt::format(". Did you mean -{}?", *close) : "");
}

Status check_value(const Flag& flag, const std::string& value) {
    auto invalid = [&](std::string_view why) {
        return make_error(Code::InvalidArgument, "invalid value \"{}\" for flag -{}: {}", value, flag.name,
                          why);
    };
    switch (flag.kind) {
        case FlagKind::Bool:
            if (!api::parse_bool(value))
                return make_error(Code::InvalidArgument,
                                  "invalid boolean value \"{}\" for -{}: expected true or false", value,
                                  flag.name);
            break;
        case FlagKind::Int:
            if (!parse_int(value)) return invalid("expected an integer");
            break;
        case FlagKind::Duration:
            if (!parse_duration(value)) return invalid("expected a duration such as 30s or 1h30m");
            break;
        case FlagKind::Map:
            if (value.find('=') == std::string::npos) return invalid("expected key=value");
            break;
        case FlagKind::Text:
        case FlagKind::List:
            break;
    }
    return {};
}

}  // namespace

const std::vector<Flag>& general_flags() {
    static const std::vector<Flag> flags = {
        {"address", FlagKind::Text,
         "The agent's address: http://host:port, https://host:port or unix:///path. Separate several "
         "servers with commas. Overrides DROVER_ADDR and NOMAD_ADDR. Default: http://127.0.0.1:4646."},
        {"region", FlagKind::Text,
         "The region to query. Overrides DROVER_REGION and NOMAD_REGION. Default: the agent's region."},
        {"namespace", FlagKind::Text,
         "The namespace to use; lists accept \"*\" for all. Overrides DROVER_NAMESPACE and NOMAD_NAMESPACE. "
         "Default: default."},
        {"token", FlagKind::Text, "The secret ID of an ACL token. Overrides DROVER_TOKEN and NOMAD_TOKEN."},
        {"no-color", FlagKind::Bool, "Disable colored output, like NOMAD_CLI_NO_COLOR."},
        {"force-color", FlagKind::Bool, "Use colors even without a terminal, like NOMAD_CLI_FORCE_COLOR."},
        // For addresses with https.
        {"ca-cert", FlagKind::Text,
         "A PEM file with the CA that signed the agent's certificate. Overrides DROVER_CACERT and "
         "NOMAD_CACERT. Default: the system's CAs."},
        {"ca-path", FlagKind::Text, "A directory of CA files. Overrides DROVER_CAPATH and NOMAD_CAPATH."},
        {"client-cert", FlagKind::Text,
         "A PEM file with the client certificate. Overrides DROVER_CLIENT_CERT and NOMAD_CLIENT_CERT."},
        {"client-key", FlagKind::Text,
         "A PEM file with the client key. Overrides DROVER_CLIENT_KEY and NOMAD_CLIENT_KEY. Default: the "
         "certificate file."},
        {"tls-server-name", FlagKind::Text,
         "The name to verify in the agent's certificate. Overrides DROVER_TLS_SERVER_NAME and "
         "NOMAD_TLS_SERVER_NAME. Default: the host of the address."},
        {"tls-skip-verify", FlagKind::Bool,
         "Do not verify the agent's certificate, which allows interception. Overrides DROVER_SKIP_VERIFY and "
         "NOMAD_SKIP_VERIFY."},
    };
    return flags;
}

Status FlagParser::parse(const std::vector<std::string>& args, Invocation& invocation, bool& help) {
    const auto own_args = static_cast<size_t>(invocation.command_.own_args);  // -1 is more than anybody gives
    size_t at = 0;
    for (; at < args.size(); ++at) {
        const auto& arg = args[at];
        if (arg.size() < 2 || arg[0] != '-') {
            if (invocation.args.size() == own_args) break;
            invocation.args.push_back(arg);
            continue;
        }
        if (arg == "--") {
            ++at;
            break;
        }
        auto body = std::string_view(arg).substr(arg[1] == '-' ? 2 : 1);
        auto equals = body.find('=');
        auto name = body.substr(0, equals);
        if (name.empty() || name[0] == '-')
            return make_error(Code::InvalidArgument, "bad flag syntax: {}", arg);
        const auto* flag = find_flag(invocation.command_, name);
        if (!flag && (name == "h" || name == "help")) {
            help = true;
            return {};
        }
        if (!flag && (arg == "-it" || arg == "-ti") && find_flag(invocation.command_, "i")) {  // as docker and ssh
            for (const char* each : {"i", "t"}) invocation.values_[each] = {"true"};
            continue;
        }
        if (!flag) return unknown_flag(invocation.command_, name);
        std::string value;
        if (equals != std::string_view::npos)
            value = std::string(body.substr(equals + 1));
        else if (flag->kind == FlagKind::Bool)
            value = "true";
        else if (at + 1 < args.size())
            value = args[++at];
        else
            return make_error(Code::InvalidArgument, "flag needs an argument: -{}", name);
        DROVER_CHECK(check_value(*flag, value));
        auto& values = invocation.values_[std::string(name)];
        bool many = flag->kind == FlagKind::List || flag->kind == FlagKind::Map;
        if (!many) values.clear();
        values.push_back(std::move(value));
    }
    invocation.args.insert(invocation.args.end(), args.begin() + static_cast<ptrdiff_t>(at), args.end());
    return {};
}

bool Invocation::declares(std::string_view flag) const {
    return std::ranges::contains(command_.flags, flag, &Flag::name);
}

bool Invocation::given(std::string_view flag) const {
    DROVER_ASSERT(find_flag(command_, flag) != nullptr);
    return values_.find(flag) != values_.end();
}

std::string Invocation::text(std::string_view flag) const {
    const auto* declared = find_flag(command_, flag);
    DROVER_ASSERT(declared != nullptr);
    auto it = values_.find(flag);
    return it == values_.end() ? std::string(declared->default_value) : it->second.back();
}

bool Invocation::on(std::string_view flag) const {
    return api::parse_bool(text(flag)).value_or(false);
}

int64_t Invocation::number(std::string_view flag) const {
    auto value = text(flag);
    if (value.empty()) return 0;
    if (find_flag(command_, flag)->kind == FlagKind::Duration) return parse_duration(value).value_or(0);
    return parse_int(value).value_or(0);
}

std::vector<std::string> Invocation::list(std::string_view flag) const {
    DROVER_ASSERT(find_flag(command_, flag) != nullptr);
    auto it = values_.find(flag);
    return it == values_.end() ? std::vector<std::string>() : it->second;
}

}  // namespace drover::cli
