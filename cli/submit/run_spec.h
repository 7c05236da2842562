// SPDX-License-Identifier: Apache-2.0
// What `drover submit` was asked to run, and the job file that runs it.
#pragma once
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/result.h"
#include "cli/framework/command.h"
#include "proto/model/operator.pb.h"

namespace drover::cli {

inline constexpr const char* kRunTask = "main";

struct RunSpec {
    std::string name;
    std::string id;
    std::vector<std::string> command;
    std::map<std::string, std::string> env;
    std::string login;  // the submitter's user name on this machine
    std::string image;
    bool tty = false;

    int64_t gpus = 0;
    std::string gpu_model;  // words of the name, in lower case
    int64_t gpu_memory_mb = 0;
    bool whole_gpus = false;  // excludes partitions and integrated GPUs
    int64_t cores = 0;        // 0: a share of the node's unreserved cores
    int64_t memory_mb = 0;
    int64_t time_limit_ns = 0;  // 0: the namespace's default
    int64_t priority = 0;       // 0: the default

    int64_t nodes = 0;  // 0: not a gang
    int64_t array_size = 0;
    int64_t array_limit = 0;
    int64_t retries = 0;
    bool requeue = false;
    std::map<std::string, std::string> dependencies;  // a job's ID, and the outcome to wait for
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
// Reads the flags and the command. The ID ends in `unique`.
Result<RunSpec> read_run_spec(const Invocation& in, std::string_view unique);

Result<std::string> run_job_file(const RunSpec& spec, const model::Namespace& ns);

}  // namespace drover::cli
