// SPDX-License-Identifier: Apache-2.0
#include "agent/integrations/common/secret_store.h"

#include <unistd.h>

#include <cstdio>

#include "agent/allocdir/mounts.h"
#include "agent/integrations/common/secret_versions.h"
#include "base/files.h"
#include "base/hash.h"
#include "base/log.h"
#include "base/strings.h"
#include "base/sys/proc.h"
#include "model/clock_skew.h"

namespace drover::agent {
namespace {

constexpr int64_t kSizeMb = 256;  // size limit of the tmpfs, which allocates memory only as needed
constexpr uint64_t kFileBytesMax = 64u << 20;
constexpr std::string_view kUnfinished = ".new";

bool holds_nothing(const client::TaskSecrets& secrets) {
    return secrets.tokens().empty() && secrets.held().empty() && secrets.over().empty() &&
           secrets.identities().empty() && secrets.pending().empty() && !secrets.has_templates() &&
           !secrets.has_environment() && secrets.redacted().empty();
}

// Moves the leases along with any step of the wall clock since they were stored, so that they keep their age.
void follow_clock(client::TaskSecrets& secrets) {
    static const std::string boot_id =
        read_file("/proc/sys/kernel/random/boot_id", kFileBytesMax).value_or("");
    const int64_t boot_time_ns = unix_now() - sys::clock_ns(CLOCK_BOOTTIME);
    const auto follow = [&](auto& credential) {
        if (!credential.has_lease() || boot_id.empty()) return;
        auto& lease = *credential.mutable_lease();
        if (lease.boot_id() == boot_id) {
            const int64_t step_ns = boot_time_ns - lease.boot_time_ns();
            if (!model::is_skewed(step_ns)) return;
            lease.set_since(lease.since() + step_ns);
        }
        lease.set_boot_id(boot_id);
        lease.set_boot_time_ns(boot_time_ns);
    };
    for (auto& [name, token] : *secrets.mutable_tokens()) follow(token);
    for (auto& [name, token] : *secrets.mutable_identities()) follow(token);
    for (auto& [name, secret] : *secrets.mutable_held()) follow(secret);
    for (auto& token : *secrets.mutable_over()) follow(token);
}

}  // namespace

SecretStore::SecretStore(std::string root, std::string inside)
    : root_(std::move(root)), inside_(std::move(inside)) {
    const auto folder = join_path(root_, inside_);
    for (const auto& name : list_dir(folder).value_or(std::vector<std::string>())) {
        if (ends_with(name, kUnfinished)) {
            ::unlink(join_path(folder, name).c_str());
            continue;
        }
        client::TaskSecrets secrets;
        const auto text = read_file(join_path(folder, name), kFileBytesMax);
        if (text && secrets.ParseFromString(*text) && !secrets.alloc_id().empty())
            all_[{secrets.alloc_id(), secrets.task()}] = std::move(secrets);
        else
            log::warn("client", "cannot read a task's stored credentials", {{"file", name}});
    }
    for (const auto& [owner, secrets] : all_)
        redactor_->set(owner.first, owner.second, values_to_redact(secrets));
    mounted_ = !all_.empty();
    // A crash may have left an empty tmpfs mounted.
    if (!mounted_) static_cast<void>(unmount_memory(root_, inside_));
}

client::TaskSecrets SecretStore::of(const Owner& owner) const {
    const std::lock_guard lock(mutex_);
    const auto found = all_.find(owner);
    if (found == all_.end()) return {};
    follow_clock(found->second);
    return found->second;
}

std::map<SecretStore::Owner, client::TaskSecrets> SecretStore::all() const {
    const std::lock_guard lock(mutex_);
    return all_;
}

std::vector<SecretStore::Owner> SecretStore::owners(const Filter& filter) const {
    const std::lock_guard lock(mutex_);
    std::vector<Owner> found;
    for (const auto& [owner, secrets] : all_)
        if (filter(secrets)) found.push_back(owner);
    return found;
}

void SecretStore::change(const Owner& owner, const std::function<void(client::TaskSecrets&)>& change) {
    const std::lock_guard lock(mutex_);
    const bool existed = all_.contains(owner);
    auto& secrets = all_[owner];
    secrets.set_alloc_id(owner.first);
    secrets.set_task(owner.second);
    follow_clock(secrets);
    change(secrets);
    follow_clock(secrets);  // records the clock of new leases
    redactor_->set(owner.first, owner.second, values_to_redact(secrets));
    if (holds_nothing(secrets)) {
        all_.erase(owner);
        if (!existed) return;
        ::unlink(path_of(owner).c_str());
        if (!all_.empty()) return;
        static_cast<void>(unmount_memory(root_, inside_));  // on failure, the next agent start unmounts it
        mounted_ = false;
        return;
    }
    if (auto written = write(owner); !written)
        log::warn("client", "cannot store a task's credentials; an agent restart would lose them",
                  {{"alloc_id", owner.first}, {"task", owner.second}, {"error", written.error().message()}});
}

// Hashes the task name, which may be too long for a file name.
std::string SecretStore::path_of(const Owner& owner) const {
    const auto& [alloc, task] = owner;
    return fmt::format("{}/{}/{}.{:016x}", root_, inside_, alloc, fnv64(task.data(), task.size()));
}

Status SecretStore::write(const Owner& owner) {
    if (!mounted_) {
        DROVER_CHECK(make_dirs(join_path(root_, inside_), 0700));
        if (auto mounted = mount_memory(root_, inside_, kSizeMb); !mounted && !may_not_mount(mounted.error()))
            return mounted;
        mounted_ = true;
    }
    const auto path = path_of(owner);
    DROVER_CHECK(write_file(path + std::string(kUnfinished), all_.at(owner).SerializeAsString(), 0600));
    if (std::rename((path + std::string(kUnfinished)).c_str(), path.c_str()) != 0)
        return Error::from_errno("rename " + path);
    return {};
}

}  // namespace drover::agent
