// SPDX-License-Identifier: Apache-2.0
#include "model/csi.h"

#include <algorithm>

#include "base/strings.h"
#include "base/uuid.h"
#include "model/status.h"

namespace drover::model {
namespace {

constexpr size_t kCsiIdBytesMax = 128;
constexpr size_t kCsiVolumeBytesMax = 64 << 10;

// Ordered by their enum values in the CSI specification, starting at 1.
const std::vector<std::string> kCsiAccessModes = {"single-node-writer", "single-node-reader-only",
                                                  "multi-node-reader-only", "multi-node-single-writer",
                                                  "multi-node-multi-writer"};

}  // namespace

Status check_csi_id(std::string_view what, const std::string& id) {
    if (id.empty()) return make_error(Code::InvalidArgument, "{} is missing", what);
    if (id.size() > kCsiIdBytesMax)
        return make_error(Code::InvalidArgument, "{} has {} bytes, at most {} are allowed", what, id.size(),
                          kCsiIdBytesMax);
    if (id[0] == '.' || std::ranges::any_of(id, [](unsigned char c) { return c == '/' || c < ' '; }))
        return make_error(
            Code::InvalidArgument,
            "{} is {:?}: it must not begin with a dot, or contain a slash or a control character", what, id);
    return {};
}

Status check_csi_mode(const std::string& access_mode, const std::string& attachment_mode) {
    if (std::ranges::count(kCsiAccessModes, access_mode) == 0)
        return make_error(Code::InvalidArgument, "access_mode is {:?}, expected one of {}", access_mode,
                          join(kCsiAccessModes, ", "));
    if (attachment_mode != "file-system" && attachment_mode != "block-device")
        return make_error(Code::InvalidArgument,
                          "attachment_mode is {:?}, expected file-system or block-device", attachment_mode);
    return {};
}

Status validate_csi_volume(const CSIVolume& volume) {
    DROVER_CHECK(check_csi_id("id", volume.id()));
    DROVER_CHECK(check_csi_id("plugin_id", volume.plugin_id()));
    if (const size_t bytes = volume.ByteSizeLong(); bytes > kCsiVolumeBytesMax)
        return make_error(Code::InvalidArgument,
                          "the volume's description has {} bytes, at most {} are allowed", bytes,
                          kCsiVolumeBytesMax);
    if (volume.requested_capabilities().empty())
        return make_error(Code::InvalidArgument,
                          "a capability block is missing: add one to specify how jobs may use the volume");
    for (const auto& mode : volume.requested_capabilities())
        DROVER_CHECK(check_csi_mode(mode.access_mode(), mode.attachment_mode()).context("capability"));
    if (!volume.snapshot_id().empty() && !volume.clone_id().empty())
        return make_error(Code::InvalidArgument,
                          "snapshot_id and clone_id are both set: a volume can have only one source");
    const int64_t least = volume.requested_capacity_min(), most = volume.requested_capacity_max();
    if (least < 0 || most < 0 || (most > 0 && least > most))
        return make_error(Code::InvalidArgument,
                          "capacity_min is {} bytes and capacity_max {}: expected 0 <= min <= max", least,
                          most);
    return {};
}

bool is_single_node_mode(const std::string& access_mode) {
    return access_mode.starts_with("single-node");
}

bool is_reader_only_mode(const std::string& access_mode) {
    return access_mode.ends_with("reader-only");
}

bool is_single_writer_mode(const std::string& access_mode) {
    return !access_mode.ends_with("multi-writer");
}

bool runs_csi_node_plugin(const Job& job, std::string_view group) {
    const auto* found = find_group(job, group);
    return found && std::ranges::any_of(found->tasks(), [](const Task& task) {
               return task.has_csi_plugin_config() && task.csi_plugin_config().type() != "controller";
           });
}

CSIClaim csi_claim_of(const VolumeRequest& request) {
    CSIClaim claim;
    claim.set_writes(!request.read_only());
    claim.mutable_mode()->set_access_mode(request.access_mode());
    claim.mutable_mode()->set_attachment_mode(request.attachment_mode());
    *claim.mutable_mount_options() = request.mount_options();
    return claim;
}

bool csi_allows(const CSIVolume& volume, const CSIVolumeCapability& mode) {
    return std::ranges::any_of(volume.requested_capabilities(), [&](const CSIVolumeCapability& one) {
        return one.access_mode() == mode.access_mode() && one.attachment_mode() == mode.attachment_mode();
    });
}

bool csi_claims_conflict(const CSIClaim& one, const CSIClaim& other) {
    const auto &mine = one.mode().access_mode(), &theirs = other.mode().access_mode();
    if (is_single_node_mode(mine) || is_single_node_mode(theirs)) return true;
    if (one.mode().attachment_mode() != other.mode().attachment_mode()) return true;
    // a node can attach a volume in only one mode
    if (one.node_id() == other.node_id() && mine != theirs) return true;
    return one.writes() && other.writes() && (is_single_writer_mode(mine) || is_single_writer_mode(theirs));
}

std::string csi_claim_blocked_reason(const CSIVolume& volume, const CSIClaim& claim) {
    if (find_csi_claim(volume, claim.alloc_id())) return "";
    if (volume.deleting()) return "it is being deleted";
    const auto& mode = claim.mode().access_mode();
    if (!csi_allows(volume, claim.mode()))
        return fmt::format("it has no capability {} with {}", mode, claim.mode().attachment_mode());
    for (const auto& other : volume.claims())
        if (csi_claims_conflict(claim, other))
            return fmt::format("allocation {} of job {:?} has claimed it as {}", short_id(other.alloc_id()),
                               other.job_id(), other.mode().access_mode());
    // While the volume is being detached from a node, block new claims from that node and all claims that
    // need exclusive access. A lost node may still write to the volume until the detach completes.
    const bool alone = is_single_node_mode(mode) || (claim.writes() && is_single_writer_mode(mode));
    for (const auto& one : volume.attachments())
        if (one.state() == CSIAttachment::DETACHING && (alone || one.node_id() == claim.node_id()))
            return fmt::format("it is being detached from node {}{}{}", short_id(one.node_id()),
                               one.error().empty() ? "" : ": ", one.error());
    return "";
}

const CSIClaim* find_csi_claim(const CSIVolume& volume, std::string_view alloc_id) {
    const auto found = std::ranges::find(volume.claims(), alloc_id, &CSIClaim::alloc_id);
    return found == volume.claims().end() ? nullptr : &*found;
}

const CSIAttachment* find_csi_attachment(const CSIVolume& volume, std::string_view node_id) {
    const auto found = std::ranges::find(volume.attachments(), node_id, &CSIAttachment::node_id);
    return found == volume.attachments().end() ? nullptr : &*found;
}

// Returns true if the volume is accessible from the node. The node may have topology segments that the volume
// lacks: for example, a volume that names only a region is accessible from every zone in that region.
bool csi_topology_matches(const CSIVolume& volume, const CSINodeInfo& node) {
    const auto& here = node.accessible_topology().segments();
    const auto has_node = [&](const CSITopology& topology) {
        return std::all_of(topology.segments().begin(), topology.segments().end(), [&](const auto& segment) {
            const auto found = here.find(segment.first);
            return found != here.end() && found->second == segment.second;
        });
    };
    return volume.topologies().empty() || std::ranges::any_of(volume.topologies(), has_node);
}

csi::VolumeCapability csi_capability(const CSIVolume& volume, const CSIVolumeCapability& mode,
                                     const CSIMountOptions& of_job) {
    csi::VolumeCapability out;
    const auto at = std::ranges::find(kCsiAccessModes, mode.access_mode());
    out.mutable_access_mode()->set_mode(static_cast<int32_t>(at - kCsiAccessModes.begin()) + 1);
    if (mode.attachment_mode() == "block-device") {
        out.mutable_block();
        return out;
    }
    const auto& own = volume.mount_options();
    out.mutable_mount()->set_fs_type((of_job.fs_type().empty() ? own : of_job).fs_type());
    *out.mutable_mount()->mutable_mount_flags() = (of_job.mount_flags().empty() ? own : of_job).mount_flags();
    return out;
}

}  // namespace drover::model
