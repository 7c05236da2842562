// SPDX-License-Identifier: Apache-2.0
// Identifies the errors that a caller handles specially, so that no caller reads a message. A reason is an
// Error's detail. ports/reason_codec.h carries it between processes.
#pragma once
#include <algorithm>
#include <vector>

#include "base/result.h"

namespace drover {

enum class ErrorReason {
    None,
    // Another server, or a later attempt, may succeed.
    NoLeader,
    LeaderUnreachable,
    NoServerReachable,
    ShuttingDown,
    AgentLimit,      // on a client's requests or connections
    RequestExpired,  // the leader no longer recognizes duplicates of it; this attempt had no effect
    // Access.
    PermissionDenied,  // with no further explanation
    TokenExpired,      // has the same message
    NotRunOwner,
    AclDisabled,
    AclBootstrapDone,
    PolicyNotFound,
    RoleNotFound,
    // Jobs and nodes.
    NeedsFeatureLevel,
    JobIndexConflict,
    CanariesUnhealthy,
    NotAClient,
    ImageNotFound,
    PluginLost,
    // Connections between agents.
    MachineRemoved,
    PeerRefused,  // a server rejected this agent for any other reason
    CertificateExpired,
    DifferentCluster,
};

struct ReasonDetail {
    ErrorReason reason;
    std::vector<ErrorReason>
        causes;  // of the attempts that the error summarizes; not sent to other processes
};

inline Error with_reason(Error error, ErrorReason reason, std::vector<ErrorReason> causes = {}) {
    return std::move(error).with_detail(ReasonDetail{reason, std::move(causes)});
}

template <class... Args>
Error make_error(Code code, ErrorReason reason, fmt::format_string<Args...> format, Args&&... args) {
    return with_reason(Error(code, fmt::format(format, std::forward<Args>(args)...)), reason);
}

// For errors of the API client, use api::request_reason().
inline ErrorReason reason_of(const Error& error) {
    const auto* detail = error.detail<ReasonDetail>();
    return detail ? detail->reason : ErrorReason::None;
}

// Returns true if the error, or an attempt that it summarizes, has this reason.
inline bool is_caused_by(const Error& error, ErrorReason reason) {
    const auto* detail = error.detail<ReasonDetail>();
    return detail && (detail->reason == reason || std::ranges::count(detail->causes, reason) > 0);
}

inline Error permission_denied_error() {
    return make_error(Code::PermissionDenied, ErrorReason::PermissionDenied, "Permission denied");
}

}  // namespace drover
