// SPDX-License-Identifier: Apache-2.0
#include "drivers/java/java_driver.h"

#include <unistd.h>

#include "base/files.h"
#include "base/search_path.h"
#include "base/strings.h"

namespace drover::drivers {
namespace {

// Along the plugin's own PATH: which Java tasks get is the operator's choice, and the one that is
// fingerprinted.
Result<std::string> find_java() {
    if (auto found = find_program("java")) return std::move(*found);
    return make_error(Code::NotFound, "java is not installed (looked in {})", search_path());
}

}  // namespace

Result<std::vector<std::string>> JavaDriver::trial_command(const std::vector<ViewEntry>& view) const {
    DROVER_TRY(const std::string java, find_java());
    auto seen = find_command(java, "/", "/", "", view);
    if (!seen && seen.error().code() == Code::NotFound)
        return make_error(Code::NotFound,
                          "java: \"{}\" leads out of the directories that tasks see (chroot_env)", java);
    DROVER_TRY(const std::string path, std::move(seen));
    return std::vector<std::string>{path, "-version"};
}

Result<std::map<std::string, sdk::Attribute>> JavaDriver::read_trial(const std::string& output) const {
    const auto version = parse_java_version(output);
    if (!version) return make_error(Code::FailedPrecondition, "java -version: {}", trim(output));
    return std::map<std::string, sdk::Attribute>{{"driver.java.version", {version->version, ""}},
                                                 {"driver.java.runtime", {version->runtime, ""}},
                                                 {"driver.java.vm", {version->vm, ""}}};
}

Result<std::vector<std::string>> JavaDriver::command_line(const sdk::TaskConfig& task,
                                                          const std::vector<ViewEntry>& view,
                                                          oci::Bundle& bundle) {
    DROVER_TRY(JavaTaskConfig config, java_task_schema().decode(task.msgpack_driver_config));
    DROVER_TRY(std::string java, find_java());
    auto seen = oci::find_in_container(java, task, view, bundle);
    // A chroot that was written for Nomad may have the JVM without the links that lead to it.
    if (const auto real = real_path(java); !seen && real)
        seen = oci::find_in_container(*real, task, view, bundle);
    DROVER_TRY(java, std::move(seen));
    DROVER_TRY(auto arguments, java_arguments(task, config, bundle.work_dir, view));
    arguments.insert(arguments.begin(), java);
    return arguments;
}

}  // namespace drover::drivers
