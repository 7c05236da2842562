// SPDX-License-Identifier: Apache-2.0
// The latest results of the node's health checks, for the API and for allocation health. Thread-safe.
#pragma once
#include <cstdint>
#include <map>
#include <mutex>
#include <string>

#include "agent/services/checks_view.h"
#include "proto/model/model.pb.h"

namespace drover::agent {

struct CheckReport {
    model::AllocCheckStatus status;
    // The unix time since which the check has counted as healthy for deployments, or 0 if it does not.
    int64_t healthy_since_ns = 0;
    bool answered = false;  // it has a result, and `on_update` does not ignore it
    bool passing_only = false;
};

class CheckResults {
 public:
    void set(const std::string& alloc_id, CheckReport check);
    void remove(const std::string& alloc_id, const std::string& check_id);

    model::AllocChecks of(const std::string& alloc_id) const;
    // Summarizes the checks that deployments wait for.
    ChecksView healthy(const std::string& alloc_id) const;

 private:
    mutable std::mutex mutex_;
    std::map<std::string, std::map<std::string, CheckReport>> checks_;  // by allocation and check
};

}  // namespace drover::agent
