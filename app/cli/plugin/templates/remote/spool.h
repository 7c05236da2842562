// SPDX-License-Identifier: Apache-2.0
// A small job system, to be replaced with a client of yours. Each job has a directory and a supervisor
// process, and runs independently of the plugin. While the file "offline" exists in the spool directory,
// every call returns Unavailable.
#pragma once
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "drover/directory.h"

struct SpoolJob {
    std::vector<std::string> argv, env;
    std::string work_dir, stdout_path, stderr_path;
};

class Spool {
 public:
    explicit Spool(std::string dir) : dir_(std::move(dir)) {}

    drover::Status ping() const;
    drover::Status submit(const std::string& name, const SpoolJob& job) const;
    // Returns the job's waitpid() status, nothing while it runs, or NotFound.
    drover::Result<std::optional<int>> status(const std::string& name) const;
    // These two succeed for a job that has ended or does not exist.
    drover::Status signal(const std::string& name, int number) const;
    drover::Status remove(const std::string& name) const;

    // Runs a job's supervisor, if the arguments ask for that, and returns its exit code.
    static std::optional<int> run_supervisor(int argc, char** argv);

 private:
    drover::Result<drover::Directory> connect() const;
    drover::Result<drover::UniqueFd> open_control(const std::string& name) const;

    std::string dir_;
};
