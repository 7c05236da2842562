// SPDX-License-Identifier: Apache-2.0
// Which volumes an allocation gets on a node, where the node's configuration alone does not tell: those of
// storage plugins, those made by `volume create`, and those whose name ends in the allocation's index. Used
// by Placer. Pure.
#pragma once
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "server-lite/state/state.h"

namespace drover::server {

inline constexpr char kNoVolumes[] = "missing compatible host volumes";
inline constexpr char kNoCsiVolumes[] = "missing compatible CSI volumes";

// Whether VolumeMatch answers for the request; GroupFeasibility does for all others.
bool is_matched_late(const State& state, const model::Job& job, const model::VolumeRequest& request);

// A host volume from a client's configuration stores no claims. For a sticky request, the last allocation of
// each name that mounted one serves as the claim on its node. Returns these allocations by name.
using StaticClaims = std::map<std::string, AllocPtr>;
StaticClaims static_claims(const State& state, const model::Job& job, const model::TaskGroup& group,
                           const model::VolumeRequest& request);

class VolumeMatch {
 public:
    using Given = std::map<std::string, model::AllocVolume>;  // by the names of the group's blocks

    VolumeMatch(const State& state, const model::Job& job, const model::TaskGroup& group);
    bool empty() const { return requests_.empty(); }
    bool by_name() const;  // allocations of the group differ in what they may have
    void set_name(const std::string& alloc_name);
    struct Trouble {
        const char* reason = kNoVolumes;  // as metrics count it
        std::string what, wrong;          // "host volume data", "not there"
    };
    // Empty: the node lacks one, which `trouble` is told of.
    std::optional<Given> on(const model::Node& node, const NodeUsage& usage,
                            Trouble* trouble = nullptr) const;

 private:
    struct Request {
        std::string block;
        const model::VolumeRequest* asked;
        std::string source;
        RowPtr<Volumes> claimed;  // by this allocation's name: then no other will do
        StaticClaims static_claims;
        std::string claimed_node = {};  // by either kind of claim
    };
    std::string give(const Request& request, const model::Node& node, const NodeUsage& usage,
                     Given& out) const;
    std::string give_csi(const Request& request, const model::Node& node, const NodeUsage& usage,
                         Given& out) const;
    bool is_of_group(const model::HostVolumeClaim& claim) const;

    const State* state_;
    const model::Job* job_;
    const model::TaskGroup* group_;
    std::vector<Request> requests_;
};

}  // namespace drover::server
