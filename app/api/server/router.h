// SPDX-License-Identifier: Apache-2.0
// The table of routes and the search in it. A pattern is a path in which `*` stands for one segment and `**`
// for one or more (job ids contain slashes); there is at most one `**`. The first pattern that fits the path
// decides; a method it has no row for is 405. Every family of endpoints lists its rows in
// routes/<family>.cpp.
#pragma once
#include <span>
#include <string_view>
#include <variant>

#include "api/server/exchange.h"
#include "api/server/rpc_route.h"

namespace drover::api {

using Handler = void (*)(const ExchangePtr&);

struct Route {
    std::string_view method;   // "GET", "PUT" (also POST), "DELETE", "*" for any
    std::string_view pattern;  // "/v1/job/**/plan"
    std::variant<Handler, RpcRoute> handler;
    // What its caller needs, as methods of the cluster say it (cluster/policy.proto), where the agent answers
    // by itself; for an allocation in its namespace. Whoever asks the cluster is judged there.
    std::string_view right = {};
    bool takes_file = false;  // a body of any size: Request.body_file
};

std::span<const Route> access_routes();
std::span<const Route> health_routes();
std::span<const Route> migration_routes();
std::span<const Route> job_routes();
std::span<const Route> login_routes();
std::span<const Route> namespace_routes();
std::span<const Route> node_routes();
std::span<const Route> alloc_routes();
std::span<const Route> enrollment_routes();
std::span<const Route> eval_routes();
std::span<const Route> client_routes();
std::span<const Route> usage_routes();
std::span<const Route> admission_routes();
std::span<const Route> agent_routes();
std::span<const Route> event_routes();
std::span<const Route> service_routes();
std::span<const Route> variable_routes();
std::span<const Route> volume_routes();
std::span<const Route> csi_routes();
std::span<const Route> operator_routes();
std::span<const Route> cluster_routes();

// The routes of all families, in the order in which they are matched.
std::vector<const Route*> all_routes();

struct RouteMatch {
    const Route* route = nullptr;  // null: no path fits, or none with this method
    bool path_known = false;
    std::vector<std::string> args;
};
RouteMatch find_route(std::string_view method, const std::vector<std::string>& segments);

// Whether the body of this request goes to a file.
bool takes_file(std::string_view method, std::string_view target);

// Finds the handler and calls it, or answers 404 or 405. Never throws.
void dispatch(const ExchangePtr& exchange);

}  // namespace drover::api
