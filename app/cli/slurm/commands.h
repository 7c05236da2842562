// SPDX-License-Identifier: Apache-2.0
// Slurm's commands, as front ends to runs. Each returns its exit code.
#pragma once
#include "api/client/client.h"
#include "cli/framework/command.h"
#include "cli/slurm/options.h"

namespace drover::cli::slurm {

struct Call {
    std::string command;
    Options options;
    std::vector<std::string> args;
    Streams& io;

    void warn(std::string_view text) const;
    void report(const Error& error) const;
    // Prints the warnings about ignored options, and fails for refused ones.
    Status review(bool is_step = false) const;
};

// An empty name selects the user's default namespace.
Result<api::Client> connect_to(const std::string& ns);
// A namespace's name has dashes in place of an account's underscores and dots.
std::string namespace_of_account(const std::string& account);

Result<int> sbatch(Call& call);
Result<int> srun(Call& call);
Result<int> salloc(Call& call);
Result<int> squeue(Call& call);
Result<int> sacct(Call& call);
Result<int> scancel(Call& call);
Result<int> scontrol(Call& call);
Result<int> sinfo(Call& call);
Result<int> sacctmgr(Call& call);

// For `scontrol show`. Without names, they show all.
Status show_nodes(const Call& call, const std::vector<std::string>& names);
Status show_partitions(const Call& call, const std::vector<std::string>& names);

// For `scontrol update`.
Result<int> update_job(const std::vector<std::string>& words, const Call& call);

bool is_command(std::string_view name);

}  // namespace drover::cli::slurm
