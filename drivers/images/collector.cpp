// SPDX-License-Identifier: Apache-2.0
#include "drivers/images/collector.h"

#include <sys/file.h>
#include <sys/stat.h>

#include <algorithm>
#include <set>

#include "base/files.h"
#include "base/log.h"
#include "base/uuid.h"
#include "drivers/images/work_lock.h"

namespace drover::drivers::images {
namespace {

int64_t age_ns(const std::string& path) {
    struct stat info {};
    if (::stat(path.c_str(), &info) != 0) return 0;
    return std::max<int64_t>(0, unix_now() - info.st_mtim.tv_sec * kSecond - info.st_mtim.tv_nsec);
}

bool has_ended(const Catalog& catalog, const std::string& name, const Hold& hold) {
    if (hold.dir.empty()) return age_ns(catalog.hold_path(name)) >= kPrefetchHoldNs;
    return ::access(hold.dir.c_str(), F_OK) != 0 && errno == ENOENT;
}

// One pass of mark and sweep. It only moves directories to the trash, so that it holds the lock briefly.
class Sweep {
 public:
    Sweep(const Catalog& catalog, const Retention& own, bool disk_full, Collected& result)
        : catalog_(catalog), own_(own), disk_full_(disk_full), result_(result) {}

    // Returns whether it deleted an image or a pull because space is low.
    Result<bool> run() {
        DROVER_TRY(const auto lock, catalog_.lock(LOCK_EX));
        DROVER_CHECK(sweep_locks());
        DROVER_CHECK(sweep_pulls(disk_full_ || retains_nothing(catalog_, own_) ? 0 : kResumeNs));
        DROVER_CHECK(sweep_holds());
        DROVER_CHECK(sweep_records());
        DROVER_TRY(const auto layers, list_dir(catalog_.layer_path()));
        for (const std::string& layer : layers) {
            if (live_layers_.contains(layer)) continue;
            ::unlink(catalog_.size_path(layer).c_str());
            DROVER_CHECK(discard(catalog_.layer_path(layer)));
        }
        for (const std::string& id : list_dir(catalog_.derived_path()).value_or(std::vector<std::string>()))
            if (!live_images_.contains(id)) DROVER_CHECK(discard(catalog_.derived_path(id)));
        // Interrupted pulls go last, because a large image may need several attempts.
        if (low_space_ && !evicted_) return sweep_pulls(kRestartGraceNs);
        return evicted_;
    }

 private:
    Status sweep_locks() {
        DROVER_TRY(const auto locks, list_dir(catalog_.lock_path()));
        // Taking and releasing a dead owner's lock deletes its file.
        for (const std::string& name : locks)
            static_cast<void>(WorkLock(catalog_.lock_path(name)).try_lock());
        return {};
    }

    // Discards the pulls that have been interrupted for `grace_ns`, and returns whether there were any.
    Result<bool> sweep_pulls(int64_t grace_ns) {
        bool discarded = false;
        DROVER_TRY(const auto keys, list_dir(catalog_.pull_path()));
        for (const std::string& key : keys) {
            WorkLock lock(catalog_.lock_path(key));
            const bool expired = age_ns(catalog_.pull_path(key)) >= grace_ns;
            if (expired && lock.try_lock().value_or(WorkLock::State::Busy) == WorkLock::State::Owned) {
                DROVER_CHECK(discard(catalog_.pull_path(key)));
                discarded = true;
            } else {
                revisit();
            }
        }
        return discarded;
    }

    Status sweep_holds() {
        DROVER_TRY(const auto names, list_dir(catalog_.hold_path()));
        for (const std::string& name : names) {
            const auto hold = catalog_.read_hold(name);
            if (!hold && hold.error().code() != Code::DataLoss) return hold.error();
            if (!hold || has_ended(catalog_, name, *hold)) {
                catalog_.end_hold(name);
                continue;
            }
            if (hold->dir.empty()) revisit();
            held_records_.insert(hold->key);
            live_images_.insert(hold->image_id);
            live_layers_.insert(hold->chain_ids.begin(), hold->chain_ids.end());
        }
        return {};
    }

    Status sweep_records() {
        DROVER_TRY(const auto keys, list_dir(catalog_.record_path()));
        std::multimap<int64_t, std::string, std::greater<>> oldest_first;
        for (const std::string& key : keys) oldest_first.emplace(age_ns(catalog_.record_path(key)), key);
        for (const auto& [unused_ns, key] : oldest_first) {
            const auto record = catalog_.read_record(key);
            if (!record && record.error().code() != Code::DataLoss) return record.error();
            const bool pinned = record && catalog_.is_pinned(key, *record);
            auto delay_ns = record ? record_delay_ns(catalog_, key, *record, own_) : std::nullopt;
            if (delay_ns && disk_full_) delay_ns = 0;
            const bool unused = delay_ns && !pinned && !held_records_.contains(key);
            const bool evict = unused && low_space_ && !evicted_ && unused_ns >= kRestartGraceNs;
            if (!record || evict || (unused && unused_ns >= *delay_ns)) {
                DROVER_CHECK(catalog_.remove_record(key));
                evicted_ |= evict;
                if (record) log::info("images", "unused image removed", {{"repository", record->repository}});
                continue;
            }
            if (unused) revisit(*delay_ns - unused_ns);
            live_images_.insert(record->image_id());
            live_layers_.insert(record->parsed.chain_ids.begin(), record->parsed.chain_ids.end());
        }
        return {};
    }

    Status discard(const std::string& path) {
        if (::rename(path.c_str(), catalog_.trash_path(new_uuid()).c_str()) != 0 && errno != ENOENT)
            return Error::from_errno("discard " + path);
        result_.freed_space = true;
        return {};
    }

    void revisit(int64_t after_ns = kCollectIntervalNs) {
        result_.next_ns = std::min(result_.next_ns.value_or(kCollectIntervalNs), after_ns);
    }

    const Catalog& catalog_;
    const Retention& own_;
    const bool disk_full_;
    Collected& result_;
    const bool low_space_ = catalog_.has_less_than(kLowSpace);
    bool evicted_ = false;
    std::set<std::string> held_records_, live_images_, live_layers_;
};

Status empty_trash(const Catalog& catalog) {
    DROVER_TRY(const auto names, list_dir(catalog.trash_path()));
    if (names.empty()) return {};
    // A half-deleted layer must not reappear under its old name after a power failure.
    DROVER_CHECK(fsync_dir(catalog.layer_path()));
    for (const std::string& name : names) {
        Status removed = remove_tree(catalog.trash_path(name));
        // Another collector may be deleting it too.
        if (!removed && removed.error().code() != Code::NotFound) return removed;
    }
    return {};
}

Result<std::vector<Hold>> current_holds(const Catalog& catalog) {
    std::vector<Hold> holds;
    DROVER_TRY(const auto names, list_dir(catalog.hold_path()));
    for (const std::string& name : names) {
        auto hold = catalog.read_hold(name);
        if (!hold && hold.error().code() != Code::DataLoss) return hold.error();
        if (hold && !has_ended(catalog, name, *hold)) holds.push_back(std::move(*hold));
    }
    return holds;
}

Result<Collected> sweep_until_done(const Catalog& catalog, const Retention& own, bool disk_full) {
    Collected result;
    for (;;) {
        const Result<bool> evicted = Sweep(catalog, own, disk_full, result).run();
        DROVER_CHECK(empty_trash(catalog));  // also after a failure, which a full disk may have caused
        if (!evicted) return evicted.error();
        if (!*evicted) return result;
    }
}

}  // namespace

Result<std::set<std::string>> records_in_use(const Catalog& catalog) {
    std::set<std::string> keys;
    DROVER_TRY(const auto holds, current_holds(catalog));
    for (const Hold& hold : holds) keys.insert(hold.key);
    return keys;
}

Result<bool> is_image_held(const Catalog& catalog, const std::string& image_id) {
    DROVER_TRY(const auto holds, current_holds(catalog));
    return std::ranges::count(holds, image_id, &Hold::image_id) > 0;
}

Result<Collected> collect_garbage(const Catalog& catalog, const Retention& own) {
    return sweep_until_done(catalog, own, false);
}

Result<bool> reclaim_space(const Catalog& catalog, const Retention& own) {
    if (!own.delay_ns) return false;
    DROVER_TRY(const Collected collected, sweep_until_done(catalog, own, true));
    return collected.freed_space;
}

}  // namespace drover::drivers::images
