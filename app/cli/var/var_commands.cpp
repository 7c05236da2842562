// SPDX-License-Identifier: Apache-2.0
// The `var put`, `var get`, `var list`, `var purge` and `var init` commands.
#include "base/files.h"
#include "base/strings.h"
#include "cli/framework/namespace_hint.h"
#include "cli/framework/verb_flags.h"
#include "cli/output/go_template.h"
#include "cli/var/var_response.h"
#include "cli/var/var_spec.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

std::string clean_path(std::string_view path) {
    const auto first = path.find_first_not_of(" /"), last = path.find_last_not_of(" /");
    return first == std::string_view::npos ? "" : std::string(path.substr(first, last - first + 1));
}

// Builds a variable from the arguments of `var put`. Prints an error and returns nullopt on failure.
std::optional<model::Variable> variable_from_args(Invocation& in) {
    const auto format = in.text("in");
    if (format != "hcl" && format != "json") {
        usage_error(in, fmt::format("-in must be hcl or json, found {}", quoted(format)));
        return std::nullopt;
    }
    model::Variable variable;
    std::string path;
    size_t next = 0;
    if (!is_spec(in.args[0])) path = clean_path(in.args[next++]);
    if (next < in.args.size() && is_spec(in.args[next]))
        if (auto read = read_spec(in, in.args[next++], format, variable); !read) {
            fail(in, "Error reading the specification: {}", read.error());
            return std::nullopt;
        }
    for (; next < in.args.size(); ++next)
        if (auto read = read_item(in, in.args[next], variable); !read) {
            fail_text(in, read.error());
            return std::nullopt;
        }
    variable.set_path(path.empty() ? clean_path(variable.path()) : path);
    if (in.given("check-index")) variable.set_modify_index(static_cast<uint64_t>(in.number("check-index")));
    if (!variable.path().empty()) return variable;
    usage_error(in, "A path is required, either as an argument or in the specification");
    return std::nullopt;
}

// Returns the query parameter for the namespace named in the variable's specification file. Returns none if a
// flag or an environment variable selects a namespace, since those take precedence.
api::QueryParams scope_of(const model::Variable& variable, const api::Client& client) {
    if (variable.namespace_().empty() || !client.options().namespace_name.empty()) return {};
    return {{"namespace", variable.namespace_()}};
}

// Wraps a page of results together with the token for the next page.
model::Value page_of(const model::Value& list, const api::HttpReply& reply) {
    model::Value page;
    auto& fields = *page.mutable_map_value()->mutable_fields();
    fields["Data"] = list;
    auto& meta = *fields["QueryMeta"].mutable_map_value()->mutable_fields();
    meta["LastIndex"].set_int_value(static_cast<int64_t>(reply.index()));
    meta["NextToken"].set_string_value(reply.next_token());
    return page;
}

// Returns the names of the stored items that the write will remove. With -merge, adds them to `variable`
// instead.
Result<std::vector<std::string>> compare_with_stored(Invocation& in, api::Client& client,
                                                     model::Variable& variable) {
    std::vector<std::string> dropped;
    if (!in.on("merge") && !in.on("force")) return dropped;
    model::Variable stored;
    const auto read = client.get_message(variable_path(variable.path()), stored, scope_of(variable, client));
    if (in.on("merge")) {
        if (!read && read.error().code() != Code::NotFound) return read.error();
        variable.mutable_items()->insert(stored.items().begin(), stored.items().end());
        for (const auto& arg : in.args)
            if (arg.find('=') + 1 == arg.size())
                variable.mutable_items()->erase(arg.substr(0, arg.size() - 1));
        if (!in.given("check-index")) variable.set_modify_index(stored.modify_index());
        return dropped;
    }
    for (const auto& [name, value] : stored.items())
        if (!variable.items().contains(name)) dropped.push_back(quoted(name));
    std::ranges::sort(dropped);
    return dropped;
}

int var_put(Invocation& in) {
    const auto format = output_format(in, "none", "go-template hcl json none table");
    auto variable = format.empty() ? std::nullopt : variable_from_args(in);
    if (!variable) return kExitError;
    auto client = make_client(in);
    if (!client) return kExitError;
    auto query = scope_of(*variable, *client);
    const auto dropped = compare_with_stored(in, *client, *variable);
    if (!dropped) return fail(in, "Error retrieving variable: {}", dropped.error());
    const auto index = variable->modify_index();
    if (!in.on("force") || in.on("merge")) query.emplace_back("cas", std::to_string(index));
    switch (write_variable(in, *client, "PUT", *variable, query, "Error creating variable")) {
        case WriteOutcome::Failed:
            return kExitError;
        case WriteOutcome::Conflict:
            return report_conflict(in, *variable, index);
        case WriteOutcome::Written:
            break;
    }
    if (!dropped->empty())
        in.io.error_line(
            fmt::format("Warning: this removed the items {}. To change only some items, use -merge",
                        join(*dropped, ", ")));
    if (in.on("verbose"))
        in.io.err(fmt::format("Wrote the variable {} with the modify index {}\n", quoted(variable->path()),
                              variable->modify_index()));
    return print_variable(in, *client, *variable, format);
}

int var_get(Invocation& in) {
    const auto format = output_format(in, "table", "go-template hcl json none table");
    if (format.empty()) return kExitError;
    auto client = make_client(in);
    if (!client) return kExitError;
    model::Variable variable;
    if (auto got = client->get_message(variable_path(clean_path(in.args[0])), variable); !got) {
        if (got.error().code() == Code::NotFound) return fail_text(in, "Variable not found");
        return fail(in, "Error retrieving variable: {}", got.error());
    }
    if (!in.given("item")) return print_variable(in, *client, variable, format);
    const auto item = variable.items().find(in.text("item"));
    if (item == variable.items().end())
        return fail(in, "The variable {} has no item {}", quoted(variable.path()), quoted(in.text("item")));
    in.io.out(item->second);  // the raw value, without a trailing newline
    return kExitOk;
}

int var_list(Invocation& in) {
    const auto format = output_format(in, "table", "go-template json table terse");
    if (format.empty()) return kExitError;
    auto client = make_client(in);
    if (!client) return kExitError;
    auto query = page_query(in);
    if (!in.args.empty()) query.emplace_back("prefix", in.args[0]);
    auto reply = client->get("/v1/vars", query);
    if (!reply) return fail(in, "Error retrieving variables: {}", reply.error());
    auto value = model::json::parse_value(reply->body);
    auto variables = read_list<model::VariableMetadata>(reply->body);
    if (!value || !variables)
        return fail(in, "Error retrieving variables: {}", value ? variables.error() : value.error());
    if (format == "go-template") {
        auto text = render_template(in.text("template"), *value);
        if (!text) return fail(in, "Error rendering the template: {}", text.error());
        in.io.data_line(*text);
    } else if (format == "json") {
        const bool paged = in.given("per-page");
        in.io.data_line(model::json::encode_value(paged ? page_of(*value, *reply) : *value, 4));
        if (paged) return kExitOk;
    } else if (format == "terse") {
        for (const auto& variable : *variables) in.io.line(variable.path());
    } else if (variables->empty()) {
        in.io.error_line("No variables found");
        warn_of_unknown_namespace(in, *client);
    } else {
        std::vector<Row> rows = {{"Namespace", "Path", "Last Updated"}};
        for (const auto& variable : *variables)
            rows.push_back({variable.namespace_(), variable.path(), format_time(variable.modify_time())});
        in.io.line(table(rows));
    }
    if (in.on("ui")) ui_hint(in, *client, "View variables", "/ui/variables");
    if (!reply->next_token().empty()) in.io.err(fmt::format("Next page token: {}\n", reply->next_token()));
    return kExitOk;
}

int var_purge(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    model::Variable variable;
    variable.set_path(clean_path(in.args[0]));
    const auto path = variable.path();
    api::QueryParams query;
    if (in.given("check-index")) query.emplace_back("cas", in.text("check-index"));
    switch (write_variable(in, *client, "DELETE", variable, query, "Error purging variable")) {
        case WriteOutcome::Failed:
            return kExitError;
        case WriteOutcome::Conflict:
            return report_conflict(in, variable, static_cast<uint64_t>(in.number("check-index")));
        case WriteOutcome::Written:
            break;
    }
    in.io.line(fmt::format("Successfully purged variable {}!", quoted(path)));
    return kExitOk;
}

int var_init(Invocation& in) {
    const auto format = in.text("out");
    if (format != "hcl" && format != "json")
        return usage_error(in, fmt::format("-out must be hcl or json, found {}", quoted(format)));
    const auto path = in.args.empty() ? "spec.nv." + format : in.args[0];
    if (path_exists(path)) return fail(in, "File {} already exists", quoted(path));
    // Only the owner may read the file, because the user will add secrets to it.
    auto written = write_file(path, format == "hcl" ? kExampleHcl : kExampleJson, 0600);
    if (!written) return fail(in, "Failed to write {}: {}", quoted(path), written.error());
    if (!in.on("quiet")) in.io.line(fmt::format("Example variable specification written to {}", path));
    return kExitOk;
}

}  // namespace

std::vector<Command> var_commands() {
    const Flag output_template{"template", kText, "The Go template for -out=go-template."};
    const Flag check_index{"check-index", kInt,
                           "Require this modify index; 0 means that the variable must not exist."};
    return {
        {.name = "var put",
         .synopsis = "Creates or replaces a variable",
         .usage = "[options] <path or specification> [<specification>] [<name>=<value>...]",
         .description = "The items come from a specification (@FILE, or \"-\" for standard input), from "
                        "NAME=VALUE arguments, or from both, in which case the arguments take precedence. A "
                        "value can also be @FILE or \"-\", and \"NAME=\" drops an item of the specification. "
                        "Replacing a variable "
                        "requires -check-index or -force.",
         .flags = {{"force", kBool, "Overwrite the variable regardless of its modify index."},
                   {"merge", kBool, "Change only the given items, and keep the others."},
                   check_index,
                   {"in", kText, "The format of a specification without a known extension: hcl or json.",
                    "json"},
                   {"out", kText,
                    "The output format: go-template, hcl, json, none or table. Default: none on a terminal, "
                    "otherwise json."},
                   output_template,
                   {"verbose", kBool, "Report the result on standard error."},
                   kUi},
         .args = {1, kUnlimitedArgs, "This command takes a path or a specification, and items"},
         .run = var_put},
        {.name = "var get",
         .synopsis = "Shows a variable",
         .usage = "[options] <path>",
         .flags = {{"item", kText, "Print only this item's raw value."},
                   {"out", kText,
                    "The output format: go-template, hcl, json, none or table. Default: table on a terminal, "
                    "otherwise json."},
                   output_template,
                   kUi},
         .args = one_argument("<path>"),
         .run = var_get},
        {.name = "var list",
         .synopsis = "Lists variables without their items",
         .usage = "[options] [<prefix>]",
         .flags = {kPerPage,
                   kPageToken,
                   kFilter,
                   {"out", kText,
                    "The output format: go-template, json, table or terse. Default: table on a terminal, "
                    "otherwise json."},
                   output_template,
                   kUi},
         .args = {0, 1, "This command takes up to one argument: <prefix>"},
         .run = var_list},
        {.name = "var purge",
         .synopsis = "Deletes a variable",
         .usage = "[options] <path>",
         .flags = {check_index},
         .args = one_argument("<path>"),
         .run = var_purge},
        {.name = "var init",
         .synopsis = "Writes an example variable specification",
         .usage = "[options] [<file>]",
         .general = General::None,
         .flags = {{"out", kText, "The file format: hcl or json.", "hcl"},
                   {"quiet", kBool, "Do not print a confirmation."}},
         .args = {0, 1, "This command takes up to one argument: <file>"},
         .run = var_init},
    };
}

}  // namespace drover::cli
