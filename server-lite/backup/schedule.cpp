// SPDX-License-Identifier: Apache-2.0
#include "server-lite/backup/schedule.h"

#include <fcntl.h>
#include <unistd.h>

#include <map>

#include "base/clock.h"
#include "base/files.h"
#include "base/log.h"
#include "base/strings.h"
#include "proto/agent/config.pb.h"
#include "server-lite/backup/save_restore.h"
#include "server-lite/replica/replica.h"
#include "server-lite/telemetry/server_metrics.h"

namespace drover::server {
namespace {

constexpr int64_t kDefaultBackupIntervalNs = kHour;
constexpr int64_t kDefaultBackupsRetained = 24;
constexpr int64_t kBackupPollNs = 10 * kSecond;
constexpr int64_t kBackupRetryNs = kMinute;

// Returns a suffix such as "20261121T100000Z.snap".
std::string backup_suffix(int64_t time) {
    return replace_all(replace_all(format_rfc3339(time - time % kSecond), "-", ""), ":", "") + ".snap";
}

// Returns the backups' paths, keyed by creation time. Skips files dated in the future by a wrong clock, so
// that they neither delay new backups nor count toward the retention limit.
Result<std::map<int64_t, std::string>> list_backups(const std::string& directory, const std::string& prefix,
                                                    int64_t now) {
    DROVER_TRY(const auto names, list_dir(directory));
    std::map<int64_t, std::string> backups;
    for (const auto& name : names) {
        if (!name.starts_with(prefix) || name.size() != prefix.size() + backup_suffix(now).size()) continue;
        const auto text = name.substr(prefix.size());
        const auto time =
            parse_rfc3339(fmt::format("{}-{}-{}:{}:{}", text.substr(0, 4), text.substr(4, 2),
                                      text.substr(6, 5), text.substr(11, 2), text.substr(13, 3)));
        if (time && *time <= now && text == backup_suffix(*time)) backups[*time] = join_path(directory, name);
    }
    return backups;
}

int64_t backup_interval(const Replica& replica) {
    const auto& config = replica.config.backup();
    return config.has_interval() ? config.interval() : kDefaultBackupIntervalNs;
}

}  // namespace

bool backup_overdue(const Replica& replica, int64_t last_backup) {
    return last_backup != 0 &&
           (replica.runtime.unix_now() - last_backup - kBackupPollNs) / 2 > backup_interval(replica);
}

void BackupSchedule::start() {
    if (!replica_.config.has_backup()) return;
    if (replica_.config.backup().passphrase_file().empty() &&
        replica_.config.backup().vault_transit_key().empty())
        log::warn(
            "server.backup",
            "scheduled backups will not include the root keys: set passphrase_file or vault_transit_key");
    metrics_.set_last_backup(replica_.runtime.unix_now());
    thread_ = replica_.runtime.pool(1);
    thread_->post([this] { poll(); });
}

void BackupSchedule::stop() {
    canceller_.cancel();
    if (thread_) thread_->stop();
}

void BackupSchedule::poll() {
    const auto interval = backup_interval(replica_);
    const auto status = save_if_due(interval);
    if (canceller_.cancelled()) return;
    if (!status)
        log::error("server.backup", "scheduled backup failed", {{"error", status.error().message()}});
    replica_.timers.schedule(
        replica_.runtime.mono_now() + std::min(interval, status ? kBackupPollNs : kBackupRetryNs),
        [this] { thread_->post([this] { poll(); }); });
}

Status BackupSchedule::save_if_due(int64_t interval) {
    const auto& config = replica_.config.backup();
    const auto standing = replica_.log().standing();
    const auto current = replica_.store.snapshot();
    // Back up only if a leader was known at this poll and the previous one. A server that is partitioned, or
    // has only just reconnected, would save stale state.
    const bool connected = std::exchange(had_leader_, standing.leader.has_value()) && standing.leader;
    if (current->cluster_id.empty()) return {};

    // File names include the cluster and server IDs, so that a new, empty cluster never prunes the backups of
    // the cluster that it replaces.
    const auto prefix = fmt::format("drover-{:.8}-{:.8}-", current->cluster_id, standing.id);
    const auto now = replica_.runtime.unix_now();
    DROVER_CHECK(make_dirs(config.directory()));
    DROVER_TRY(auto backups, list_backups(config.directory(), prefix, now));
    if (!backups.empty()) metrics_.set_last_backup(backups.rbegin()->first);
    if (!connected || (!backups.empty() && now - backups.rbegin()->first < interval)) return {};

    const auto temporary = join_path(config.directory(), prefix + "partial");
    const auto path = join_path(config.directory(), prefix + backup_suffix(now));
    if (auto saved = save(*current, temporary, path); !saved) {
        ::unlink(temporary.c_str());
        return std::move(saved).context(path);
    }
    metrics_.set_last_backup(now);
    log::info("server.backup", "saved a scheduled backup", {{"file", path}, {"index", current->index}});
    const auto retain = config.has_retain() ? config.retain() : kDefaultBackupsRetained;
    for (; std::ssize(backups) >= retain; backups.erase(backups.begin()))
        if (const auto& oldest = backups.begin()->second; ::unlink(oldest.c_str()) != 0)
            return Error::from_errno("remove " + oldest);
    return {};
}

// Writes a backup to `path`. On success the file is durable and has been verified by reading it back, so the
// caller can safely remove an older backup.
Status BackupSchedule::save(const State& state, const std::string& temporary, const std::string& path) {
    DROVER_TRY(const auto key, data_key());
    ::unlink(temporary.c_str());  // left by a crash
    const UniqueFd file(::open(temporary.c_str(), O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
    if (!file) return Error::from_errno("create");
    DROVER_CHECK(save_snapshot(replica_, keyring_, state, file.get(), key));
    if (::fsync(file.get()) != 0 || ::lseek(file.get(), 0, SEEK_SET) != 0) return Error::from_errno("write");
    DROVER_CHECK(read_archive(file.get(), temporary, [](std::string_view) { return Status(); }));
    if (::rename(temporary.c_str(), path.c_str()) != 0) return Error::from_errno("rename");
    return fsync_dir(replica_.config.backup().directory());
}

Result<std::optional<DataKey>> BackupSchedule::data_key() {
    const auto& config = replica_.config.backup();
    KeyProtection protection{config.passphrase_file(), config.vault_transit_key(), {}};
    if (protection.empty()) return std::optional<DataKey>();
    if (!protection.transit_key.empty()) {
        DROVER_TRY(protection.vault, default_vault(*replica_.options.config));
        DROVER_TRY(protection.vault.token, read_secret_file(config.vault_token_file()));
        protection.vault.canceller = &canceller_;
    }
    DROVER_TRY(auto key, new_data_key(protection));
    return std::optional<DataKey>(std::move(key));
}

}  // namespace drover::server
