// SPDX-License-Identifier: Apache-2.0
// What templates ask of the world. Whoever renders one implements Sources, and follows exactly what was
// asked.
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

// Something that can change while a task runs. Equal questions have equal answers.
struct Dependency {
    enum class Kind {
        File,       // name: the path
        Variable,   // of the cluster: path, namespace, region
        Variables,  // metadata of all whose path starts with name
        Service,    // registered in the cluster: name, region; choose: "2|key"
        Services,
        ConsulKey,  // name, and datacenter in `place`, as in all of Consul's
        ConsulKeys,
        ConsulHealth,   // a service's instances; filters: which states count
        ConsulConnect,  // the same by their proxies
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
        VaultSecret,  // name, and what is written there in `parameters`
        VaultSecrets,
        VaultCertificate,
    };
    Kind kind;
    std::string name;
    std::string place;                    // namespace or datacenter
    std::string region;                   // or Consul's node to sort by: near
    std::vector<std::string> parameters;  // "key=value" of Consul's queries and Vault's writes
    std::string choose;
    auto operator<=>(const Dependency&) const = default;
};

struct DependencyData {
    enum class State {
        Unknown,  // not known yet: rendering goes on with nothing, and again once it is known
        Absent,   // there is no such thing
        Present,
    };
    State state = State::Unknown;
    // A file's or a key's content; else the JSON that the HTTP API of Nomad, Consul or Vault answers.
    std::string text = {};
};

class Sources {
 public:
    virtual ~Sources() = default;
    // An error ends the rendering.
    virtual Result<DependencyData> answer(const Dependency& question) = 0;
    // Of the task; and node.*, attr.* and meta.* of the node.
    virtual std::optional<std::string> environment(std::string_view name) = 0;
    virtual int64_t now() = 0;                                      // ns since 1970
    virtual Result<std::vector<InterfaceAddress>> addresses() = 0;  // of the node
    // Where variables are looked for that name no namespace.
    virtual std::string job_namespace() = 0;
};

}  // namespace drover::templates
