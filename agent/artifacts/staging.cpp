// SPDX-License-Identifier: Apache-2.0
#include "agent/artifacts/staging.h"

#include <fcntl.h>
#include <fnmatch.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

#include <random>

#include "base/escape.h"
#include "base/files.h"
#include "base/log.h"
#include "base/strings.h"
#include "base/uuid.h"

namespace drover::agent {

Result<Staging> Staging::make(const std::string& root, UserPool& users) {
    std::optional<UserPool::Lease> user;
    Permissions permissions{.mode = 0700};
    if (::geteuid() == 0) {
        DROVER_TRY(auto taken, users.take(std::random_device{}()));
        permissions.owner = Owner{taken.id(), taken.id()};
        user.emplace(std::move(taken));
    }
    const size_t last = root.rfind('/') + 1;
    DROVER_TRY(const auto parent, Directory::open(root.substr(0, last)));
    DROVER_TRY(auto all, parent.ensure_dir(root.substr(last), {.mode = 0711}));
    // Set the mode explicitly, because another thread may have created the directory but not set its mode
    // yet.
    DROVER_CHECK(all.self().set_mode(0711));
    std::string name = new_uuid();
    DROVER_TRY(auto dir, all.ensure_dir(name, permissions));
    return Staging(std::move(all), std::move(name), std::move(dir), std::move(user));
}

Staging::~Staging() {
    if (!root_.self().fd) return;  // this object was moved from
    if (auto removed = root_.remove_all(name_); !removed)
        log::warn("client.artifacts", removed.error().message());
}

Result<std::string> Staging::make_dir(const std::string& name) const {
    DROVER_TRY(const auto made, dir_.ensure_dir(name, {0700, dir_.self().owner}));
    return made.path();
}

Result<std::string> Staging::write(const std::string& name, std::string_view bytes) const {
    DROVER_CHECK(dir_.write(name, bytes, {0600, dir_.self().owner}));
    return join_path(dir(), name);
}

Result<std::string> match_path(const Directory& dir, const std::string& pattern) {
    std::string at;
    for (const std::string& part : split(pattern, '/')) {
        if (part.empty() || part == ".") continue;
        std::vector<std::string> fitting;
        if (const auto inside = dir.subdir(at))
            for (const auto& name : inside->list().value_or(std::vector<std::string>()))
                if (::fnmatch(part.c_str(), name.c_str(), 0) == 0) fitting.push_back(name);
        if (fitting.empty()) return make_error(Code::NotFound, "no path matches \"{}\"", pattern);
        if (fitting.size() > 1)
            return make_error(Code::InvalidArgument, "\"{}\" is ambiguous: it matches \"{}\" and \"{}\"",
                              pattern, visible(fitting[0]), visible(fitting[1]));
        at += (at.empty() ? "" : "/") + fitting[0];
    }
    return at;
}

Result<std::string> only_file(const Directory& dir) {
    std::vector<std::string> files;
    DROVER_TRY(auto pending, dir.list());
    while (!pending.empty() && files.size() < 2) {
        const std::string path = std::move(pending.back());
        pending.pop_back();
        DROVER_TRY(auto entry, dir.find(path));
        if (!S_ISDIR(entry.mode)) {
            files.push_back(path);
            continue;
        }
        DROVER_TRY(const auto inside, Directory::from(std::move(entry)));
        DROVER_TRY(const auto names, inside.list());
        for (const std::string& name : names) pending.push_back(join_path(path, name));
    }
    if (files.size() == 1) return files[0];
    return make_error(Code::FailedPrecondition,
                      "mode \"file\" needs an archive that holds one file, found {}",
                      files.empty() ? "none" : "several");
}

Status copy_to_new_file(int from, const Directory& dir, const std::string& path,
                        const Permissions& permissions) {
    DROVER_TRY(const auto to, dir.create(path, permissions));
    if (::ioctl(to.get(), FICLONE, from) == 0) return {};
    for (off_t at = 0;;) {
        const ssize_t sent = ::sendfile(to.get(), from, &at, 1u << 30);
        if (sent < 0) return Error::from_errno(fmt::format("copy to {}", visible(path)));
        if (sent == 0) return {};
    }
}

}  // namespace drover::agent
