// SPDX-License-Identifier: Apache-2.0
// Explains why an allocation failed or restarts. The FSM stores this text in run records, so all servers must
// produce the same one. Pure.
#pragma once
#include "server-lite/state/state.h"

namespace drover::server {

struct AllocFailure {
    std::string description;
    int64_t time = 0;  // Unix ns
    std::string alloc_id;
    std::string task = {};  // empty if no task is to blame
};
AllocFailure diagnose_alloc(const AllocRecord& record);

// Returns true if the allocation was stopped during a crash loop, before its deployment found it healthy.
bool stopped_while_crashing(const AllocRecord& record);

// Returns the text as one line of limited length.
std::string summary_line(std::string_view text);

}  // namespace drover::server
