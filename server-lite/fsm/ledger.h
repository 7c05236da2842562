// SPDX-License-Identifier: Apache-2.0
// Updates the usage accounts (state/accounting.h) as allocations take and release resources. Pure.
#pragma once
#include <map>
#include <string>

#include "server-lite/state/state.h"

namespace drover::server {

class StateWriter;

// Beyond this number, a namespace's longest-idle jobs remain only in its total.
inline constexpr int64_t kIdleJobAccountsMax = 10'000;
// Beyond this number, so do its longest-idle users.
inline constexpr size_t kUserAccountsMax = 1000;
inline constexpr size_t kDeletedNamespaceAccountsMax = 1000;

// Collects the changes of one command, so that each account is written once.
class Ledger {
 public:
    // Notes that `after` replaces `before`, either of which may be null, and sets `after->rate`. `parsed` is
    // `after` with its resources, or null.
    void note(State& state, const AllocRecord* before, AllocRecord* after, const model::Allocation* parsed);
    // Adds an allocation's rate to its submitter's account (sign = 1), or removes it (sign = -1).
    void add_to_user(const AllocRecord& record, int sign);
    void commit(StateWriter& writer);

 private:
    struct NamespaceChanges {
        std::map<std::string, UsageRate> jobs, users;
    };

    void add(const State& state, const AllocRecord& record, int sign);

    std::map<std::string, NamespaceChanges> changes_;
};

// Starts charging the allocations that were placed before the cluster had accounts, or accounts of users.
void start_accounting(StateWriter& writer);

// Returns true if an account is far ahead of `now_ns`, and the feature level allows rewind_usage().
bool has_future_usage(const State& state, int64_t now_ns);
// Moves the accounts that a wrong clock has left in the future back to the entry's time. Other entries never
// do so, because their time may be the wrong one.
void rewind_usage(StateWriter& writer);

// Removes the job and user accounts of deleted namespaces. Their totals stay.
void prune_accounts(StateWriter& writer);

}  // namespace drover::server
