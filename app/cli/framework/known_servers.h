// SPDX-License-Identifier: Apache-2.0
// Stores a pool's servers between commands, beginning with the one that responded last. The file is separate
// from the profile, which may be read-only, and whose token a concurrent update could otherwise overwrite.
#pragma once
#include <memory>
#include <string>
#include <vector>

#include "api/client/server_pool.h"

namespace drover::cli {

// The file is in the profile's directory if the user may write there, and otherwise in the user's cache
// directory. It is only a hint, so failures to read or write it are ignored.
class KnownServers {
 public:
    // `key` identifies the profile or the list of addresses.
    explicit KnownServers(const std::string& key);

    // Returns this user's list, followed by that of a shared profile's owner.
    std::vector<std::string> load() const;
    void save(const std::vector<std::string>& origins) const;
    // Returns a pool that begins with the stored list, and stores its changes.
    std::shared_ptr<api::ServerPool> open_pool(std::vector<std::string> configured, bool learns) const;

 private:
    std::string own_path_, shared_path_;
};

}  // namespace drover::cli
