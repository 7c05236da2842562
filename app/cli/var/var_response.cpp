// SPDX-License-Identifier: Apache-2.0
#include "cli/var/var_response.h"

#include "api/client/request_failure.h"
#include "base/escape.h"
#include "base/strings.h"
#include "cli/output/go_template.h"
#include "hcl/parser.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

std::string sorted_items(const model::Variable& variable,
                         const std::function<std::string(const std::string&, const std::string&)>& line) {
    const std::map<std::string, std::string> items(variable.items().begin(), variable.items().end());
    std::string out;
    for (const auto& [name, value] : items) out += line(name, value);
    return out;
}

// Quotes an HCL string. Escapes "${", because the parser would expect a closing brace.
std::string hcl_text(std::string_view text) {
    std::string out = "\"";
    for (size_t i = 0; i < text.size(); ++i) {
        const auto c = static_cast<unsigned char>(text[i]);
        if (append_common_escape(out, c)) continue;
        if (c < 0x20 || c == 0x7f || text.substr(i, 2) == "${")
            out += fmt::format("\\u{:04x}", c);
        else
            out += text[i];
    }
    return out + "\"";
}

std::string as_hcl(const model::Variable& variable) {
    const auto items = sorted_items(variable, [](const std::string& name, const std::string& value) {
        return fmt::format("  {} = {}\n", hcl::is_identifier(name) ? name : hcl_text(name), hcl_text(value));
    });
    return fmt::format(
        "namespace    = {}\npath         = {}\ncreate_index = {}\nmodify_index = {}\ncreate_time  = {}\n"
        "modify_time  = {}\n\nitems {{\n{}}}",
        hcl_text(variable.namespace_()), hcl_text(variable.path()), variable.create_index(),
        variable.modify_index(), variable.create_time(), variable.modify_time(), items);
}

std::string as_table(Invocation& in, const model::Variable& variable) {
    KeyValues pairs = {{"Namespace", variable.namespace_()},
                       {"Path", variable.path()},
                       {"Create Time", format_time(variable.create_time())}};
    if (variable.create_time() != variable.modify_time())
        pairs.emplace_back("Modify Time", format_time(variable.modify_time()));
    pairs.emplace_back("Check Index", std::to_string(variable.modify_index()));
    if (variable.has_lock()) {
        pairs.emplace_back("Lock TTL", format_duration(variable.lock().ttl()));
        pairs.emplace_back("Lock Delay", format_duration(variable.lock().lock_delay()));
    }
    KeyValues items(variable.items().begin(), variable.items().end());
    std::sort(items.begin(), items.end());
    return fmt::format("{}\n\n{}\n{}", key_values(pairs), in.io.bold("Items"), key_values(items));
}

}  // namespace

std::string variable_path(std::string_view path) {
    std::string out = "/v1/var";
    for (const auto& part : split(path, '/')) out += "/" + api::escape_segment(part);
    return out;
}

Result<WriteOutcome> try_write_variable(api::Client& client, std::string_view method,
                                        model::Variable& variable, const api::QueryParams& query) {
    const auto body = method == "PUT" ? model::json::encode(variable) : "";
    auto reply =
        client.raw({std::string(method), client.target(variable_path(variable.path()), query), {}, body});
    const bool conflict = reply && reply->status == 409;
    Status status;
    if (!reply)
        status = std::move(reply).error();
    else if (reply->status == 200 || conflict)
        variable.Clear(), status = model::json::decode(reply->body, variable);
    else if (reply->status != 204)
        status = api::response_error(
            reply->status >= 500 || reply->status == 429 ? Code::Unavailable : Code::InvalidArgument, *reply);
    if (reply && reply->outcome_unknown) return api::with_unknown_outcome(std::move(status).error());
    if (status) return conflict ? WriteOutcome::Conflict : WriteOutcome::Written;
    return std::move(status).error();
}

WriteOutcome write_variable(Invocation& in, api::Client& client, std::string_view method,
                            model::Variable& variable, const api::QueryParams& query, std::string_view lead) {
    const auto written = try_write_variable(client, method, variable, query);
    if (written) return *written;
    fail(in, "{}: {}", lead, written.error());
    return WriteOutcome::Failed;
}

int report_conflict(Invocation& in, const model::Variable& current, uint64_t index) {
    if (current.has_lock())
        return fail(
            in,
            "The variable {} is locked, and only the lock holder can change it. The lock ends when it is "
            "released, or not renewed for {}",
            quoted(current.path()), format_duration(current.lock().ttl() + current.lock().lock_delay()));
    if (current.modify_index() == 0)
        return fail(in,
                    "Check-and-Set conflict\n\nThe variable {} does not exist, but the check-index was {}",
                    quoted(current.path()), index);
    return fail(
        in,
        "Check-and-Set conflict\n\nThe variable {} has the modify index {} (written {}), but the check-index "
        "was {}.\n"
        "To overwrite it, use -check-index={} or -force. To change only some items, use `var put -merge`",
        quoted(current.path()), current.modify_index(), format_time(current.modify_time()), index,
        current.modify_index());
}

std::string output_format(Invocation& in, std::string_view on_terminal, std::string_view formats) {
    auto format = in.text("out");
    if (format.empty())
        format = in.given("template") ? "go-template" : in.io.out_is_terminal ? on_terminal : "json";
    const auto known = split(formats, ' ');
    std::string wrong;
    if (std::find(known.begin(), known.end(), format) == known.end())
        wrong = fmt::format("-out must be one of {}, found {}", join(known, ", "), quoted(format));
    else if ((format == "go-template") != in.given("template"))
        wrong = "-out go-template and -template must be used together";
    if (wrong.empty()) return format;
    usage_error(in, wrong);
    return "";
}

int print_variable(Invocation& in, api::Client& client, const model::Variable& variable,
                   const std::string& format) {
    if (format == "none") return kExitOk;
    if (format == "go-template") {
        const auto value = model::json::parse_value(model::json::encode(variable));
        auto text = value ? render_template(in.text("template"), *value) : Result<std::string>(value.error());
        if (!text) return fail(in, "Error rendering the template: {}", text.error());
        in.io.data_line(*text);
        return kExitOk;
    }
    if (format == "json")
        in.io.data_line(model::json::encode(variable, {.view = model::json::View::Output, .indent = 2}));
    else if (format == "hcl")
        in.io.data_line(as_hcl(variable));
    else
        in.io.line(as_table(in, variable));
    ui_hint(in, client, "View variable details",
            fmt::format("/ui/variables/var/{}@{}", variable.path(), variable.namespace_()));
    return kExitOk;
}

}  // namespace drover::cli
