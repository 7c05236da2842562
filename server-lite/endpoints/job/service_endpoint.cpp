// SPDX-License-Identifier: Apache-2.0
// The service catalog: registration by nodes, queries and deletion.
#include "model/service_lookup.h"
#include "model/status.h"
#include "server-lite/endpoints/common.h"
#include "server-lite/serving/silent_services.h"
#include "server-lite/state/restore.h"

namespace drover::server {
namespace {

using model::ServiceRegistration;

// Limits per request and per service. Long check output is truncated; anything else over a limit is rejected.
constexpr int kServicesMax = 20'000;
constexpr size_t kNameBytesMax = 512;
constexpr size_t kOutputBytesMax = 4 << 10;
constexpr size_t kServiceBytesMax = 64 << 10;

// Returns why the registration is invalid, or an empty string.
std::string registration_error(const ServiceRegistration& service) {
    if (service.id().empty() || service.id().size() > kNameBytesMax)
        return fmt::format("the length of the ID is {}: expected 1 to {} bytes", service.id().size(),
                           kNameBytesMax);
    if (service.service_name().empty() || service.service_name().size() > kNameBytesMax)
        return fmt::format("the length of ServiceName is {}: expected 1 to {} bytes",
                           service.service_name().size(), kNameBytesMax);
    if (service.port() < 0 || service.port() > 65535)
        return fmt::format("invalid Port {}: expected 0 to 65535", service.port());
    for (const auto& check : service.checks())
        if (check.status() != model::kServicePassing && check.status() != model::kServiceWarning &&
            check.status() != model::kServiceCritical)
            return fmt::format("check \"{}\" has status \"{}\": expected passing, warning or critical",
                               check.name(), check.status());
    if (service.ByteSizeLong() > kServiceBytesMax)
        return fmt::format("tags, meta and checks take {} bytes: the limit is {}", service.ByteSizeLong(),
                           kServiceBytesMax);
    return {};
}

void truncate_outputs(ServiceRegistration& service) {
    for (auto& check : *service.mutable_checks()) {
        auto& output = *check.mutable_output();
        if (check.status() == model::kServicePassing) output.clear();
        if (output.size() <= kOutputBytesMax) continue;
        size_t end = kOutputBytesMax;
        while (end > 0 && (output[end] & 0xc0) == 0x80) --end;  // do not split a UTF-8 character
        output.resize(end);
    }
}

void update_services(Replica& replica, const cluster::NodeUpdateServicesRequest& r,
                     Reply<cluster::NodeUpdateServicesResponse> done) {
    const auto state = replica.store.snapshot();
    const auto node = state->node(r.node_id());
    if (!node) return done(make_error(Code::NotFound, "node not found"));
    if (auto status = check_secret(*node, r.secret_id()); !status) return done(std::move(status).error());
    if (node->status() == model::kNodeStatusDown || node->status() == model::kNodeStatusDisconnected)
        return done(make_error(Code::FailedPrecondition, "node {} is down, so it cannot register services",
                               node->id()));
    if (r.services_size() > kServicesMax)
        return done(make_error(Code::InvalidArgument, "the request has {} services: the limit is {}",
                               r.services_size(), kServicesMax));
    cluster::NodeUpdateServicesResponse response;
    cmd::Command command;
    auto& update = *command.mutable_service_update();
    update.set_node_id(r.node_id());
    update.set_all(r.all());
    *update.mutable_removed() = r.removed();
    std::vector<std::string> ids;
    for (const auto& given : r.services()) {
        auto service = given;
        truncate_outputs(service);
        if (auto fault = registration_error(service); !fault.empty()) {
            (*response.mutable_not_taken())[given.id()] = std::move(fault);
            continue;
        }
        ids.push_back(service.id());
        *update.add_services() = std::move(service);
    }
    replica.propose(std::move(command), [&replica, ids = std::move(ids), response = std::move(response),
                                         done = std::move(done)](Result<uint64_t> index) mutable {
        if (!index) return done(std::move(index).error());
        const auto now = replica.store.snapshot();
        for (const auto& id : ids)
            if (!now->services.find(id))
                (*response.mutable_not_taken())[id] = "its allocation has ended, or is on another node";
        response.mutable_meta()->set_index(*index);
        done(std::move(response));
    });
}

void delete_service(Replica& replica, const cluster::ServiceDeleteRequest& r,
                    Reply<cluster::WriteMeta> done) {
    const auto service = replica.store.snapshot()->services.get(r.id());
    if (!service || service->service_name() != r.service_name() ||
        service->namespace_() != namespace_of(r.write()))
        return done(make_error(Code::NotFound, "service registration not found"));
    auto command = command_for(r.write());
    command.mutable_service_update()->add_removed(r.id());
    replica.propose(std::move(command), reply_with_index(std::move(done)));
}

// Returns the namespaces to read for a list, sorted by name.
std::vector<std::string> service_namespaces(const State& s, const ListFilter& scope) {
    if (!scope.all_namespaces()) return {scope.requested_namespace()};
    std::vector<std::string> namespaces;
    s.services.index(ServiceRegistrations::ByNamespace).each([&](std::string_view ns, const RowKeys&) {
        if (scope.includes(ns)) namespaces.emplace_back(ns);
    });
    return namespaces;
}

Status list_services(const cluster::ListRequest& r, const State& s, const ListFilter& scope,
                     cluster::ServiceListResponse& out) {
    for (const auto& ns : service_namespaces(s, scope)) {
        auto& listed = *out.add_namespaces();
        listed.set_namespace_(ns);
        const auto add = [&](std::string_view name, const RowKeys& ids) {
            auto& stub = *listed.add_services();
            stub.set_service_name(std::string(name.substr(ns.size() + 1)));
            std::set<std::string> tags;
            ids.each([&](std::string_view id, std::monostate) {
                const auto& service = **s.services.find(id);
                tags.insert(service.tags().begin(), service.tags().end());
                if (service.status() == model::kServiceCritical) stub.set_failing(stub.failing() + 1);
            });
            stub.mutable_tags()->Assign(tags.begin(), tags.end());
        };
        s.services.index(ServiceRegistrations::ByName).scan_prefix(pair_key(ns, r.query().prefix()), add);
        if (listed.services().empty()) out.mutable_namespaces()->RemoveLast();
    }
    out.set_incomplete(awaits_any_services(s));
    return {};
}

// Chooses the most selective secondary index for a request. A blocking query both reads and watches that
// index.
struct ServiceIndex {
    ServiceIndex(const cluster::ServiceInstancesRequest& r, const std::string& ns) {
        if (!r.alloc_id().empty())
            set(ServiceRegistrations::ByAlloc, r.alloc_id());
        else if (!r.service_name().empty() && ns != "*")
            set(ServiceRegistrations::ByName, pair_key(ns, r.service_name()));
        else if (!r.job_id().empty() && ns != "*")
            set(ServiceRegistrations::ByJob, job_key(ns, r.job_id()));
        else if (!r.node_id().empty())
            set(ServiceRegistrations::ByNode, r.node_id());
        else if (ns != "*")
            set(ServiceRegistrations::ByNamespace, ns);
    }
    void set(ServiceRegistrations::Group by, std::string value) {
        group = by;
        of = std::move(value);
    }
    std::optional<ServiceRegistrations::Group> group;
    std::string of;
};

bool matches_request(const cluster::ServiceInstancesRequest& r, const ServiceRegistration& service) {
    if (is_hidden_by_checks(service) && !r.service_name().empty() && !r.all()) return false;
    return (r.service_name().empty() || service.service_name() == r.service_name()) &&
           (r.job_id().empty() || service.job_id() == r.job_id()) &&
           (r.node_id().empty() || service.node_id() == r.node_id());
}

std::string page_token(const ServiceRegistration& service) {
    return service.namespace_() + "." + service.id();
}

// Returns "<namespace>." for each namespace that may have requested instances, in page token order.
std::set<std::string> token_prefixes(const cluster::ServiceInstancesRequest& r, const State& s,
                                     const ListFilter& scope) {
    std::set<std::string> prefixes;
    if (const ServiceIndex index(r, "*"); index.group && scope.all_namespaces())
        s.services.each_in(*index.group, index.of, [&](const ServicePtr& service) {
            if (scope.includes(service->namespace_())) prefixes.insert(service->namespace_() + ".");
        });
    else
        for (const auto& ns : service_namespaces(s, scope)) prefixes.insert(ns + ".");
    return prefixes;
}

// Visits a superset of the requested instances within `scope` in page token order, until `visit` returns
// false. Within one namespace, a secondary index already has that order.
void each_instance(const cluster::ServiceInstancesRequest& r, const State& s, const ListFilter& scope,
                   const std::function<bool(const ServicePtr&)>& visit) {
    const auto& next = r.query().next_token();
    const bool reverse = r.query().reverse();
    const auto visit_namespace = [&](const std::string& prefix) {
        const bool resumes = next.size() > prefix.size() && next.starts_with(prefix);
        if (!resumes && !next.empty() && (reverse ? prefix >= next : prefix < next)) return true;
        const auto ns = prefix.substr(0, prefix.size() - 1);
        const ServiceIndex index(r, ns);
        bool more = true;
        if (const auto* ids = index.group ? s.services.index(*index.group).find(index.of) : nullptr)
            each_by_key(*ids, "", resumes ? next.substr(prefix.size()) : "", reverse,
                        [&](std::string_view id, std::monostate) {
                            const auto& service = *s.services.find(id);
                            return more = service->namespace_() != ns || visit(service);
                        });
        return more;
    };
    const auto prefixes = token_prefixes(r, s, scope);
    std::vector<std::string> ordered(prefixes.begin(), prefixes.end());
    if (reverse) std::ranges::reverse(ordered);
    for (const auto& prefix : ordered)
        if (!visit_namespace(prefix)) return;
}

Result<uint64_t> instances(const cluster::ServiceInstancesRequest& r, const State& s, const ListFilter& scope,
                           cluster::ServiceInstancesResponse& out) {
    static const Filter::View kViews[] = {{ServiceRegistration::descriptor(), ""}};
    DROVER_TRY(auto page, Page::of(r.query(), kViews, *out.mutable_meta()));
    std::set<std::string_view> awaited;
    for (const auto& node_id : r.previous_nodes())
        if (awaits_services(s, node_id)) awaited.insert(node_id);
    std::vector<const ServiceRegistration*> found;  // owned by the state
    // A lookup asks for a name, or for the whole catalog, from which agents serve DNS and the Consul API.
    const bool is_lookup = !r.all() && r.job_id().empty() && r.alloc_id().empty() && r.node_id().empty();
    SilentInstanceFilter silent(s);
    each_instance(r, s, scope, [&](const ServicePtr& service) {
        if (!matches_request(r, *service) || (is_lookup && silent.omits(*service))) return true;
        if (r.has_previous() && awaits_services(s, service->node_id()))
            awaited.insert(service->node_id());
        else if (page.accepts([&](size_t) { return service; }, [&] { return page_token(*service); }))
            found.push_back(service.get());
        return !page.full();
    });
    DROVER_CHECK(page.status());
    if (!r.choose().empty()) DROVER_CHECK(model::choose_instances(r.choose(), found));
    for (const auto* service : found) {
        auto& listed = *out.add_services() = *service;
        // Otherwise the mark could change a template's output, and restart its task.
        if (is_lookup && !listed.meta().empty()) listed.mutable_meta()->erase(kNodeSilentMeta);
    }
    for (const auto node_id : awaited) out.add_awaited_nodes(std::string(node_id));
    return s.table(TableId::ServiceRegistrations);
}

}  // namespace

void register_service_endpoints(Endpoints& e) {
    using namespace cluster;
    using Keys = Endpoints::Keys;
    auto& replica = e.replica();
    e.write<NodeUpdateServicesRequest, NodeUpdateServicesResponse>("Node.UpdateServices",
                                                                   bind_handler(update_services, replica));
    e.write<ServiceDeleteRequest, WriteMeta>("Service.Delete", bind_handler(delete_service, replica));
    e.list<ListRequest, ServiceListResponse>("Service.List", {TableId::ServiceRegistrations}, list_services);
    e.read<ServiceInstancesRequest, ServiceInstancesResponse>(
        "Service.Instances",
        [](const auto& r) {
            const ServiceIndex index(r, namespace_of(r.query()));
            return Keys{index.group ? watch::group<ServiceRegistrations>(*index.group, index.of)
                                    : watch::table(TableId::ServiceRegistrations)};
        },
        [&e](const auto& r, const State& s, auto& out) -> Result<uint64_t> {
            DROVER_TRY(const auto scope, e.list_filter(r.query(), capability_of("Service.Instances")));
            out.set_acl_enabled(e.resolver().enabled());
            return instances(r, s, scope, out);
        });
}

}  // namespace drover::server
