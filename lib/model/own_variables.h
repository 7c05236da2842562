// SPDX-License-Identifier: Apache-2.0
#pragma once
#include <string>
#include <vector>

#include "proto/model/job.pb.h"

namespace drover::model {

// Returns the ID of the registered job that launched `job`, or an empty string if none did. For a periodic
// run of a dispatched job, this is the grandparent. Workload identities, attached ACL policies and variables
// use this ID.
inline std::string root_parent_id(const Job& job) {
    const auto& parent = job.parent_id();
    if (!job.dispatched() || !job.id().starts_with(parent + "/periodic-")) return parent;
    return parent.substr(0, parent.rfind("/dispatch-"));
}

// Returns the variable paths that a task may read without an ACL policy, in its job's namespace. Children of
// a periodic or parameterized job use their parent's paths.
inline std::vector<std::string> own_variables(const std::string& job_id, const std::string& parent_id,
                                              const std::string& group, const std::string& task) {
    std::vector<std::string> paths = {"nomad/jobs"};
    for (const auto& part : {parent_id.empty() ? job_id : parent_id, group, task})
        paths.push_back(paths.back() + "/" + part);
    return paths;
}

}  // namespace drover::model
