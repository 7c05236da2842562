// SPDX-License-Identifier: Apache-2.0
// Read-only inspection of a stopped server's data directory and of snapshot files, for the CLI.
#pragma once
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace drover::cmd {
class BackupMeta;
class KeyBundle;
}  // namespace drover::cmd

namespace drover::server {

using TextSink = std::function<void(std::string_view)>;

struct LogInfo {
    std::string path;  // path of raft.db
    std::string id;    // server ID
    uint64_t first = 0, last = 0, term = 0, snapshot = 0;
    struct Member {
        std::string id, address;
        bool voter = false;
    };
    std::vector<Member> members;
};
// `data_dir` is the agent's data directory, or the server directory inside it. Fails with NotFound if there
// is no log, and with Unavailable while a server has it open.
Result<LogInfo> read_log_info(const std::string& data_dir);
// Prints each log entry as a JSON object.
Status read_log(const std::string& data_dir, int indent, const TextSink& entry);
// Prints the state after entry `last_index` (0: the last entry) as a JSON object with one list per table.
Status read_log_state(const std::string& data_dir, uint64_t last_index, const TextSink& text);

struct RecordKind {
    uint64_t count = 0, bytes = 0;
};
// Counts the records of a snapshot, and their bytes, by type.
Result<cmd::BackupMeta> count_records(int fd, const std::string& file,
                                      std::map<std::string, RecordKind>& kinds,
                                      cmd::KeyBundle* keys = nullptr);

struct KeyProtection;
struct VerifiedSnapshot {
    uint64_t index = 0;
    // The number of root keys in the file, and of variables that those keys decrypted.
    size_t root_keys = 0, variables = 0;
};
// Checks that the snapshot is readable and includes every root key needed to decrypt its state.
Result<VerifiedSnapshot> verify_snapshot(int fd, const std::string& file, const KeyProtection& protection);

// Copies a snapshot to `output` without its root keys.
Status redact_snapshot(int fd, const std::string& file, int output);

// Prints a snapshot's state like read_log_state(), but only the rows that match `filter`.
Status read_snapshot_state(int fd, const std::string& file, const std::string& filter, const TextSink& text);

}  // namespace drover::server
