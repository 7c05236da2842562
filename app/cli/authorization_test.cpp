// SPDX-License-Identifier: Apache-2.0
// Checks that every RPC and HTTP route requires the correct ACL capability, by comparing the result for each
// kind of caller with the tables in tests/golden/access.
#include <gtest/gtest.h>

#include "acl/policy_parser.h"
#include "api/client/client.h"
#include "api/server/http_server.h"
#include "api/server/router.h"
#include "base/log.h"
#include "base/strings.h"
#include "proto/cluster/policy.pb.h"
#include "server-lite/auth/authorizer.h"
#include "server-lite/testing/server_fixture.h"
#include "tests/support/golden.h"

namespace drover::cli {
namespace {

using server::Caller;

constexpr const char* kReads = R"(
    namespace "default" { policy = "read" }
    node { policy = "read" }
    agent { policy = "read" }
    operator { policy = "read" })";
constexpr const char* kWrites = R"(
    namespace "default" { policy = "write" }
    node { policy = "write" }
    agent { policy = "write" }
    operator { policy = "write" })";

Caller caller_with(const char* rules) {
    Caller caller;
    caller.rights.add(acl::parse_policy(rules, "test").value());
    return caller;
}

std::string methods_table() {
    Caller node;
    node.node = std::make_shared<const model::Node>();
    Caller management;
    management.rights = acl::Permissions(true);
    const std::pair<const char*, Caller> callers[] = {{"nobody", Caller()},
                                                      {"node", node},
                                                      {"reads", caller_with(kReads)},
                                                      {"writes", caller_with(kWrites)},
                                                      {"management", management}};
    std::map<std::string, std::string> rows;
    const auto& pool = *google::protobuf::DescriptorPool::generated_pool();
    for (const char* name :
         {"cluster",    "access",     "dispatch",        "identities",  "login",      "namespaces",
          "node_pools", "operator",   "regions",         "replication", "restart",    "rollouts",
          "root_keys",  "scaling",    "job_versions",    "volumes",     "search",     "job_statuses",
          "node_evals", "drain_plan", "node_identities", "enrollment",  "scheduling", "workers",
          "admission",  "queue",      "health",          "accounting",  "migration",  "restore",
          "tunnel"}) {
        const auto* file = pool.FindFileByName(fmt::format("proto/cluster/{}.proto", name));
        for (int s = 0; s < file->service_count(); ++s)
            for (int m = 0; m < file->service(s)->method_count(); ++m) {
                const auto& method = *file->service(s)->method(m);
                const std::unique_ptr<google::protobuf::Message> request(
                    google::protobuf::MessageFactory::generated_factory()
                        ->GetPrototype(method.input_type())
                        ->New());
                std::string may;
                for (const auto& [who, caller] : callers)
                    if (server::Authorizer(method).authorize(caller, server::State(), *request))
                        may += fmt::format(" {}", who);
                rows[fmt::format("{}.{}", file->service(s)->name(), method.name())] =
                    fmt::format("{} ->{}", method.options().GetExtension(cluster::policy).right(), may);
            }
    }
    std::string out;
    for (const auto& [method, row] : rows) out += fmt::format("{}: {}\n", method, row);
    return out;
}

constexpr std::string_view kId = "8e0f2a4c-0000-4000-8000-000000000001";
// A request body that passes every route's validation, so that the request reaches authorization.
constexpr std::string_view kBody =
    R"({"Job":{"ID":"x","Name":"x"},"JobID":"x","JobHCL":"job \"x\" {}","Name":"x",
    "AccessorID":"8e0f2a4c-0000-4000-8000-000000000001","ID":"8e0f2a4c-0000-4000-8000-000000000001","Path":"x",
    "NodeID":"8e0f2a4c-0000-4000-8000-000000000001","Eligibility":"eligible","DrainSpec":{},"Items":{"a":"b"},
    "DeploymentID":"8e0f2a4c-0000-4000-8000-000000000001","SchedulerAlgorithm":"binpack","Key":"x","Text":"xy",
    "Jobs":[{"ID":"x"}],"Target":{"Group":"x"}})";

class Routes {
 public:
    Routes()
        : server_(server::testing::start_threaded(
              server::testing::options("", [](auto& config) { config.mutable_acl()->set_enabled(true); }))) {
        api::HttpOptions options;
        options.bind = {"127.0.0.1:0"};
        options.cluster = &server_->port();
        options.server = true;
        http_ = std::move(*api::HttpServer::start(std::move(options)));
    }

    std::string table() {
        std::vector<std::string> rows;
        for (const auto family : {api::access_routes(),     api::agent_routes(),     api::alloc_routes(),
                                  api::client_routes(),     api::cluster_routes(),   api::eval_routes(),
                                  api::event_routes(),      api::job_routes(),       api::health_routes(),
                                  api::login_routes(),      api::migration_routes(), api::namespace_routes(),
                                  api::node_routes(),       api::operator_routes(),  api::service_routes(),
                                  api::variable_routes(),   api::volume_routes(),    api::usage_routes(),
                                  api::enrollment_routes(), api::admission_routes()})
            for (const auto& route : family) {
                const std::string method(route.method == "*" ? "GET" : route.method);
                rows.push_back(fmt::format("{} {} {}", route.pattern, method, status(method, route.pattern)));
            }
        std::sort(rows.begin(), rows.end());
        return join(rows, "\n");
    }

 private:
    // Returns the HTTP status of an anonymous request.
    int status(const std::string& method, std::string_view pattern) {
        auto path = replace_all(std::string(pattern), "**", "x");
        path = replace_all(path, "*", pattern.find("/var") == std::string::npos ? kId : "x");
        auto client =
            api::Client::create({.address = "http://" + http_->addresses()[0], .read_timeout_ms = 20'000});
        int status = 0;
        const auto head = [&](const api::HttpReply& reply) {
            status = reply.status;
            return true;
        };
        static_cast<void>(client->raw({method, path, {}, method != "GET" ? std::string(kBody) : ""}, head,
                                      [](std::string_view) { return false; }));
        return status;
    }

    std::unique_ptr<server::Server> server_;
    std::unique_ptr<api::HttpServer> http_;
};

TEST(Access, EveryRpcAndRouteRequiresItsCapability) {
    log::configure({.level = log::Level::Off});
    testing::run_golden_files("tests/golden/access", [](const testing::GoldenCase& wanted) {
        return wanted.command == "methods" ? methods_table() : Routes().table();
    });
}

}  // namespace
}  // namespace drover::cli
