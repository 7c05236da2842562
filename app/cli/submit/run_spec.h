// SPDX-License-Identifier: Apache-2.0
// What `drover submit`, `sbatch` or `srun` was asked to run, and the job file that runs it.
#pragma once
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/result.h"
#include "cli/framework/command.h"
#include "proto/model/job.pb.h"
#include "proto/model/operator.pb.h"

namespace drover::cli {

inline constexpr const char* kRunTask = "main";
inline constexpr const char* kRunPort = "app";
// With this, srun starts its command on rank 0, and serves steps on the other ranks.
inline constexpr const char* kGangMemberOption = "--gang-member";

struct RunSpec {
    std::string name;
    std::string id;
    std::vector<std::string> command;
    std::map<std::string, std::string> env;
    std::map<std::string, std::string> node_env;  // with ${...}, for the client to replace
    std::map<std::string, std::string> private_env;
    std::map<std::string, std::string> meta;
    std::string login;  // the submitter's user name on this machine
    std::string image;
    bool session = false;               // the command gets this process's input
    bool session_through_exec = false;  // below feature level 5
    bool tty = false;
    bool slurm_defaults = false;
    bool on_host = false;            // with raw_exec, on this machine's dev agent
    bool for_older_servers = false;  // below feature level 4
    model::TaskInit init;

    int64_t gpus = 0;
    std::string gpu_model;  // words of the name, in lower case
    int64_t gpu_memory_mb = 0;
    bool whole_gpus = false;  // excludes partitions and integrated GPUs
    struct Device {
        std::string name;   // as in a `device` block
        std::string model;  // words of the name, in lower case
        int64_t count = 0;
        bool whole = false;  // excludes parts of a device
    };
    std::vector<Device> devices;  // besides the GPUs
    int64_t cores = 0;            // 0: a share of the node's unreserved cores
    int64_t memory_mb = 0;
    int64_t disk_mb = 0;        // 0: the namespace's default
    int64_t time_limit_ns = 0;  // 0: the namespace's default
    int64_t priority = 0;       // 0: the default

    std::string pool;
    std::string partition;  // if set, `pool` is its pool
    bool whole_nodes = false;
    struct Mount {
        std::string volume, path;
        bool read_only = false;
    };
    std::vector<Mount> mounts;  // of shared volumes, besides those at their own paths
    struct Constraint {
        std::string attribute, operand, value;
    };
    std::vector<Constraint> constraints;
    uint16_t forwarded_port = 0;  // on this machine

    int64_t nodes = 0;                                  // 0: not a gang
    std::string completion;                             // empty: by the defaults
    std::string required_topology, preferred_topology;  // node attributes, such as meta.rack
    std::string array_values;
    int64_t array_size = 0;
    int64_t array_limit = 0;
    int64_t retries = 0;
    bool requeue = false;
    bool hold = false;
    std::vector<model::JobDependency> dependencies;
    bool singleton = false;
    std::string start_after;
    std::string warning_signal;
    int64_t warning_before_ns = 0;

    // Set by choose_workspace().
    std::string work_dir;  // empty: the image's
    std::string output;
    struct Script {
        std::string path;  // relative to the task's local directory
        std::string text;
    };
    std::optional<Script> script;
};

std::vector<Flag> run_spec_flags();
// Reads the flags and the command.
Result<RunSpec> read_run_spec(const Invocation& in);

std::string new_run_id(std::string name);
std::string local_login_name();
std::string own_umask();
// Returns the memory of a run that requests none.
int64_t default_memory_mb(const model::Partition& limits, int64_t gpus, int64_t cpus);
// Selects a partition of the namespace, or else a pool. An empty name selects the default of either.
void choose_partition(const model::Namespace& ns, std::string name, RunSpec& spec);
// A later one replaces an earlier one for the same job and index, unless it accepts any end.
void add_dependency(model::JobDependency dependency, RunSpec& spec);
// These three return 0 or false for invalid text.
int64_t parse_size_mb(std::string_view text);
int64_t parse_time_limit(const std::string& text);
bool set_array_values(std::string_view text, RunSpec& spec);  // such as "1-9:2%4"
// Returns this process's environment, without what describes an enclosing Slurm job.
std::map<std::string, std::string> environment_to_copy();

int64_t effective_time_limit(const RunSpec& spec, const model::Namespace& ns);  // 0 without one
Result<std::string> run_job_file(const RunSpec& spec, const model::Namespace& ns);

}  // namespace drover::cli
