// SPDX-License-Identifier: Apache-2.0
// Keeps the writes that a broken disk refuses in a file under /run, so that the next agent of the same boot
// knows which tasks were signalled or have ended.
#pragma once
#include <string>

#include "base/result.h"
#include "proto/client/state.pb.h"

namespace drover::agent {

class PendingWritesFile {
 public:
    explicit PendingWritesFile(const std::string& database_path);

    Status save(const client::PendingWrites& writes) const;
    // Returns no writes if there is no file.
    Result<client::PendingWrites> load() const;
    void remove() const;

 private:
    std::string path_;
};

}  // namespace drover::agent
