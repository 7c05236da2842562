// SPDX-License-Identifier: Apache-2.0
// The objects of a bucket prefix that have been downloaded so far. It outlives a failed fetch, so that the
// task's next attempt downloads only the rest. Not thread-safe; all calls block.
#pragma once
#include <functional>
#include <map>
#include <string>

#include "agent/artifacts/staging.h"
#include "http/download.h"

namespace drover::agent {

// Maps each object's path below the prefix ("/sub/file") to its version, which may be empty.
using PrefixListing = std::map<std::string, std::string>;

class StagedPrefix {
 public:
    using Downloader = std::function<Status(int file, http::ContentVersion&)>;

    // `identity` is everything that the content depends on, such as the bucket and the credentials.
    StagedPrefix(Staging staging, std::string identity)
        : staging_(std::move(staging)), identity_(std::move(identity)) {}

    const std::string& identity() const { return identity_; }
    const Directory& directory() const { return staging_.directory(); }

    // Removes every file whose version `listing` does not confirm.
    Status remove_outdated(const PrefixListing& listing);
    // Calls `download` to start or resume the object, unless it is complete. Returns its size.
    Result<uint64_t> stage(const std::string& path, const std::string& version, const Downloader& download);

 private:
    struct Object {
        std::string listed_version;
        http::ContentVersion partial;
        bool complete = false;
    };

    const Staging staging_;
    const std::string identity_;
    std::map<std::string, Object> objects_;  // by path; each has a file
};

}  // namespace drover::agent
