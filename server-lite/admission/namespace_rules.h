// SPDX-License-Identifier: Apache-2.0
// Checks work against its namespace: the isolation level, priority ceiling, drivers, network modes, node
// pools and stored bytes. Unlike admission policies, these rules are cheap enough for any thread. Pure.
#pragma once
#include "server-lite/state/state.h"

namespace drover::server::admission {

// Lists what the namespace refuses in the job. Each item names the field and the way out.
std::vector<std::string> namespace_refusals(const model::Namespace& ns, const model::Job& job);
// Fails with those refusals, or if the job's namespace has no space left to store it.
Status admit_to_namespace(const State& state, const model::Job& job);

// Returns why the scheduler places no allocation of the group at the namespace's level, or an empty string.
std::string replacement_refusal(const State& state, const model::Job& job, const std::string& group);

bool may_use_pool(const model::Namespace& ns, const std::string& pool);

// Fails if storing `bytes` more would exceed the namespace's limit in `region`.
Status check_stored_bytes(const State& state, const std::string& ns, const std::string& region, size_t bytes);

}  // namespace drover::server::admission
