// SPDX-License-Identifier: Apache-2.0
#include "api/discovery/consul/api.h"

#include <algorithm>
#include <set>

#include "api/discovery/catalog_cache.h"
#include "api/discovery/consul/view.h"
#include "api/discovery/limits.h"
#include "api/server/context.h"
#include "api/server/exchange.h"
#include "base/clock.h"
#include "base/strings.h"
#include "base/version.h"
#include "model/filter.h"
#include "model/json/json.h"
#include "model/status.h"
#include "proto/model/service.pb.h"

namespace drover::discovery::consul_api {
namespace {

using api::ExchangePtr;
using model::Filter;

// Returns the namespace that the request names, or an empty string if it names none.
std::string requested_namespace(const api::Request& request) {
    return request.param_or("ns", request.header("x-consul-namespace"));
}

// A catalog request and its filter parameters.
struct Query {
    const Self& self;
    const Catalog& catalog;
    const api::Request& request;
    std::string subject;  // the last path segment: a service, node or state
    std::string ns;
    std::string datacenter;
    std::vector<std::pair<std::string, std::string>> node_meta;

    bool matches(const Node& node) const {
        return (datacenter.empty() || node.datacenter == datacenter) &&
               std::all_of(node_meta.begin(), node_meta.end(), [&](const auto& wanted) {
                   const auto found = node.meta.find(wanted.first);
                   return found != node.meta.end() && found->second == wanted.second;
               });
    }
    // Returns the matching instances of the requested service.
    std::vector<const Instance*> instances() const {
        std::vector<const Instance*> out;
        const auto* service = catalog.find(ns, subject);
        if (service == nullptr) return out;
        const auto tags = request.params("tag");
        for (const auto& instance : service->instances) {
            const auto& own = instance.service->tags();
            const bool tagged = std::all_of(tags.begin(), tags.end(), [&](const std::string& tag) {
                return tag.empty() || std::any_of(own.begin(), own.end(), [&](const std::string& one) {
                           return to_lower(one) == to_lower(tag);
                       });
            });
            if (tagged && matches(*instance.node)) out.push_back(&instance);
        }
        return out;
    }
    std::vector<const Instance*> instances_on(const Node& node) const {
        std::vector<const Instance*> out;
        for (const auto& [name, service] : catalog.services(ns))
            for (const auto& instance : service.instances)
                if (instance.node->id == node.id) out.push_back(&instance);
        return out;
    }
    // Finds the requested node by name or ID, or returns null.
    const Node* node() const {
        for (const auto& [name, node] : catalog.nodes())
            if ((name == to_lower(subject) || node->id == subject) && matches(*node)) return node.get();
        return nullptr;
    }
};

using Body = Result<std::string>;  // JSON; an error becomes status 400

// Returns the items that match the `filter` parameter.
template <class Message>
Result<std::vector<Message>> filtered(const Query& query, std::vector<Message> items) {
    static const Filter::View kViews[] = {{Message::descriptor(), ""}};
    DROVER_TRY(auto filter, Filter::parse(query.request.param_or("filter", ""), kViews));
    std::erase_if(items, [&](const Message& item) {
        // A non-owning shared_ptr.
        return !filter.matches(
            [&](size_t) { return std::shared_ptr<const Message>(std::shared_ptr<void>(), &item); });
    });
    DROVER_CHECK(filter.status());
    return items;
}

template <class Message>
Body list(const Query& query, std::vector<Message> items) {
    DROVER_TRY(const auto taken, filtered(query, std::move(items)));
    return model::json::encode_list(taken);
}

std::string json_texts(const std::set<std::string>& texts) {
    std::string out = "[";
    for (const auto& text : texts) {
        if (out.size() > 1) out += ',';
        model::json::append_quoted(out, text);
    }
    return out + "]";
}

Body catalog_nodes(const Query& query) {
    std::vector<consul::Node> nodes;
    for (const auto& [name, node] : query.catalog.nodes())
        if (query.matches(*node)) nodes.push_back(view_node(*node));
    return list(query, std::move(nodes));
}

// Maps each service name to the tags of its instances.
Body catalog_services(const Query& query) {
    std::vector<consul::CatalogService> services;
    for (const auto& [name, service] : query.catalog.services(query.ns))
        for (const auto& instance : service.instances)
            if (query.matches(*instance.node)) services.push_back(view_catalog_service(instance));
    DROVER_TRY(const auto taken, filtered(query, std::move(services)));
    std::map<std::string, std::set<std::string>> names;
    for (const auto& service : taken)
        names[service.service_name()].insert(service.service_tags().begin(), service.service_tags().end());
    std::string out = "{";
    for (const auto& [name, tags] : names) {
        if (out.size() > 1) out += ',';
        model::json::append_quoted(out, name);
        out += ':' + json_texts(tags);
    }
    return out + "}";
}

Body catalog_service(const Query& query) {
    std::vector<consul::CatalogService> services;
    for (const auto* instance : query.instances()) services.push_back(view_catalog_service(*instance));
    return list(query, std::move(services));
}

Result<std::vector<consul::Service>> services_on(const Query& query, const Node& node) {
    std::vector<consul::Service> services;
    for (const auto* instance : query.instances_on(node)) services.push_back(view_service(*instance));
    return filtered(query, std::move(services));
}

Body catalog_node(const Query& query) {
    const auto* node = query.node();
    if (node == nullptr) return std::string("null");
    consul::NodeServices out;
    *out.mutable_node() = view_node(*node);
    DROVER_TRY(auto services, services_on(query, *node));
    for (auto& service : services) (*out.mutable_services())[service.id()] = std::move(service);
    return model::json::encode(out);
}

Body catalog_node_services(const Query& query) {
    const auto* node = query.node();
    if (node == nullptr) return std::string("null");
    consul::NodeServiceList out;
    *out.mutable_node() = view_node(*node);
    DROVER_TRY(auto services, services_on(query, *node));
    for (auto& service : services) *out.add_services() = std::move(service);
    return model::json::encode(out);
}

Body health_service(const Query& query) {
    const auto passing = query.request.param("passing");
    const bool only_passing = passing && api::parse_bool(*passing).value_or(true);
    std::vector<consul::ServiceEntry> entries;
    for (const auto* instance : query.instances())
        if (!only_passing || instance->status() == model::kServicePassing)
            entries.push_back(view_entry(*instance));
    return list(query, std::move(entries));
}

void append(std::vector<consul::Check>& checks, std::vector<consul::Check> more) {
    std::move(more.begin(), more.end(), std::back_inserter(checks));
}

Body health_checks(const Query& query) {
    std::vector<consul::Check> checks;
    for (const auto* instance : query.instances()) append(checks, view_checks(*instance));
    return list(query, std::move(checks));
}

Body health_node(const Query& query) {
    std::vector<consul::Check> checks;
    if (const auto* node = query.node()) {
        checks.push_back(view_node_check(*node));
        for (const auto* instance : query.instances_on(*node)) append(checks, view_checks(*instance));
    }
    return list(query, std::move(checks));
}

Body health_state(const Query& query) {
    if (query.subject != "any" && query.subject != model::kServicePassing &&
        query.subject != model::kServiceWarning && query.subject != model::kServiceCritical)
        return make_error(Code::InvalidArgument,
                          "invalid state \"{}\": expected any, passing, warning or critical", query.subject);
    std::vector<consul::Check> checks;
    for (const auto& [name, node] : query.catalog.nodes())
        if (query.matches(*node)) checks.push_back(view_node_check(*node));
    for (const auto& [name, service] : query.catalog.services(query.ns))
        for (const auto& instance : service.instances)
            if (query.matches(*instance.node)) append(checks, view_checks(instance));
    std::erase_if(
        checks, [&](const auto& check) { return query.subject != "any" && check.status() != query.subject; });
    return list(query, std::move(checks));
}

std::set<std::string> datacenters(const Query& query) {
    std::set<std::string> names{query.self.datacenter};
    for (const auto& [name, node] : query.catalog.nodes()) names.insert(node->datacenter);
    return names;
}

Body catalog_datacenters(const Query& query) {
    return json_texts(datacenters(query));
}

Body agent_self(const Query& query) {
    const Self& self = query.self;
    auto object = [](std::initializer_list<std::pair<std::string_view, std::string_view>> members) {
        std::string out;
        for (const auto& [name, value] : members) {
            out += out.empty() ? "" : ",";
            model::json::append_quoted(out, name);
            out += ':';
            model::json::append_quoted(out, value);
        }
        return out;
    };
    return fmt::format(
        R"({{"Config":{{{},"Server":{}}},"Member":{{{},"Status":1,"Tags":{{}}}},"Meta":{{}}}})",
        object({{"Datacenter", self.datacenter},
                {"PrimaryDatacenter", self.datacenter},
                {"NodeName", self.node_name},
                {"NodeID", self.node_id},
                {"Version", kVersion}}),
        self.server, object({{"Name", self.node_name}, {"Addr", self.address}}));
}

// Reports drover's servers in place of Consul's. These requests bypass the cache, so they reveal an outage.
void status_leader(const ExchangePtr& exchange) {
    api::ask<cluster::LeaderResponse>(exchange, "Cluster.Leader", cluster::StatusRequest(),
                                      [](const ExchangePtr& on, const auto& response) {
                                          std::string json;
                                          model::json::append_quoted(json, response.address());
                                          on->reply_json(std::move(json));
                                      });
}

void status_peers(const ExchangePtr& exchange) {
    api::ask<cluster::PeersResponse>(
        exchange, "Cluster.Peers", cluster::StatusRequest(), [](const ExchangePtr& on, const auto& response) {
            on->reply_json(json_texts({response.addresses().begin(), response.addresses().end()}));
        });
}

struct Route {
    // The path below /v1. If it ends in '/', the rest of the request's path becomes Query::subject.
    std::string_view path;
    Body (*answer)(const Query&);
    bool of_service = false;  // blocking queries watch only the named service
};

constexpr Route kRoutes[] = {
    {"agent/self", agent_self},
    {"catalog/datacenters", catalog_datacenters},
    {"catalog/nodes", catalog_nodes},
    {"catalog/services", catalog_services},
    {"catalog/service/", catalog_service, true},
    {"catalog/node/", catalog_node},
    {"catalog/node-services/", catalog_node_services},
    {"health/service/", health_service, true},
    {"health/checks/", health_checks, true},
    {"health/node/", health_node},
    {"health/state/", health_state},
};

const Route* find_route(const std::string& path, std::string& subject) {
    for (const auto& route : kRoutes) {
        const bool open = route.path.ends_with('/');
        if (open ? path.size() <= route.path.size() || !path.starts_with(route.path) : path != route.path)
            continue;
        subject = api::unescape(path.substr(route.path.size()), false).value_or("");
        return &route;
    }
    return nullptr;
}

void refuse(const ExchangePtr& exchange, const std::string& path) {
    static constexpr std::pair<std::string_view, std::string_view> kMissing[] = {
        {"kv/", "it has no key-value store"},
        {"coordinate/", "its nodes have no coordinates"},
        {"agent/service/", "only jobs can register services"},
        {"agent/check/", "only jobs can register checks"},
        {"catalog/", "it is read-only"},
    };
    std::string_view why = "it serves only Consul's catalog, health, status and agent/self endpoints";
    for (const auto& [prefix, reason] : kMissing)
        if (path.starts_with(prefix)) why = reason;
    exchange->fail(501, fmt::format("{} /v1/{}: not supported: this is drover's service catalog, and {}",
                                    exchange->request.method, path, why));
}

void answer(const ExchangePtr& exchange, const Route& route, const std::string& subject, const Self& self,
            const CatalogPtr& catalog) {
    if (!catalog) return exchange->fail(500, "No cluster leader: no drover server has responded yet");
    const auto& request = exchange->request;
    Query query{self, *catalog, request, subject, requested_namespace(request), request.param_or("dc", ""),
                {}};
    for (const auto& pair : request.params("node-meta")) {
        const auto colon = pair.find(':');
        query.node_meta.emplace_back(pair.substr(0, colon),
                                     colon == std::string::npos ? "" : pair.substr(colon + 1));
    }
    if (!query.datacenter.empty() && datacenters(query).count(query.datacenter) == 0)
        return exchange->fail(500, "No path to datacenter");
    auto body = route.answer(query);
    if (!body) return exchange->fail(400, body.error());
    const uint64_t index = route.of_service ? catalog->index_of(query.ns, subject) : catalog->index();
    exchange->reply_json(std::move(*body), {{"X-Consul-Index", std::to_string(index)},
                                            {"X-Consul-KnownLeader", "true"},
                                            {"X-Consul-LastContact", "0"}});
}

}  // namespace

void Api::handle(const ExchangePtr& exchange) {
    const auto& request = exchange->request;
    if (request.segments.size() < 2 || request.segments[0] != "v1") return exchange->fail(404, "");
    const std::string path = join({request.segments.begin() + 1, request.segments.end()}, "/");
    const bool reads = request.method == "GET" || request.method == "HEAD";
    if (reads && path == "status/leader") return status_leader(exchange);
    if (reads && path == "status/peers") return status_peers(exchange);
    std::string subject;
    const Route* route = find_route(path, subject);
    if (route == nullptr || !reads) return refuse(exchange, path);

    const std::string ns = requested_namespace(request);
    if (ns == "*")
        return exchange->fail(400, "ns is \"*\", expected one namespace: namespaces are never merged");

    CatalogCache::Wait wait;
    wait.wait_ns = kFirstWaitNs;
    if (const auto text = request.param_or("index", ""); !text.empty() && text != "0") {
        const auto index = parse_uint(text);
        if (!index) return exchange->fail(400, "Invalid index");
        wait.min_index = *index;
        const auto text_of_wait = request.param_or("wait", "");
        const auto wait_ns =
            text_of_wait.empty() ? Result<int64_t>(kWaitNsDefault) : parse_duration(text_of_wait);
        if (!wait_ns || *wait_ns < 0) return exchange->fail(400, "Invalid wait time");
        wait.wait_ns = *wait_ns == 0 ? kWaitNsDefault : std::min(*wait_ns, kWaitNsMax);
    }
    wait.index_of = [ns, subject = route->of_service ? subject : ""](const Catalog& catalog) {
        return subject.empty() ? catalog.index() : catalog.index_of(ns, subject);
    };
    wait.cancel = exchange->cancel;
    wait.done = [this, exchange, route, subject](const CatalogPtr& catalog) {
        // Serialize on the HTTP server's threads, so that a long list does not delay the cache.
        const auto respond = [this, exchange, route, subject, catalog] {
            answer(exchange, *route, subject, self_, catalog);
        };
        if (exchange->request.param_or("filter", "").empty()) return exchange->post(respond);
        // Evaluating a filter can take seconds, so run it on a worker thread to avoid stalling other
        // connections.
        exchange->post([exchange, respond] { exchange->run_blocking(respond); });
    };
    cache_.wait(std::move(wait));
}

}  // namespace drover::discovery::consul_api
