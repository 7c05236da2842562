// SPDX-License-Identifier: Apache-2.0
// What the two statuses of an allocation mean, for those who have only the words. status.h has the same for a
// whole allocation.
#pragma once
#include "model/status.h"

namespace drover::model {

inline bool is_terminal_client_status(std::string_view status) {
    return status == kAllocClientComplete || status == kAllocClientFailed || status == kAllocClientLost;
}

inline bool is_terminal_desired_status(std::string_view status) {
    return status == kAllocDesiredStop || status == kAllocDesiredEvict;
}

}  // namespace drover::model
