// SPDX-License-Identifier: Apache-2.0
#include "model/service_lookup.h"

#include "base/hash.h"
#include "base/strings.h"
#include "proto/cluster/cluster.pb.h"

namespace drover::model {

Status choose_instances(const std::string& choose, std::vector<const ServiceRegistration*>& instances) {
    const auto bar = choose.find('|');
    const auto count = parse_uint(std::string_view(choose).substr(0, bar));
    if (!count || bar == std::string::npos || bar + 1 == choose.size())
        return make_error(Code::InvalidArgument, "choose \"{}\": expected a number, \"|\" and a key", choose);
    const auto key = std::string_view(choose).substr(bar + 1);
    std::vector<std::pair<uint64_t, const ServiceRegistration*>> by_rank;
    for (const auto* instance : instances) {
        const auto& id = instance->id();
        by_rank.emplace_back(fnv64(id.data(), id.size(), fnv64(key.data(), key.size())), instance);
    }
    std::ranges::sort(by_rank, {}, [](const auto& one) { return std::tie(one.first, one.second->id()); });
    instances.clear();
    for (const auto& [rank, instance] : by_rank)
        if (instances.size() < *count) instances.push_back(instance);
    return {};
}

void continue_lookup(const cluster::ServiceInstancesResponse& previous,
                     cluster::ServiceInstancesRequest& request) {
    std::set<std::string_view> nodes;
    for (const auto& instance : previous.services())
        if (nodes.insert(instance.node_id()).second) request.add_previous_nodes(instance.node_id());
    request.set_has_previous(true);
    if (!previous.awaited_nodes().empty()) request.mutable_query()->set_max_wait_ns(kAwaitedNodesPollNs);
}

void keep_awaited_instances(const cluster::ServiceInstancesResponse& previous, const std::string& choose,
                            cluster::ServiceInstancesResponse& response) {
    if (response.awaited_nodes().empty()) return;
    const std::set<std::string_view> awaited(response.awaited_nodes().begin(),
                                             response.awaited_nodes().end());
    std::vector<const ServiceRegistration*> instances;
    for (const auto& instance : response.services()) instances.push_back(&instance);
    for (const auto& instance : previous.services())
        if (awaited.contains(instance.node_id())) instances.push_back(&instance);
    std::ranges::sort(instances, {},
                      [](const ServiceRegistration* one) { return one->namespace_() + "." + one->id(); });
    if (!choose.empty()) static_cast<void>(choose_instances(choose, instances));  // the server accepted it
    google::protobuf::RepeatedPtrField<ServiceRegistration> merged;
    for (const auto* instance : instances) *merged.Add() = *instance;
    response.mutable_services()->Swap(&merged);
}

void keep_awaited_services(const cluster::ServiceListResponse& previous,
                           cluster::ServiceListResponse& response) {
    if (!response.incomplete()) return;
    std::map<std::string, std::map<std::string, ServiceRegistrationStub>> services;  // by namespace and name
    // The previous entries win, because the servers' tags may be those of the snapshot.
    for (const auto* list : {&previous, &std::as_const(response)})
        for (const auto& group : list->namespaces())
            for (const auto& service : group.services())
                services[group.namespace_()].try_emplace(service.service_name(), service);
    response.clear_namespaces();
    for (const auto& [ns, by_name] : services) {
        auto& group = *response.add_namespaces();
        group.set_namespace_(ns);
        for (const auto& [name, service] : by_name) *group.add_services() = service;
    }
}

}  // namespace drover::model
