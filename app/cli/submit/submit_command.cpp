// SPDX-License-Identifier: Apache-2.0
// `drover submit`: generates a batch job for a command, registers it, and stays attached to it.
#include <filesystem>

#include "base/strings.h"
#include "cli/alloc/alloc_port_forward.h"
#include "cli/framework/own_task.h"
#include "cli/framework/resolver.h"
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"
#include "cli/job/plain_error.h"
#include "cli/job/run_ref.h"
#include "cli/submit/node_offer.h"
#include "cli/submit/run_gpus.h"
#include "cli/submit/run_submission.h"
#include "cli/submit/run_watcher.h"
#include "cli/submit/workspace.h"
#include "model/partitions.h"
#include "model/runs.h"

namespace drover::cli {
namespace {

void apply_defaults(const Invocation& in, const model::Namespace& ns, RunSpec& spec) {
    spec.slurm_defaults = (in.given("defaults") ? in.text("defaults") : ns.runs().defaults()) == "slurm";
    if (!spec.slurm_defaults && spec.nodes > 1 && spec.completion.empty() && in.on("detach"))
        print_run_note(in.io,
                       "When rank 0 ends, the other ranks are stopped. To wait for them: -completion all");
    if (!spec.image.empty()) return;
    if (spec.slurm_defaults) {
        spec.private_env = environment_to_copy();
        spec.init.set_umask(own_umask());  // which also keeps the run off older clients
        if (in.on("print-hcl")) print_run_note(in.io, "The job file does not contain your environment");
        return;
    }
    for (const char* name : {"VIRTUAL_ENV", "CONDA_PREFIX"})
        if (const auto path = environment_variable(name); !path.empty() && !spec.env.contains("PATH"))
            return print_run_note(in.io, fmt::format("The run does not get your active environment {}. To "
                                                     "copy your variables: -defaults slurm",
                                                     path));
}

Status size_for_whole_nodes(const NodeOffer& offer, RunSpec& spec) {
    DROVER_CHECK(offer.require_current_servers("-exclusive"));
    if (offer.take_whole_nodes(spec)) return {};
    const auto obstacle = offer.obstacle(spec);
    return make_error(Code::InvalidArgument, "-exclusive finds no size for the run: {}",
                      obstacle.empty() ? "too few nodes are alike and large enough" : obstacle);
}

// Applies the partition, and the resources that the namespace or a whole node gives.
Status apply_site_policy(const Invocation& in, api::Client& client, const model::Namespace& ns,
                         RunSpec& spec) {
    if (!in.given("pool")) choose_partition(ns, in.text("partition"), spec);
    if (in.given("partition") && spec.partition.empty())
        return make_error(Code::InvalidArgument,
                          "-partition is {:?}, expected one that `drover namespace status {}` lists",
                          in.text("partition"), ns.name());
    const auto limits = model::run_limits_in(ns, spec.partition);
    if (spec.cores == 0 && !spec.whole_nodes) spec.cores = spec.gpus * limits.default_cpus_per_gpu();
    // Without the namespace's setting, -cpus does not raise the default.
    const int64_t cpus = limits.default_memory_per_cpu() > 0 ? spec.cores : 1;
    if (!in.given("memory"))
        spec.memory_mb = spec.whole_nodes ? 0 : default_memory_mb(limits, spec.gpus, cpus);
    if (!spec.whole_nodes && !spec.session && spec.gpus == 0 && spec.devices.empty()) return {};
    const auto offer = NodeOffer::read(client, ns, spec, spec.whole_nodes);
    // The registration reports the same error better, and -print-hcl needs no right to submit.
    if (!offer) return spec.whole_nodes ? offer.error() : Status();
    spec.session_through_exec = spec.session && !offer->servers_are_current();
    if (spec.whole_nodes) DROVER_CHECK(size_for_whole_nodes(*offer, spec));
    require_compute_cards(*offer, spec);
    return {};
}

// Replaces numbers, names and unique prefixes with IDs. The servers refuse whatever is unknown.
Status resolve_dependencies(const Invocation& in, api::Client& client, RunSpec& spec) {
    for (auto& dependency : std::exchange(spec.dependencies, {})) {
        const auto name = dependency.job_id();
        const auto run = find_run(in, client, name);
        const Code code = run ? Code::NotFound : run.error().code();
        const bool is_ambiguous =
            code == Code::AlreadyExists || (code == Code::InvalidArgument && parse_uint(name));
        if (is_ambiguous) return run.error();
        if (run) dependency.set_job_id(run->job_id());
        add_dependency(std::move(dependency), spec);
    }
    return {};
}

Result<std::string> running_first_member(const std::string& job_id, api::Client& client) {
    DROVER_TRY(const auto run, get_run(client, job_id, false));
    if (!run.indexes().empty() && run.indexes(0).status() == model::kRunRunning)
        return run.indexes(0).alloc_id();
    return Error(Code::Unavailable, "the run has not started yet");
}

Status forward_run_port(const Invocation& in, const api::Client& client, const RunSpec& spec) {
    if (spec.forwarded_port == 0) return {};
    if (in.on("detach")) {
        print_run_note(in.io, fmt::format("To connect: drover alloc port-forward -job {} {}:{}", spec.id,
                                          spec.forwarded_port, kRunPort));
        return {};
    }
    DROVER_CHECK(forward_in_background(in.io, client.options(), spec.forwarded_port, kRunPort,
                                       std::bind_front(running_first_member, spec.id))
                     .context("-port"));
    print_run_note(in.io, fmt::format("Forwarding 127.0.0.1:{} to the port in the run's variable PORT",
                                      spec.forwarded_port));
    return {};
}

// `docker run` takes the image as its first argument. A program's name hardly ever has a colon.
bool looks_like_image(const std::string& word) {
    return word.contains(':') && !word.contains(' ') && !word.starts_with('/') && !word.starts_with('.');
}

// Exits with kExitNoResult for its own errors, to tell them from the usual exit codes of a command.
int submit_run(Invocation& in) {
    const auto refuse = [&](const Error& error) {
        fail(in, "Error submitting the run: {}", plain_error(error, "submit-job"));
        return kExitNoResult;
    };
    auto spec = read_run_spec(in);
    if (!spec) return usage_error(in, spec.error().message());
    const auto configured = make_client(in);
    if (!configured) return kExitNoResult;
    auto client = attached_client(*configured);
    const auto ns = read_run_namespace(client);
    if (!ns) return refuse(ns.error());
    std::error_code error;
    const auto directory = std::filesystem::current_path(error);
    if (error) return refuse(Error::from_errno("the current directory", error.value()));
    const auto script_note = inspect_script(spec->command);
    if (!script_note) return refuse(script_note.error());
    if (!script_note->empty()) print_run_note(in.io, *script_note);
    if (in.io.err_is_terminal && in.args.size() == 1 && in.args[0].contains(' ') && !spec->script)
        print_run_note(in.io, "The command is one word with spaces. For a shell line, write: -- sh -c " +
                                  shell_word(in.args[0]));
    if (in.io.err_is_terminal && !in.given("image") && !spec->script && looks_like_image(in.args[0]))
        print_run_note(in.io, fmt::format("The command looks like an image. To use one, write: drover submit "
                                          "-image {} -- COMMAND",
                                          shell_word(in.args[0])));
    apply_defaults(in, *ns, *spec);
    if (const auto resolved = resolve_dependencies(in, client, *spec); !resolved)
        return refuse(resolved.error());
    const auto note = choose_workspace(*ns, directory.string(), *spec);
    if (!note) return refuse(note.error());
    if (!note->empty()) print_run_note(in.io, *note);
    if (spec->nodes > 1 && ns->isolation() == "restricted")
        print_run_note(in.io,
                       "At isolation level restricted, ranks reach each other only at MASTER_PORT. NCCL and "
                       "Gloo need a baseline namespace.");
    if (const auto sized = apply_site_policy(in, client, *ns, *spec); !sized) return refuse(sized.error());
    if (in.on("print-hcl")) {
        const auto job_file = run_job_file(*spec, *ns);
        if (!job_file) return refuse(job_file.error());
        in.io.data_line(trim(*job_file));
        return kExitOk;
    }

    InterruptHandler interrupt(in.io, client, InterruptHandler::run(spec->id));
    auto registered = forward_run_port(in, *configured, *spec);
    if (registered) registered = register_run(in.io, client, *spec, *ns);
    interrupt.set_registered(registered.has_value());
    if (!registered) return refuse(registered.error());
    if (in.on("detach")) {
        in.io.line(spec->id);
        return kExitOk;
    }
    print_run_note(in.io, fmt::format("Submitted run {}", spec->id));
    return stay_attached(in.io, client, *spec, interrupt);
}

}  // namespace

std::vector<Command> submit_commands() {
    return {{.name = "submit",
             .synopsis = "Runs a command on the cluster",
             .usage = "[options] [--] <command> [<args>...]",
             .description = "Submits the command as a new batch job, shows its position in the queue, and "
                            "streams its output. Ctrl-C cancels the run; a lost connection does "
                            "not.\n\nExits with the command's exit code, with 124 at the time limit, and "
                            "with 125 if the run could not be submitted or ended in another way.",
             .flags = with(run_spec_flags(),
                           {{"print-hcl", kBool, "Print the job file instead of submitting it."}}),
             .args = {1, kUnlimitedArgs,
                      "A command is required, as in: drover submit -gpus 1 -- python train.py"},
             .own_args = 0,
             .run = submit_run,
             .common = true,
             .client_error_exit = kExitNoResult}};
}

}  // namespace drover::cli
