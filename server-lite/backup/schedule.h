// SPDX-License-Identifier: Apache-2.0
// Saves snapshots periodically, as configured in the server's `backup` block. The times of past backups are
// read from their file names, so the schedule survives a restart. Owned by Server.
#pragma once
#include <memory>
#include <optional>
#include <string>

#include "server-lite/backup/data_key.h"
#include "server-lite/runtime/runtime.h"

namespace drover::server {

class Keyring;
class Replica;
class ServerMetrics;
struct State;

// Returns true if backups are scheduled, and two in a row have been missed since `last_backup` (Unix ns).
bool backup_overdue(const Replica& replica, int64_t last_backup);

class BackupSchedule {
 public:
    BackupSchedule(const Replica& replica, Keyring& keyring, ServerMetrics& metrics)
        : replica_(replica), keyring_(keyring), metrics_(metrics) {}

    void start();  // does nothing unless the server configuration has a `backup` block
    void stop();   // waits for a snapshot in progress; call before the log stops

 private:
    void poll();
    Status save_if_due(int64_t interval);
    Status save(const State& state, const std::string& temporary, const std::string& path);
    Result<std::optional<DataKey>> data_key();

    const Replica& replica_;
    Keyring& keyring_;
    ServerMetrics& metrics_;
    http::Canceller canceller_;
    std::unique_ptr<WorkPool> thread_;
    bool had_leader_ = false;  // whether a leader was known at the previous poll
};

}  // namespace drover::server
