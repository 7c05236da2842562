// SPDX-License-Identifier: Apache-2.0
// Matches the volume requests that a node's configuration alone cannot decide: CSI volumes, dynamic host
// volumes, and sticky or per_alloc requests. Used by Placer. Pure.
#pragma once
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "server-lite/state/state.h"

namespace drover::server {

inline constexpr char kNoVolumes[] = "missing compatible host volumes";
inline constexpr char kNoCsiVolumes[] = "missing compatible CSI volumes";
inline constexpr char kVolumeFault[] = "host volume unavailable";

// Whether VolumeMatch checks this request. GroupFeasibility checks all others.
bool is_matched_late(const State& state, const model::Job& job, const model::VolumeRequest& request);

// A static host volume (one from a client's configuration) stores no claims. For a sticky volume, the last
// allocation that mounted it serves as the claim instead, and pins later allocations of the same name to its
// node. So does one that mounted a dynamic volume before the request became sticky. static_claims() returns
// these allocations by name.
using StaticClaims = std::map<std::string, AllocPtr>;
StaticClaims static_claims(const State& state, const model::Job& job, const model::TaskGroup& group,
                           const model::VolumeRequest& request);

class VolumeMatch {
 public:
    using Assigned = std::map<std::string, model::AllocVolume>;  // by volume block name

    VolumeMatch(const State& state, const model::Job& job, const model::TaskGroup& group);
    bool empty() const { return requests_.empty(); }
    bool by_name() const;  // whether the match depends on the allocation's name
    void set_name(const std::string& alloc_name);
    struct Mismatch {
        const char* reason = kNoVolumes;  // the filter reason in placement metrics
        std::string what, problem;        // for example "host volume data" and "not there"
    };
    // Returns the volumes to use on the node. If one is unavailable, returns empty and fills in `mismatch`.
    std::optional<Assigned> on(const model::Node& node, const NodeUsage& usage,
                               Mismatch* mismatch = nullptr) const;
    // Returns a host volume of the group, of any kind, that fails its probe on the node. That is temporary:
    // it keeps new allocations away, and does not affect existing ones.
    std::optional<Mismatch> fault_on(const model::Node& node) const;
    bool has_volumes() const { return has_volumes_; }

 private:
    struct Request {
        std::string block;
        const model::VolumeRequest* spec;
        std::string source;
        RowPtr<Volumes> claimed;  // the volume that this allocation name has claimed, and must reuse
        StaticClaims static_claims;
        std::string claimed_node = {};  // the node that a volume claim pins the allocation to, if any
    };
    std::string match_host(const Request& request, const model::Node& node, const NodeUsage& usage,
                           Assigned& out) const;
    std::string match_csi(const Request& request, const model::Node& node, const NodeUsage& usage,
                          Assigned& out) const;
    RowPtr<Volumes> dynamic_volume(const model::Node& node, const std::string& name) const;
    bool is_of_group(const model::HostVolumeClaim& claim) const;

    const State* state_;
    const model::Job* job_;
    const model::TaskGroup* group_;
    bool has_volumes_;
    std::vector<Request> requests_;
};

}  // namespace drover::server
