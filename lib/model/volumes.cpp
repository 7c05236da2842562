// SPDX-License-Identifier: Apache-2.0
#include "model/volumes.h"

#include <fmt/ranges.h>
#include <algorithm>
#include <charconv>

#include "base/hex.h"
#include "crypto/digest.h"
#include "model/expression_budget.h"
#include "model/status.h"
#include "proto/model/host_volume.pb.h"
#include "proto/model/node.pb.h"

namespace drover::model {
namespace {

constexpr std::string_view kReaderOnly = "single-node-reader-only", kAnyWriter = "single-node-writer";
constexpr std::string_view kAccessModes[] = {kReaderOnly, kAnyWriter, kSingleWriter,
                                             "single-node-multi-writer"};
constexpr size_t kVolumeNameMax = 128, kVolumeBytesMax = 64 << 10;

}  // namespace

std::string volume_fault(const Node& node, std::string_view key) {
    const auto found = node.attributes().find(fmt::format("{}{}", kVolumeFaultPrefix, key));
    return found == node.attributes().end() ? "" : found->second;
}

bool awaits_node(const HostVolume& volume) {
    return volume.state() == kVolumePending || volume.state() == kVolumeDeleted;
}

std::string volume_source(const VolumeRequest& request, std::string_view alloc_name) {
    if (!request.per_alloc()) return request.source();
    return fmt::format("{}[{}]", request.source(), std::max<int64_t>(0, alloc_index(alloc_name)));
}

std::string_view access_mode_of(const VolumeRequest& request) {
    if (!request.access_mode().empty()) return request.access_mode();
    return request.read_only() ? kReaderOnly : kAnyWriter;
}

bool volume_allows(const HostVolume& volume, const VolumeRequest& request) {
    const auto mode = access_mode_of(request);
    if (mode == kReaderOnly && !request.read_only()) return false;
    if (!request.attachment_mode().empty() && request.attachment_mode() != "file-system") return false;
    const auto& allowed = volume.requested_capabilities();
    if (allowed.empty()) return mode == kReaderOnly || mode == kAnyWriter;
    return std::any_of(allowed.begin(), allowed.end(),
                       [&](const auto& one) { return one.access_mode() == mode; });
}

Result<MkdirParameters> mkdir_parameters(const HostVolume& volume) {
    MkdirParameters out;
    for (const auto& [name, text] : volume.parameters()) {
        uint32_t* value = name == "mode"  ? &out.mode
                          : name == "uid" ? &out.uid
                          : name == "gid" ? &out.gid
                                          : nullptr;
        if (!value)
            return make_error(Code::InvalidArgument,
                              "parameter {:?} is unknown: mkdir takes mode, uid and gid", name);
        const char* end = text.data() + text.size();
        const auto read = std::from_chars(text.data(), end, *value, name == "mode" ? 8 : 10);
        if (read.ec != std::errc() || read.ptr != end || out.mode > 07777)
            return make_error(Code::InvalidArgument, "parameter {} is {:?}, expected {}", name, text,
                              name == "mode" ? "a mode such as \"0755\"" : "a number");
    }
    return out;
}

Status validate_volume(const HostVolume& volume) {
    if (volume.ByteSizeLong() > kVolumeBytesMax)
        return make_error(Code::InvalidArgument,
                          "the volume's description has {} bytes, at most {} are allowed",
                          volume.ByteSizeLong(), kVolumeBytesMax);
    DROVER_CHECK(check_expression_budget(volume));
    const auto& name = volume.name();
    if (name.empty() || name.size() > kVolumeNameMax ||
        std::any_of(name.begin(), name.end(), [](unsigned char c) { return c <= ' ' || c == 0x7f; }))
        return make_error(Code::InvalidArgument,
                          "the volume's name is {:?}, expected 1 to {} characters without spaces", name,
                          kVolumeNameMax);
    for (const auto& capability : volume.requested_capabilities()) {
        if (std::ranges::find(kAccessModes, capability.access_mode()) == std::end(kAccessModes))
            return make_error(Code::InvalidArgument, "access_mode {:?} is unknown: expected {}",
                              capability.access_mode(), fmt::join(kAccessModes, ", "));
        if (capability.attachment_mode() != "file-system")
            return make_error(Code::InvalidArgument,
                              "attachment_mode is {:?}, expected \"file-system\" for a host volume",
                              capability.attachment_mode());
    }
    const int64_t most = volume.requested_capacity_max_bytes();
    if (most > 0 && most < volume.requested_capacity_min_bytes())
        return make_error(Code::InvalidArgument, "capacity_max ({} bytes) is less than capacity_min ({})",
                          most, volume.requested_capacity_min_bytes());
    if (volume.plugin_id() == kMkdirPlugin) {
        const auto parameters = mkdir_parameters(volume);
        return parameters ? Status() : Status(parameters.error());
    }
    if (volume.plugin_id().find('/') != std::string::npos)
        return make_error(Code::InvalidArgument, "plugin_id is {:?}, expected a plugin name, not a path",
                          volume.plugin_id());
    if (!volume.plugin_id().empty()) return {};
    if (volume.node_id().empty() || !volume.host_path().starts_with('/'))
        return make_error(Code::InvalidArgument,
                          "registering a volume requires node_id and an absolute host_path");
    return {};
}

std::string disk_token(std::string_view node_secret, std::string_view alloc_id) {
    return hex(crypto::sha256(crypto::hmac_sha256(node_secret, alloc_id)));
}

}  // namespace drover::model
