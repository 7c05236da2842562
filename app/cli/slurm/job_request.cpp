// SPDX-License-Identifier: Apache-2.0
#include "cli/slurm/job_request.h"

#include <re2/re2.h>
#include <unistd.h>

#include <numeric>

#include "base/json.h"
#include "base/number_list.h"
#include "base/strings.h"
#include "cli/framework/support.h"
#include "cli/slurm/job_rows.h"
#include "cli/slurm/job_shape.h"
#include "cli/slurm/step_channel.h"
#include "cli/submit/run_gpus.h"
#include "cli/submit/run_submission.h"
#include "cli/submit/workspace.h"
#include "drover/signals.h"
#include "model/device_model.h"
#include "proto/model/node.pb.h"

namespace drover::cli::slurm {
namespace {

namespace fs = std::filesystem;

std::string host_name() {
    std::array<char, 256> name{};
    ::gethostname(name.data(), name.size() - 1);
    return valid_utf8(name.data());
}

bool is_local_dev_agent(api::Client& client) {
    if (!RE2::PartialMatch(client.address(), R"(^http://(127\.0\.0\.1|localhost)\b)")) return false;
    const auto reply = client.get("/v1/agent/self");
    const auto self = try_parse_json(reply ? reply->body : "{}");
    const auto* config = member_at(self, "config");
    return config != nullptr && bool_at(*config, "DevMode");
}

Status choose_directory(const Options& options, JobRequest& job) {
    std::error_code error;
    const auto here = fs::current_path(error);
    const auto directory = fs::canonical(options.text("chdir", "."), error);
    if (error) return Error::from_errno("the directory " + options.text("chdir", "."), error.value());
    const auto shared = find_shared_path(job.ns, directory), origin = find_shared_path(job.ns, here);
    job.spec.on_host = job.ns.runs().volumes().empty() && is_local_dev_agent(job.client);
    if (!shared && !job.spec.on_host)
        return make_error(Code::InvalidArgument,
                          "the directory {0:?} is not in a shared volume of namespace {1:?}: change to one "
                          "that `drover namespace status {1}` lists, or ask an operator to add it",
                          directory.string(), job.ns.name());
    job.spec.work_dir = shared ? shared->path : directory.string();
    job.spec.env["SLURM_SUBMIT_DIR"] = valid_utf8(origin ? origin->path : here.string());
    return check_utf8("the directory", job.spec.work_dir);
}

Status read_placement(const Call& call, JobRequest& job) {
    auto& spec = job.spec;
    const auto& options = call.options;
    const auto pools = options.list("partition");
    spec.pool = pools.empty() ? job.ns.node_pool_configuration().default_() : pools[0];
    if (spec.pool.empty()) spec.pool = "default";
    if (pools.size() > 1) call.warn(fmt::format("only the first partition, {}, is used.", spec.pool));
    DROVER_TRY(const auto listed, expand_host_list(options.text("nodelist")));
    if (!listed.empty())
        spec.constraints.push_back({"node.unique.name", "set_contains_any", join(listed, ",")});
    DROVER_TRY(const auto excluded, expand_host_list(options.text("exclude")));
    for (const auto& name : excluded) spec.constraints.push_back({"node.unique.name", "!=", name});
    const auto features = options.text("constraint");
    if (features.empty()) return {};
    if (!RE2::FullMatch(features, R"([\w.:&,-]+|[\w.:|-]+)"))
        return options.invalid("constraint", "features joined with either & or |");
    spec.constraints.push_back({"meta.features",
                                features.find('|') == std::string::npos ? "set_contains" : "set_contains_any",
                                replace_all(replace_all(features, "&", ","), "|", ",")});
    return {};
}

// Returns nothing if the token may not list nodes.
std::vector<NodeSize> node_sizes(JobRequest& job) {
    const auto nodes = get_list<model::NodeListStub>(job.client, "/v1/nodes", {{"resources", "true"}});
    if (!nodes) return {};
    const RE2 pattern(model_pattern(job.spec.gpu_model));
    std::vector<NodeSize> sizes;
    for (const auto& node : *nodes) {
        if (node.node_pool() != job.spec.pool && job.spec.pool != "all") continue;
        const auto& has = node.node_resources();
        auto& size = sizes.emplace_back(NodeSize{
            has.cpu().reservable_cpu_cores_size(), 0,
            has.memory().memory_mb() - static_cast<int64_t>(node.reserved_resources().memory().memory_mb())});
        for (const auto& group : has.devices())
            if (group.type() == model::kGpuType && RE2::PartialMatch(group.name(), pattern))
                size.gpus = std::max<int64_t>(size.gpus, group.instances_size());
    }
    return sizes;
}

Status read_memory(const Options& options, const NodeSize& wanted, JobRequest& job) {
    auto& spec = job.spec;
    spec.memory_mb = default_memory_mb(wanted.gpus) * (wanted.gpus > 0 ? 1 : wanted.cpus);
    if (RE2::FullMatch(options.text("mem"), "0[a-zA-Z]*")) {
        auto sizes = node_sizes(job);
        std::erase_if(sizes, [&](const NodeSize& one) { return !one.holds(wanted); });
        if (sizes.empty()) return options.invalid("mem", "a size, because this token sees no suitable node");
        spec.memory_mb = std::ranges::min(sizes, {}, &NodeSize::memory_mb).memory_mb / 10 * 9;
        return {};
    }
    for (const auto& [name, unit, count] : {std::tuple("mem", "NODE", int64_t{1}),
                                            {"mem-per-cpu", "CPU", wanted.cpus},
                                            {"mem-per-gpu", "GPU", std::max<int64_t>(1, wanted.gpus)}}) {
        if (!options.has(name)) continue;
        const int64_t size_mb = parse_size_mb(options.text(name));
        if (size_mb == 0 || size_mb > INT32_MAX) return options.invalid(name, "a size such as 512M or 32G");
        spec.memory_mb = size_mb * count;
        spec.env[fmt::format("SLURM_MEM_PER_{}", unit)] = std::to_string(size_mb);
    }
    return {};
}

void describe_shape(const Options& options, const JobShape& shape, RunSpec& spec) {
    auto& env = spec.env;
    env["SLURM_NNODES"] = env["SLURM_JOB_NUM_NODES"] = std::to_string(shape.tasks.size());
    env["SLURM_CPUS_ON_NODE"] = std::to_string(shape.node.cpus);
    env["SLURM_JOB_CPUS_PER_NODE"] = format_node_counts(std::vector(shape.tasks.size(), shape.node.cpus));
    env["SLURM_TASKS_PER_NODE"] = format_node_counts(shape.tasks);
    if (shape.tasks[0] > 1 || options.has("ntasks") || options.has("ntasks-per-node"))
        env["SLURM_NTASKS"] = env["SLURM_NPROCS"] =
            std::to_string(std::reduce(shape.tasks.begin(), shape.tasks.end()));
    for (const char* name :
         {"ntasks-per-node", "cpus-per-task", "cpus-per-gpu", "gpus", "gpus-per-node", "gpus-per-task"})
        if (options.has(name)) env["SLURM_" + replace_all(to_upper(name), "-", "_")] = options.text(name);
    if (shape.node.gpus == 0) return;
    env["SLURM_GPUS_ON_NODE"] = std::to_string(shape.node.gpus);
    env["SLURM_JOB_GPUS"] = gpu_indexes(shape.node.gpus);
}

// Refuses a resource that only Slurm sites have, such as lscratch, for which the job would wait for ever.
Status check_generic_resources(const Options& options, JobRequest& job) {
    if (job.spec.devices.empty()) return {};
    const auto nodes = get_list<model::NodeListStub>(job.client, "/v1/nodes", {{"resources", "true"}});
    if (!nodes) return {};
    std::set<std::string> types;
    for (const auto& node : *nodes)
        for (const auto& group : node.node_resources().devices()) types.insert(group.type());
    for (const auto& device : job.spec.devices)
        if (!types.contains(device.name))
            return options.invalid(
                "gres",
                fmt::format("a device type of this cluster: {}",
                            types.empty() ? "there is none" : join({types.begin(), types.end()}, ", ")));
    return {};
}

Status read_resources(const Call& call, JobRequest& job) {
    auto& spec = job.spec;
    const auto& options = call.options;
    DROVER_TRY(const auto counts, read_counts(options));
    spec.gpu_model = counts.gpu_model;
    const bool may_spread = counts.nodes == 0 && std::max(counts.tasks, counts.gpus) > 1;
    DROVER_TRY(const auto shape, shape_job(counts, may_spread ? node_sizes(job) : std::vector<NodeSize>()));
    if (options.count("nodes").value_or(0) > counts.nodes)
        call.warn(fmt::format("--nodes is lowered to the number of tasks, {}.", counts.nodes));
    spec.nodes = shape.tasks.size() > 1 ? std::ssize(shape.tasks) : 0;
    DROVER_TRY(const auto topology, read_topology(options, std::ssize(shape.tasks)));
    spec.required_topology = topology.required;
    spec.preferred_topology = topology.preferred;
    spec.cores = spec.on_host ? 0 : shape.node.cpus;
    spec.gpus = shape.node.gpus;
    for (const auto& other : counts.other_devices)
        spec.devices.push_back({other.type, other.model, other.count});
    DROVER_CHECK(check_generic_resources(options, job));
    require_compute_cards(job.client, job.ns, spec);
    if (options.has("exclusive"))
        call.warn(
            fmt::format("--exclusive does not reserve whole nodes: the job gets {} CPUs and {} GPUs on each.",
                        shape.node.cpus, spec.gpus));
    spec.disk_mb = parse_size_mb(options.text("tmp", "0"));
    if (spec.disk_mb == 0 && options.text("tmp", "0") != "0")
        return options.invalid("tmp", "a size such as 20G");
    describe_shape(options, shape, spec);
    return read_memory(options, shape.node, job);
}

Status read_dependencies(const Options& options, JobRequest& job) {
    static const std::map<std::string, std::string> kOutcomes = {
        {"afterok", "success"}, {"afternotok", "failure"}, {"afterany", "any"}};
    for (const auto& item : options.list("dependency")) {
        if (item == "singleton") {
            DROVER_TRY(const auto runs, list_runs(job.client, {{"mine", "true"}, {"unfinished", "true"}}));
            for (const auto& run : runs)
                if (run.name() == job.spec.name) job.spec.dependencies.try_emplace(run.job_id(), "any");
            continue;
        }
        if (!RE2::FullMatch(item, R"(\d+|after(ok|notok|any)(:\d+)+)"))
            return options.invalid(
                "dependency", "afterok, afternotok or afterany with the numbers of whole jobs, or singleton");
        const auto parts = split(parse_uint(item) ? "afterany:" + item : item, ':');
        for (const auto& number : std::span(parts).subspan(1)) {
            DROVER_TRY(const auto runs, list_runs(job.client, {{"numbers", number}}));
            if (runs.empty() || !kOutcomes.contains(parts[0]))
                return make_error(Code::NotFound, "--dependency: namespace {:?} has no job {}", job.ns.name(),
                                  number);
            auto& outcome = job.spec.dependencies[runs[0].job_id()];
            if (outcome.empty() || outcome == "any") outcome = kOutcomes.at(parts[0]);
        }
    }
    return {};
}

Status read_signal(const Call& call, JobRequest& job) {
    if (!call.options.has("signal")) return {};
    auto& spec = job.spec;
    std::string target, name, seconds;
    RE2::FullMatch(call.options.text("signal"), R"(([BR]+:)?(\w+)(?:@(\d{1,5}))?)", &target, &name, &seconds);
    const char* known = ::sigabbrev_np(sdk::parse_signal(name).value_or(-1));
    if (known == nullptr)
        return call.options.invalid("signal", "a signal and seconds, as in USR1@90 or B:USR1@90");
    spec.warning_signal = fmt::format("SIG{}", known);
    spec.warning_before_ns = std::max<int64_t>(1, parse_int(seconds).value_or(60)) * kSecond;
    spec.init.set_warn(target.find('B') == std::string::npos ? "steps" : "command");
    // Tools send a fixed number of seconds, whatever the limit.
    if (const int64_t limit = effective_time_limit(spec, job.ns);
        limit > 0 && spec.warning_before_ns >= limit) {
        spec.warning_before_ns = limit / 2;
        call.warn(fmt::format("--signal is due before the job starts, so it is sent after {} instead.",
                              format_duration(limit / 2)));
    }
    return {};
}

Status read_array(const Options& options, RunSpec& spec) {
    if (!options.has("array")) return {};
    if (!set_array_values(options.text("array"), spec))
        return options.invalid("array", "values such as 0-99, 1,3,7 or 0-99:2%8");
    if (spec.nodes > 0)
        return Error(Code::InvalidArgument,
                     "the tasks of an array cannot have several nodes: submit one job for each");
    const auto values = parse_number_list(spec.array_values).value_or(std::vector<int64_t>{0});
    const bool regular =
        values.size() == 2 || (values.size() > 2 && spec.array_values.find(',') == std::string::npos);
    spec.env["SLURM_ARRAY_TASK_COUNT"] = std::to_string(values.size());
    spec.env["SLURM_ARRAY_TASK_MIN"] = std::to_string(values.front());
    spec.env["SLURM_ARRAY_TASK_MAX"] = std::to_string(values.back());
    spec.env["SLURM_ARRAY_TASK_STEP"] = std::to_string(regular ? values[1] - values[0] : 1);
    spec.node_env["SLURM_ARRAY_JOB_ID"] = "${DROVER_RUN_NUMBER}";
    spec.node_env["SLURM_ARRAY_TASK_ID"] = "${DROVER_ARRAY_VALUE}";
    return {};
}

void describe_job(JobRequest& job) {
    auto& spec = job.spec;
    spec.env.insert({{"SLURM_JOB_NAME", spec.name},
                     {"SLURM_JOB_USER", spec.login},
                     {"SLURM_JOB_ACCOUNT", job.ns.name()},
                     {"SLURM_JOB_PARTITION", spec.pool},
                     {"SLURM_CLUSTER_NAME", "drover"},
                     {"SLURM_SUBMIT_HOST", host_name()},
                     {"SLURM_NODEID", "0"},
                     {"SLURM_PROCID", "0"},
                     {"SLURM_LOCALID", "0"},
                     {"TMPDIR", "/tmp"}});
    if (spec.private_env.contains("TMPDIR")) spec.env.erase("TMPDIR");
    auto& env = spec.node_env;
    env["SLURM_JOB_ID"] = env["SLURM_JOBID"] = "${DROVER_INDEX_NUMBER}";
    env["SLURMD_NODENAME"] = env["HOSTNAME"] = "${node.unique.name}";
    env["SLURM_JOB_NODELIST"] = env["SLURM_NODELIST"] =
        spec.nodes > 0 ? "${DROVER_GANG_NODES}" : "${node.unique.name}";
    if (effective_time_limit(spec, job.ns) > 0) env["SLURM_JOB_END_TIME"] = "${DROVER_DEADLINE}";
}

}  // namespace

std::map<std::string, std::string> exported_variables(const Options& options,
                                                      std::map<std::string, std::string> env) {
    std::map<std::string, std::string> chosen;
    bool all = !options.has("export");
    for (const auto& item : options.list("export")) {
        const size_t equals = item.find('=');
        all = all || to_upper(item) == "ALL";
        if (equals != std::string::npos) chosen[item.substr(0, equals)] = item.substr(equals + 1);
        if (env.contains(item)) chosen[item] = env[item];
    }
    if (all) chosen.merge(env);
    return chosen;
}

Result<int64_t> time_option(const Options& options) {
    const auto text = to_upper(options.text("time", "0"));
    if (text == "UNLIMITED" || text == "INFINITE" || text == "-1" || RE2::FullMatch(text, "0[0:-]*"))
        return 0;
    if (const int64_t limit = parse_time_limit(text); limit > 0) return limit;
    return options.invalid("time", "minutes, or a time such as 4:00:00 or 1-12:00:00");
}

Result<JobRequest> prepare_job(const Call& call, const std::string& default_name) {
    const auto& options = call.options;
    DROVER_CHECK(call.review());
    DROVER_TRY(auto client, connect_to(options.text("account")));
    auto ns = read_run_namespace(client);
    if (!ns && options.has("account") && ns.error().code() == Code::NotFound)
        return options.invalid("account", "one of the namespaces that `drover namespace list` shows");
    if (!ns) return ns.error();
    JobRequest job{std::move(client), std::move(*ns), {}};
    auto& spec = job.spec;
    spec.name = options.text("job-name").empty() ? valid_utf8(default_name) : options.text("job-name");
    spec.id = new_run_id(spec.name);
    spec.login = local_login_name();
    spec.slurm_defaults = true;
    spec.hold = options.has("hold");
    if (options.has("comment")) spec.meta["comment"] = options.text("comment");
    spec.init.set_steps(true);
    spec.init.set_umask(own_umask());
    spec.private_env = exported_variables(options, environment_to_copy());
    DROVER_TRY(spec.private_env[kStepKeyEntry], new_step_key());
    DROVER_TRY(spec.time_limit_ns, time_option(options));
    DROVER_CHECK(choose_directory(options, job));
    DROVER_CHECK(read_placement(call, job));
    DROVER_CHECK(read_resources(call, job));
    DROVER_CHECK(read_array(options, spec));
    DROVER_CHECK(read_signal(call, job));
    DROVER_CHECK(read_dependencies(options, job));
    describe_job(job);
    return job;
}

}  // namespace drover::cli::slurm
