// SPDX-License-Identifier: Apache-2.0
#include "agent/common/identity.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>

#include "base/files.h"
#include "base/log.h"
#include "base/strings.h"
#include "base/uuid.h"

namespace drover::agent {
namespace {

Result<std::string> load(const std::string& path) {  // returns "" if the file is missing
    auto text = read_file(path, 4096);
    if (!text && text.error().code() == Code::NotFound) return std::string();
    DROVER_TRY(const std::string whole, std::move(text));
    const std::string id(trim(whole));
    if (!is_uuid(id))
        return make_error(Code::InvalidArgument, "{}: expected a UUID, found {:?}", path, id.substr(0, 64));
    return id;
}

Result<std::string> load_or_make(const std::string& path) {
    DROVER_TRY(std::string id, load(path));
    if (!id.empty()) return id;
    id = new_uuid();
    DROVER_CHECK(write_file_durable(path, id, 0600));
    return id;
}

Result<std::string> instance_id_of(const std::string& client_dir, const std::string& boot_id) {
    struct stat st {};
    if (::stat(client_dir.c_str(), &st) != 0) return Error::from_errno(fmt::format("stat {}", client_dir));
    return fmt::format("{}:{}:{}", boot_id, st.st_dev, st.st_ino);
}

// Rejects a state directory that is a copy of another one on this machine. The copy refers to the original's
// tasks and plugins, even after a reboot, so its agent would take them over or kill them before a server
// could reject the duplicate node.
Status claim_directory(const std::string& client_dir, const std::string& boot_id, const Identity& identity) {
    const std::string path = client_dir + "/last-path";
    const std::string last = read_file(path, 8192).value_or("");
    if (last == client_dir) return {};
    if (!last.empty() && instance_id_of(last, boot_id).value_or("") != identity.instance_id &&
        load(last + "/client-id").value_or("") == identity.node_id)
        return make_error(Code::FailedPrecondition,
                          "{} is a copy of {} on this machine: give a second client an empty data_dir, or "
                          "remove the original to move this one",
                          client_dir, last);
    // A full disk must not keep the agent from starting.
    if (auto written = write_file(path, client_dir); !written)
        log::warn("client", "cannot record the state directory", {{"error", written.error().message()}});
    return {};
}

}  // namespace

Result<Identity> load_identity(const std::string& client_dir, const std::string& boot_id) {
    Identity identity;
    DROVER_TRY(identity.node_id, load_or_make(client_dir + "/client-id"));
    DROVER_TRY(identity.secret_id, load_or_make(client_dir + "/secret-id"));
    DROVER_TRY(identity.cluster_id, load(client_dir + "/cluster-id"));
    DROVER_TRY(identity.instance_id, instance_id_of(client_dir, boot_id));
    DROVER_CHECK(claim_directory(client_dir, boot_id, identity));
    return identity;
}

Status save_cluster_id(const std::string& client_dir, const std::string& id) {
    return write_file_durable(client_dir + "/cluster-id", id, 0600);
}

Result<UniqueFd> lock_directory(const std::string& client_dir) {
    const std::string path = client_dir + "/lock";
    UniqueFd fd(::open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600));
    if (!fd) return Error::from_errno(fmt::format("open {}", path));
    if (::flock(fd.get(), LOCK_EX | LOCK_NB) != 0) {
        if (errno == EWOULDBLOCK) {
            return make_error(Code::FailedPrecondition, "{} is used by another agent (it holds {})",
                              client_dir, path);
        }
        return Error::from_errno(fmt::format("lock {}", path));
    }
    return fd;
}

}  // namespace drover::agent
