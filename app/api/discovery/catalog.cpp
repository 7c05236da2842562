// SPDX-License-Identifier: Apache-2.0
#include "api/discovery/catalog.h"

#include "base/strings.h"
#include "model/status.h"
#include "proto/cluster/cluster.pb.h"

namespace drover::discovery {
namespace {

bool same(const Service& a, const Service& b) {
    return std::equal(a.instances.begin(), a.instances.end(), b.instances.begin(), b.instances.end(),
                      [](const Instance& x, const Instance& y) {
                          return x.service->id() == y.service->id() && x.node == y.node &&
                                 x.service->modify_index() == y.service->modify_index();
                      });
}

Node node_of(const model::NodeListStub& stub) {
    Node node;
    node.id = stub.id();
    node.name = stub.name();
    node.address = stub.address();
    node.datacenter = stub.datacenter();
    if (!stub.node_class().empty()) node.meta["node_class"] = stub.node_class();
    if (!stub.node_pool().empty()) node.meta["node_pool"] = stub.node_pool();
    // The tasks of an initializing node keep running: its agent has restarted, or a snapshot was restored.
    node.ready = stub.status() == model::kNodeStatusReady || stub.status() == model::kNodeStatusInit;
    node.create_index = stub.create_index();
    return node;
}

// Builds a placeholder for a node that is not yet, or no longer, in the node list.
Node unknown_node(const model::ServiceRegistration& service) {
    Node node;
    node.id = node.name = service.node_id();
    node.address = service.address();
    node.datacenter = service.datacenter();
    return node;
}

}  // namespace

std::string_view Instance::status() const {
    if (!node->ready) return model::kServiceCritical;
    return service->status().empty() ? model::kServicePassing : std::string_view(service->status());
}

Catalog::Catalog(InstanceList services, const NodeList& nodes, const Catalog* before, const SearchPath& path)
    : source_(std::move(services)) {
    index_ = std::max({index_, source_->meta().index(), nodes->meta().index()});
    const bool was_reset = before != nullptr && source_->meta().index() < before->source_->meta().index();
    if (was_reset) before = nullptr;
    // Give every snapshot a higher index than the previous one. Nodes and services are read separately, so a
    // late response can bring a change without raising the highest index.
    if (before != nullptr) index_ = std::max(index_, before->index_ + 1);
    for (const auto& stub : nodes->nodes()) {
        const auto node = intern(node_of(stub), before);
        nodes_.emplace(to_lower(node->name), node);
    }
    for (const auto& service : source_->services()) {
        const auto known = nodes_by_id_.find(service.node_id());
        const auto node = known != nodes_by_id_.end() ? known->second : intern(unknown_node(service), before);
        by_namespace_[service.namespace_()][to_lower(service.service_name())].instances.push_back(
            {&service, node});
    }
    by_namespace_.insert_or_assign("", resolve_unqualified(path));
    assign_indexes(before);
}

// Reuses the previous snapshot's object for an unchanged node, so that pointer comparison detects changes.
NodePtr Catalog::intern(Node node, const Catalog* before) {
    auto& kept = nodes_by_id_[node.id];
    if (before != nullptr)
        if (auto it = before->nodes_by_id_.find(node.id); it != before->nodes_by_id_.end()) kept = it->second;
    if (!kept || *kept != node) kept = std::make_shared<const Node>(std::move(node));
    return kept;
}

ServicesByName Catalog::resolve_unqualified(const SearchPath& path) const {
    ServicesByName resolved;
    for (const auto& ns : path.namespaces) resolved.insert(services(ns).begin(), services(ns).end());
    if (!path.namespaces.empty()) return resolved;

    resolved = services(std::string(model::kNamespaceDefault));
    if (path.acl_enabled || source_->acl_enabled()) return resolved;
    std::map<std::string, std::vector<const Service*>> candidates;
    for (const auto& [ns, named] : by_namespace_)
        for (const auto& [name, service] : named) candidates[name].push_back(&service);
    for (const auto& [name, found] : candidates)
        if (found.size() == 1) resolved.try_emplace(name, *found.front());
    return resolved;
}

void Catalog::assign_indexes(const Catalog* before) {
    for (auto& [ns, named] : by_namespace_)
        for (auto& [name, service] : named) {
            const Service* old = before != nullptr ? before->find(ns, name) : nullptr;
            service.index = old != nullptr && same(*old, service) ? old->index : index_;
        }
    removal_index_ = index_;
    if (before == nullptr) return;
    for (const auto& [ns, named] : before->by_namespace_)
        for (const auto& [name, service] : named)
            if (find(ns, name) == nullptr) return;
    removal_index_ = before->removal_index_;
}

uint64_t Catalog::index_of(const std::string& ns, std::string_view service) const {
    const auto* found = find(ns, service);
    return found != nullptr ? found->index : removal_index_;
}

const Service* Catalog::find(const std::string& ns, std::string_view service) const {
    const auto& named = services(ns);
    const auto it = named.find(to_lower(service));
    return it == named.end() ? nullptr : &it->second;
}

const ServicesByName& Catalog::services(const std::string& ns) const {
    static const ServicesByName kNone;
    const auto it = by_namespace_.find(ns);
    return it == by_namespace_.end() ? kNone : it->second;
}

std::string Catalog::namespace_of_label(std::string_view label) const {
    std::string lower = to_lower(label);
    if (by_namespace_.contains(lower)) return lower;
    std::vector<std::string> matches;
    for (const auto& [ns, named] : by_namespace_)
        if (to_lower(ns) == lower) matches.push_back(ns);
    return matches.size() == 1 ? matches.front() : lower;
}

}  // namespace drover::discovery
