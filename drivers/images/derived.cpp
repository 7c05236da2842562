// SPDX-License-Identifier: Apache-2.0
#include "drivers/images/derived.h"

#include <fcntl.h>
#include <sys/file.h>

#include <algorithm>
#include <cctype>
#include <thread>

#include "base/files.h"
#include "drivers/images/collector.h"
#include "drivers/images/work_lock.h"

namespace drover::drivers::images {
namespace {

Status check_derived_kind(const std::string& kind) {
    const auto is_plain = [](unsigned char c) { return std::isalnum(c) || c == '.' || c == '-' || c == '_'; };
    if (!kind.empty() && kind.size() <= kDerivedKindBytesMax && kind[0] != '.' &&
        std::ranges::all_of(kind, is_plain))
        return {};
    return make_error(
        Code::InvalidArgument,
        "kind: expected up to {} letters, digits, '.', '-' or '_', with no leading '.', found {:?}",
        kDerivedKindBytesMax, kind);
}

Status require_hold(const Catalog& catalog, const std::string& id) {
    DROVER_TRY(const auto lock, catalog.lock(LOCK_EX));
    DROVER_TRY(const bool held, is_image_held(catalog, id));
    if (held) return {};
    return make_error(Code::FailedPrecondition, "image sha256:{} is not held; call acquire() first", id);
}

// Builds the file in `work_dir`, and moves it to `dir` once it is on the disk.
Status build_derived(const Catalog& catalog, const Derivation& wanted, const std::string& work_dir,
                     const std::string& dir) {
    const std::string fresh = join_path(work_dir, wanted.kind);
    DROVER_CHECK(remove_tree(work_dir));
    DROVER_CHECK(make_dirs(work_dir));
    Status built = catalog.has_less_than(kReservedSpace) ? Status() : wanted.build(fresh);
    // A program that `build` runs cannot report its errno.
    if (catalog.has_less_than(kReservedSpace)) return Error::from_errno(catalog.dir(), ENOSPC);
    DROVER_CHECK(built);
    const UniqueFd file(::open(fresh.c_str(), O_RDONLY | O_NOFOLLOW | O_CLOEXEC));
    if (!file || ::fsync(file.get()) != 0) return Error::from_errno("sync " + fresh);
    DROVER_TRY(const auto lock, catalog.lock(LOCK_SH));
    DROVER_CHECK(make_dirs(dir));
    if (::rename(fresh.c_str(), join_path(dir, wanted.kind).c_str()) != 0)
        return Error::from_errno("rename " + fresh);
    return {};
}

}  // namespace

Result<std::string> derive_file(const Catalog& catalog, const Retention& own, const Derivation& wanted) {
    DROVER_CHECK(check_derived_kind(wanted.kind));
    DROVER_TRY(const std::string id, parse_digest(wanted.image_id).context("image ID"));
    const std::string dir = catalog.derived_path(id), key = sha256_hex(id + "/" + wanted.kind);
    std::string path = join_path(dir, wanted.kind);
    if (path_exists(path)) return path;
    DROVER_CHECK(require_hold(catalog, id));

    // If the builder fails or dies, the next caller takes over.
    WorkLock lock(catalog.lock_path(key));
    for (;;) {
        DROVER_TRY(const auto state, lock.try_lock());
        if (path_exists(path)) return path;
        if (state == WorkLock::State::Owned) break;
        DROVER_CHECK(wanted.check_wanted());
        std::this_thread::sleep_for(std::chrono::milliseconds(50));
    }

    const auto attempt = [&] {
        // After a crash, the collector deletes this directory as it does an interrupted pull.
        Status status = build_derived(catalog, wanted, catalog.pull_path(key), dir);
        static_cast<void>(remove_tree(catalog.pull_path(key)));
        return status;
    };
    const auto lacks_space = [](const Status& status) {
        return !status && status.error().system_errno() == ENOSPC;
    };
    Status built = attempt();
    if (lacks_space(built) && reclaim_space(catalog, own).value_or(false)) built = attempt();
    if (lacks_space(built))
        return Error(Code::ResourceExhausted, "not enough disk space in " + catalog.dir(), Retry::Yes);
    DROVER_CHECK(built);
    return path;
}

}  // namespace drover::drivers::images
