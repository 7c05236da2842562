// SPDX-License-Identifier: Apache-2.0
// A handle to one task's record in the SecretStore. Thread-safe; a change is stored when the call returns.
#pragma once
#include <functional>
#include <memory>
#include <string>

#include "agent/integrations/common/secret_versions.h"
#include "agent/integrations/common/tokens.h"
#include "base/clock.h"

namespace drover::agent {

class TaskStore {
 public:
    TaskStore(std::shared_ptr<Tokens> tokens, Tokens::Owner owner)
        : tokens_(std::move(tokens)), owner_(std::move(owner)) {}

    client::TaskSecrets read() const { return tokens_->secrets().of(owner_); }
    void change(const std::function<void(client::TaskSecrets&)>& edit) const {
        tokens_->secrets().change(owner_, edit);
    }
    const Tokens::Owner& owner() const { return owner_; }
    void renew_unattended() const { tokens_->renew_unattended(owner_); }
    // Removes these values from the allocation's events, check output and log lines from now on.
    void redact(const std::string& source, const std::vector<std::string>& values) const {
        if (values.empty()) return;
        change([&](client::TaskSecrets& record) { add_secret_version(record, source, values); });
    }

    // If the item `key` (such as a token) has changed and the task has not been notified yet, returns the
    // time of the change. Otherwise returns 0.
    int64_t pending(const std::string& key) const { return pending_in(read(), key); }
    void set_pending(const std::string& key) const {
        change([&](client::TaskSecrets& record) { (*record.mutable_pending())[key] = unix_now(); });
    }
    // Records that the task has been notified of a change to `key`. `time` is the value that pending()
    // returned. If `key` has changed again since, it stays pending.
    void acknowledge(const std::string& key, int64_t time) const {
        if (time == 0) return;
        change([&](client::TaskSecrets& record) {
            if (pending_in(record, key) == time) record.mutable_pending()->erase(key);
        });
    }

 private:
    static int64_t pending_in(const client::TaskSecrets& record, const std::string& key) {
        const auto found = record.pending().find(key);
        return found == record.pending().end() ? 0 : found->second;
    }

    std::shared_ptr<Tokens> tokens_;
    Tokens::Owner owner_;
};

}  // namespace drover::agent
