// SPDX-License-Identifier: Apache-2.0
// What an operator must know before moving a cluster. No finding contains a secret.
#pragma once
#include <map>
#include <set>
#include <string>

namespace drover::migrate {

struct Report {
    std::map<std::string, size_t> moved;  // the number of objects of each kind
    std::set<std::string> losses;         // data that drover cannot keep
    std::set<std::string> restarts;       // tasks that cannot keep running
    std::set<std::string> risks;          // settings and time limits that can break the move
    std::set<std::string> notes;

    bool safe() const { return losses.empty() && restarts.empty() && risks.empty(); }
};

}  // namespace drover::migrate
