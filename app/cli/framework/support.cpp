// SPDX-License-Identifier: Apache-2.0
#include "cli/framework/support.h"

#include <istream>

#include "base/escape.h"
#include "base/strings.h"
#include "cli/framework/browser.h"
#include "cli/framework/flags.h"
#include "cli/framework/help.h"
#include "cli/framework/profile.h"
#include "cli/output/go_template.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

std::string env_text(const char* name) {
    const char* value = std::getenv(name);
    return value ? value : "";
}

}  // namespace

api::Client client_for_extras(const api::Client& client) {
    auto options = client.options();
    options.read_timeout_ms = 5'000;
    return std::move(*api::Client::create(std::move(options)));  // the address was valid before
}

std::optional<api::Client> make_client(Invocation& in) {
    auto options = api::ClientOptions::from_environment();
    if (in.given("address")) options.address = in.text("address");
    if (in.given("region")) options.region = in.text("region");
    if (in.given("namespace")) options.namespace_name = in.text("namespace");
    if (in.given("ca-cert")) options.tls.ca_file = in.text("ca-cert");
    if (in.given("ca-path")) options.tls.ca_dir = in.text("ca-path");
    if (in.given("client-cert")) options.tls.cert_file = in.text("client-cert");
    if (in.given("client-key")) options.tls.key_file = in.text("client-key");
    if (in.given("tls-server-name")) options.tls.server_name = in.text("tls-server-name");
    if (in.given("tls-skip-verify")) options.tls.skip_verify = in.on("tls-skip-verify");
    const auto applied = apply_profile(options);
    if (in.given("token")) options.token = trim(in.text("token"));  // even if it is empty
    auto client = applied ? api::Client::create(std::move(options)) : Result<api::Client>(applied.error());
    if (client) return std::move(*client);
    in.io.error_line(fmt::format("Error initializing client: {}", client.error().message()));
    return std::nullopt;
}

int fail_text(Invocation& in, std::string_view text, const Error* cause) {
    in.io.error_line(text, cause);
    return kExitError;
}

int fail_text(Invocation& in, const Error& error) {
    return fail_text(in, error.message(), &error);
}

int usage_error(Invocation& in, std::string_view text) {
    in.io.error_line(text);
    if (in.io.err_is_terminal) in.io.err(short_usage(in.command()));
    in.io.error_line(fmt::format("For additional help try 'drover {} -help'", in.command().name));
    return in.command().client_error_exit;
}

bool wants_data(Invocation& in) {
    return (in.declares("json") && in.on("json")) || (in.declares("t") && in.given("t"));
}

int print_data(Invocation& in, std::string_view json) {
    bool as_json = in.declares("json") && in.on("json");
    bool as_template = in.declares("t") && in.given("t");
    if (as_json && as_template) return fail_text(in, "-json and -t cannot be combined");
    if (as_template) return print_template(in, json);
    auto value = model::json::parse_value(json);
    if (!value) return fail(in, "Error formatting the data: {}", value.error());
    in.io.line(model::json::encode_value(*value, 4));
    return kExitOk;
}

int print_template(Invocation& in, std::string_view json) {
    auto value = model::json::parse_value(json);
    if (!value) return fail(in, "Error formatting the data: {}", value.error());
    auto text = render_template(in.text("t"), *value);
    if (!text) return fail(in, "Error formatting the data: {}", text.error());
    in.io.data_line(*text);
    return kExitOk;
}

api::QueryParams page_query(const Invocation& in) {
    api::QueryParams query;
    if (in.given("filter")) query.emplace_back("filter", in.text("filter"));
    if (in.given("per-page")) query.emplace_back("per_page", in.text("per-page"));
    if (in.given("page-token")) query.emplace_back("next_token", in.text("page-token"));
    return query;
}

void show_next_page(Invocation& in, const api::HttpReply& reply) {
    auto next = reply.next_token();
    if (next.empty()) return;
    // The same question again, but for the token: a secret is not printed.
    std::string given;
    for (const auto* flags : {&general_flags(), &in.command().flags})
        for (const auto& flag : *flags)
            if (flag.name != "token" && flag.name != "page-token")
                for (const auto& value : in.list(flag.name))
                    given += fmt::format(" -{}={}", flag.name, shell_word(value));
    given += " -page-token " + shell_word(next);
    for (const auto& argument : in.args) given += " " + shell_word(argument);
    in.io.line(fmt::format("\nThere are more results. To see the next page, run:\n\ndrover {}{}",
                           in.command().name, given));
}

void ui_hint(Invocation& in, api::Client& client, std::string_view what, std::string_view path) {
    if (in.declares("ui") && in.on("ui")) {
        const auto url = fmt::format("{}{}", client.address(), path);
        if (const auto opened = open_in_browser(url); !opened)
            in.io.warn_line(fmt::format("Cannot open {}: {}", url, opened.error().message()));
    }
    for (const char* name : {"NOMAD_CLI_SHOW_HINTS", "DROVER_CLI_SHOW_HINTS"})
        if (auto text = env_text(name); text == "0" || text == "false") return;
    auto server = client.at_available_server();
    auto reply = server.get("/v1/agent/self");
    if (!reply) return;
    auto value = model::json::parse_value(reply->body);
    if (!value) return;
    const auto* at = &*value;
    for (std::string_view key : {"config", "UI", "ShowCLIHints"}) {
        const auto& fields = at->map_value().fields();
        auto it = fields.find(std::string(key));
        if (it == fields.end()) return;
        at = &it->second;
    }
    if (!at->bool_value()) return;
    in.io.err(fmt::format("\n\n==> {} in the Web UI: {}{}\n", what, server.address(), visible(path)));
}

std::optional<int> refusal(Invocation& in, std::string_view question, std::string_view on_no) {
    in.io.out(for_terminal(question) + " [y/N] ");
    std::string line;
    if (!in.io.in || !std::getline(*in.io.in, line)) return fail_text(in, "Failed to parse answer: EOF");
    auto answer = to_lower(trim(line));
    if (answer == "y") return std::nullopt;
    const bool no = answer.empty() || answer[0] == 'n';
    in.io.line(no ? on_no : "Nothing was done. To confirm, answer \"y\"");
    return no || answer[0] == 'y' ? kExitOk : kExitError;
}

size_t id_length(const Invocation& in) {
    return in.declares("verbose") && in.on("verbose") ? kFullId : kShortId;
}

std::optional<std::string> id_query(Invocation& in, std::string_view typed) {
    const auto digits = std::count_if(typed.begin(), typed.end(), [](char c) { return c != '-'; });
    if (digits < 2) {
        fail(in, "An ID prefix must have at least two characters, found {}", quoted(typed));
        return std::nullopt;
    }
    auto prefix = to_lower(typed);
    if (digits % 2 == 1) prefix.resize(prefix.find_last_not_of('-'));
    return prefix;
}

bool id_begins_with(std::string_view id, std::string_view typed) {
    return starts_with(replace_all(id, "-", ""), replace_all(to_lower(typed), "-", ""));
}

std::string job_path(std::string_view job_id, std::string_view tail) {
    return fmt::format("/v1/job/{}{}", api::escape_segment(job_id), tail);
}

std::string jobs_table(const std::vector<model::JobListStub>& jobs, bool with_namespace) {
    std::vector<Row> rows;
    rows.push_back({"ID"});
    if (with_namespace) rows[0].push_back("Namespace");
    for (const char* title : {"Type", "Priority", "Status", "Submit Date"}) rows[0].push_back(title);
    for (const auto& job : jobs) {
        Row row = {job.id()};
        if (with_namespace) row.push_back(job.namespace_());
        auto type = job.type();
        if (job.periodic()) type += "/periodic";
        if (job.parameterized_job()) type += "/parameterized";
        row.push_back(type);
        row.push_back(std::to_string(job.priority()));
        row.push_back(job.stop() ? fmt::format("{} (stopped)", job.status()) : job.status());
        row.push_back(format_time(job.submit_time()));
        rows.push_back(std::move(row));
    }
    return table(rows);
}

const model::Value& field(const model::Value& object, std::string_view name) {
    static const model::Value none;
    const auto& fields = object.map_value().fields();
    auto it = fields.find(std::string(name));
    return it == fields.end() ? none : it->second;
}

std::string text_of(const model::Value& value) {
    if (value.kind_case() == model::Value::kStringValue) return value.string_value();
    if (value.kind_case() == model::Value::KIND_NOT_SET || value.kind_case() == model::Value::kNullValue)
        return "";
    return model::json::encode_value(value);
}

}  // namespace drover::cli
