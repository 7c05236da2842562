// SPDX-License-Identifier: Apache-2.0
#include "agent/alloc/hooks/disk_transfer.h"

#include "agent/common/failpoint.h"
#include "base/clock.h"
#include "base/files.h"
#include "base/uuid.h"
#include "model/volumes.h"

namespace drover::agent {
namespace {

constexpr auto kDiskRetryInterval = std::chrono::milliseconds(500);
constexpr const char* kIncomingDisk = "alloc/tmp/.incoming";  // a download in progress
constexpr const char* kReceivedDisk = "alloc/tmp/.received";  // a completed download

// Returns the text for a node that could not be connected to, or "" for any other error.
std::string describe_closed_port(const Error& error) {
    const auto cause = http::cause_of(error);
    if (cause != http::Cause::Connect && cause != http::Cause::Lookup) return "";
    return http::describe(*error.detail<http::Failure>()) +
           ". Disk migration needs that node's HTTP port to be open to this node";
}

}  // namespace

DiskTransfer::DiskTransfer(const http::Client& peers, const std::string& alloc_root,
                           const std::string& alloc_id, DiskParts parts, int64_t idle_timeout_ns)
    : peers_(peers),
      alloc_root_(alloc_root),
      dir_(join_path(alloc_root, alloc_id)),
      parts_(std::move(parts)),
      idle_timeout_ns_(idle_timeout_ns) {}

std::string DiskTransfer::run(const model::Handover& handover) {
    std::string success, failure;
    std::string unreachable;  // the outcome for an older disk must not hide this
    for (const auto& predecessor : handover.predecessors()) {
        const auto disk = "the disk of allocation " + short_id(predecessor.alloc_id());
        success = "Migrated " + disk;
        const auto found = take(predecessor);
        if (!found) failure = fmt::format("Starting without {}: {}", disk, found.error().message());
        ran_out_of_space_ = !found && found.error().system_errno() == ENOSPC;
        if (ran_out_of_space_) return failure;
        if (const auto why = found ? "" : describe_closed_port(found.error());
            !why.empty() && unreachable.empty())
            unreachable = fmt::format("Starting without {}: {}", disk, why);
        if (found && *found)
            return unreachable.empty() ? success : fmt::format("{}. {} instead", unreachable, success);
    }
    if (!unreachable.empty()) return unreachable;
    return failure.empty() ? success : failure;
}

void DiskTransfer::cancel() {
    if (std::exchange(cancelled_, true)) return;
    canceller_.cancel();
    stop_.set_value();
}

// Moves or downloads the disk of one predecessor. Returns false if no data came from it, in which case the
// caller tries the next older predecessor.
Result<bool> DiskTransfer::take(const Predecessor& from) {
    if (!is_uuid(from.alloc_id())) return make_error(Code::InvalidArgument, "its ID is not a UUID");
    DROVER_TRY(const auto dir, Directory::open(dir_));
    if (dir.exists(kReceivedDisk)) DROVER_CHECK(install_received(dir));
    auto local = Directory::open(join_path(alloc_root_, from.alloc_id()));
    if (!from.has_disk() && from.disk_error().empty() && local && disk_has_data(*local, parts_)) {
        if (local->self().device == dir.self().device) {
            DROVER_CHECK(move_disk(*local, dir, parts_));
        } else if (!disk_has_data(dir, parts_)) {  // one of them has a file system of its own
            DROVER_TRY(const auto chunks, pack_disk(std::move(*local), parts_, true));
            DROVER_CHECK(receive(chunks, dir));
        }
        return true;
    }
    // If this allocation already has data, an earlier run() was interrupted. Do not download again: only a
    // local move can have been left incomplete.
    if (disk_has_data(dir, parts_)) return false;
    if (!from.disk_error().empty()) return Error(Code::Unavailable, from.disk_error());
    if (from.has_disk()) {
        DROVER_CHECK(fetch(from, dir));
        return disk_has_data(dir, parts_);
    }
    if (!local) return make_error(Code::NotFound, "it is not on this node, or was garbage-collected");
    return false;
}

Status DiskTransfer::fetch(const Predecessor& from, const Directory& dir) {
    DROVER_TRY(const auto response, request_archive(from));
    return receive([&] { return response->read(mono_now() + idle_timeout_ns_); }, dir);
}

// Unpacks into a staging directory, and installs the files only after all are synced to disk.
Status DiskTransfer::receive(const DiskChunks& chunks, const Directory& dir) {
    DROVER_CHECK(dir.remove_all(kIncomingDisk));
    DROVER_TRY(const auto incoming, dir.ensure_dir(kIncomingDisk, {0700}));
    const auto unpacked = unpack_disk(chunks, incoming, parts_);
    if (!unpacked) {
        DROVER_CHECK(dir.remove_all(kIncomingDisk));
        return unpacked.error();
    }
    if (!disk_has_data(incoming, parts_)) return dir.remove_all(kIncomingDisk);
    DROVER_CHECK(incoming.sync_file_system());
    DROVER_CHECK(dir.rename(kIncomingDisk, dir, kReceivedDisk));
    failpoint("disk_received");
    return install_received(dir);
}

Status DiskTransfer::install_received(const Directory& dir) {
    DROVER_TRY(const auto received, dir.subdir(kReceivedDisk));
    DROVER_CHECK(move_disk(received, dir, parts_));
    return dir.remove_all(kReceivedDisk);
}

// Retries for as long as the other node responds with 409, which means that its tasks are still stopping.
Result<std::unique_ptr<http::Exchange>> DiskTransfer::request_archive(const Predecessor& from) {
    const auto& source = from.disk();
    http::Request request;
    request.url = fmt::format("{}://{}/v1/client/allocation/{}/snapshot?hard_links=true",
                              source.tls() ? "https" : "http", source.http_address(), from.alloc_id());
    request.headers = {{model::kDiskTokenHeader, source.token()}};
    request.canceller = &canceller_;
    for (int64_t deadline = mono_now() + idle_timeout_ns_;;) {
        auto response = peers_.begin(request, mono_now() + idle_timeout_ns_);
        if (response && (*response)->status() == 200) return response;
        if (response && (*response)->status() != 409)
            return make_error(Code::Unknown, "{} responded with {}: {}", source.http_address(),
                              (*response)->status(),
                              (*response)->read_all(mono_now() + kSecond, 1024).value_or(""));
        if (response) deadline = mono_now() + idle_timeout_ns_;
        if (!response && mono_now() > deadline) return response;
        if (stopped_.wait_for(kDiskRetryInterval) == std::future_status::ready)
            return make_error(Code::Cancelled, "the allocation is stopping");
    }
}

}  // namespace drover::agent
