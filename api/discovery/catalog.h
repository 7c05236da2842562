// SPDX-License-Identifier: Apache-2.0
// Catalogue: every registered instance of every service, and the nodes, as the cluster told them at one
// moment. A value that is never changed, so that many threads read it without a lock. Made by Follower; pure.
#pragma once
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace drover::cluster {
class NodeListResponse;
class ServiceInstancesResponse;
}  // namespace drover::cluster
namespace drover::model {
class ServiceRegistration;
}

namespace drover::discovery {

struct Node {
    std::string id;
    std::string name;
    std::string address;
    std::string datacenter;
    std::map<std::string, std::string> meta;  // its class and pool
    bool ready = true;                        // else nothing that runs there counts as healthy
    uint64_t create_index = 0;
    friend bool operator==(const Node&, const Node&) = default;
};
using NodePtr = std::shared_ptr<const Node>;

struct Instance {
    const model::ServiceRegistration* service;  // the catalogue's
    NodePtr node;
    // "passing", "warning" or "critical": the worst of its checks and its node.
    std::string_view status() const;
};

struct Service {
    uint64_t index = 0;  // of its last change
    std::vector<Instance> instances;
};

using ServicesByName = std::map<std::string, Service>;  // by lower-case name: DNS ignores case

// Decides which namespace an unqualified service name refers to: the first of `namespaces` that has the
// service. An empty list means the default namespace and then, only without ACLs, the one other namespace
// that has it.
struct SearchPath {
    std::vector<std::string> namespaces;
    bool acl_enabled = false;  // in this agent's configuration; servers report their own setting
};

class Catalog {
 public:
    using Services = std::shared_ptr<const cluster::ServiceInstancesResponse>;
    using Nodes = std::shared_ptr<const cluster::NodeListResponse>;
    // `before`: what was known until now, which tells what has changed; null at first.
    Catalog(Services services, const Nodes& nodes, const Catalog* before, const SearchPath& path = {});

    // Grows with every change; smaller than before only when the cluster began anew.
    uint64_t index() const { return index_; }
    // The same for one service alone; also for one that is not there, so that one can wait for it.
    uint64_t index_of(const std::string& ns, std::string_view service) const;

    // An empty `ns` selects the unqualified names. All instances of a Service belong to one namespace.
    const Service* find(const std::string& ns, std::string_view service) const;  // null if there is none
    const ServicesByName& services(const std::string& ns) const;
    // Maps a DNS label to a namespace. Of namespaces that differ only in case, only a lower-case one matches.
    std::string namespace_of_label(std::string_view label) const;
    const std::multimap<std::string, NodePtr>& nodes() const { return nodes_; }  // by lower-case name

 private:
    NodePtr keep(Node node, const Catalog* before);
    ServicesByName resolve_unqualified(const SearchPath& path) const;
    void date_services(const Catalog* before);

    Services source_;
    uint64_t index_ = 1;
    uint64_t gone_index_ = 1;                             // when a service last ceased to be
    std::map<std::string, ServicesByName> by_namespace_;  // "" holds the unqualified names
    std::multimap<std::string, NodePtr> nodes_;
    std::map<std::string, NodePtr, std::less<>> nodes_by_id_;
};

}  // namespace drover::discovery
