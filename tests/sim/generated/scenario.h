// SPDX-License-Identifier: Apache-2.0
// A scenario is text with one step per line: a verb, and settings of the form `name=value` or `name`. Every
// setting has a default, and a step that does not apply is skipped, so any part can be deleted.
#pragma once
#include <functional>
#include <map>
#include <string>
#include <vector>

namespace drover::server::sim::generated {

struct Step {
    std::string verb;
    std::map<std::string, std::string> settings = {};

    bool has(const std::string& name) const { return settings.contains(name); }
    std::string text(const std::string& name, const std::string& otherwise = "") const;
    int64_t number(const std::string& name, int64_t otherwise = 0) const;
};
using Scenario = std::vector<Step>;  // the first step describes the cluster

// Returns the team of a job, whose ID then has the form TEAM_NAME, or `default`.
std::string namespace_of(std::string_view job_id);

Scenario parse_scenario(std::string_view text);
std::string format_step(const Step& step);
std::string format_scenario(const Scenario& scenario);

// Returns random jobs, operations and faults. Each seed uses its own subset of the features.
Scenario generate_scenario(uint64_t seed);
// Deletes steps and settings for as long as the scenario still fails.
Scenario shrink(Scenario scenario, const std::function<bool(const Scenario&)>& fails);
// Returns the job file for a `run` step. The tasks' environment tells the simulated driver how they behave.
std::string job_file(const Step& step);

}  // namespace drover::server::sim::generated
