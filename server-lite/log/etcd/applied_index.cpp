// SPDX-License-Identifier: Apache-2.0
// Stores this server's applied log index on its own disk. At startup, a shorter log in etcd then reveals that
// etcd was restored to an older state.
#include "base/files.h"
#include "base/log.h"
#include "base/strings.h"
#include "server-lite/log/etcd/errors.h"
#include "server-lite/log/etcd/etcd_log.h"

namespace drover::server::etcd {
namespace {

constexpr int64_t kAppliedIndexEveryNs = kSecond;
constexpr uint64_t kAppliedIndexBytesMax = 64;

std::string applied_index_file(const std::string& dir) {
    return join_path(dir, "etcd-applied");
}

}  // namespace

Status EtcdLog::check_applied_index() {
    const auto path = applied_index_file(options_.dir);
    if (options_.dir.empty()) return {};
    if (!path_exists(path)) {
        if (used(options_.dir)) rolled_back_at_ = runtime_.unix_now();  // the operator has deleted it
        return {};
    }
    if (!used(options_.dir)) return remove_tree(path);  // a previous cluster left this file
    DROVER_TRY(const auto text, read_file(path, kAppliedIndexBytesMax));
    const auto applied = parse_uint(trim(text));
    if (!applied) return make_error(Code::DataLoss, "{} is damaged, expected a log index: delete it", path);
    if (index_ >= *applied) return {};
    return make_error(
        Code::FailedPrecondition,
        "etcd was rolled back: its log ends at index {}, but this server has applied {}. If you "
        "restored etcd on purpose, delete {} to accept the older state",
        index_, *applied, path);
}

void EtcdLog::store_applied_index(bool throttle) {
    const auto now = runtime_.mono_now();
    if (options_.dir.empty() || index_ == stored_index_ || (throttle && now < next_index_store_)) return;
    stored_index_ = index_;
    next_index_store_ = now + kAppliedIndexEveryNs;
    snapshotter_->post([path = applied_index_file(options_.dir), index = index_] {
        if (const auto written = write_file_durable(path, fmt::format("{}\n", index)); !written)
            log::warn(kEtcdComponent, "failed to store the applied index",
                      {{"error", written.error().message()}});
    });
}

}  // namespace drover::server::etcd
