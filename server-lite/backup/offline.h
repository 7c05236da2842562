// SPDX-License-Identifier: Apache-2.0
// What a server's data directory and a saved state have in them, for who looks at them while no server uses
// them. Nothing is changed. For cli/.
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
    std::string path;  // of the log's file
    std::string id;    // of the server
    uint64_t first = 0, last = 0, term = 0, snapshot = 0;
    struct Member {
        std::string id, address;
        bool voter = false;
    };
    std::vector<Member> members;
};
// `data_dir`: that of the agent, or the server's below it. NotFound where there is no log, Unavailable while
// a server uses it.
Result<LogInfo> read_log_info(const std::string& data_dir);
// Each entry as a JSON object.
Status read_log(const std::string& data_dir, int indent, const TextSink& entry);
// The state after the entry of this index (0: the last) as a JSON object, with a list for each table.
Status read_log_state(const std::string& data_dir, uint64_t last_index, const TextSink& text);

struct RecordKind {
    uint64_t count = 0, bytes = 0;
};
// What a saved state consists of.
Result<cmd::BackupMeta> count_records(int fd, const std::string& file,
                                      std::map<std::string, RecordKind>& kinds,
                                      cmd::KeyBundle* keys = nullptr);

struct KeyProtection;
struct VerifiedSnapshot {
    uint64_t index = 0;
    size_t root_keys = 0, variables = 0;  // included in the file, and decrypted with those keys
};
// Succeeds if the file alone restores its whole state.
Result<VerifiedSnapshot> verify_snapshot(int fd, const std::string& file, const KeyProtection& protection);

// As read_log_state; of each table the rows that the expression fits.
Status read_snapshot_state(int fd, const std::string& file, const std::string& filter, const TextSink& text);

}  // namespace drover::server
