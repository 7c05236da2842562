// SPDX-License-Identifier: Apache-2.0
#pragma once
#include <string>
#include <vector>

namespace drover::model {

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
