// SPDX-License-Identifier: Apache-2.0
// The values that a driver plugin and its host exchange: plain structs, complete when built, no generated classes.
// Field by field Nomad's driver protocol; units are in the names. Errors are drover::Error (base/result.h): its
// retry() bit is Nomad's "recoverable", which decides whether the restart policy may try a failed start again.
//
// Plain data: nothing here blocks, fails or has state of its own; several threads may read one value, not change it.
// Text is UTF-8; "" and 0 are "not given" unless a field says otherwise. What survives a crash is what the host stores:
// TaskHandle and DriverNetwork; everything else is given or asked again.
#pragma once
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "base/isolation.h"
#include "base/result.h"

namespace drover::sdk {

using StringMap = std::map<std::string, std::string>;

// --- the plugin -----------------------------------------------------------------------------------------------

enum class PluginType : int { Unknown = 0, Driver = 2, Device = 3 };

struct PluginInfo {
    PluginType type = PluginType::Unknown;
    std::string name;
    std::string version;                    // "0.1.0"
    std::vector<std::string> api_versions;  // "v0.1.0"
    friend bool operator==(const PluginInfo&, const PluginInfo&) = default;
};

struct CpuCore {
    enum class Grade : int { Performance = 0, Efficiency = 1 };
    uint32_t socket_id = 0;
    uint32_t node_id = 0;  // NUMA node
    uint32_t core_id = 0;
    Grade grade = Grade::Performance;
    bool disabled = false;
    uint64_t base_mhz = 0;
    uint64_t max_mhz = 0;
    uint64_t guess_mhz = 0;
    friend bool operator==(const CpuCore&, const CpuCore&) = default;
};

struct Topology {
    std::vector<uint32_t> numa_node_ids;
    uint32_t distance_dimension = 0;  // how many NUMA nodes `distances` is about
    std::vector<uint32_t> distances;  // row-major, dimension squared (checked when read from the wire)
    std::vector<CpuCore> cores;
    uint64_t override_total_mhz = 0;
    uint64_t override_withheld_mhz = 0;
    friend bool operator==(const Topology&, const Topology&) = default;
};

// What the agent tells a plugin about itself. Absent in the validation launches of a Nomad agent.
struct AgentConfig {
    uint32_t port_min = 0;  // ports that plugins may listen on, both inclusive
    uint32_t port_max = 0;
    std::optional<Topology> topology;
    friend bool operator==(const AgentConfig&, const AgentConfig&) = default;
};

enum class FsIsolation : int { None = 0, Chroot = 1, Image = 2, Unveil = 3 };
enum class NetworkMode : int { Host = 0, Group = 1, Task = 2, None = 3 };

struct Capabilities {
    bool send_signals = false;  // else drover refuses signals without asking
    bool exec = false;          // the same for commands
    FsIsolation fs_isolation = FsIsolation::None;
    std::vector<NetworkMode> network_modes;  // Group: tasks can join a namespace
    bool must_create_network = false;        // the namespace is made by create_network()
    bool accepts_mounts = true;              // volumes and mounts of devices
    bool disable_log_collection = false;     // output paths are /dev/null: it goes to a place of the driver's own
    bool dynamic_workload_users = false;     // a task without a user gets one made for it
    // Else drover prepares what drivers of Nomad's own SDK find there beyond the protocol: a cgroup for each task
    // (cpuset_cgroup), and the FIFOs of its output among the allocation's logs.
    bool self_contained = true;
    // The top-level task config keys that Driver::prefetch_task() reads, including all required keys.
    // Empty if the driver does not prefetch.
    std::vector<std::string> prefetch_keys = {};
    // The strictest level that start_task() enforces when TaskConfig::isolation asks for it. The driver gets
    // no task of a stricter namespace. See docs/reference/plugin-protocol.md for what each level demands.
    Isolation isolation = Isolation::Privileged;
    // With FsIsolation::Image: a task's user is an account of the host, and the default is 65534.
    bool host_users = false;
    friend bool operator==(const Capabilities&, const Capabilities&) = default;
};

// A typed value with a unit, such as 4 GiB.
struct Attribute {
    std::variant<std::monostate, bool, int64_t, double, std::string> value;
    std::string unit;
    // As node attributes show it: "4GiB", "true", "1".
    std::string text() const;
    friend bool operator==(const Attribute&, const Attribute&) = default;
};

enum class Health : int { Undetected = 0, Unhealthy = 1, Healthy = 2 };

struct Fingerprint {
    std::map<std::string, Attribute> attributes;  // "driver.<name>.version" and so on
    Health health = Health::Undetected;  // Undetected: this machine cannot; Unhealthy: it could, and cannot now
    std::string description;             // shown to users: why it is not healthy
    std::string error;  // not empty: the fingerprint itself failed
    friend bool operator==(const Fingerprint&, const Fingerprint&) = default;
};

// --- a task's config ------------------------------------------------------------------------------------------

struct NetworkPort {
    std::string label;
    int32_t value = 0;
    friend bool operator==(const NetworkPort&, const NetworkPort&) = default;
};
struct NetworkResource {
    std::string device;
    std::string cidr;
    std::string ip;
    int32_t mbits = 0;  // megabits per second
    std::vector<NetworkPort> reserved_ports;
    std::vector<NetworkPort> dynamic_ports;
    friend bool operator==(const NetworkResource&, const NetworkResource&) = default;
};
struct PortMapping {
    std::string label;
    int32_t host_port = 0;
    int32_t to = 0;  // 0: the same as host_port
    std::string host_ip;
    friend bool operator==(const PortMapping&, const PortMapping&) = default;
};
struct LinuxResources {
    int64_t cpu_period_us = 0;
    int64_t cpu_quota_us = 0;
    int64_t cpu_shares = 0;  // the same number as Resources::cpu_mhz
    int64_t memory_limit_bytes = 0;  // the hard limit: the larger of memory_mb and memory_max_mb
    int64_t oom_score_adj = 0;       // for a task that may exceed its reservation; the job's own score wins
    std::string cpuset_cpus;  // reserved cores: "0,2"
    double compute_fraction = 0;  // cpu_mhz / what the node has to give
    std::string cpuset_cgroup;    // absolute path of the task's group, when the host made one
    // Only drover says these two.
    std::string cpuset_mems = {};  // the NUMA node that the task's memory is to come from; empty: any
    std::string shared_cpus =
        {};  // for a task without reserved cores: those that nobody has reserved; empty: all
    friend bool operator==(const LinuxResources&, const LinuxResources&) = default;
};
struct Resources {
    int64_t cpu_mhz = 0;
    int64_t memory_mb = 0;      // MiB
    int64_t memory_max_mb = 0;  // MiB; 0: memory_mb is the limit, -1: there is none
    std::vector<NetworkResource> networks;
    LinuxResources linux_resources;
    std::vector<PortMapping> ports;
    friend bool operator==(const Resources&, const Resources&) = default;
};

struct Mount {
    std::string task_path;
    std::string host_path;
    bool read_only = false;
    std::string propagation_mode;  // "" "private" "host-to-task" "bidirectional"
    std::string selinux_label;
    std::string request_name;
    // Set if the agent created the volume, but does not know the image's user. See grant_volume_access().
    bool grant_access = false;
    friend bool operator==(const Mount&, const Mount&) = default;
};
struct DeviceNode {
    std::string task_path;
    std::string host_path;
    std::string cgroup_permissions;  // of "rwm"
    friend bool operator==(const DeviceNode&, const DeviceNode&) = default;
};

struct HostsConfig {
    std::string hostname;
    std::string address;
    friend bool operator==(const HostsConfig&, const HostsConfig&) = default;
};
struct NetworkIsolation {
    NetworkMode mode = NetworkMode::Host;
    std::string path;  // of the network namespace
    StringMap labels;
    std::optional<HostsConfig> hosts;
    friend bool operator==(const NetworkIsolation&, const NetworkIsolation&) = default;
};
struct DnsConfig {
    std::vector<std::string> servers;
    std::vector<std::string> searches;
    std::vector<std::string> options;
    friend bool operator==(const DnsConfig&, const DnsConfig&) = default;
};

// A user, as the node's user database (NSS) describes it. Names and home are empty for unknown IDs.
struct UserAccount {
    struct Group {
        uint32_t gid = 0;
        std::string name;
        friend bool operator==(const Group&, const Group&) = default;
    };
    uint32_t uid = 0;
    uint32_t gid = 0;
    std::string name = {};
    std::string home = {};
    std::vector<Group> groups = {};  // includes the primary group if the user has a name
    bool mapped = false;             // an operator assigned this user, so its IDs may be below 1000
    friend bool operator==(const UserAccount&, const UserAccount&) = default;
};

struct TaskConfig {
    std::string id;  // "<alloc id>/<task>/<8 hex>", new for each start
    std::string name;
    std::string alloc_id;
    std::string job_id;
    std::string job_name;
    std::string parent_job_id;
    std::string task_group_name;
    std::string namespace_name;
    std::string node_id;
    std::string node_name;
    std::string msgpack_driver_config;  // the task's config block: Schema<T>::decode() reads it
    StringMap env;         // the whole environment, device_env included
    StringMap device_env;  // what of it comes from device plugins
    Resources resources;
    std::vector<Mount> mounts;
    std::vector<DeviceNode> devices;
    std::string user;         // a name or number; "": the driver's default
    std::string alloc_dir;    // absolute, on this machine
    std::string stdout_path;  // a FIFO: open it for writing only; the host keeps it over a crash of anyone
    std::string stderr_path;
    std::optional<NetworkIsolation> network_isolation;  // absent: the host's network
    std::optional<DnsConfig> dns;
    std::vector<std::string> cdi_devices = {};  // from device plugins, never from the job; empty under Nomad
    Isolation isolation =
        Isolation::Privileged;  // of the task's namespace; never above the driver's capability
    // At Isolation::Restricted, an existing directory of root's for everything else that the task can write,
    // such as writable layers. It counts against the disk size, and the allocation's tasks share it.
    std::string scratch_dir = {};
    // The record for `user`. Absent for the default user, for an image's own users, and under Nomad.
    std::optional<UserAccount> account = {};
    // The operator lets the task create user namespaces, and mount in them. Never at Isolation::Restricted.
    bool user_namespaces = false;

    std::string task_dir() const { return alloc_dir + "/" + name; }          // holds local, secrets, private, tmp
    std::string shared_alloc_dir() const { return alloc_dir + "/alloc"; }    // holds data, logs, tmp
    friend bool operator==(const TaskConfig&, const TaskConfig&) = default;
};

// --- a task's life --------------------------------------------------------------------------------------------

enum class TaskState : int { Unknown = 0, Running = 1, Exited = 2 };

// What the host stores and gives back to recover_task. After a restart of a Nomad agent `config` comes without
// msgpack_driver_config: all that recovery needs is in driver_state, or is found by the task's id.
struct TaskHandle {
    int32_t version = 0;  // the driver's own numbering; 0 is reserved
    TaskConfig config;
    TaskState state = TaskState::Unknown;
    std::string driver_state;
    friend bool operator==(const TaskHandle&, const TaskHandle&) = default;
};

// An address or port map that replaces the host's for this task (Nomad: NetworkOverride).
struct DriverNetwork {
    std::map<std::string, int32_t> port_map;  // label -> port
    std::string address;                      // an IP address
    bool auto_advertise = false;              // services with address_mode = "auto" use it
    friend bool operator==(const DriverNetwork&, const DriverNetwork&) = default;
};

struct StartedTask {
    TaskHandle handle;
    std::optional<DriverNetwork> network;
    friend bool operator==(const StartedTask&, const StartedTask&) = default;
};

struct ExitResult {
    int32_t exit_code = 0;    // of an end by a signal 128 + signal, as shells have it
    int32_t signal = 0;       // its number; 0: it ended by itself
    bool oom_killed = false;  // the kernel's OOM killer took some of it
    std::string error;  // not empty: how the task ended is not known, and why
    // How many of its processes the OOM killer has ended. inspect_task() also reports it for a running task.
    uint64_t oom_kills = 0;
    bool node_out_of_memory = false;  // these kills were not caused by the task's own limit
    bool successful() const { return exit_code == 0 && signal == 0 && error.empty(); }
    friend bool operator==(const ExitResult&, const ExitResult&) = default;
};

struct TaskStorage {
    uint64_t bytes = 0;
    uint64_t inodes = 0;
};

struct TaskStatus {
    std::string id;
    std::string name;
    TaskState state = TaskState::Unknown;
    int64_t started_unix_ns = 0;    // 0: not yet
    int64_t completed_unix_ns = 0;  // 0: not yet
    ExitResult exit;                // without `error`: the protocol has no place for it here
    StringMap attributes;
    std::optional<DriverNetwork> network;
    friend bool operator==(const TaskStatus&, const TaskStatus&) = default;
};

// What is absent was not measured. Percentages: 100 is one core, since the sample before; throttled_*: of the task's
// whole life.
struct CpuUsage {
    std::optional<double> system_percent;
    std::optional<double> user_percent;
    std::optional<double> total_mhz;
    std::optional<uint64_t> throttled_periods;
    std::optional<uint64_t> throttled_ns;
    std::optional<double> percent;
    friend bool operator==(const CpuUsage&, const CpuUsage&) = default;
};
struct MemoryUsage {
    std::optional<uint64_t> rss_bytes;
    std::optional<uint64_t> cache_bytes;
    std::optional<uint64_t> max_usage_bytes;
    std::optional<uint64_t> kernel_bytes;
    std::optional<uint64_t> kernel_max_bytes;
    std::optional<uint64_t> usage_bytes;
    std::optional<uint64_t> swap_bytes;
    friend bool operator==(const MemoryUsage&, const MemoryUsage&) = default;
};
// Share of the last ten seconds in which processes of the task waited for a resource, in percent: `some`, at least one
// of them, `full`, all of them. Linux measures it for groups of cgroup v2 (its PSI). Hosts other than drover skip it.
struct Pressure {
    double some_percent = 0;
    double full_percent = 0;
    friend bool operator==(const Pressure&, const Pressure&) = default;
};
struct PressureUsage {
    std::optional<Pressure> cpu;
    std::optional<Pressure> memory;
    std::optional<Pressure> io;
    friend bool operator==(const PressureUsage&, const PressureUsage&) = default;
};
struct ResourceUsage {
    CpuUsage cpu;
    MemoryUsage memory;
    PressureUsage pressure = {};
    friend bool operator==(const ResourceUsage&, const ResourceUsage&) = default;
};
struct TaskStats {
    std::string id;
    int64_t timestamp_unix_ns = 0;
    ResourceUsage total;
    std::map<std::string, ResourceUsage> by_pid;  // key: the pid in decimal
    friend bool operator==(const TaskStats&, const TaskStats&) = default;
};

// Something the driver wants the user to see among the task's events, such as a download's progress.
struct TaskEvent {
    std::string task_id;
    std::string alloc_id;           // with task_name: where hosts show it
    std::string task_name;
    int64_t timestamp_unix_ns = 0;  // 0: filled in by the SDK
    std::string message;
    StringMap annotations;
    friend bool operator==(const TaskEvent&, const TaskEvent&) = default;
};

struct ExecOutput {
    std::string stdout_bytes;
    std::string stderr_bytes;
    ExitResult exit;
    friend bool operator==(const ExecOutput&, const ExecOutput&) = default;
};

struct CreatedNetwork {
    NetworkIsolation network;
    bool created = false;  // false: it was there already
    friend bool operator==(const CreatedNetwork&, const CreatedNetwork&) = default;
};

// A failure that a later start of the same task may not have (an image that could not be fetched, ...).
inline Error recoverable_error(std::string message) {
    return Error(Code::FailedPrecondition, std::move(message), Retry::Yes);
}

}  // namespace drover::sdk
