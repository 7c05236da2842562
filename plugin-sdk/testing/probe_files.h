// SPDX-License-Identifier: Apache-2.0
// ProbeFiles: the suite's end of probe/protocol.h. Puts the probe and its plans into a task's local
// directory, which tasks of every driver have. A role names one process of the probe. Private to the suite.
#pragma once
#include "plugin-sdk/testing/probe_report.h"

namespace drover::sdk::testing {

struct ProbeStep {
    std::string_view name;
    std::string argument;  // for a step that creates a file, its directory with a final slash
};
using ProbePlan = std::vector<ProbeStep>;

class ProbeFiles {
 public:
    ProbeFiles(const TaskConfig& task, ProbePlan plan);
    ~ProbeFiles();  // removes the program, which a runtime might otherwise copy for each later task
    ProbeFiles(const ProbeFiles&) = delete;
    ProbeFiles& operator=(const ProbeFiles&) = delete;

    const std::string& host_path() const { return host_path_; }
    const std::string& task_path() const { return task_path_; }

    // Writes the role's plan, and the program if it is missing.
    Status prepare(const std::string& role) const;
    // Returns the name that the process takes once it has followed its plan.
    std::string process_name(const std::string& role) const;
    // Returns the paths of the files that the role tries to create.
    std::vector<std::string> created_files(const std::string& role) const;
    // Returns an empty string if the task cannot write to the directory, or has only a copy of it.
    std::string report_text(const std::string& role) const;
    void release(const std::string& role) const;

 private:
    std::string role_file(const std::string& role, std::string_view suffix) const;
    std::string argument_for(const ProbeStep& step, const std::string& role) const;

    ProbePlan plan_;
    std::string token_, host_path_, task_path_;
};

// Writes a file whose mode does not depend on the umask.
Status write_file_with_mode(const std::string& path, std::string_view bytes, mode_t mode);

}  // namespace drover::sdk::testing
