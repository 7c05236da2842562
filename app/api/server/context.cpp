// SPDX-License-Identifier: Apache-2.0
#include "api/server/context.h"

#include <re2/re2.h>

#include <set>

#include "api/server/failures.h"
#include "api/server/limits.h"
#include "api/server/page_token.h"
#include "api/server/request_id.h"
#include "base/clock.h"
#include "base/strings.h"

namespace drover::api {
namespace {

bool bad(const ExchangePtr& exchange, std::string_view text) {
    exchange->fail(400, text);
    return false;
}

// Nomad's client has Go's default user agent, and always sends these two keys in a row. Go sorts the keys of
// a map, so a program that edits generic JSON does not match.
void note_nomad_client(const Request& request, cluster::WriteOptions& write) {
    constexpr size_t kClearedKeysMax = 1000;
    if (!request.header("user-agent").starts_with("Go-http-client/")) return;
    static const RE2 kIndexes(R"("CreateIndex":\w+,"ModifyIndex":)");
    static const RE2 kCleared(R"re("(\w{1,64})":(?:null|false))re");
    if (!RE2::PartialMatch(request.body, kIndexes)) return;
    std::set<std::string> cleared;
    re2::StringPiece rest(request.body);
    for (std::string key; cleared.size() < kClearedKeysMax && RE2::FindAndConsume(&rest, kCleared, &key);)
        cleared.insert(key);
    write.mutable_nomad_client()->mutable_cleared_keys()->Assign(cleared.begin(), cleared.end());
}

}  // namespace

bool read_query(const ExchangePtr& exchange, cluster::QueryOptions& query) {
    const auto& request = exchange->request;
    query.set_region(request.param_or("region", ""));
    query.set_namespace_(request.param_or("namespace", ""));
    query.set_auth_token(token_of(request));
    query.set_prefix(request.param_or("prefix", ""));
    query.set_next_token(decode_page_token(request.param_or("next_token", "")));
    query.set_filter(request.param_or("filter", ""));
    if (auto text = request.param_or("index", ""); !text.empty()) {
        auto index = parse_uint(text);
        if (!index) return bad(exchange, "Invalid index");
        query.set_min_index(*index);
    }
    if (auto text = request.param_or("wait", ""); !text.empty()) {
        auto wait = parse_duration(text);
        if (!wait || *wait < 0) return bad(exchange, "Invalid wait time");
        query.set_max_wait_ns(std::min(*wait, kBlockingWaitMaxMs * kMillisecond));
    }
    if (auto text = request.param_or("per_page", ""); !text.empty()) {
        auto count = parse_int(text);
        if (!count || *count < 0 || *count > INT32_MAX)
            return bad(exchange,
                       fmt::format("Failed to parse value of \"per_page\" (\"{}\") as a number", text));
        query.set_per_page(static_cast<int32_t>(*count));
    }
    bool stale = request.param("stale") == "";  // flags that clients set without a value
    bool consistent = request.param("consistent") == "";
    bool reverse = false;
    if (!read_flag(exchange, "stale", stale) || !read_flag(exchange, "consistent", consistent) ||
        !read_flag(exchange, "reverse", reverse))
        return false;
    if (stale && consistent) return bad(exchange, "stale and consistent are mutually exclusive");
    query.set_allow_stale(stale);
    query.set_consistent(consistent);
    query.set_reverse(reverse);
    return true;
}

cluster::StatusRequest about_region(const ExchangePtr& exchange) {
    cluster::StatusRequest request;
    request.set_region(exchange->request.param_or("region", ""));
    request.set_auth_token(token_of(exchange->request));
    return request;
}

void read_write(const ExchangePtr& exchange, cluster::WriteOptions& write) {
    write.set_region(exchange->request.param_or("region", write.region()));
    if (auto ns = exchange->request.param_or("namespace", ""); !ns.empty())
        write.set_namespace_(std::move(ns));
    write.set_auth_token(token_of(exchange->request));
    read_request_id(exchange->request, write);
    note_nomad_client(exchange->request, write);
}

Headers meta_headers(const cluster::QueryMeta& meta) {
    Headers headers = {{"X-Nomad-Index", std::to_string(std::max<uint64_t>(meta.index(), 1))},
                       {"X-Nomad-Knownleader", meta.known_leader() ? "true" : "false"},
                       {"X-Nomad-Lastcontact", std::to_string(meta.last_contact_ns() / kMillisecond)}};
    if (!meta.next_token().empty())
        headers.emplace_back("X-Nomad-Nexttoken", encode_page_token(meta.next_token()));
    return headers;
}

bool read_body(const ExchangePtr& exchange, google::protobuf::Message& message) {
    if (trim(exchange->request.body).empty()) return bad(exchange, "Request body is empty");
    if (auto status = model::json::decode(exchange->request.body, message); !status)
        return bad(exchange, status.error().message());
    return true;
}

void ask(const ExchangePtr& exchange, const google::protobuf::MethodDescriptor& method,
         std::shared_ptr<const google::protobuf::Message> request, std::unique_ptr<Continuation> then,
         ErrorHandler on_error) {
    auto answered = [exchange, on_error, then = std::shared_ptr<Continuation>(std::move(then))](
                        Result<std::unique_ptr<google::protobuf::Message>> result) {
        const auto on = exchange;
        contain_request(*on, [&] {
            if (result) return then->run(on, **result);
            on_error ? on_error(on, result.error()) : on->fail(result.error());
        });
    };
    exchange->cluster().call(method, std::move(request), std::move(answered), exchange->cancel);
}

void answer_json(const ExchangePtr& on, const google::protobuf::Message& response) {
    on->reply_json(model::json::encode(response));
}

void answer_done(const ExchangePtr& on, const google::protobuf::Message&) {
    on->reply_empty();
}

void no_items(const ExchangePtr& exchange) {
    cluster::ListRequest request;
    if (!read_query(exchange, *request.mutable_query())) return;
    // Any list that never changes tells the index, and lets a blocking query wait instead of turning in circles.
    request.mutable_query()->clear_filter();
    ask<cluster::NamespaceListResponse>(
        exchange, "Cluster.Namespaces", std::move(request), [](const ExchangePtr& on, auto& response) {
            on->reply_json("[]", meta_headers(response.meta()));
        });
}

void not_supported(const ExchangePtr& exchange) {
    exchange->fail(501, fmt::format("{} {}: not supported by this version", exchange->request.method,
                                    exchange->request.target.substr(0, exchange->request.target.find('?'))));
}

bool read_flag(const ExchangePtr& exchange, std::string_view name, bool& value) {
    auto flag = exchange->request.flag(name, value);
    if (!flag) return bad(exchange, flag.error().message());
    value = *flag;
    return true;
}

}  // namespace drover::api
