// SPDX-License-Identifier: Apache-2.0
// Where the oci driver stores images and writable layers, and the commands in base/image_commands.h.
#include <sys/stat.h>
#include <unistd.h>

#include "base/files.h"
#include "base/image_commands.h"
#include "base/json.h"
#include "base/log.h"
#include "drivers/bundle/bundle_files.h"
#include "drivers/oci/oci_driver.h"

namespace drover::drivers::oci {
namespace {

constexpr char kLayerDirs[] = "/tasks";    // below data_root
constexpr char kBundleLink[] = "/bundle";  // in each of those, a symlink to the task's bundle directory

std::string images_json(std::vector<images::StoredImage> stored, bool name_private) {
    for (auto& image : stored)
        if (image.is_private && !name_private) image.name = image.id = image.digest = "";
    std::ranges::stable_sort(stored, {}, &images::StoredImage::name);
    auto list = nlohmann::json::array();
    for (const auto& image : stored)
        list.push_back({{"Name", image.name},
                        {"ID", image.id},
                        {"Digest", image.digest},
                        {"Size", image.bytes},
                        {"LastUsed", image.last_used_unix_ns},
                        {"InUse", image.in_use},
                        {"Pinned", image.pinned},
                        {"Imported", image.imported},
                        {"Private", image.is_private}});
    return dump_json(list);
}

Result<std::string> read_archive_piece(sdk::ExecStream& stream) {
    for (;;) {
        sdk::ExecInput input = stream.read();
        if (auto* piece = std::get_if<sdk::ExecStdin>(&input)) return std::move(piece->bytes);
        if (std::holds_alternative<sdk::ExecStdinClosed>(input)) return std::string();
        if (std::holds_alternative<sdk::ExecCancelled>(input))
            return Error(Code::Cancelled, "the upload was interrupted");
    }
}

Error unknown_image_command(const std::vector<std::string>& command) {
    return make_error(Code::InvalidArgument, "unknown image command {:?}", command.empty() ? "" : command[0]);
}

}  // namespace

std::string OciDriver::images_dir() const {
    return images::store_dir(state_dir(), config().data_root);
}

Status OciDriver::check_data_root() const {
    return images::check_data_root(state_dir(), config().data_root);
}

Result<std::string> OciDriver::make_layer_dir(const sdk::TaskConfig& task) const {
    const std::string dir = bundle_dir(task.id), root = config().data_root;
    // A scratch directory from the agent enforces the allocation's disk size.
    if (root.empty() || !task.scratch_dir.empty()) return make_writable_dir(dir, task);
    sdk::TaskConfig relocated = task;
    relocated.scratch_dir = root + kLayerDirs;
    DROVER_CHECK(make_dirs(relocated.scratch_dir, 0700));
    DROVER_TRY(std::string path, make_writable_dir(dir, relocated));
    if (::symlink(dir.c_str(), (path + kBundleLink).c_str()) != 0 && errno != EEXIST)
        return Error::from_errno("symlink in " + path);
    return path;
}

// Removes the layers of tasks that were cleaned up while the disk was not mounted.
void OciDriver::remove_orphaned_layers() const {
    const std::string root = config().data_root;
    if (root.empty()) return;
    for (const std::string& entry : list_dir(root + kLayerDirs).value_or(std::vector<std::string>())) {
        const std::string path = join_path(root + kLayerDirs, entry), link = path + kBundleLink;
        struct stat info {};
        if (::lstat(link.c_str(), &info) != 0 || ::stat(link.c_str(), &info) == 0 || errno != ENOENT)
            continue;
        Status removed = images::unmount_root(path);
        if (removed) removed = remove_tree(path);
        if (!removed)
            log::warn(name(), "cannot remove a writable layer", {{"error", removed.error().message()}});
    }
}

Result<sdk::ExecOutput> OciDriver::exec_task(const std::string& task_id,
                                             const std::vector<std::string>& command, int64_t timeout_ns) {
    if (task_id != kImageCommandsId) return ProcessDriver::exec_task(task_id, command, timeout_ns);
    sdk::ExecOutput output;
    DROVER_TRY(output.stdout_bytes, image_command(command));
    return output;
}

Result<sdk::ExitResult> OciDriver::exec_task_streaming(const std::string& task_id,
                                                       const sdk::ExecRequest& request,
                                                       sdk::ExecStream& stream) {
    if (task_id != kImageCommandsId) return ProcessDriver::exec_task_streaming(task_id, request, stream);
    const Status done = streamed_image_command(request.command, stream);
    request_collection();
    // The error goes to stderr, because a WebSocket's close frame would truncate it.
    if (!done) DROVER_CHECK(stream.write_stderr(done.error().message()));
    sdk::ExitResult result;
    result.exit_code = done ? 0 : 1;
    return result;
}

Result<std::string> OciDriver::image_command(const std::vector<std::string>& command) {
    if (command.empty()) return unknown_image_command(command);
    if (command[0] == "stats") {
        const std::lock_guard lock(mutex_);
        return dump_json({{"count", usage_.images},
                          {"bytes", usage_.bytes},
                          {"pulls", pulls_.load()},
                          {"pull_failures", pull_failures_.load()}});
    }
    DROVER_CHECK(check_data_root());
    if (command[0] == "list") {
        DROVER_TRY(auto stored, store().list(image_settings()));
        return images_json(std::move(stored), command.back() == "private");
    }
    if (command[0] != "remove" || command.size() != 2) return unknown_image_command(command);
    DROVER_CHECK(store().remove(command[1]));
    request_collection();
    return std::string();
}

Status OciDriver::streamed_image_command(const std::vector<std::string>& command, sdk::ExecStream& stream) {
    if (command.size() != 2) return unknown_image_command(command);
    DROVER_CHECK(check_data_root());
    images::Request request;
    request.report = [&](const std::string& message, const auto& /*annotations*/) {
        static_cast<void>(stream.write_stdout(message + "\n"));
    };
    request.cancelled = [&] { return !stream.write_stdout(""); };
    request.count_pull = [this](bool succeeded) { count_pull(succeeded); };
    if (command[0] == "pull") return store().pull_and_pin(request, command[1], image_settings());
    if (command[0] != "import") return unknown_image_command(command);
    const images::ReadArchive read = [&] { return read_archive_piece(stream); };
    return store().import_archive(request, read, command[1], image_settings());
}

}  // namespace drover::drivers::oci
