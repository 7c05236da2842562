// SPDX-License-Identifier: Apache-2.0
// The files that `plugin install` keeps in <plugin_dir>/.installed:
//
//   FILE.json      the pin: enables <plugin_dir>/FILE, and records its checksum
//   FILE.previous  a hard link to the replaced file, until the replacement is committed
//   lock           serializes installations
//   staging/       the new file, before it is put in place
//
// Crash safety: until commit(), the pin also records how to undo the replacement, and accepts both files. The
// next installation or agent start calls roll_back().
#pragma once
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/fd.h"
#include "base/result.h"
#include "crypto/digest.h"

namespace drover::agent {

inline constexpr std::string_view kInstallDirName = ".installed";

struct PluginPin {
    std::string file;  // the path of the executable
    std::string sha256, name, type, version;
    std::string source;  // a path, or a URL without credentials and query
};

std::string pin_path(const std::string& file);
// Returns the readable pins of a directory, whether or not their files exist.
std::vector<PluginPin> list_pins(const std::string& plugin_dir);

// Compares a file with its expected SHA-256 in short steps, so that it can run on a strand.
class ChecksumCheck {
 public:
    // Expects the pinned checksum. Accepts any file that has no pin.
    static Result<ChecksumCheck> of_pin(const std::string& file);
    static Status run(const std::string& file, const std::string& sha256);

    // Returns true once the file has matched, and DataLoss if it does not match.
    Result<bool> step();

 private:
    Status open(const std::string& file);

    UniqueFd fd_;
    std::vector<std::string> accepted_;  // empty: anything
    crypto::Hasher hasher_ = crypto::Hasher::sha256();
};

// A plugin directory, locked for an installation.
class PluginDirectory {
 public:
    // Creates and locks the directory, and rolls back an interrupted installation. If another process holds
    // the lock, calls `on_wait` and waits, or returns Unavailable if `on_wait` is null.
    static Result<PluginDirectory> lock(const std::string& path, const std::function<void()>& on_wait);
    // Shares a lock that another process has taken.
    PluginDirectory(std::string path, UniqueFd lock) : path_(std::move(path)), lock_(std::move(lock)) {}

    const std::string& path() const { return path_; }
    int lock_fd() const { return lock_.get(); }
    // Returns a path for temporary files, which roll_back() removes.
    std::string scratch(std::string_view name) const;
    std::string staged(std::string_view file_name) const;

    // Renames `staged_file` to pin.file. Call commit() or roll_back() afterwards, even after an error.
    Status replace(const std::string& staged_file, const PluginPin& pin) const;
    Status commit(const PluginPin& pin) const;
    // Undoes any replacement that was not committed. Idempotent.
    Status roll_back() const;
    // Rolls back, removes what lock() created if no plugin needs it, and unlocks.
    Status release();

 private:
    std::string path_;
    UniqueFd lock_;
    bool created_ = false;
};

// Rolls back an installation whose process has died. Does nothing while one is in progress.
Status roll_back_interrupted_install(const std::string& plugin_dir);

}  // namespace drover::agent
