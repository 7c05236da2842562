// SPDX-License-Identifier: Apache-2.0
// What a namespace's isolation level demands of jobs and nodes. Shared by admission, the scheduler and
// clients. Pure.
#pragma once
#include <string>
#include <string_view>
#include <vector>

#include "base/isolation.h"
#include "model/fwd.h"

namespace drover::model {

class Namespace;

// Node attributes. The agent sets them, so an older agent enforces nothing even with newer plugins.
inline constexpr const char* kNodeIsolation =
    "drover.isolation";  // the strictest level that the agent enforces
inline constexpr const char* kDiskPressure =
    "storage.nearly_full";  // present while the node takes no new work
std::string isolation_attribute(std::string_view driver);

// Returns the strictest level that the node's agent enforces, or that its driver does.
Isolation enforced_isolation(const Node& node);
Isolation enforced_isolation(const Node& node, std::string_view driver);

// Lists what the level refuses in one of the job's groups. Values with variables are left to the driver.
// `mapped_users` were assigned by an operator, and may have system IDs.
std::vector<std::string> isolation_violations(const Job& job, const TaskGroup& group, Isolation level,
                                              const std::vector<std::string>& mapped_users);
// Returns the users of the group's tasks that the namespace's `runs` block lists, except for root.
std::vector<std::string> mapped_users(const Namespace& ns, const TaskGroup& group);

}  // namespace drover::model
