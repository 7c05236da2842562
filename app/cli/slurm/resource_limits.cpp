// SPDX-License-Identifier: Apache-2.0
#include "cli/slurm/resource_limits.h"

#include <sys/resource.h>

#include "base/strings.h"

namespace drover::cli::slurm {

Result<std::string> propagated_limits(const Options& options, const std::string& usual) {
    static const std::map<std::string, decltype(RLIMIT_AS)> kResources = {
        {"AS", RLIMIT_AS},         {"CORE", RLIMIT_CORE},   {"CPU", RLIMIT_CPU},
        {"DATA", RLIMIT_DATA},     {"FSIZE", RLIMIT_FSIZE}, {"MEMLOCK", RLIMIT_MEMLOCK},
        {"NOFILE", RLIMIT_NOFILE}, {"NPROC", RLIMIT_NPROC}, {"RSS", RLIMIT_RSS},
        {"STACK", RLIMIT_STACK}};
    const auto names = split(to_upper(options.text("propagate", usual)), ',');
    const bool all = names.empty() || names[0].empty() || std::ranges::contains(names, "ALL");
    for (const auto& name : names)
        if (!all && name != "NONE" && !kResources.contains(name))
            return options.invalid("propagate", "ALL, NONE, or limits such as STACK,NOFILE");
    std::string text;
    for (const auto& [name, resource] : kResources)
        if (rlimit limit{}; (all || std::ranges::contains(names, name)) && ::getrlimit(resource, &limit) == 0)
            text += fmt::format("{}:{},", static_cast<int>(resource), limit.rlim_cur);
    return text;
}

}  // namespace drover::cli::slurm
