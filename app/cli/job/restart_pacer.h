// SPDX-License-Identifier: Apache-2.0
// Paces `job restart` by asking the servers, which share one budget among restarts, updates and drains.
#pragma once
#include <functional>

#include "api/client/client.h"
#include "proto/cluster/restart.pb.h"

namespace drover::cli {

class RestartPacer {
 public:
    using Report = std::function<void(std::string_view)>;
    RestartPacer(api::Client& client, api::QueryParams scope, Report report)
        : client_(client), scope_(std::move(scope)), report_(std::move(report)) {}

    // Fails on servers that are too old to pace restarts.
    Result<cluster::RestartProgress> progress(const std::string& alloc_id);
    // These two give up after the group's healthy_deadline.
    Status wait_for_turn(const std::string& alloc_id);
    Status wait_until_healthy(const std::string& alloc_id);

 private:
    // Returns why the allocation may not restart yet, or an empty string if it now has its turn.
    Result<std::string> request_turn(const std::string& alloc_id);

    api::Client& client_;
    const api::QueryParams scope_;
    const Report report_;
};

}  // namespace drover::cli
