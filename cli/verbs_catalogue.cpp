// SPDX-License-Identifier: Apache-2.0
// The part of the verb table about what jobs find by name: services.
#include "cli/framework/verb_flags.h"
#include "cli/verbs.h"

namespace drover::cli {

void add_catalogue_verbs(std::vector<Command>& all) {
    all.push_back({.name = "service list",
                   .synopsis = "Lists the names of the registered services",
                   .usage = "[options]",
                   .flags = {{"name", kText, "Only those whose name begins so."}, kJson, kTemplate},
                   .run = service_list});
    all.push_back({.name = "service info",
                   .synopsis = "Shows where the instances of a service are",
                   .usage = "[options] <service_name>",
                   .description =
                       "The name may be shortened as long as it names one service. With -verbose also "
                       "the status of each instance, and what its checks say.",
                   .flags = {kVerbose, kFilter, kPerPage, kPageToken, kJson, kTemplate},
                   .args_min = 1,
                   .args_max = 1,
                   .args_error = "This command takes one argument: <service_name>",
                   .run = service_info});
    all.push_back({.name = "service delete",
                   .synopsis = "Removes the registration of one instance",
                   .usage = "<service_name> <service_id>",
                   .description =
                       "For what a node has left behind: servers remove the services of allocations "
                       "that end, and of nodes that are lost, by themselves.",
                   .args_min = 2,
                   .args_max = 2,
                   .args_error = "This command takes two arguments: <service_name> and <service_id>",
                   .run = service_delete});
}

}  // namespace drover::cli
