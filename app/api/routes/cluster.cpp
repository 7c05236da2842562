// SPDX-License-Identifier: Apache-2.0
// Questions about the cluster as a whole: /v1/status/*, regions, search, system/gc, the scheduler's settings,
// and the keys by which others check what it has signed.
#include "api/server/context.h"
#include "api/server/router.h"
#include "base/clock.h"
#include "base/strings.h"
#include "proto/cluster/identities.pb.h"
#include "proto/cluster/queue.pb.h"
#include "proto/cluster/regions.pb.h"
#include "proto/cluster/runs.pb.h"
#include "proto/cluster/search.pb.h"

namespace drover::api {
namespace {

template <class Texts>
std::string json_list(const Texts& texts) {
    std::string json = "[";
    for (const std::string& text : texts) {
        if (json.size() > 1) json += ',';
        model::json::append_quoted(json, text);
    }
    return json + "]";
}

void leader(const ExchangePtr& exchange) {
    ask<cluster::LeaderResponse>(exchange, "Cluster.Leader", about_region(exchange),
                                 [](const ExchangePtr& on, auto& response) {
                                     std::string json;
                                     model::json::append_quoted(json, response.address());
                                     on->reply_json(std::move(json));
                                 });
}

void peers(const ExchangePtr& exchange) {
    ask<cluster::PeersResponse>(
        exchange, "Cluster.Peers", about_region(exchange),
        [](const ExchangePtr& on, auto& response) { on->reply_json(json_list(response.addresses())); });
}

// Includes failed servers, which may return before the caller asks again.
void server_urls(const ExchangePtr& exchange) {
    ask<model::ServerMembers>(
        exchange, "Cluster.Members", about_region(exchange), [](const ExchangePtr& on, auto& response) {
            std::vector<std::string> alive, failed;
            for (const auto& member : response.members()) {
                const auto tag = [&](const char* name) {
                    const auto found = member.tags().find(name);
                    return found == member.tags().end() ? "" : found->second;
                };
                const bool is_listed = member.status() != "left" && !tag("http_addr").empty() &&
                                       tag("region") == response.server_region();
                if (is_listed)
                    (member.status() == "alive" ? alive : failed)
                        .push_back((tag("http_tls").empty() ? "http://" : "https://") + tag("http_addr"));
            }
            alive.insert(alive.end(), failed.begin(), failed.end());
            on->reply_json(fmt::format(R"({{"Servers":{},"Time":{}}})", json_list(alive), unix_now()));
        });
}

void regions(const ExchangePtr& exchange) {
    ask<cluster::RegionListResponse>(
        exchange, "Regions.List", cluster::StatusRequest(),
        [](const ExchangePtr& on, auto& response) { on->reply_json(json_list(response.names())); });
}

void collect_garbage(const ExchangePtr& exchange) {
    ask<cluster::WriteMeta>(exchange, "Cluster.GarbageCollect", about_region(exchange), answer_done);
}

// Summaries are counted with each change, so there is nothing to reconcile; scripts may still ask.
void reconcile_summaries(const ExchangePtr& exchange) {
    exchange->reply_empty();
}

// A request that does not suit the job is a bad request, which clients must not repeat.
void fail_run_request(const ExchangePtr& exchange, const Error& error) {
    error.code() == Code::InvalidArgument ? exchange->fail(400, error) : exchange->fail(error);
}

void batch_queue(const ExchangePtr& exchange) {
    cluster::QueueRequest request;
    if (!read_query(exchange, *request.mutable_query())) return;
    if (const auto job = exchange->request.param("job")) request.set_job_id(std::string(*job));
    request.set_omit_reason(exchange->request.param_or("omit_reason", ""));
    ask<cluster::QueueResponse>(
        exchange, "Queue.List", std::move(request), [](const ExchangePtr& on, auto& response) {
            on->reply_json(model::json::encode(response.queue()), meta_headers(response.meta()));
        });
}

// Lists what depends on Nomad's former token-based Vault login. drover has no such login, and gives every
// task with a `vault` block an identity, so the lists are empty. The RPC authorizes the request and gives the
// index.
void check_vault_identities(const ExchangePtr& exchange) {
    cluster::ListRequest request;
    if (!read_query(exchange, *request.mutable_query())) return;
    ask<cluster::SchedulerConfigResponse>(
        exchange, "Cluster.SchedulerConfig", std::move(request), [](const ExchangePtr& on, auto& response) {
            on->reply_json(R"({"JobsWithoutVaultIdentity":[],"OutdatedNodes":[],"VaultTokens":[]})",
                           meta_headers(response.meta()));
        });
}

void set_scheduler_config(const ExchangePtr& exchange) {
    cluster::SetSchedulerConfigRequest request;
    if (!read_body(exchange, *request.mutable_config())) return;
    read_write(exchange, *request.mutable_write());
    request.mutable_config()->mutable_preemption_config();  // never null
    const auto& algorithm = request.config().scheduler_algorithm();
    if (!algorithm.empty() && algorithm != "binpack" && algorithm != "spread")
        return exchange->fail(
            400, fmt::format("invalid scheduler algorithm: \"{}\" (expected binpack or spread)", algorithm));
    if (auto cas = exchange->request.param("cas")) {
        auto index = parse_uint(*cas);
        if (!index)
            return exchange->fail(400, fmt::format("Error parsing cas value: \"{}\" is not a number", *cas));
        request.set_cas_index(*index);
    }
    ask<cluster::SetSchedulerConfigResponse>(
        exchange, "Cluster.SetSchedulerConfig", std::move(request),
        [](const ExchangePtr& on, auto& response) {
            on->reply_json(
                fmt::format("{{\"Updated\":{},\"Index\":{}}}", response.updated(), response.meta().index()));
        });
}

// The body {"Prefix":..., "Context":...} as the free-form value it is: no schema message says it.
bool read_search(const ExchangePtr& exchange, cluster::SearchRequest& request) {
    model::MapValue body;
    if (!read_body(exchange, body)) return false;
    for (const auto& [name, value] : body.fields()) {
        if (to_lower(name) == "prefix") request.set_prefix(value.string_value());
        if (to_lower(name) == "context") request.set_context(value.string_value());
    }
    return read_query(exchange, *request.mutable_query());
}

// `list` writes what was found in one context.
template <class Response, class List>
void answer_found(const ExchangePtr& on, const Response& response, const List& list) {
    std::map<std::string, const typename Response::Matches*> sorted;
    for (const auto& [context, matches] : response.contexts()) sorted[context] = &matches;
    std::string matches, truncations;
    for (const auto& [context, found] : sorted) {
        if (!matches.empty()) matches += ',', truncations += ',';
        model::json::append_quoted(matches, context);
        model::json::append_quoted(truncations, context);
        truncations += found->truncated() ? ":true" : ":false";
        matches += ':' + list(*found);
    }
    on->reply_json(fmt::format("{{\"Index\":{},\"KnownLeader\":{},\"LastContact\":{},\"Matches\":{{{}}}"
                               ",\"Truncations\":{{{}}}}}",
                               response.meta().index(), response.meta().known_leader(),
                               response.meta().last_contact_ns(), matches, truncations),
                   meta_headers(response.meta()));
}

void search(const ExchangePtr& exchange) {
    cluster::SearchRequest request;
    if (!read_search(exchange, request)) return;
    ask<cluster::SearchResponse>(
        exchange, "Cluster.Search", std::move(request), [](const ExchangePtr& on, auto& response) {
            answer_found(on, response, [](const auto& found) { return json_list(found.ids()); });
        });
}

void search_names(const ExchangePtr& exchange) {
    cluster::FuzzySearchRequest request;
    if (!read_body(exchange, request) || !read_query(exchange, *request.mutable_query())) return;
    ask<cluster::FuzzySearchResponse>(
        exchange, "Searches.Fuzzy", std::move(request), [](const ExchangePtr& on, auto& response) {
            answer_found(on, response,
                         [](const auto& found) { return model::json::encode_list(found.found()); });
        });
}

cluster::IdentityKeysRequest keys_of_region(const ExchangePtr& exchange) {
    cluster::IdentityKeysRequest request;
    request.set_region(about_region(exchange).region());
    return request;
}

void signing_keys(const ExchangePtr& exchange) {
    ask<cluster::IdentityKeysResponse>(
        exchange, "Identities.Keys", keys_of_region(exchange), [](const ExchangePtr& on, auto& response) {
            const std::vector<std::string> keys(response.keys().begin(), response.keys().end());
            on->reply_json(fmt::format(R"({{"keys":[{}]}})", join(keys, ",")),
                           {{"Cache-Control", "max-age=60"}});
        });
}

void openid_configuration(const ExchangePtr& exchange) {
    ask<cluster::IdentityKeysResponse>(
        exchange, "Identities.Keys", keys_of_region(exchange), [](const ExchangePtr& on, auto& response) {
            if (response.issuer().empty()) return on->fail(404, "OIDC Discovery endpoint disabled");
            std::string issuer, keys;
            model::json::append_quoted(issuer, response.issuer());
            const auto slash = response.issuer().ends_with('/') ? "" : "/";
            model::json::append_quoted(keys, response.issuer() + slash + ".well-known/jwks.json");
            on->reply_json(
                fmt::format(
                    R"({{"issuer":{},"jwks_uri":{},"id_token_signing_alg_values_supported":["RS256"],)"
                    R"("response_types_supported":["code"],"subject_types_supported":["public"]}})",
                    issuer, keys),
                {{"Cache-Control", "max-age=60"}});
        });
}

void no_license(const ExchangePtr& exchange) {
    exchange->reply(Response{.status = 204, .content_type = "", .headers = {}, .body = ""});
}

// Clients tell by this very sentence that it is not worth asking again.
void paid_by_nomad(const ExchangePtr& exchange) {
    exchange->fail(501, "Nomad Enterprise only endpoint");
}

constexpr Route kClusterRoutes[] = {
    {"GET", "/v1/status/leader", leader},
    {"GET", "/v1/status/peers", peers},
    {"GET", "/v1/status/servers", server_urls},
    {"GET", "/v1/regions", regions},
    {"PUT", "/v1/system/gc", collect_garbage},
    {"PUT", "/v1/system/reconcile/summaries", reconcile_summaries, "management"},
    {"GET", "/v1/operator/scheduler/configuration", rpc<cluster::ListRequest>("Cluster.SchedulerConfig")},
    {"PUT", "/v1/operator/scheduler/configuration", set_scheduler_config},
    {"GET", "/v1/operator/upgrade-check/vault-workload-identity", check_vault_identities},
    {"GET", "/v1/queue", batch_queue},
    {"GET", "/v1/runs",
     rpc<cluster::RunListRequest>("Runs.List")
         .param("mine")
         .param("unfinished")
         .param("numbers")
         .param("names")
         .param("submitters")
         .param("ended_after")
         .param("indexes")
         .returns("runs")
         .offers_protobuf()},
    {"PUT", "/v1/runs/node-sizes",
     rpc<cluster::NodeSizesRequest>("Runs.NodeSizes").body().on_error(fail_run_request)},
    {"GET", "/v1/run/**",
     rpc<cluster::RunGetRequest>("Runs.Get")
         .path("job_id")
         .param("brief")
         .returns("run")
         .or_404("run not found")
         .on_error(fail_run_request)},
    {"PUT", "/v1/run/**",
     rpc<cluster::RunControlRequest>("Runs.Control").body().path("job_id").on_error(fail_run_request)},
    {"PUT", "/v1/search", search},
    {"GET", "/.well-known/jwks.json", signing_keys},
    {"GET", "/.well-known/openid-configuration", openid_configuration},
    {"PUT", "/v1/search/fuzzy", search_names},
    {"*", "/v1/recommendations", paid_by_nomad},
    {"*", "/v1/recommendations/**", paid_by_nomad},
    {"*", "/v1/recommendation", paid_by_nomad},
    {"*", "/v1/recommendation/**", paid_by_nomad},
    {"GET", "/v1/operator/license", no_license},
    {"PUT", "/v1/operator/license", paid_by_nomad},
    {"*", "/v1/operator/utilization", paid_by_nomad},
};

}  // namespace

std::span<const Route> cluster_routes() {
    return kClusterRoutes;
}

}  // namespace drover::api
