// SPDX-License-Identifier: Apache-2.0
#include "agent/host/installed_plugins.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>

#include <algorithm>
#include <filesystem>

#include "base/files.h"
#include "base/hex.h"
#include "base/json.h"
#include "base/strings.h"

namespace drover::agent {
namespace {

constexpr uint64_t kPinBytesMax = 1 << 20;
constexpr size_t kHashStepBytes = 256 << 10;
constexpr std::string_view kPinSuffix = ".json";

std::string install_dir(const std::string& plugin_dir) {
    return join_path(plugin_dir, kInstallDirName);
}

std::string companion_path(const std::filesystem::path& file, std::string_view suffix) {
    return join_path(install_dir(file.parent_path()), file.filename().string()).append(suffix);
}

std::string backup_path(const std::string& file) {
    return companion_path(file, ".previous");
}

Result<nlohmann::json> read_pin(const std::string& file) {
    DROVER_TRY(const auto text, read_file(pin_path(file), kPinBytesMax));
    auto pin = try_parse_json(text);
    if (text_at(pin, "sha256").empty())
        return make_error(Code::DataLoss, "{} has no \"sha256\"", pin_path(file));
    return pin;
}

Status write_pin(const PluginPin& pin, const nlohmann::json& undo) {
    nlohmann::json out{{"sha256", pin.sha256},
                       {"name", pin.name},
                       {"type", pin.type},
                       {"version", pin.version},
                       {"source", pin.source}};
    if (!undo.is_null()) out["undo"] = undo;
    return write_file_durable(pin_path(pin.file), dump_json(out, {.indent = 2}) + "\n", 0644);
}

Status remove_if_present(const std::string& path) {
    if (::unlink(path.c_str()) == 0 || errno == ENOENT) return {};
    return Error::from_errno("remove " + path);
}

Status undo_replacement(const std::string& plugin_dir, const std::string& file, const nlohmann::json& undo) {
    if (!bool_at(undo, "had_file")) {
        DROVER_CHECK(remove_if_present(file));
    } else if (::rename(backup_path(file).c_str(), file.c_str()) != 0 && errno != ENOENT) {
        return Error::from_errno("restore " + file);  // ENOENT: an earlier rollback got this far
    }
    DROVER_CHECK(fsync_dir(plugin_dir));
    if (const auto pin = text_at(undo, "pin"); !pin.empty())
        return write_file_durable(pin_path(file), pin, 0644);
    DROVER_CHECK(remove_if_present(pin_path(file)));
    return fsync_dir(install_dir(plugin_dir));
}

}  // namespace

std::string pin_path(const std::string& file) {
    return companion_path(file, kPinSuffix);
}

std::vector<PluginPin> list_pins(const std::string& plugin_dir) {
    std::vector<PluginPin> pins;
    for (const auto& name : list_dir(install_dir(plugin_dir)).value_or(std::vector<std::string>())) {
        if (!name.ends_with(kPinSuffix)) continue;
        const auto file = join_path(plugin_dir, name.substr(0, name.size() - kPinSuffix.size()));
        if (const auto pin = read_pin(file))
            pins.push_back({file, text_at(*pin, "sha256"), text_at(*pin, "name"), text_at(*pin, "type"),
                            text_at(*pin, "version"), text_at(*pin, "source")});
    }
    return pins;
}

Result<ChecksumCheck> ChecksumCheck::of_pin(const std::string& file) {
    ChecksumCheck check;
    const auto pin = read_pin(file);
    if (!pin && pin.error().code() == Code::NotFound) return check;
    if (!pin) return pin.error();
    check.accepted_ = {text_at(*pin, "sha256")};
    if (const auto* undo = member_at(*pin, "undo"); undo && bool_at(*undo, "had_file")) {
        check.accepted_.push_back(text_at(try_parse_json(text_at(*undo, "pin")), "sha256"));
        if (check.accepted_.back().empty()) check.accepted_.clear();  // the old file had no pin
    }
    DROVER_CHECK(check.open(file));
    return check;
}

Status ChecksumCheck::run(const std::string& file, const std::string& sha256) {
    ChecksumCheck check;
    check.accepted_ = {sha256};
    DROVER_CHECK(check.open(file));
    for (bool done = false; !done;) {
        DROVER_TRY(done, check.step());
    }
    return {};
}

Status ChecksumCheck::open(const std::string& file) {
    fd_.reset(::open(file.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
    return fd_ ? Status() : Error::from_errno(file);
}

Result<bool> ChecksumCheck::step() {
    if (accepted_.empty()) return true;
    std::string buffer(kHashStepBytes, '\0');
    const ssize_t got = ::read(fd_.get(), buffer.data(), buffer.size());
    if (got < 0) return Error::from_errno("read");
    if (got > 0) {
        hasher_.update({buffer.data(), static_cast<size_t>(got)});
        return false;
    }
    const std::string found = hex(hasher_.finish());
    if (std::ranges::count(accepted_, found) > 0) return true;
    return make_error(Code::DataLoss, "checksum mismatch: expected SHA-256 {}, found {}", accepted_[0],
                      found);
}

Result<PluginDirectory> PluginDirectory::lock(const std::string& path, const std::function<void()>& on_wait) {
    for (;;) {
        const bool existed = path_exists(path);
        DROVER_CHECK(make_dirs(install_dir(path), 0755));
        const auto lock_path = join_path(install_dir(path), "lock");
        UniqueFd fd(::open(lock_path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600));
        if (!fd && errno == ENOENT) continue;  // another process has just released the directory
        if (!fd) return Error::from_errno("open " + lock_path);
        if (::flock(fd.get(), LOCK_EX | LOCK_NB) != 0) {
            if (errno != EWOULDBLOCK) return Error::from_errno("lock " + lock_path);
            if (!on_wait) return Error(Code::Unavailable, "another installation is in progress");
            on_wait();
            if (::flock(fd.get(), LOCK_EX) != 0) return Error::from_errno("lock " + lock_path);
        }
        struct stat info {};
        if (::fstat(fd.get(), &info) != 0) return Error::from_errno(lock_path);
        if (info.st_nlink == 0) continue;
        PluginDirectory directory(path, std::move(fd));
        directory.created_ = !existed;
        DROVER_CHECK(directory.roll_back());
        return directory;
    }
}

std::string PluginDirectory::scratch(std::string_view name) const {
    return join_path(install_dir(path_), name);
}

std::string PluginDirectory::staged(std::string_view file_name) const {
    return join_path(scratch("staging"), file_name);
}

Status PluginDirectory::replace(const std::string& staged_file, const PluginPin& pin) const {
    // A hard link keeps the inode, by which task handles identify the executable that created them.
    const bool had_file = ::link(pin.file.c_str(), backup_path(pin.file).c_str()) == 0;
    if (!had_file && errno != ENOENT) return Error::from_errno("keep a link to " + pin.file);
    const auto old_pin = read_file(pin_path(pin.file), kPinBytesMax);
    if (!old_pin && old_pin.error().code() != Code::NotFound) return old_pin.error();
    DROVER_CHECK(fsync_dir(path_));  // for a new .installed directory
    DROVER_CHECK(fsync_dir(install_dir(path_)));
    DROVER_CHECK(write_pin(pin, {{"had_file", had_file}, {"pin", old_pin.value_or("")}}));
    if (::rename(staged_file.c_str(), pin.file.c_str()) != 0) return Error::from_errno("replace " + pin.file);
    return fsync_dir(path_);
}

Status PluginDirectory::commit(const PluginPin& pin) const {
    DROVER_CHECK(write_pin(pin, nullptr));
    ::unlink(backup_path(pin.file).c_str());  // if this fails, roll_back() removes it
    return {};
}

Status PluginDirectory::roll_back() const {
    for (const auto& listed : list_pins(path_)) {
        DROVER_TRY(const auto pin, read_pin(listed.file));
        if (const auto* undo = member_at(pin, "undo"))
            DROVER_CHECK(undo_replacement(path_, listed.file, *undo));
    }
    DROVER_TRY(const auto names, list_dir(install_dir(path_)));
    for (const auto& name : names)
        if (name != "lock" && !name.ends_with(kPinSuffix)) DROVER_CHECK(remove_tree(scratch(name)));
    return {};
}

Status PluginDirectory::release() {
    const UniqueFd lock = std::move(lock_);
    DROVER_CHECK(roll_back());
    DROVER_TRY(const auto names, list_dir(install_dir(path_)));
    if (names.size() > 1) return {};
    ::unlink(scratch("lock").c_str());
    ::rmdir(install_dir(path_).c_str());
    if (created_) ::rmdir(path_.c_str());
    return {};
}

Status roll_back_interrupted_install(const std::string& plugin_dir) {
    // Takes the lock only if there is something to do, since the directory may be read-only.
    const auto unfinished = [](const PluginPin& listed) {
        const auto pin = read_pin(listed.file);
        return pin && member_at(*pin, "undo");
    };
    if (plugin_dir.empty() || std::ranges::none_of(list_pins(plugin_dir), unfinished)) return {};
    auto directory = PluginDirectory::lock(plugin_dir, nullptr);
    if (directory) return directory->release();
    return directory.error().code() == Code::Unavailable ? Status() : directory.error();
}

}  // namespace drover::agent
