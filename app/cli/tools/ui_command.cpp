// SPDX-License-Identifier: Apache-2.0
// The `ui` command.
#include "base/strings.h"
#include "cli/framework/browser.h"
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"
#include "model/json/json.h"

namespace drover::cli {
namespace {

Result<model::Value> put_for_value(api::Client& client, std::string_view path, const std::string& body) {
    DROVER_TRY(const auto response, client.put(path, body));
    return model::json::parse_value(response.body);
}

// Returns the page of the job, allocation or node with this ID or unique prefix.
Result<std::string> find_ui_page(api::Client& client, const std::string& prefix) {
    std::string body = R"({"Context":"all","Prefix":)";
    model::json::append_quoted(body, prefix);
    DROVER_TRY(const auto found, put_for_value(client, "/v1/search", body + "}"));
    constexpr std::pair<std::string_view, std::string_view> kSections[] = {
        {"jobs", "jobs"}, {"allocs", "allocations"}, {"nodes", "clients"}};
    std::vector<std::string> ids;
    std::string page;
    for (const auto& [context, section] : kSections) {
        for (const auto& id : field(field(found, "Matches"), context).list_value().values()) {
            page = fmt::format("/ui/{}/{}", section, api::escape_segment(id.string_value()));
            if (const auto& name = client.options().namespace_name; context == "jobs" && !name.empty()) {
                if (name == "*")
                    return Error(Code::InvalidArgument, "specify the job's namespace with -namespace");
                page += "@" + api::escape_segment(name);
            }
            if (id.string_value() == prefix) return page;
            ids.push_back(id.string_value());
        }
    }
    if (ids.empty()) return make_error(Code::NotFound, "Unable to resolve ID: {:?}", prefix);
    if (ids.size() > 1)
        return make_error(Code::InvalidArgument, "Multiple matches found for id {:?}: {}", prefix,
                          join(ids, ", "));
    return page;
}

int open_web_ui(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    std::string page = in.on("authenticate") ? "/ui/" : "";
    if (!in.args.empty()) {
        const auto found = find_ui_page(*client, in.args[0]);
        if (!found) return fail_text(in, found.error());
        page = *found;
    }
    const auto url = client->at_available_server().address() + page;
    auto login_url = url;
    if (in.on("authenticate")) {
        const auto created = put_for_value(*client, "/v1/acl/token/onetime", "");
        if (!created) return fail(in, "Could not get one-time token: {}", created.error());
        login_url += "?ott=" + text_of(field(field(*created, "OneTimeToken"), "OneTimeSecretID"));
    }
    if (in.on("show-url")) {
        in.io.line("URL for web UI: " + login_url);
        return kExitOk;
    }
    in.io.line(fmt::format("Opening URL {:?}{}", url, in.on("authenticate") ? " with one-time token" : ""));
    if (const auto opened = open_in_browser(login_url); !opened)
        return fail(in, "Error opening URL: {}. Use -show-url to print it", opened.error());
    return kExitOk;
}

}  // namespace

std::vector<Command> ui_commands() {
    return {{.name = "ui",
             .synopsis = "Opens the web UI in a browser",
             .usage = "[options] [<identifier>]",
             .description = "With the ID or ID prefix of a job, allocation or node, opens its page.",
             .flags = {{"authenticate", kBool, "Sign in with your ACL token, through a one-time token."},
                       {"show-url", kBool, "Print the URL instead of opening it."}},
             .args = {0, 1, "This command takes no arguments or one: <identifier>"},
             .run = open_web_ui}};
}

}  // namespace drover::cli
