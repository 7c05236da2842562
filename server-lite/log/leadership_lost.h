// SPDX-License-Identifier: Apache-2.0
// The error of a proposal whose server has stopped leading. It may still be committed.
#pragma once
#include "base/error_reason.h"

namespace drover::server {

// The reason makes the call go to the next leader, even if Consensus::standing() does not show the loss yet.
inline Error leadership_lost() {
    return make_error(Code::Cancelled, ErrorReason::NoLeader, "leadership was lost");
}

}  // namespace drover::server
