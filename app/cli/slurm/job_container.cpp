// SPDX-License-Identifier: Apache-2.0
// Runs a whole job in an image, with the options of the Pyxis plugin.
#include <re2/re2.h>

#include <filesystem>

#include "base/strings.h"
#include "cli/slurm/job_request.h"
#include "cli/submit/workspace.h"

namespace drover::cli::slurm {
namespace {

// Every shared volume is mounted at its own path anyway.
Status add_container_mount(const Options& options, const std::string& item, JobRequest& job) {
    const auto parts = split(item, ':');
    const auto clean = [](const std::string& path) {
        auto text = std::filesystem::path(path).lexically_normal().string();
        if (text.size() > 1 && text.ends_with('/')) text.pop_back();
        return text;
    };
    const auto source = clean(std::filesystem::path(job.spec.work_dir) / parts[0]);
    const auto target = parts.size() > 1 ? clean(parts[1]) : source;
    const bool read_only = parts.size() > 2 && std::ranges::contains(split(parts[2], '+'), "ro");
    const auto shared = find_shared_path(job.ns, source);
    if (shared && target == shared->path && (!read_only || shared->read_only)) return {};
    for (const auto& volume : job.ns.runs().volumes())
        if (shared && shared->path == volume.path() && target != volume.path() && target.starts_with('/')) {
            job.spec.mounts.push_back({volume.name(), target, read_only});
            return {};
        }
    return options.invalid(
        "container-mounts",
        fmt::format("whole shared volumes, or paths in them that keep their place, but found {:?}: "
                    "see `drover namespace status {}`",
                    item, job.ns.name()));
}

}  // namespace

Status read_container(const Call& call, JobRequest& job) {
    const auto& options = call.options;
    auto& spec = job.spec;
    if (!options.has("container-image")) {
        if (!options.has("container-mounts") && !options.has("container-workdir")) return {};
        return Error(Code::InvalidArgument,
                     "--container-mounts and --container-workdir need --container-image");
    }
    spec.image = replace_all(replace_all(options.text("container-image"), "docker://", ""), "#", "/");
    if (spec.image.empty() || RE2::PartialMatch(spec.image, R"(^[./]|\.(sqsh|sif)$)"))
        return options.invalid("container-image", "the name of an image in a registry, not a file");
    spec.on_host = false;
    // These would hide the image's own programs and libraries.
    for (const char* name : {"PATH", "LD_LIBRARY_PATH", "LD_PRELOAD", "PYTHONPATH", "PYTHONHOME"})
        spec.private_env.erase(name);
    for (const auto& item : options.list("container-mounts"))
        DROVER_CHECK(add_container_mount(options, item, job));
    if (!options.has("container-workdir")) return {};
    // Relative output files must still land in the directory of the submission.
    if (call.command == "sbatch")
        return options.invalid("container-workdir", "none for sbatch: use cd in the script");
    spec.work_dir = options.text("container-workdir");
    return {};
}

void warn_of_containers(const Call& call, const JobRequest& job, std::string_view script) {
    const auto uses = [&](const std::string& pattern) {
        return RE2::PartialMatch(re2::StringPiece(script.data(), script.size()), R"((?m)^[^#\n]*)" + pattern);
    };
    if (!job.spec.image.empty() && uses(R"(\bsrun\b)"))
        call.warn("the script uses srun, which is not available in an image.");
    else if (uses("--container-image"))
        call.warn("the script uses --container-image for a step, which fails: move it to an #SBATCH line.");
    if (!job.spec.on_host && !job.ns.runs().user_namespaces() &&
        uses(R"(\b(apptainer|singularity)\s+(exec|run|shell)\b)"))
        call.warn(fmt::format(
            "Apptainer needs user namespaces: ask an operator to set user_namespaces in namespace {:?}.",
            job.ns.name()));
}

}  // namespace drover::cli::slurm
