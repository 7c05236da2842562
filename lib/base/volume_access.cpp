// SPDX-License-Identifier: Apache-2.0
#include "base/volume_access.h"

#include <linux/posix_acl.h>
#include <linux/posix_acl_xattr.h>
#include <sys/xattr.h>

#include <fcntl.h>
#include <sys/file.h>
#include <algorithm>
#include <bit>

namespace drover {
namespace {

constexpr const char* kAclAttribute = "system.posix_acl_access";
constexpr size_t kAclEntriesMax = 256;
constexpr auto kAclNoId = static_cast<uint32_t>(ACL_UNDEFINED_ID);

// Serializes the ACL updates of the agent and its drivers. Tasks cannot reach the parent to hold this lock.
UniqueFd lock_parent_of(const Directory::Entry& volume) {
    // trusted path: the parent of an open volume
    UniqueFd parent(::openat(volume.fd.get(), "..", O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    while (::flock(parent.get(), LOCK_EX) != 0 && errno == EINTR) {
    }
    return parent;
}

class PosixAcl {
 public:
    // Reads the directory's ACL, which may be empty.
    static Result<PosixAcl> of(const Directory::Entry& dir) {
        PosixAcl acl;
        const auto size = ::getxattr(dir.proc_path().c_str(), kAclAttribute, &acl.raw_, sizeof acl.raw_);
        if (size < 0 && errno != ENODATA && errno != EOPNOTSUPP)
            return Error::from_errno("read the ACL of " + dir.path);
        if (size > 0) acl.count_ = (static_cast<size_t>(size) - sizeof raw_.version) / sizeof raw_.entries[0];
        return acl;
    }

    bool empty() const { return count_ == 0; }

    Status set(uint16_t tag, mode_t bits, uint32_t id = kAclNoId) {
        size_t at = 0;
        while (at < count_ && (raw_.entries[at].e_tag != tag || raw_.entries[at].e_id != id)) ++at;
        if (at == kAclEntriesMax)
            return make_error(Code::ResourceExhausted, "the ACL has {} entries; set the volume's uid or mode",
                              at);
        count_ = std::max(count_, at + 1);
        raw_.entries[at] = {tag, static_cast<uint16_t>(bits & 7), id};
        return {};
    }

    Status set_mode(mode_t mode) {
        DROVER_CHECK(set(ACL_USER_OBJ, mode >> 6));
        DROVER_CHECK(set(ACL_GROUP_OBJ, mode >> 3));
        return set(ACL_OTHER, mode);
    }

    Status store(const Directory::Entry& dir) {
        DROVER_CHECK(set(ACL_MASK, 7));
        std::sort(raw_.entries, raw_.entries + count_, [](const auto& a, const auto& b) {
            return std::pair(a.e_tag, a.e_id) < std::pair(b.e_tag, b.e_id);
        });
        const size_t size = sizeof raw_.version + count_ * sizeof raw_.entries[0];
        if (::setxattr(dir.proc_path().c_str(), kAclAttribute, &raw_, size, 0) == 0) return {};
        return Error::from_errno("set the ACL of " + dir.path);
    }

 private:
    static_assert(std::endian::native == std::endian::little, "the attribute is little-endian");
    struct {
        uint32_t version = POSIX_ACL_XATTR_VERSION;
        posix_acl_xattr_entry entries[kAclEntriesMax] = {};
    } raw_;
    size_t count_ = 0;
};

}  // namespace

Status grant_volume_access(const Directory& volume, Owner user) {
    const auto& dir = volume.self();
    if (dir.owner != Owner{0, 0} || (dir.mode & S_IRWXO) == S_IRWXO) return {};
    const UniqueFd lock = lock_parent_of(dir);
    DROVER_TRY(auto acl, PosixAcl::of(dir));
    if (acl.empty()) DROVER_CHECK(acl.set_mode(dir.mode));
    DROVER_CHECK(acl.set(ACL_USER, 7, user.uid));
    auto stored = acl.store(dir);
    return !stored && stored.error().code() == Code::Unimplemented ? dir.set_owner(user) : stored;
}

Status set_volume_permissions(const Directory& volume, const Permissions& permissions) {
    const auto& dir = volume.self();
    const UniqueFd lock = lock_parent_of(dir);
    DROVER_TRY(auto acl, PosixAcl::of(dir));
    if (acl.empty()) return dir.set_permissions(permissions);
    // With an ACL, the mode's group bits act as the ACL mask. Store the real group permissions in the ACL and
    // set all group bits, so that the per-user entries stay effective.
    DROVER_CHECK(acl.set_mode(permissions.mode));
    DROVER_CHECK(acl.store(dir));
    return dir.set_permissions({permissions.mode | S_IRWXG, permissions.owner});
}

}  // namespace drover
