// SPDX-License-Identifier: Apache-2.0
// See data_dir.h.
#include "migrate/snapshot/data_dir.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/files.h"
#include "base/uuid.h"
#include "server-lite/fsm/snapshot.h"
#include "server-lite/log/raft_io/raft_store.h"

namespace drover::migrate {
namespace {

namespace raft = server::raft;

constexpr std::string_view kSourceFile = "nomad-snapshot.sha256";

Status write_first_log(const server::State& state, const std::string& dir) {
    DROVER_TRY(auto store, raft::RaftStore::open(dir, new_uuid()));
    // The server records its address when it becomes the leader.
    const raft::SnapshotMeta snapshot{state.index, 1, {{store->id(), "", true}}};
    const auto records = [&](const raft::RecordSink& sink) { return server::write_state(state, sink); };
    DROVER_CHECK(store->write_snapshot(snapshot, records));
    DROVER_CHECK(store->adopt_snapshot(snapshot, snapshot.index));
    raft::Ready first;
    first.state = raft::HardState{snapshot.term, {}, snapshot.index};
    DROVER_CHECK(store->write(first));
    store.reset();
    // Without a watermark the directory can be copied to the server's host. The first start creates one.
    return remove_tree(join_path(dir, raft::RaftStore::kWatermarkName));
}

Status write_keystore(const Import& imported, const std::string& dir) {
    DROVER_TRY(const auto keystore, server::Keyring::open(dir));
    Status status;
    imported.state.root_keys.each([&](std::string_view id, const auto&) {
        if (status) status = keystore->copy_from(*imported.keyring, std::string(id));
    });
    DROVER_CHECK(status);
    keystore->settle_all([](const std::string&) { return true; });
    return fsync_dir(dir);
}

Status write_and_rename(const Import& imported, const std::string& staging, const std::string& target) {
    DROVER_CHECK(remove_tree(staging));
    DROVER_CHECK(write_first_log(imported.state, staging));
    DROVER_CHECK(write_keystore(imported, join_path(staging, "keystore")));
    DROVER_CHECK(write_file_durable(join_path(staging, kSourceFile), imported.snapshot.sha256));
    // This fails if a server has filled the target meanwhile.
    if (::rename(staging.c_str(), target.c_str()) != 0) return Error::from_errno("create " + target);
    return {};
}

Result<UniqueFd> lock_data_dir(const std::string& dir) {
    DROVER_CHECK(make_dirs(dir, 0755));
    UniqueFd fd(::open(dir.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    struct stat info {};
    if (!fd || ::fstat(fd.get(), &info) != 0) return Error::from_errno("open " + dir);
    if (info.st_uid != ::geteuid())
        return make_error(
            Code::FailedPrecondition,
            "{} belongs to user {}, who could not read the state: run this command as that user", dir,
            info.st_uid);
    if (::flock(fd.get(), LOCK_EX | LOCK_NB) != 0)
        return make_error(Code::FailedPrecondition, "{} is in use by another process", dir);
    return fd;
}

}  // namespace

Result<bool> write_data_dir(const Import& imported, const std::string& data_dir) {
    DROVER_TRY(const auto lock, lock_data_dir(data_dir));
    const auto target = join_path(data_dir, "server"), staging = target + ".importing";
    if (const auto names = list_dir(target); names && !names->empty()) {
        const auto source = read_file(join_path(target, kSourceFile));
        if (!source || path_exists(join_path(target, raft::RaftStore::kWatermarkName)))
            return make_error(Code::FailedPrecondition,
                              "{} is in use: it holds a server's state. Choose an empty directory", target);
        if (*source != imported.snapshot.sha256)
            return make_error(
                Code::FailedPrecondition,
                "{} holds the import of another snapshot. Remove it, or choose an empty directory", target);
        DROVER_CHECK(fsync_dir(data_dir));
        return false;
    }
    if (auto written = write_and_rename(imported, staging, target); !written) {
        (void)remove_tree(staging);
        return written.error();
    }
    DROVER_CHECK(fsync_dir(data_dir));
    return true;
}

}  // namespace drover::migrate
