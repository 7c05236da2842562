// SPDX-License-Identifier: Apache-2.0
// A helper program that reports defaults and tables from drover's C++ code to the generator of
// docs/reference. It reads and writes messages in protobuf's binary format.
#include <iostream>

#include "acl/capabilities.h"
#include "jobspec/agent_config.h"
#include "model/canonicalize.h"
#include "proto/agent/config.pb.h"
#include "proto/model/job.pb.h"

namespace drover {
namespace {

constexpr std::pair<std::string_view, acl::Scope> kRules[] = {
    {"namespace", acl::Scope::Namespace}, {"variables", acl::Scope::Variables},
    {"node_pool", acl::Scope::NodePool},  {"host_volume", acl::Scope::HostVolume},
    {"agent", acl::Scope::Agent},         {"node", acl::Scope::Node},
    {"operator", acl::Scope::Operator},   {"quota", acl::Scope::Quota},
    {"plugin", acl::Scope::Plugin},       {"sentinel", acl::Scope::Sentinel},
};

// Prints "RULE level|capability NAME GRANTED..." for each level and capability.
void print_capabilities(std::string_view rule, acl::Scope scope) {
    const auto names = acl::capability_names(scope);
    const auto print = [&](std::string_view kind, const std::string& name, acl::CapabilitySet granted) {
        std::cout << rule << ' ' << kind << ' ' << name;
        for (size_t bit = 0; bit < names.size(); ++bit)
            if ((granted >> bit & 1) != 0) std::cout << ' ' << names[bit];
        std::cout << '\n';
    };
    for (const auto& name : acl::level_names(scope)) print("level", name, acl::level(scope, name).value());
    for (const auto& name : names) print("capability", name, acl::capability(scope, name).value());
}

bool report(std::string_view command) {
    if (command == "default-config") return jobspec::default_agent_config().SerializeToOstream(&std::cout);
    if (command == "dev-config") return jobspec::dev_agent_config().SerializeToOstream(&std::cout);
    if (command == "capabilities") {
        for (const auto& [rule, scope] : kRules) print_capabilities(rule, scope);
        return true;
    }
    if (model::Job job; command == "canonicalize" && job.ParseFromIstream(&std::cin)) {
        model::canonicalize(job);
        return job.SerializeToOstream(&std::cout);
    }
    std::cerr << "usage: reference_facts default-config | dev-config | capabilities | canonicalize <JOB\n";
    return false;
}

}  // namespace
}  // namespace drover

int main(int argc, char** argv) {
    return drover::report(argc == 2 ? argv[1] : "") ? 0 : 1;
}
