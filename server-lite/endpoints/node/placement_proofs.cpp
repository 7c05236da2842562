// SPDX-License-Identifier: Apache-2.0
#include "server-lite/endpoints/node/placement_proofs.h"

#include "crypto/digest.h"
#include "server-lite/keyring/keyring.h"

namespace drover::server {
namespace {

// Nodes store proofs across upgrades, so this format must not change. The lengths keep it unambiguous.
std::string placement_statement(std::initializer_list<std::string_view> names, uint64_t job_modify_index) {
    auto text = fmt::format("drover placement {}", job_modify_index);
    for (const auto name : names) text += fmt::format(" {}:{}", name.size(), name);
    return text;
}

}  // namespace

std::string PlacementProofs::issue(const State& state, const AllocRecord& record) const {
    if (!required_) return {};
    RowPtr<RootKeys> oldest;  // the one that most snapshots have
    state.root_keys.each([&](std::string_view, const RowPtr<RootKeys>& key) {
        if ((!oldest || key->create_index() < oldest->create_index()) && keyring_.has(key->key_id()))
            oldest = key;
    });
    if (!oldest) return {};
    const auto& brief = record.brief;
    const auto statement =
        placement_statement({brief.node_id, brief.id, brief.ns, brief.job_id, record.alloc.task_group()},
                            record.job->job_modify_index());
    return keyring_.hmac(oldest->key_id(), statement).value_or("");
}

bool PlacementProofs::accepts(const State& state, const model::HeldAllocation& held) const {
    if (!required_) return true;
    const auto& alloc = held.alloc();
    const auto statement = placement_statement(
        {alloc.node_id(), alloc.id(), alloc.namespace_(), alloc.job_id(), alloc.task_group()},
        held.job_modify_index());
    bool valid = false;
    state.root_keys.each([&](std::string_view, const RowPtr<RootKeys>& key) {
        const auto expected = keyring_.hmac(key->key_id(), statement);
        // Comparing digests keeps the timing from revealing the expected value.
        valid = expected && crypto::sha256(*expected) == crypto::sha256(alloc.placement_proof());
        return !valid;
    });
    return valid;
}

}  // namespace drover::server
