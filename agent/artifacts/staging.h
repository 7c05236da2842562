// SPDX-License-Identifier: Apache-2.0
// A temporary directory for one artifact. It is next to the allocation directories, so that a rename can move
// its content. If the agent is root, a dedicated dynamic user owns it. All calls block.
#pragma once
#include <optional>
#include <string>

#include "agent/allocdir/user_pool.h"
#include "base/directory.h"
#include "base/result.h"

namespace drover::agent {

class Staging {
 public:
    // Creates `root` if it is missing.
    static Result<Staging> make(const std::string& root, UserPool& users);
    Staging(Staging&&) noexcept = default;
    Staging& operator=(Staging&&) = delete;
    ~Staging();  // removes the directory and its content

    const Directory& directory() const { return dir_; }
    const std::string& dir() const { return dir_.path(); }     // the path, for drover-confined
    uint32_t user() const { return user_ ? user_->id() : 0; }  // 0 means the agent's own user
    // These create entries owned by the staging user. Call them before any confined program runs.
    Result<std::string> make_dir(const std::string& name) const;
    Result<std::string> write(const std::string& name, std::string_view bytes) const;

 private:
    Staging(Directory root, std::string name, Directory dir, std::optional<UserPool::Lease> user)
        : root_(std::move(root)), name_(std::move(name)), dir_(std::move(dir)), user_(std::move(user)) {}

    Directory root_;
    std::string name_;
    Directory dir_;
    std::optional<UserPool::Lease> user_;
};

// Returns the path of the one entry below `dir` that matches `pattern` ("a/b", "app-*/bin"), or an error if
// none or several match. An empty pattern gives an empty path. Does not follow symlinks.
Result<std::string> match_path(const Directory& dir, const std::string& pattern);
// Returns the path of the only file below `dir`, at any depth. Does not follow symlinks.
Result<std::string> only_file(const Directory& dir);

// Copies the open file `from` to a new file at `path` in `dir`. Uses a reflink if the file system supports
// it.
Status copy_to_new_file(int from, const Directory& dir, const std::string& path,
                        const Permissions& permissions);

}  // namespace drover::agent
