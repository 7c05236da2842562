// SPDX-License-Identifier: Apache-2.0
// Rows of the verb table: deployments, and the counts of jobs.
#include "cli/framework/verb_flags.h"
#include "cli/verbs.h"

namespace drover::cli {

void add_deployment_verbs(std::vector<Command>& all) {
    constexpr std::string_view kDeploymentArg = "This command takes one argument: <deployment id>";
    const Flag only{"group", FlagKind::List, "Promote only this group. May be given several times."};
    all.push_back({.name = "deployment list",
                   .synopsis = "Lists deployments",
                   .usage = "[options]",
                   .flags = {kVerbose, kJson, kTemplate, kFilter},
                   .run = deployment_list});
    all.push_back({.name = "deployment status",
                   .synopsis = "Shows a deployment",
                   .usage = "[options] <deployment id>",
                   .flags = {kVerbose,
                             kJson,
                             kTemplate,
                             kUi,
                             {"monitor", kBool, "Follow it until it is done."},
                             {"wait", kDuration, "Accepted for compatibility."},
                             {"filter", kText, "See deployment list."}},
                   .args_max = 1,
                   .args_error = kDeploymentArg,
                   .run = deployment_status});
    const auto of_one = [&](Command command) {
        command.usage = "[options] <deployment id>";
        command.args_min = command.args_max = 1;
        command.args_error = kDeploymentArg;
        all.push_back(std::move(command));
    };
    of_one({.name = "deployment promote",
            .synopsis = "Lets the canaries of a deployment take the places of old allocations",
            .description =
                "Lets the canaries take the places of old allocations, and the update go on with the others. "
                "All canaries have to be healthy.",
            .flags = {only, kDetach, kVerbose},
            .run = deployment_promote});
    of_one({.name = "deployment pause",
            .synopsis = "Holds a deployment: it updates nothing more",
            .flags = {kVerbose},
            .run = deployment_pause});
    of_one({.name = "deployment resume",
            .synopsis = "Lets a paused deployment go on",
            .flags = {kDetach, kVerbose},
            .run = deployment_resume});
    of_one({.name = "deployment fail",
            .synopsis = "Gives a deployment up",
            .description = "Gives a deployment up: its canaries stop, and nothing more is updated. With "
                           "auto_revert the job "
                           "goes back to its last stable version.",
            .flags = {kDetach, kVerbose},
            .run = deployment_fail});
    of_one({.name = "deployment unblock",
            .synopsis = "Ends a deployment that only waits for other regions",
            .flags = {kDetach, kVerbose},
            .run = deployment_unblock});
    all.push_back(
        {.name = "job scale",
         .synopsis = "Changes the count of a job's group",
         .usage = "[options] <job> [<group>] <count>",
         .description = "Changes the count of a group, within the bounds of its scaling block. The group's "
                        "name is not needed when the job has only one.",
         .flags = {{"check-index", kInt, "Only when the job's modify index is this one."}, kDetach, kVerbose},
         .args_min = 2,
         .args_max = 3,
         .args_error = "This command requires at least two arguments: <job> [<group>] <count>",
         .run = job_scale});
    all.push_back({.name = "job scaling-events",
                   .synopsis = "Lists the last changes of a job's counts",
                   .usage = "[options] <job>",
                   .flags = {kVerbose},
                   .args_min = 1,
                   .args_max = 1,
                   .args_error = "This command takes one argument: <job>",
                   .run = job_scaling_events});
    all.push_back({.name = "job promote",
                   .synopsis = "Promotes the canaries of a job's latest deployment",
                   .usage = "[options] <job id>",
                   .description = "As deployment promote, of the job's latest deployment.",
                   .flags = {only, kDetach, kVerbose},
                   .args_min = 1,
                   .args_max = 1,
                   .args_error = "This command takes one argument: <job id>",
                   .run = job_promote});
}

}  // namespace drover::cli
