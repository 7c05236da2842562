// SPDX-License-Identifier: Apache-2.0
#include "cli/slurm/job_request.h"

#include <re2/re2.h>
#include <unistd.h>

#include "base/json.h"
#include "base/number_list.h"
#include "base/strings.h"
#include "cli/slurm/columns.h"
#include "cli/slurm/resource_limits.h"
#include "cli/slurm/step_channel.h"
#include "cli/submit/run_submission.h"
#include "cli/submit/workspace.h"
#include "drover/signals.h"
#include "model/partitions.h"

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

const std::string& partition_name(const RunSpec& spec) {
    return spec.partition.empty() ? spec.pool : spec.partition;
}

// Uses all of the named partitions that allow the job's time limit and can be combined with the first.
void read_partitions(const Call& call, JobRequest& job) {
    auto& spec = job.spec;
    auto names = call.options.list("partition");
    const auto is_too_short = [&](const std::string& name, int64_t limit) {
        const int64_t most = model::run_limits_in(job.ns, name).max_time_limit();
        return most > 0 && (limit == 0 || limit > most);
    };
    const auto first = std::ranges::find_if(names, [&](const std::string& name) {
        return spec.time_limit_ns == 0 || !is_too_short(name, spec.time_limit_ns);
    });
    choose_partition(job.ns, first != names.end() ? *first : names.empty() ? "" : names[0], spec);
    if (spec.pool.empty()) spec.pool = model::pool_of(job.ns);
    std::erase(names, partition_name(spec));
    const int64_t limit = effective_time_limit(spec, job.ns);
    if (call.options.has("time") && spec.time_limit_ns == 0 && limit > 0)
        call.warn(fmt::format("--time={} gives the default limit, {}.", call.options.text("time"),
                              slurm_duration(limit, true)));
    for (const auto& name : names)
        if (spec.partition.empty() || !model::find_partition(job.ns, name))
            call.warn(fmt::format("only {} is used, because {} is not a partition of namespace {:?}.",
                                  partition_name(spec), spec.partition.empty() ? spec.pool : name,
                                  job.ns.name()));
        else if (is_too_short(name, limit))
            call.warn(fmt::format("partition {} is not used, because its time limit is too short.", name));
        else if (const auto joined = spec.partition + "," + name; model::find_partition(job.ns, joined))
            spec.partition = joined;
        else
            call.warn(fmt::format("partition {} is not used, because it cannot be combined with {}.", name,
                                  partition_name(spec)));
}

Status read_placement(const Call& call, JobRequest& job) {
    auto& spec = job.spec;
    const auto& options = call.options;
    read_partitions(call, job);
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

Status read_begin(const Options& options, JobRequest& job) {
    if (!options.has("begin")) return {};
    const auto time = parse_slurm_date(options.text("begin"), Tense::Future);
    if (!time || *time > INT64_MAX / kSecond)
        return options.invalid("begin", "a time such as 2030-01-31T08:00, 16:00, tomorrow or now+2hours");
    if (*time <= unix_now() / kSecond) return {};
    job.spec.start_after = format_rfc3339(*time * kSecond);
    return job.offer.require_current_servers("--begin");
}

void describe_job(JobRequest& job) {
    auto& spec = job.spec;
    spec.env.insert({{"SLURM_JOB_NAME", spec.name},
                     {"SLURM_JOB_USER", spec.login},
                     {"SLURM_JOB_ACCOUNT", job.ns.name()},
                     {"SLURM_JOB_PARTITION", partition_name(spec)},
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
    DROVER_TRY(auto client, connect_to(namespace_of_account(options.text("account"))));
    auto ns = read_run_namespace(client);
    if (!ns && options.has("account") && ns.error().code() == Code::NotFound)
        return options.invalid("account", "one of the namespaces that `drover namespace list` shows");
    if (!ns) return ns.error();
    JobRequest job{std::move(client), std::move(*ns), {}, {}};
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
    // A login node's other limits, such as on locked memory or CPU time, would cripple a job.
    DROVER_TRY(spec.private_env[init::kLimitsEntry], propagated_limits(options, "STACK,CORE"));
    DROVER_TRY(spec.time_limit_ns, time_option(options));
    DROVER_CHECK(choose_directory(options, job));
    DROVER_CHECK(read_placement(call, job));
    DROVER_CHECK(read_container(call, job));
    DROVER_CHECK(read_resources(call, job));
    DROVER_CHECK(read_array(options, spec));
    DROVER_CHECK(read_signal(call, job));
    DROVER_CHECK(read_dependencies(options, job));
    DROVER_CHECK(read_begin(options, job));
    describe_job(job);
    return job;
}

}  // namespace drover::cli::slurm
