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
        File,       // the file whose path is `name`
        Variable,   // the cluster variable whose path is `name`
        Variables,  // the metadata of all variables whose path starts with `name`
        // The instances of a service in the built-in registry. If `choose` is set to "COUNT|KEY", only COUNT
        // instances are selected, based on KEY.
        Service,
        Services,
        ConsulKey,  // one key in Consul's KV store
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
        VaultSecret,  // reads the path in `name`, or writes `parameters` to it if there are any
        VaultSecrets,
        VaultCertificate,
    };
    Kind kind;
    std::string name;
    std::string place;  // a variable's namespace, or the datacenter of a Consul query
    // The region to query. Consul queries use this field for their `near` parameter instead: the node by
    // whose distance the results are sorted.
    std::string region;
    std::vector<std::string> parameters;  // "key=value" for Consul queries and Vault writes
    std::string choose;
    auto operator<=>(const Dependency&) const = default;
};

struct DependencyData {
    enum class State {
        Unknown,  // not fetched yet; renders as empty, so the caller must render again once it arrives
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
    // Returns the current data of a dependency. If this returns an error, rendering fails.
    virtual Result<DependencyData> lookup(const Dependency& dependency) = 0;
    // Looks up a task environment variable, or a node.*, attr.* or meta.* value.
    virtual std::optional<std::string> environment(std::string_view name) = 0;
    virtual int64_t now() = 0;                                      // ns since 1970
    virtual Result<std::vector<InterfaceAddress>> addresses() = 0;  // the node's addresses
    // Returns the default namespace for variables.
    virtual std::string job_namespace() = 0;
};

}  // namespace drover::templates
