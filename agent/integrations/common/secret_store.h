// SPDX-License-Identifier: Apache-2.0
// SecretKeep: what tasks have from Vault and Consul, so that the next agent goes on with it after a kill:
// tokens are renewed and given back, credentials stay good. It is in memory, in a file system of its own as
// long as there is something, and gone with a reboot, as the tasks are. Where the agent may not mount it is
// on the disk, as the tasks' secrets are. Any thread; nothing here waits.
#pragma once
#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "agent/redaction/redactor.h"
#include "base/result.h"
#include "proto/client/secrets.pb.h"

namespace drover::agent {

class SecretStore {
 public:
    using Owner = std::pair<std::string, std::string>;  // allocation, task

    // Reads what an agent before this one has left in `root`/`inside`.
    SecretStore(std::string root, std::string inside);

    client::TaskSecrets of(const Owner& owner) const;
    std::map<Owner, client::TaskSecrets> all() const;
    using Filter = std::function<bool(const client::TaskSecrets&)>;
    std::vector<Owner> owners(const Filter& filter) const;
    // One without anything is forgotten.
    void change(const Owner& owner, const std::function<void(client::TaskSecrets&)>& change);
    // Knows the secret values of all records.
    std::shared_ptr<const Redactor> redactor() const { return redactor_; }

 private:
    std::string path_of(const Owner& owner) const;
    Status write(const Owner& owner);

    const std::string root_, inside_;
    const std::shared_ptr<Redactor> redactor_ = std::make_shared<Redactor>();
    mutable std::mutex mutex_;
    std::map<Owner, client::TaskSecrets> all_;
    bool mounted_ = false;
};

}  // namespace drover::agent
