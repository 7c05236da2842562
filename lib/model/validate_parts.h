// SPDX-License-Identifier: Apache-2.0
// The checks of validate.h, by block. Only for lib/model.
#pragma once
#include <algorithm>
#include <initializer_list>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "model/errors.h"
#include "model/fwd.h"

namespace drover::model {

class Affinity;
class Service;
class Spread;

inline bool one_of(std::string_view text, std::initializer_list<std::string_view> known) {
    return std::find(known.begin(), known.end(), text) != known.end();
}

enum class Level { Job, Group, Task, Device };
Findings check_constraint(const Constraint& constraint, Level level);
Findings check_affinity(const Affinity& affinity, Level level);
Findings check_spread(const Spread& spread);

Findings check_gangs(const Job& job);
Findings check_group(const Job& job, const TaskGroup& group);
// Services with ports that the group does not have.
void warn_ports(const TaskGroup& group, std::vector<std::string>& warnings);
Findings check_networks(const TaskGroup& group);
// Of the group and of its tasks.
Findings check_services(const TaskGroup& group);
Findings check_connect(const TaskGroup& group);
// Those that a service may name: the group's, and of a task's services its own.
std::set<std::string> port_labels(const TaskGroup& group, const Task* task);
Findings check_task(const Job& job, const TaskGroup& group, const Task& task);
Findings check_microvm_task(const TaskGroup& group, const Task& task);
Findings check_resources(const Resources& resources);

}  // namespace drover::model
