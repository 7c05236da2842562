// SPDX-License-Identifier: Apache-2.0
// Stores the tasks' Vault and Consul credentials, so that a restarted agent can renew and revoke them. The
// files are on a tmpfs that is mounted while any exist, or on disk if the agent may not mount. Thread-safe.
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

    // Loads the stored records from the subdirectory `inside` of the directory `root`.
    SecretStore(std::string root, std::string inside);

    client::TaskSecrets of(const Owner& owner) const;
    std::map<Owner, client::TaskSecrets> all() const;
    using Filter = std::function<bool(const client::TaskSecrets&)>;
    std::vector<Owner> owners(const Filter& filter) const;
    // Edits a record and stores it. A record that becomes empty is deleted.
    void change(const Owner& owner, const std::function<void(client::TaskSecrets&)>& change);
    // Returns a redactor for the secret values of all records.
    std::shared_ptr<const Redactor> redactor() const { return redactor_; }

 private:
    std::string path_of(const Owner& owner) const;
    Status write(const Owner& owner);

    const std::string root_, inside_;
    const std::shared_ptr<Redactor> redactor_ = std::make_shared<Redactor>();
    mutable std::mutex mutex_;
    mutable std::map<Owner, client::TaskSecrets> all_;  // reading a record adjusts it to clock steps
    bool mounted_ = false;
};

}  // namespace drover::agent
