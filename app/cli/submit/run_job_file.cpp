// SPDX-License-Identifier: Apache-2.0
// Writes the job file of `drover submit`. Text from the user passes through HCL and then through the client's
// interpolation, so it is escaped for both.
#include <unistd.h>
#include "base/strings.h"
#include "cli/submit/exec_session.h"
#include "cli/submit/run_gpus.h"
#include "cli/submit/run_spec.h"
#include "hcl/formatter.h"
#include "hcl/value.h"
#include "model/partitions.h"

namespace drover::cli {
namespace {

constexpr int64_t kDefaultCpuMhz = 1000;  // for each GPU, or for a run without one

// Quotes a string for `env`, paths and other fields in which the client replaces ${...}.
std::string literal_field(std::string_view text) {
    return hcl::quote(replace_all(text, "${", "$${"));
}

// Quotes a string for `config`, where the client also evaluates %{...}.
std::string literal_config(std::string_view text) {
    return literal_field(replace_all(text, "%{", "%%{"));
}

std::string hcl_block(std::string_view head, std::string_view body) {
    return fmt::format("\n{} {{\n{}}}\n", head, body.substr(body.starts_with('\n') ? 1 : 0));
}

std::string hcl_duration(std::string_view key, int64_t ns) {
    return fmt::format("{} = \"{}\"\n", key, format_duration(ns));
}

bool may_use_host_network(const model::Namespace& ns) {
    const auto& enabled = ns.capabilities().enabled_network_modes();
    return ns.isolation() != "restricted" && (enabled.empty() || std::ranges::count(enabled, "host") > 0) &&
           std::ranges::count(ns.capabilities().disabled_network_modes(), "host") == 0;
}

std::string run_config_block(const RunSpec& spec, const model::Namespace& ns) {
    auto command = spec.session_through_exec ? session_keeper_command() : spec.command;
    if (spec.init.steps() && spec.nodes > 0) command.insert(command.begin(), {"srun", kGangMemberOption});
    std::string out;
    if (spec.slurm_defaults && !spec.on_host) out += "readonly_rootfs = true\n";
    if (spec.slurm_defaults && !spec.image.empty()) out += "volumes = [\"tmp:/tmp\", \"tmp:/var/tmp\"]\n";
    if (!spec.image.empty()) {
        out += fmt::format("image = {}\nentrypoint = [\"\"]\n", literal_config(spec.image));
        // Data loaders pass batches through /dev/shm, which has only 64 MB by default.
        out += fmt::format("shm_size = {}\n", spec.memory_mb << 20);
        if (may_use_host_network(ns)) out += "network_mode = \"host\"\n";
    }
    out += fmt::format("command = {}\n", literal_config(command[0]));
    std::vector<std::string> args;
    std::transform(command.begin() + 1, command.end(), std::back_inserter(args), literal_config);
    if (!args.empty()) out += fmt::format("args = [{}]\n", join(args, ", "));
    if (!spec.work_dir.empty()) out += fmt::format("work_dir = {}\n", literal_config(spec.work_dir));
    return hcl_block("config", out);
}

// Returns true if the run has an account on its node, from which the client sets USER and LOGNAME.
bool node_knows_user(const RunSpec& spec, const model::Namespace& ns) {
    const auto& users = ns.runs().users();
    const auto is_numeric = [](const auto& entry) {
        return parse_uint(split(entry.second, ':')[0]).has_value();
    };
    return spec.image.empty() && !users.empty() && std::none_of(users.begin(), users.end(), is_numeric);
}

// Many programs write a cache to the home directory. The exec driver's default user has none, and an image's
// may be read-only.
bool needs_local_home(const RunSpec& spec, const model::Namespace& ns) {
    return !spec.on_host && ns.runs().users().empty() && (spec.image.empty() || spec.slurm_defaults);
}

std::string run_env_block(const RunSpec& spec, const model::Namespace& ns) {
    // Python would otherwise buffer its output, because that is not a terminal.
    std::map<std::string, std::string> env = {{"PYTHONUNBUFFERED", R"("1")"}};

    if (needs_local_home(spec, ns)) env["HOME"] = R"("/local")";
    if (!node_knows_user(spec, ns)) env["USER"] = env["LOGNAME"] = literal_field(spec.login);
    if (spec.nodes > 0 && !spec.init.steps()) {
        // torchrun reads the defaults of its options from PET_*.
        for (const std::string prefix : {"", "PET_"}) {
            env[prefix + "MASTER_ADDR"] = R"("${DROVER_GANG_LEADER_IP}")";
            env[prefix + "MASTER_PORT"] = R"("${DROVER_GANG_LEADER_PORT_rendezvous}")";
            env[prefix + "NNODES"] = R"("${DROVER_GANG_SIZE}")";
            env[prefix + "NODE_RANK"] = R"("${DROVER_GANG_RANK}")";
        }
    }
    if (spec.gpus > 0 && !spec.init.steps()) env["PET_NPROC_PER_NODE"] = fmt::format(R"("{}")", spec.gpus);
    if (spec.gpus > 0 && spec.slurm_defaults)
        env["CUDA_VISIBLE_DEVICES"] = hcl::quote(gpu_indexes(spec.gpus));
    if (spec.forwarded_port != 0)
        env["PORT"] = env["JUPYTER_PORT"] = fmt::format(R"("${{NOMAD_PORT_{}}}")", kRunPort);
    for (const auto& [name, value] : spec.node_env) env[name] = fmt::format(R"("{}")", value);
    for (const auto& [name, value] : spec.env) env[name] = literal_field(value);
    std::string out;
    for (const auto& [name, value] : env) out += fmt::format("{} = {}\n", name, value);
    return hcl_block("env", out);
}

// A template with delimiters that the script does not contain is copied unchanged.
std::string run_script_block(const RunSpec::Script& script) {
    std::string delimiter = "<<drover>>";
    for (int n = 1; script.text.find(delimiter) != std::string::npos; ++n)
        delimiter = fmt::format("<<drover{}>>", n);
    return hcl_block(
        "template", fmt::format("destination = {0}\nperms = \"0755\"\nonce = true\nleft_delimiter = \"{1}\"\n"
                                "right_delimiter = \"{1}\"\ndata = {2}\n",
                                literal_field("local/" + script.path), delimiter, hcl::quote(script.text)));
}

std::string run_device_block(const RunSpec::Device& device, int64_t least_memory_mb) {
    auto out = fmt::format("count = {}\n", device.count);
    const auto constrain = [&](std::string_view attribute, std::string_view operand,
                               const std::string& value) {
        out += hcl_block("constraint",
                         fmt::format("attribute = \"${{device.{}}}\"\noperator = \"{}\"\n{}", attribute,
                                     operand, value.empty() ? "" : "value = " + hcl::quote(value) + "\n"));
    };
    if (device.whole) constrain("attr.kind", "is_not_set", "");
    if (!device.model.empty()) constrain("model", "regexp", model_pattern(device.model));
    if (least_memory_mb > 0) constrain("attr.memory", ">=", fmt::format("{} MiB", least_memory_mb));
    return hcl_block("device " + hcl::quote(device.name), out);
}

std::string run_resources_block(const RunSpec& spec) {
    auto out = spec.cores > 0 ? fmt::format("cores = {}\n", spec.cores)
                              : fmt::format("cpu = {}\n", kDefaultCpuMhz * std::max<int64_t>(1, spec.gpus));
    out += fmt::format("memory = {}\n", spec.memory_mb);
    if (spec.gpus > 0) out += run_device_block(gpu_request(spec), least_gpu_memory_mb(spec));
    for (const auto& device : spec.devices) out += run_device_block(device, 0);
    return hcl_block("resources", out);
}

std::string run_output_value(const RunSpec& spec) {
    const auto path = replace_all(replace_all(spec.output, "%A", "%j"), "%j", spec.id);
    return replace_all(literal_field(replace_all(path, "%x", spec.name)), "%a",
                       spec.array_values.empty() ? "${NOMAD_ALLOC_INDEX}" : "${DROVER_ARRAY_VALUE}");
}

std::string run_init_block(const RunSpec& spec) {
    const auto& init = spec.init;
    std::string out;
    const auto add = [&](std::string_view key, const std::string& value) {
        if (!value.empty()) out += fmt::format("{} = {}\n", key, hcl::quote(value));
    };
    add("input", init.input());
    add("output", init.output());
    add("error", init.error());
    add("umask", init.umask());
    add("warn", init.warn());
    if (spec.session && !spec.session_through_exec) add("session", spec.tty ? "terminal" : "pipes");
    if (init.append()) out += "append = true\n";
    if (init.steps()) out += "steps = true\n";
    return out.empty() && spec.for_older_servers ? "" : hcl_block("init", out);
}

std::string run_gang_block(const RunSpec& spec) {
    const bool counts_all = spec.slurm_defaults && !spec.session && !spec.init.steps();
    auto out = fmt::format("completion = \"{}\"\n", !spec.completion.empty() ? spec.completion
                                                    : counts_all             ? "all"
                                                                             : "leader");
    if (!spec.required_topology.empty())
        out += fmt::format("required_topology = \"${{{}}}\"\n", spec.required_topology);
    if (!spec.preferred_topology.empty())
        out += fmt::format("preferred_topology = [\"${{{}}}\"]\n", spec.preferred_topology);
    // A script knows only the nodes that it started with, so all members are requeued at once.
    if (spec.init.steps()) out += hcl_duration("recovery_timeout", kSecond);
    return hcl_block(R"(gang "run")", out);
}

std::string run_task_block(const RunSpec& spec, const model::Namespace& ns) {
    auto out = fmt::format("driver = \"{}\"\n", spec.on_host         ? "raw_exec"
                                                : spec.image.empty() ? "exec"
                                                                     : "oci");
    if (spec.on_host && ::geteuid() != 0) out += fmt::format("user = {}\n", literal_field(spec.login));
    if (spec.slurm_defaults)
        out += "kill_signal = \"SIGTERM\"\n" + hcl_duration("kill_timeout", 30 * kSecond);
    out += run_init_block(spec) + run_config_block(spec, ns) + run_env_block(spec, ns) +
           run_resources_block(spec);
    if (!spec.session && !spec.init.steps()) out += hcl_block("meta", "drover_kill_mode = \"all\"\n");
    // For `drover gang exec` and `drover job requeue`.
    if (spec.nodes > 0 || spec.requeue)
        out +=
            hcl_block("identity", spec.nodes > 0 && !spec.slurm_defaults ? "env = true\n" : "file = true\n");
    if (!spec.output.empty()) out += hcl_block("logs", fmt::format("output = {}\n", run_output_value(spec)));
    for (const auto& volume : ns.runs().volumes())
        out +=
            hcl_block("volume_mount", fmt::format("volume = {}\ndestination = {}\n",
                                                  hcl::quote(volume.name()), literal_field(volume.path())));
    for (const auto& mount : spec.mounts)
        out += hcl_block("volume_mount",
                         fmt::format("volume = {}\ndestination = {}\nread_only = {}\n",
                                     hcl::quote(mount.volume), literal_field(mount.path), mount.read_only));
    if (spec.script) out += run_script_block(*spec.script);
    return hcl_block(fmt::format("task \"{}\"", kRunTask), out);
}

std::string run_group_block(const RunSpec& spec, const model::Namespace& ns) {
    std::string out;
    if (spec.nodes > 0) out += fmt::format("count = {}\ngang = \"run\"\n", spec.nodes);
    if (spec.array_size > 0)
        out += fmt::format("count = {}\nmax_concurrent = {}\n", spec.array_size, spec.array_limit);
    if (!spec.array_values.empty()) out += fmt::format("array_values = \"{}\"\n", spec.array_values);
    if (spec.time_limit_ns > 0) out += hcl_duration("max_run_duration", spec.time_limit_ns);
    out += fmt::format("requeue = {}\n", spec.requeue);
    out += hcl_block("disconnect", hcl_duration("lost_after", 5 * kMinute) +
                                       (spec.for_older_servers ? "" : "wait_until_lost = true\n"));
    if (const int64_t disk_mb = spec.disk_mb > 0 ? spec.disk_mb : ns.runs().default_disk(); disk_mb > 0)
        out += hcl_block("ephemeral_disk", fmt::format("size = {}\n", disk_mb));
    for (const auto& [attribute, operand, value] : spec.constraints)
        out += hcl_block("constraint", fmt::format("attribute = \"${{{}}}\"\noperator = \"{}\"\nvalue = {}\n",
                                                   attribute, operand, hcl::quote(value)));
    out += hcl_block("restart", "attempts = 0\n");
    // Attempts count within the interval, which must therefore outlast any run.
    out += hcl_block("reschedule", fmt::format("attempts = {}\nunlimited = false\n{}", spec.retries,
                                               spec.retries > 0 ? "interval = \"87600h\"\n" : ""));
    if (!spec.warning_signal.empty())
        out += hcl_block("warning", fmt::format("signal = {}\n{}", hcl::quote(spec.warning_signal),
                                                hcl_duration("before", spec.warning_before_ns)));
    if (spec.nodes > 1) out += hcl_block("constraint", "operator = \"distinct_hosts\"\nvalue = \"true\"\n");
    std::string network = may_use_host_network(ns) ? "" : "mode = \"bridge\"\n";
    if (spec.nodes > 0) network += "port \"rendezvous\" {}\n";
    if (spec.forwarded_port != 0) network += fmt::format("port \"{}\" {{}}\n", kRunPort);
    if (!network.empty()) out += hcl_block("network", network);
    for (const auto& volume : ns.runs().volumes())
        out += hcl_block("volume " + hcl::quote(volume.name()),
                         fmt::format("type = \"host\"\nsource = {}\nread_only = {}\n",
                                     hcl::quote(volume.name()), volume.read_only()));
    return hcl_block(R"(group "run")", out + run_task_block(spec, ns));
}

std::string run_dependency_block(const model::JobDependency& dependency) {
    auto out = fmt::format("after = \"{}\"\n", dependency.after());
    if (dependency.has_index()) out += fmt::format("index = {}\n", dependency.index());
    if (dependency.paired()) out += "paired = true\n";
    if (dependency.unless_skipped()) out += "unless_skipped = true\n";
    return hcl_block("dependency " + hcl::quote(dependency.job_id()), out);
}

Status check_warning_time(const RunSpec& spec, const model::Namespace& ns) {
    const int64_t limit = effective_time_limit(spec, ns);
    if (limit == 0 || spec.warning_before_ns < limit) return {};
    return make_error(Code::InvalidArgument,
                      "-signal is sent {} before the time limit, but the {}time limit is only {}: shorten "
                      "-signal, or raise -time",
                      format_duration(spec.warning_before_ns), spec.time_limit_ns == 0 ? "namespace's " : "",
                      format_duration(limit));
}

}  // namespace

int64_t effective_time_limit(const RunSpec& spec, const model::Namespace& ns) {
    if (spec.time_limit_ns > 0) return spec.time_limit_ns;
    return model::run_limits_in(ns, spec.partition).default_time_limit();
}

Result<std::string> run_job_file(const RunSpec& spec, const model::Namespace& ns) {
    DROVER_CHECK(check_warning_time(spec, ns));
    auto out = fmt::format("name = {}\nnamespace = {}\ntype = \"batch\"\nretention = \"168h\"\n",
                           hcl::quote(spec.name), hcl::quote(ns.name()));
    if (spec.priority > 0) out += fmt::format("priority = {}\n", spec.priority);
    if (!spec.partition.empty())
        out += fmt::format("partition = {}\n", hcl::quote(spec.partition));
    else if (!spec.pool.empty())
        out += fmt::format("node_pool = {}\n", hcl::quote(spec.pool));
    if (spec.singleton) out += "singleton = true\n";
    if (!spec.start_after.empty()) out += fmt::format("start_after = {}\n", hcl::quote(spec.start_after));
    std::string meta;
    for (const auto& [key, value] : spec.meta) meta += fmt::format("{} = {}\n", key, hcl::quote(value));
    if (!meta.empty()) out += hcl_block("meta", meta);
    for (const auto& dependency : spec.dependencies) out += run_dependency_block(dependency);
    if (spec.nodes > 0) out += run_gang_block(spec);
    out += run_group_block(spec, ns);
    return hcl::format_source(hcl_block("job " + hcl::quote(spec.id), out).substr(1), "submit.nomad.hcl");
}

}  // namespace drover::cli
