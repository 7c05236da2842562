// SPDX-License-Identifier: Apache-2.0
#include <unistd.h>
#include <istream>

#include "base/file_pattern.h"
#include "base/files.h"
#include "cli/slurm/job_request.h"
#include "cli/submit/run_submission.h"
#include "cli/submit/run_watcher.h"
#include "cli/submit/workspace.h"

namespace drover::cli::slurm {
namespace {

constexpr const char* kScriptName = "slurm_script";

Result<std::string> read_batch_script(const Call& call) {
    if (call.options.has("wrap")) {
        if (!call.args.empty())
            return Error(Code::InvalidArgument, "--wrap cannot be combined with a script");
        return "#!/bin/sh\n" + call.options.text("wrap") + "\n";
    }
    const std::string name = call.args.empty() ? "stdin" : call.args[0];
    std::string text(kScriptBytesMax + 1, '\0');
    if (call.args.empty()) {
        text.resize(static_cast<size_t>(call.io.in->read(text.data(), std::ssize(text)).gcount()));
    } else {
        DROVER_TRY(text, read_file(name, kScriptBytesMax));
    }
    if (text.size() > kScriptBytesMax || text.find('\0') != std::string::npos || valid_utf8(text) != text)
        return make_error(Code::InvalidArgument, "the script {:?} is not UTF-8 text of at most {} KiB", name,
                          kScriptBytesMax >> 10);
    DROVER_CHECK(check_script_text(name, text));
    if (!text.starts_with("#!"))
        return make_error(Code::InvalidArgument,
                          "the script {:?} does not begin with an interpreter's path, such as #!/bin/bash",
                          name);
    return text;
}

// Leaves only the patterns that the node expands.
Result<std::string> batch_file(const JobRequest& job, const std::string& option, const std::string& pattern) {
    if (pattern.empty()) return pattern;
    auto path =
        expand_file_pattern(replace_all(pattern, "%%", "%%%%"),
                            {{'J', "%j"}, {'n', "0"}, {'s', "batch"}, {'t', "0"}, {'u', job.spec.login}});
    if (path == "none" || path == "/dev/null") return std::string("/dev/null");
    if (job.spec.on_host) return path;
    const auto shared = find_shared_path(job.ns, std::filesystem::path(job.spec.work_dir) / path);
    if (!shared || (shared->read_only && option != "input"))
        return make_error(Code::InvalidArgument,
                          "--{} {:?} is not in a writable shared volume: see `drover namespace status {}`",
                          option, pattern, job.ns.name());
    return path.starts_with('/') ? shared->path : path;
}

// The job's user can differ from this one, so this is only a warning.
void warn_if_unwritable(const Call& call, const RunSpec& spec, const std::string& file) {
    std::error_code ignored;
    auto path = std::filesystem::path(spec.work_dir) / file;
    const bool is_directory = std::filesystem::is_directory(path, ignored);
    while (path.has_relative_path() && !std::filesystem::exists(path, ignored)) path = path.parent_path();
    if (!file.empty() && (is_directory || ::access(path.c_str(), W_OK) != 0))
        call.warn(fmt::format("you cannot write the file {:?}. If the job fails, see: drover job logs {}",
                              file, spec.id));
}

Status read_batch_files(const Options& options, JobRequest& job) {
    auto& init = job.spec.init;
    const auto* usual = job.spec.array_size > 0 ? "slurm-%A_%a.out" : "slurm-%j.out";
    DROVER_TRY(*init.mutable_output(), batch_file(job, "output", options.text("output", usual)));
    DROVER_TRY(*init.mutable_error(), batch_file(job, "error", options.text("error")));
    DROVER_TRY(*init.mutable_input(), batch_file(job, "input", options.text("input")));
    init.set_append(options.text("open-mode") == "append");
    return {};
}

}  // namespace

Result<int> sbatch(Call& call) {
    DROVER_TRY(auto script, read_batch_script(call));
    const std::string name = call.options.has("wrap") ? "wrap"
                             : call.args.empty()      ? "sbatch"
                                                 : std::filesystem::path(call.args[0]).filename().string();
    Options all(call.command);
    DROVER_CHECK(all.parse_directives(script).context(name));
    all.override_with(call.options);
    const auto& options = call.options = std::move(all);
    DROVER_TRY(auto job, prepare_job(call, name));
    if (options.text("kill-on-invalid-dep", "yes") != "yes")
        call.warn("a job whose dependency cannot be met is always cancelled.");
    warn_of_containers(call, job, script);
    auto& spec = job.spec;
    spec.script = {kScriptName, std::move(script)};
    spec.command = {kScriptName};
    for (size_t i = 1; i < call.args.size(); ++i)
        DROVER_CHECK(check_utf8("the argument", spec.command.emplace_back(call.args[i])));
    // Scripts find their own directory through `scontrol show job`.
    if (std::error_code ignored; !call.args.empty())
        spec.meta["command"] = valid_utf8(std::filesystem::absolute(call.args[0], ignored));
    spec.requeue = !options.has("no-requeue");
    DROVER_CHECK(read_batch_files(options, job));
    for (const auto& file : {spec.init.output(), spec.init.error()}) warn_if_unwritable(call, spec, file);
    DROVER_CHECK(register_run(call.io, job.client, spec, job.ns));

    uint64_t index = 0;  // makes the request outlast a change of leader
    DROVER_TRY(const auto run, get_run(job.client, spec.id, true, &index)
                                   .context("reading the number of the submitted run " + spec.id));
    if (options.has("parsable") || !options.has("quiet"))
        call.io.line(
            fmt::format("{}{}", options.has("parsable") ? "" : "Submitted batch job ", run.number()));
    if (!options.has("wait")) return kExitOk;
    RunWatcher watcher(call.io, job.client, {spec.id, {}});
    while (!watcher.run().ended()) DROVER_CHECK(watcher.update());
    const int code = exit_code_of(watcher.run());
    // A script that never started has no output file to explain this.
    if (code == kExitNoResult)
        print_run_note(call.io, fmt::format("Job {} {}", run.number(), describe_run(watcher.run())));
    return code;
}

}  // namespace drover::cli::slurm
