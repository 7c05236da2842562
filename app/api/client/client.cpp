// SPDX-License-Identifier: Apache-2.0
#include "api/client/client.h"

#include <array>
#include <mutex>

#include "api/client/failover.h"
#include "api/client/request_failure.h"
#include "base/clock.h"
#include "base/strings.h"
#include "http/connection.h"
#include "model/feature_level.h"
#include "model/json/json.h"
#include "ports/reason_codec.h"

namespace drover::api {
namespace {

std::string env_or(const char* name, const char* other) {
    if (const char* value = std::getenv(name); value && *value) return std::string(trim(value));
    const char* value = std::getenv(other);
    return std::string(trim(value ? value : ""));  // a value from a Windows file ends in a carriage return
}

Status check_address(const std::string& text) {
    auto invalid = [&](std::string_view why) {
        return make_error(Code::InvalidArgument, "invalid address '{}': {}", text, why);
    };
    if (text.find("://") == std::string::npos) {
        if (text.find(':') != std::string::npos)
            return invalid(fmt::format("parse \"{}\": first path segment in URL cannot contain colon", text));
        return invalid("expected a URL such as http://127.0.0.1:4646 or unix:///path");
    }
    if (starts_with(text, "unix://")) {
        if (text.size() == std::string_view("unix://").size()) return invalid("expected a socket path");
        return {};
    }
    DROVER_TRY(const http::Url url, http::parse_url(text));
    if (!url.user_info.empty())
        return make_error(Code::InvalidArgument,
                          "invalid address '{}': put the user name and password in NOMAD_HTTP_AUTH instead",
                          url.text());
    return {};
}

}  // namespace

ClientOptions ClientOptions::from_environment() {
    ClientOptions options;
    options.address = env_or("DROVER_ADDR", "NOMAD_ADDR");
    options.region = env_or("DROVER_REGION", "NOMAD_REGION");
    options.namespace_name = env_or("DROVER_NAMESPACE", "NOMAD_NAMESPACE");
    options.token = env_or("DROVER_TOKEN", "NOMAD_TOKEN");
    options.http_auth = env_or("DROVER_HTTP_AUTH", "NOMAD_HTTP_AUTH");
    options.tls.ca_file = env_or("DROVER_CACERT", "NOMAD_CACERT");
    options.tls.ca_dir = env_or("DROVER_CAPATH", "NOMAD_CAPATH");
    options.tls.cert_file = env_or("DROVER_CLIENT_CERT", "NOMAD_CLIENT_CERT");
    options.tls.key_file = env_or("DROVER_CLIENT_KEY", "NOMAD_CLIENT_KEY");
    options.tls.server_name = env_or("DROVER_TLS_SERVER_NAME", "NOMAD_TLS_SERVER_NAME");
    const std::string skip = to_lower(env_or("DROVER_SKIP_VERIFY", "NOMAD_SKIP_VERIFY"));
    options.tls.skip_verify = skip == "1" || skip == "t" || skip == "true";
    options.proxy = http::ProxyOptions::from_environment();
    return options;
}

uint64_t HttpReply::index() const {
    auto it = headers.find("x-nomad-index");
    return it == headers.end() ? 0 : parse_uint(it->second).value_or(0);
}

std::string HttpReply::next_token() const {
    auto it = headers.find("x-nomad-nexttoken");
    return it == headers.end() ? "" : it->second;
}

ErrorReason HttpReply::reason() const {
    auto it = headers.find(to_lower(ports::kReasonHeader));
    return ports::decode_reason(it == headers.end() ? "" : it->second, trim(body));
}

std::string encode_query(const QueryParams& query) {
    std::string out;
    for (const auto& [name, value] : query)
        out += fmt::format("{}{}={}", out.empty() ? "" : "&", escape_segment(name), escape_segment(value));
    return out;
}

struct Client::State {
    State(ClientOptions given, std::string first_address)
        : options(std::move(given)), transport(options), first(std::move(first_address)), last_used(first) {}

    std::string available_server() const;
    void set_last_used(const std::string& address) {
        const std::lock_guard lock(mutex);
        last_used = address;
    }

    const ClientOptions options;
    const AgentTransport transport;
    const std::string first;
    std::mutex mutex;
    std::string last_used;
};

std::string Client::State::available_server() const {
    if (!options.servers) return first;
    ServerSelector selector(transport, *options.servers);
    const auto server = selector.next(kSecond, http::kForever);
    return server ? server->origin : selector.last_resort(first);
}

Result<Client> Client::create(ClientOptions options) {
    if (options.address.empty()) options.address = "http://127.0.0.1:4646";
    if (is_address_list(options.address)) {
        DROVER_TRY(const auto origins, parse_address_list(options.address));
        if (!options.servers) options.servers = std::make_shared<ServerPool>(ServerPool::Options{origins});
        return Client(std::make_unique<State>(std::move(options), origins.front()));
    }
    DROVER_CHECK(check_address(options.address));
    while (options.address.size() > 1 && options.address.back() == '/') options.address.pop_back();
    auto first = options.address;
    return Client(std::make_unique<State>(std::move(options), std::move(first)));
}

Client::Client(std::unique_ptr<State> state) : state_(std::move(state)) {}
Client::Client(Client&&) noexcept = default;
Client& Client::operator=(Client&&) noexcept = default;
Client::~Client() = default;

const ClientOptions& Client::options() const {
    return state_->options;
}
std::string Client::address() const {
    const std::lock_guard lock(state_->mutex);
    return state_->last_used;
}

Client Client::at_available_server() const {
    auto single = options();
    const auto address = single.address = state_->available_server();
    single.servers = nullptr;
    return Client(std::make_unique<State>(std::move(single), address));
}

Result<HttpReply> Client::raw(const RawRequest& request, const std::function<bool(const HttpReply&)>& on_head,
                              const std::function<bool(std::string_view)>& on_data) {
    FailoverRequest failover(state_->transport, state_->first, request,
                             {.on_head = on_head, .on_data = on_data});
    auto reply = failover.run();
    state_->set_last_used(failover.address());
    return reply;
}

namespace {

std::string target_of(std::string_view path, QueryParams query, const ClientOptions& options) {
    auto has = [&](std::string_view name) {
        return std::any_of(query.begin(), query.end(), [&](const auto& item) { return item.first == name; });
    };
    if (!options.region.empty() && !has("region")) query.emplace_back("region", options.region);
    if (!options.namespace_name.empty() && !has("namespace"))
        query.emplace_back("namespace", options.namespace_name);
    std::string target(path);
    if (!query.empty()) target += "?" + encode_query(query);
    return target;
}

Result<HttpReply> expect_success(Result<HttpReply> reply) {
    if (!reply || (reply->status >= 200 && reply->status < 300)) return reply;
    auto error = response_error(*reply);
    return reply->outcome_unknown ? with_unknown_outcome(std::move(error)) : error;
}

}  // namespace

Result<http::Connection> Client::dial(std::string_view target) {
    const bool is_for_first = target.empty() || is_agent_request(target);
    const auto server = is_for_first ? state_->first : state_->available_server();
    state_->set_last_used(server);
    return state_->transport.dial(server);
}

std::string Client::target(std::string_view path, const QueryParams& query) const {
    return target_of(path, query, options());
}

Result<HttpReply> Client::get(std::string_view path, const QueryParams& query) {
    return expect_success(raw({"GET", target_of(path, query, options()), {}, ""}));
}

Result<HttpReply> Client::put(std::string_view path, std::string_view body, const QueryParams& query) {
    RawRequest request{"PUT", target_of(path, query, options()), {}, std::string(body)};
    if (!body.empty()) request.headers["content-type"] = "application/json";
    return expect_success(raw(request));
}

Result<HttpReply> Client::put_file(std::string_view path, const std::string& file, const QueryParams& query,
                                   std::map<std::string, std::string> headers) {
    headers["content-type"] = "application/octet-stream";
    return expect_success(raw({"PUT", target_of(path, query, options()), std::move(headers), "", file}));
}

Result<HttpReply> Client::erase(std::string_view path, const QueryParams& query, std::string body) {
    return expect_success(raw({"DELETE", target_of(path, query, options()), {}, std::move(body)}));
}

Result<HttpReply> Client::ask(std::string method, std::string_view path, const QueryParams& query,
                              std::map<std::string, std::string> headers) {
    return expect_success(
        raw({std::move(method), target_of(path, query, options()), std::move(headers), ""}));
}

Status Client::get_message(std::string_view path, google::protobuf::Message& out, const QueryParams& query) {
    DROVER_TRY(auto reply, get(path, query));
    if (trim(reply.body) == "null") return {};  // there is none: a job without a deployment
    return model::json::decode(reply.body, out).context("failed to decode the server's response");
}

// Older agents do not tell their level to every caller, but OPTIONS reveals whether they have a route.
Status Client::check_agent_knows(const google::protobuf::Message& request) {
    constexpr std::array kRouteSinceLevel = {"/v1/jobs", "/v1/usage", "/v1/runs", "/v1/node/-/drain-plan",
                                             "/v1/status/servers"};
    static_assert(kRouteSinceLevel.size() == model::kFeatureLevel);
    const auto required = model::required_level(request);
    if (required.server == model::kBaseFeatureLevel) return {};
    const auto status = [&](uint32_t level) {
        const auto reply = raw({"OPTIONS", kRouteSinceLevel.at(level - 1), {}, ""});
        return reply ? reply->status : 0;  // the request itself will report the error
    };
    // A reverse proxy may refuse all such requests.
    if (status(required.server) != 404 || status(model::kBaseFeatureLevel) != 200) return {};
    return make_error(Code::FailedPrecondition, ErrorReason::NeedsFeatureLevel,
                      "{} needs feature level {}, and the older agent at {} would drop it: upgrade that "
                      "agent, or use a server's address",
                      required.feature, required.server, address());
}

Status Client::put_message(std::string_view path, const google::protobuf::Message& in,
                           google::protobuf::Message& out, const QueryParams& query) {
    DROVER_CHECK(check_agent_knows(in));
    model::json::EncodeOptions encode;
    encode.view = model::json::View::Api;
    DROVER_TRY(auto reply, put(path, model::json::encode(in, encode), query));
    if (trim(reply.body).empty()) return {};
    return model::json::decode(reply.body, out).context("failed to decode the server's response");
}

Status Client::stream(std::string_view path, const QueryParams& query,
                      const std::function<bool(std::string_view)>& on_data,
                      std::map<std::string, std::string> headers) {
    auto reply = raw(
        {"GET", target_of(path, query, options()), std::move(headers), ""},
        [](const HttpReply& head) { return head.status >= 200 && head.status < 300; }, on_data);
    auto checked = expect_success(std::move(reply));
    if (!checked) return std::move(checked).error();
    return {};
}

}  // namespace drover::api
