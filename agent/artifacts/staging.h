// SPDX-License-Identifier: Apache-2.0
// Staging: a directory of its own for what is being fetched, beside the allocations so that a rename moves it
// there. It belongs to a user that nobody else is meanwhile (as far as this agent may change users). Blocks.
#pragma once
#include <optional>
#include <string>

#include "agent/allocdir/user_pool.h"
#include "base/directory.h"
#include "base/result.h"

namespace drover::agent {

class Staging {
 public:
    // `root` is made when it is missing.
    static Result<Staging> make(const std::string& root, UserPool& users);
    Staging(Staging&&) noexcept = default;
    Staging& operator=(Staging&&) = delete;
    ~Staging();  // removes all of it

    const Directory& directory() const { return dir_; }
    const std::string& dir() const { return dir_.path(); }     // for the confined program
    uint32_t user() const { return user_ ? user_->id() : 0; }  // 0: this process's own
    // Another directory or file in it, which belongs to that user, too. Before anything else works in there.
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

// The path of the one entry below `dir` that matches the pattern ("a/b", "app-*/bin"); empty if the pattern
// is. Follows no link.
Result<std::string> pick(const Directory& dir, const std::string& pattern);
// The name of the directory's only entry, which must be a file.
Result<std::string> only_file(const Directory& dir);

// Shares the bytes where the file system can.
Status copy_to_new_file(int from, const Directory& dir, const std::string& path,
                        const Permissions& permissions);

}  // namespace drover::agent
