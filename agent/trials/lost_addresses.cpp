// SPDX-License-Identifier: Apache-2.0
#include "agent/trials/lost_addresses.h"

#include "base/clock.h"
#include "base/strings.h"
#include "model/local_address.h"
#include "model/node_conditions.h"
#include "model/node_faults.h"
#include "proto/model/model.pb.h"

namespace drover::agent {
namespace {

// Longer than the renewal of a DHCP lease or the restart of a network service.
constexpr int64_t kAddressGraceNs = kMinute;

// Returns true if the node offers an address of the same family that other machines can use.
bool offers_replacement(const model::Node& machine, const std::string& lost) {
    const auto is_v6 = [](const std::string& ip) { return ip.find(':') != std::string::npos; };
    for (const auto& network : machine.node_resources().node_networks())
        for (const auto& offered : network.addresses())
            if (!model::is_local_address(offered.address()) && is_v6(offered.address()) == is_v6(lost))
                return true;
    return false;
}

}  // namespace

bool LostAddresses::update(const std::set<std::string>& lost, const model::Node& machine, int64_t now_ns) {
    std::map<std::string, Lost> current;
    for (const auto& ip : lost) {
        auto& one = current[ip];
        one.since_ns = lost_.contains(ip) ? lost_.at(ip).since_ns : now_ns;
        if (!offers_replacement(machine, ip))
            one.stage = Stage::NoOther;
        else if (now_ns - one.since_ns >= kAddressGraceNs)
            one.stage = Stage::Leaving;
    }
    return std::exchange(lost_, current) != current;
}

void LostAddresses::apply(model::Node& node) const {
    std::vector<std::string> leaving;
    for (const auto& [ip, lost] : lost_) {
        const char* effect = "Services move unless it returns within a minute";
        if (lost.stage == Stage::NoOther) effect = "Nothing moves until it has another";
        if (lost.stage == Stage::Leaving) {
            effect = "Services move if their replacements fit; batch work stays";
            leaving.push_back(ip);
        }
        model::add_condition(node, {model::ConditionKind::AddressGone, ip, effect});
    }
    if (!leaving.empty()) (*node.mutable_attributes())[model::kEvacuatedAddresses] = join(leaving, ",");
}

}  // namespace drover::agent
