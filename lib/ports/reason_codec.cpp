// SPDX-License-Identifier: Apache-2.0
#include "ports/reason_codec.h"

namespace drover::ports {
namespace {

enum class TextMatch { Whole, Prefix, Anywhere };

struct ReasonEncoding {
    ErrorReason reason;
    std::string_view name;
    TextMatch match;
    std::string_view text;  // as released versions word it; empty if no message implies the reason
};

// The first match applies. Messages that quote another error come first.
constexpr ReasonEncoding kReasonEncodings[] = {
    {ErrorReason::NoServerReachable, "no-server-reachable", TextMatch::Prefix, "no server reachable"},
    {ErrorReason::LeaderUnreachable, "leader-unreachable", TextMatch::Prefix, "leader "},
    {ErrorReason::NoLeader, "no-leader", TextMatch::Prefix, "No cluster leader"},
    {ErrorReason::NoLeader, "no-leader", TextMatch::Whole, "leadership was lost"},
    {ErrorReason::ShuttingDown, "shutting-down", TextMatch::Prefix, "the server is shutting down"},
    {ErrorReason::RequestExpired, "request-expired", TextMatch::Prefix, "the request ID has expired"},
    {ErrorReason::PermissionDenied, "permission-denied", TextMatch::Whole, "Permission denied"},
    {ErrorReason::TokenExpired, "token-expired", TextMatch::Whole, ""},
    {ErrorReason::NotRunOwner, "not-run-owner", TextMatch::Prefix, "Permission denied: run \""},
    {ErrorReason::ImageNotFound, "image-not-found", TextMatch::Prefix, "no image has"},
    {ErrorReason::AgentLimit, "agent-limit", TextMatch::Anywhere, "limits.http_"},
    {ErrorReason::AgentLimit, "agent-limit", TextMatch::Anywhere, "its connection limit"},
    {ErrorReason::AclDisabled, "acl-disabled", TextMatch::Anywhere, "ACL support disabled"},
    {ErrorReason::AclBootstrapDone, "acl-bootstrap-done", TextMatch::Anywhere, "ACL bootstrap already done"},
    {ErrorReason::PolicyNotFound, "policy-not-found", TextMatch::Anywhere, "cannot find policy "},
    {ErrorReason::RoleNotFound, "role-not-found", TextMatch::Anywhere, "cannot find role "},
    {ErrorReason::NeedsFeatureLevel, "needs-feature-level", TextMatch::Anywhere, "needs feature level "},
    {ErrorReason::JobIndexConflict, "job-index-conflict", TextMatch::Anywhere, "Enforcing job modify index"},
    {ErrorReason::CanariesUnhealthy, "canaries-unhealthy", TextMatch::Anywhere, " healthy allocations"},
    {ErrorReason::NotAClient, "not-a-client", TextMatch::Anywhere, "client is not enabled on this agent"},
    {ErrorReason::PluginLost, "plugin-lost", TextMatch::Anywhere, "plugin was lost"},
    {ErrorReason::MachineRemoved, "machine-removed", TextMatch::Anywhere, "was removed from the cluster"},
    {ErrorReason::PeerRefused, "peer-refused", TextMatch::Whole, ""},
    {ErrorReason::CertificateExpired, "certificate-expired", TextMatch::Anywhere, " expired on "},
    {ErrorReason::DifferentCluster, "different-cluster", TextMatch::Anywhere, "of different clusters"},
};

bool implies_reason(std::string_view message, const ReasonEncoding& encoding) {
    if (encoding.text.empty()) return false;
    if (encoding.match == TextMatch::Whole) return message == encoding.text;
    if (encoding.match == TextMatch::Prefix) return message.starts_with(encoding.text);
    return message.find(encoding.text) != std::string_view::npos;
}

}  // namespace

std::string_view reason_name(ErrorReason reason) {
    for (const auto& encoding : kReasonEncodings)
        if (encoding.reason == reason) return encoding.name;
    return "";
}

ErrorReason decode_reason(std::string_view name, std::string_view message) {
    for (const auto& encoding : kReasonEncodings)
        if (encoding.name == name) return encoding.reason;
    for (const auto& encoding : kReasonEncodings)
        if (implies_reason(message, encoding)) return encoding.reason;
    return ErrorReason::None;
}

}  // namespace drover::ports
