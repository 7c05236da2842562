// SPDX-License-Identifier: Apache-2.0
// An OCI bundle: the config.json and the root directory that runc or crun starts a container from. The root is made of
// this machine's directories or of those of an unpacked image, as read-only bind mounts or, where the task may write,
// each as the lower layer of an overlay: nothing is copied, and a crash leaves no mount behind, since they are the
// container's own. config_json() is pure; make_root() and make_layers() make directories.
#pragma once
#include <sys/types.h>

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/directory.h"
#include "base/result.h"
#include "cdi/spec.h"
#include "cgroup/cgroup.h"

namespace drover::drivers::oci {

struct BindMount {
    std::string source;                // on this machine
    std::string destination;           // in the container
    std::vector<std::string> options;  // beside rbind: "ro", "nosuid", "rprivate", ...
    std::string type = {};             // if set, a new file system of this type is mounted instead
    // The task must be able to run these files even if the agent's directories are mounted noexec.
    bool holds_programs = false;
    std::vector<std::string> source_options = {};  // set by write_config(); not applied to submounts
    bool is_file = false;                          // likewise
    friend bool operator==(const BindMount&, const BindMount&) = default;
};

// How many directories lead to `path`, however it is written. A mount hides what was mounted below its place
// before, so those of less depth come first.
size_t path_depth(const std::string& path);

// A directory of this machine that the task may write to, without writing to it.
struct Overlay {
    std::string lower;        // on this machine, never changed
    std::string layer;        // has upper/ and work/, which are this overlay's alone
    std::string destination;  // in the container
    bool noexec = false;
    friend bool operator==(const Overlay&, const Overlay&) = default;
};

struct Device {
    std::string path;  // in the container
    char type = 'c';   // c, b, p
    int64_t major = 0;
    int64_t minor = 0;
    uint32_t mode = 0;  // permission bits
    uid_t uid = 0;
    gid_t gid = 0;
    std::string access;  // of "rwm"
    bool is_mounted = false;  // one of the mounts provides the node, instead of the runtime
    friend bool operator==(const Device&, const Device&) = default;
};

struct Rlimit {
    std::string type;  // "RLIMIT_NOFILE"
    uint64_t soft = 0;
    uint64_t hard = 0;
    friend bool operator==(const Rlimit&, const Rlimit&) = default;
};

// The container's ids 0..count-1 are the machine's first..first+count-1, users and groups alike.
struct IdMap {
    uint32_t first = 0;
    uint32_t count = 0;
    std::set<uint32_t> own_uids = {}, own_gids = {};  // exceptions, which map to themselves

    struct Range {
        uint32_t inside, outside, count;
    };
    std::vector<Range> ranges(const std::set<uint32_t>& own) const;  // for one of the two sets
    friend bool operator==(const IdMap&, const IdMap&) = default;
};

struct Bundle {
    // The root directory's path. With an id_map the runtime walks there as nobody of this machine.
    std::string root;
    std::vector<std::string> args;
    std::vector<std::string> env;
    std::string work_dir = "/";
    uid_t uid = 0;
    gid_t gid = 0;
    std::vector<gid_t> groups;
    std::vector<std::string> capabilities;       // "CAP_CHOWN", ...: the bounding set
    std::vector<std::string> held_capabilities;  // those that the process starts with
    bool ambient_capabilities = true;            // the held ones are also inheritable and ambient
    bool privileged = false;                     // any device may be opened, and /proc and /sys are writable
    // The path of a network namespace, or "" for a new one. By default the container stays in the runtime's,
    // as it must with an id_map: from a user namespace, `runc exec` could join no other.
    std::optional<std::string> network;
    std::map<std::string, std::string> sysctls;
    bool private_cgroups = false;  // a cgroup namespace
    bool private_pid = true;
    bool private_ipc = true;
    int64_t shm_bytes = 64 << 20;  // the size of a private /dev/shm
    std::string hostname;  // not empty: a uts namespace with it
    bool writable_root = false;      // the directory `root` itself
    std::vector<Overlay> overlays;   // below the mounts
    std::vector<BindMount> mounts;
    // In the container. The runtime applies both after the mounts, and skips missing paths.
    std::vector<std::string> masked_paths, readonly_paths;
    std::vector<Device> devices;
    std::vector<cdi::Hook> hooks;
    std::vector<Rlimit> rlimits;
    bool no_new_privileges = false;
    std::string seccomp;          // OCI's linux.seccomp as JSON text; empty: unconfined
    std::string apparmor_profile;  // must be loaded; empty: none
    std::optional<IdMap> id_map;  // a user namespace; needs private_pid and private_ipc
    std::string cgroup;           // "drover/x/container"; empty: the runtime's default
    // The task's memory, CPU and process limits, for the container's own cgroup, which programs can read.
    cgroup::Limits visible_limits;
    // "rslave" lets volumes receive the host's later mounts; "rshared" also lets them send their own.
    std::string root_propagation = "rslave";
};

// The text of config.json.
std::string config_json(const Bundle& bundle);

// What a task's root is made of: mounts, and symlinks made again (as /bin is where /usr is merged).
struct HostView {
    struct Entry {
        std::string source;       // on this machine
        std::string destination;  // for the task
        bool is_directory = true;
        bool writable = false;  // changes go to `source`
        friend bool operator==(const Entry&, const Entry&) = default;
    };
    struct Symlink {
        std::string source;       // on this machine
        std::string destination;  // for the task
        std::string target;
        friend bool operator==(const Symlink&, const Symlink&) = default;
    };
    std::vector<Entry> entries;
    std::vector<Symlink> symlinks;
    // The directory of the allocation that supplies entries, if any: the task directory, or an image_dir in
    // it. Tasks can replace anything below it.
    std::string task_writable_dir = {};

    bool is_task_writable(const std::string& source) const {
        return !task_writable_dir.empty() && source.starts_with(task_writable_dir + "/");
    }
};
// Those of `wanted` (this machine's path -> the task's) that exist. A symlink stays one where the task has its target
// at the same place; else it is what it leads to.
HostView host_view(const std::map<std::string, std::string>& wanted);
const std::map<std::string, std::string>& default_host_paths();
// Returns true for the top-level directories that the driver provides, such as "proc" and "local".
bool is_standard_directory(std::string_view name);
// What an unpacked image has at its top, but for what each task gets anew (/proc, /dev, /tmp, ...).
// `dir` must contain no links.
Result<HostView> image_view(const std::string& dir);

// Creates an empty directory or file at the absolute `path` of a root, unless something has that name.
Status make_mount_point(const Directory& root, const std::string& path, bool is_directory);
// Makes the root with a place for each mount and the symlinks; again is fine.
Status make_root(const std::string& root, const HostView& view, const std::vector<std::string>& mount_points);
// Makes the overlays' upper (owner and mode as the lower's) and work directories.
Status make_layers(const std::vector<Overlay>& overlays);

}  // namespace drover::drivers::oci
