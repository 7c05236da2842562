// SPDX-License-Identifier: Apache-2.0
// The interface through which templates read external data. The caller implements Sources, and watches the
// dependencies that a rendering used.
#pragma once
#include <compare>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/interfaces.h"
#include "base/result.h"

namespace drover::templates {

// Identifies data that can change while a task runs. Equal dependencies have the same data.
struct Dependency {
    enum class Kind {
        File,       // name: the path
        Variable,   // a cluster variable; name: its path
        Variables,  // metadata of all variables whose path starts with name
        // a service in the built-in registry; `choose` ("count|key") selects some of its instances
        Service,
        Services,
        ConsulKey,  // all Consul kinds have the datacenter in `place`
        ConsulKeys,
        ConsulHealth,   // a service's instances and their checks
        ConsulConnect,  // a service's Connect-capable instances
        ConsulServices,
        ConsulNodes,
        ConsulNode,
        ConsulDatacenters,
        ConsulPartitions,
        ConsulPeerings,
        ConsulExportedServices,
        ConsulImportedServices,
        ConsulCaRoots,
        ConsulCaLeaf,
        VaultSecret,  // name: the path; a write if there are parameters
        VaultSecrets,
        VaultCertificate,
    };
    Kind kind;
    std::string name;
    std::string place;                    // namespace or datacenter
    std::string region;                   // for Consul, the `near` node to sort by
    std::vector<std::string> parameters;  // "key=value" for Consul queries and Vault writes
    std::string choose;
    auto operator<=>(const Dependency&) const = default;
};

struct DependencyData {
    enum class State {
        Unknown,  // not fetched yet: renders as empty, so render again once it arrives
        Absent,   // does not exist
        Present,
    };
    State state = State::Unknown;
    // The content of a file or key, or else the JSON response from the cluster, Consul or Vault.
    std::string text = {};
};

class Sources {
 public:
    virtual ~Sources() = default;
    // An error ends the rendering.
    virtual Result<DependencyData> lookup(const Dependency& dependency) = 0;
    // Looks up a task environment variable, or a node.*, attr.* or meta.* value.
    virtual std::optional<std::string> environment(std::string_view name) = 0;
    virtual int64_t now() = 0;                                      // ns since 1970
    virtual Result<std::vector<InterfaceAddress>> addresses() = 0;  // the node's addresses
    // Returns the default namespace for variables.
    virtual std::string job_namespace() = 0;
};

}  // namespace drover::templates
