// SPDX-License-Identifier: Apache-2.0
#include "api/server/router.h"

#include "api/exec/exec_handshake.h"
#include "api/routes/web_ui.h"
#include "api/server/context.h"
#include "api/server/failures.h"
#include "api/server/host_check.h"
#include "api/server/limits.h"
#include "api/server/request_id.h"
#include "api/server/services.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/strings.h"
#include "ports/node_port.h"
#include "proto/cluster/access.pb.h"

namespace drover::api {
namespace {

struct Pattern {
    const Route* route;
    std::vector<std::string> parts;
};

const std::vector<Pattern>& patterns() {
    static const auto* table = [] {
        auto* list = new std::vector<Pattern>;
        // access_routes() ends with a catch-all for /v1/acl, so other routes below that path precede it.
        for (auto family : {login_routes(),     node_routes(),     access_routes(),    event_routes(),
                            service_routes(),   job_routes(),      namespace_routes(), alloc_routes(),
                            eval_routes(),      client_routes(),   agent_routes(),     health_routes(),
                            migration_routes(), variable_routes(), volume_routes(),    csi_routes(),
                            operator_routes(),  cluster_routes(),  usage_routes(),     enrollment_routes(),
                            admission_routes()})
            for (const auto& route : family) list->push_back({&route, split(route.pattern.substr(1), '/')});
        return list;
    }();
    return *table;
}

// What the wildcards match, decoded; false when the path does not fit.
bool fits(const std::vector<std::string>& parts, const std::vector<std::string>& segments,
          std::vector<std::string>& args) {
    args.clear();
    size_t many = static_cast<size_t>(std::find(parts.begin(), parts.end(), "**") - parts.begin());
    bool has_many = many < parts.size();
    if (has_many ? segments.size() < parts.size() : segments.size() != parts.size()) return false;
    size_t many_length = has_many ? segments.size() - parts.size() + 1 : 0;
    for (size_t part = 0, at = 0; part < parts.size(); ++part) {
        size_t length = part == many ? many_length : 1;
        std::string text;
        for (size_t i = 0; i < length; ++i) {
            if (i > 0) text += '/';
            text += unescape(segments[at + i], false).value_or("");
        }
        at += length;
        if (parts[part] == "*" || parts[part] == "**") {
            if (text.empty()) return false;
            args.push_back(std::move(text));
        } else if (parts[part] != text) {
            return false;
        }
    }
    return true;
}

void cors_preflight(const ExchangePtr& exchange) {
    Response response;
    response.content_type.clear();
    response.headers = {{"Access-Control-Allow-Origin", "*"},
                        {"Access-Control-Allow-Methods", "HEAD, GET"},
                        {"Access-Control-Allow-Headers", "*"}};
    exchange->reply(std::move(response));
}

}  // namespace

std::vector<const Route*> all_routes() {
    std::vector<const Route*> routes;
    for (const auto& pattern : patterns()) routes.push_back(pattern.route);
    return routes;
}

RouteMatch find_route(std::string_view method, const std::vector<std::string>& segments) {
    RouteMatch match;
    const std::vector<std::string>* decided = nullptr;
    std::vector<std::string> args;
    for (const auto& pattern : patterns()) {
        if (decided && pattern.parts != *decided) continue;
        if (!fits(pattern.parts, segments, args)) continue;
        decided = &pattern.parts;
        match.path_known = true;
        if (pattern.route->method != method && pattern.route->method != "*") continue;
        match.route = pattern.route;
        match.args = std::move(args);
        return match;
    }
    return match;
}

bool takes_file(std::string_view method, std::string_view target) {
    Request request;
    if (!parse_target(target, request)) return false;
    const auto* route = find_route(method == "POST" ? "PUT" : method, request.segments).route;
    return route && route->takes_file;
}

namespace {

void handle(const ExchangePtr& exchange, const Route& route) {
    contain_request(*exchange, [&] {
        if (const auto* declared = std::get_if<RpcRoute>(&route.handler)) return declared->serve(exchange);
        std::get<Handler>(route.handler)(exchange);
    });
}

// What this agent does by itself is written down before; what it asks of the cluster, when it asks.
void perform(const ExchangePtr& exchange, const Route& route) {
    if (!exchange->audit || !exchange->audit->changes()) return handle(exchange, route);
    exchange->audit->received([exchange, &route](const Status& written) {
        written ? handle(exchange, route) : exchange->fail(written.error());
    });
}

void set_caller(const Exchange& exchange, const std::string& region, cluster::JudgeRequest& request) {
    auto& query = *request.mutable_query();
    query.set_region(region);
    query.set_namespace_(exchange.request.param_or("namespace", ""));
    query.set_auth_token(token_of(exchange.request));
    query.set_allow_stale(true);
}

// Asks the servers of a region about the caller (empty: of this agent's). `then` hears nothing where there is
// no access control: of its own region the agent remembers that for a moment, and longer while the servers
// are away.
void ask_about(const ExchangePtr& exchange, const std::string& region, cluster::JudgeRequest request,
               std::function<void(const cluster::JudgeResponse*)> then) {
    constexpr int64_t kRememberedNs = 5 * kSecond;
    auto& known = exchange->services;
    const bool needs_namespace = exchange->audit && !request.alloc_id().empty();
    if (!needs_namespace && region.empty() && known.open && mono_now() < known.open_until_ns)
        return then(nullptr);
    set_caller(*exchange, region, request);
    ports::call<cluster::JudgeResponse>(
        *known.options.cluster, "Access.Judge", std::move(request),
        [exchange, &known, own = region.empty(),
         then = std::move(then)](const Result<cluster::JudgeResponse>& judged) {
            if (judged && exchange->audit) exchange->audit->in_namespace(judged->object_namespace());
            bool open = judged && judged->everything();
            if (own) {
                if (judged || judged.error().code() == Code::PermissionDenied) known.open = open;
                known.open_until_ns = mono_now() + kRememberedNs;
                open = known.open;
            }
            if (open) return then(nullptr);
            judged ? then(&*judged) : exchange->fail(judged.error());
        },
        exchange->cancel);
}

// Ends a long response, such as a followed log or an exec session, once its token no longer allows it. An
// outage of the servers does not end it.
void judge_again_later(const ExchangePtr& exchange, const cluster::JudgeRequest& request) {
    exchange->post_after(kTokenRecheckMs, [request](const ExchangePtr& on) {
        const auto decide = [weak = std::weak_ptr(on),
                             request](const Result<cluster::JudgeResponse>& judged) {
            const auto open = weak.lock();
            if (!open) return;
            const bool denied =
                judged ? !judged->everything() && !judged->allowed() : status_of(judged.error()) == 403;
            denied ? open->sink().abort() : judge_again_later(open, request);
        };
        ports::call<cluster::JudgeResponse>(*on->services.options.cluster, "Access.Judge",
                                            cluster::JudgeRequest(request), decide, on->cancel);
    });
}

// Whether the caller may have what this agent answers by itself. That is for its own region to say, whichever
// the request names; what the agent passes on is for the region where it goes.
void judge(const ExchangePtr& exchange, const Route& route) {
    cluster::JudgeRequest request;
    request.set_right(std::string(route.right));
    const bool action = route.pattern.ends_with("/action");
    const bool of_alloc = action || route.pattern.starts_with("/v1/client/fs/") ||
                          route.pattern.find("/allocation/*/") != std::string_view::npos;
    if (of_alloc)
        request.set_alloc_id(action ? exchange->request.param_or("allocID", "") : exchange->args.back());
    request.set_task(exchange->request.param_or("task", ""));
    const auto* node = exchange->services.options.node;
    const auto named = exchange->request.param_or("node_id", "");
    const bool here = of_alloc ? node && node->has_alloc(request.alloc_id())
                               : named.empty() || (node && node->node_id() == named);
    const std::string region = here ? "" : exchange->request.param_or("region", "");
    ask_about(exchange, region, request,
              [exchange, &route, of_alloc, region, request](const cluster::JudgeResponse* judged) {
                  if (!judged) return perform(exchange, route);
                  if (!judged->allowed()) return exchange->fail(permission_denied_error());
                  if (of_alloc && judged->node_id().empty()) return exchange->fail(404, "alloc not found");
                  if (!judged->other_person().empty())
                      exchange->requester = fmt::format("Token {:?}", judged->other_person());
                  auto repeated = request;
                  set_caller(*exchange, region, repeated);
                  judge_again_later(exchange, repeated);
                  perform(exchange, route);
              });
}

// How this agent and its cluster are, as their monitoring asks all the time.
bool tells_everybody(const Route& route) {
    for (std::string_view path :
         {"/.well-known/", "/v1/agent/health", "/v1/metrics", "/v1/regions", "/v1/status/"})
        if (route.pattern.starts_with(path)) return true;
    return false;
}

// As in Nomad, a GET can also collect garbage and change gossip keys. One that opens a WebSocket can add
// images.
bool is_read(const Request& request, const RouteMatch& match) {
    if (request.method != "GET" && request.method != "HEAD") return false;
    if (match.route->pattern == "/v1/agent/keyring/*") return match.args[0] == "list";
    return !match.route->pattern.ends_with("/gc") && !match.route->pattern.starts_with("/v1/client/images/");
}

void answer(const ExchangePtr& exchange) {
    const auto& request = exchange->request;
    if (serve_web_ui(exchange)) return;
    if (request.segments.empty() || (request.segments.size() == 1 && request.segments[0].empty()))
        return exchange->fail(404, "");
    auto match = find_route(request.method, request.segments);
    if (!match.route && match.path_known && request.method == "OPTIONS") return cors_preflight(exchange);
    if (!match.route)
        return match.path_known ? exchange->fail(405, "Invalid method") : exchange->fail(404, "");
    // Any page can send a request that changes something to an agent on the reader's machine.
    const bool reads = is_read(request, match);
    if (!reads && !request.same_origin())
        return exchange->fail(403, "request origin not allowed by this server");
    if (const auto valid = check_request_id(request); !valid) return exchange->fail(400, valid.error());
    exchange->args = std::move(match.args);
    exchange->any_origin = starts_with(match.route->pattern, "/v1/client/");
    exchange->right = match.route->right;
    const auto go_on = [exchange, route = match.route] {
        route->right.empty() ? handle(exchange, *route) : judge(exchange, *route);
    };
    if (!exchange->services.options.audit || tells_everybody(*match.route)) return go_on();
    exchange->begin_audit(!reads || match.route->right == "alloc-exec", go_on);
}

}  // namespace

void dispatch(const ExchangePtr& exchange) {
    if (const auto& hosts = exchange->services.options.allowed_hosts; !hosts.empty())
        if (const auto status = check_browser_host(exchange->request, hosts); !status)
            return exchange->fail(403, status.error());
    if (!exchange->request.of_task) {
        if (!has_deferred_token(exchange->request)) return answer(exchange);
        const auto* route = find_route(exchange->request.method, exchange->request.segments).route;
        return route && route->right == "alloc-exec" ? await_token(exchange, answer) : answer(exchange);
    }
    // A task has to say who asks, also for what is open to all, and where there is no access control.
    if (token_of(exchange->request).empty())
        return exchange->fail(
            401, "the Task API requires a token, such as the NOMAD_TOKEN that an identity block provides");
    cluster::JudgeRequest whoever;
    whoever.set_right("open");
    ask_about(exchange, exchange->request.param_or("region", ""), std::move(whoever),
              [exchange](const cluster::JudgeResponse*) { answer(exchange); });
}

}  // namespace drover::api
