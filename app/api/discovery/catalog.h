// SPDX-License-Identifier: Apache-2.0
// An immutable snapshot of the cluster's services and nodes, which threads can read without locking.
// CatalogCache builds it.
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
    std::map<std::string, std::string> meta;  // node_class and node_pool
    bool ready = true;                        // if false, all instances on the node are critical
    uint64_t create_index = 0;
    friend bool operator==(const Node&, const Node&) = default;
};
using NodePtr = std::shared_ptr<const Node>;

struct Instance {
    const model::ServiceRegistration* service;  // owned by the Catalog
    NodePtr node;
    // Returns "passing", "warning" or "critical": the worst status among the instance's checks and its node.
    std::string_view status() const;
};

struct Service {
    uint64_t index = 0;  // index of the last change
    std::vector<Instance> instances;
};

using ServicesByName = std::map<std::string, Service>;  // by lower-case name: DNS ignores case

// Decides which namespace an unqualified service name refers to: the first of `namespaces` that has the
// service. If the list is empty, the default namespace is tried first. With ACLs disabled, a name that is
// missing there also resolves if exactly one other namespace has the service.
struct SearchPath {
    std::vector<std::string> namespaces;
    // True if this agent's configuration enables ACLs. Even if it is false, ACLs are treated as enabled when
    // the servers report that they are.
    bool acl_enabled = false;
};

class Catalog {
 public:
    using InstanceList = std::shared_ptr<const cluster::ServiceInstancesResponse>;
    using NodeList = std::shared_ptr<const cluster::NodeListResponse>;
    // `before` is the previous snapshot, or null. It is used to detect which services changed.
    Catalog(InstanceList services, const NodeList& nodes, const Catalog* before, const SearchPath& path = {});

    // The index for blocking queries on the whole catalog. It increases with every change, and decreases only
    // if the cluster's state was reset.
    uint64_t index() const { return index_; }
    // Returns the index at which a service last changed. For a missing service, returns the index of the
    // latest removal of any service, so that a blocking query can wait for the service to appear.
    uint64_t index_of(const std::string& ns, std::string_view service) const;

    // Finds a service by name. If `ns` is empty, the SearchPath decides the namespace. All instances of a
    // Service belong to one namespace.
    const Service* find(const std::string& ns, std::string_view service) const;  // null if there is none
    const ServicesByName& services(const std::string& ns) const;
    // Maps a DNS label to a namespace, ignoring case. If several namespaces differ only in case, the label
    // refers to the all-lower-case name.
    std::string namespace_of_label(std::string_view label) const;
    const std::multimap<std::string, NodePtr>& nodes() const { return nodes_; }  // by lower-case name

 private:
    NodePtr intern(Node node, const Catalog* before);
    ServicesByName resolve_unqualified(const SearchPath& path) const;
    void assign_indexes(const Catalog* before);

    InstanceList source_;
    uint64_t index_ = 1;
    uint64_t removal_index_ = 1;  // index at which a service was last removed
    // Services by namespace. The key "" holds the services that a lookup without a namespace finds.
    std::map<std::string, ServicesByName> by_namespace_;
    std::multimap<std::string, NodePtr> nodes_;
    std::map<std::string, NodePtr, std::less<>> nodes_by_id_;
};

}  // namespace drover::discovery
