// SPDX-License-Identifier: Apache-2.0
// See validate.h: the job itself. Its groups and tasks are in validate_group.cpp and validate_task.cpp.
#include "model/validate.h"

#include <re2/re2.h>

#include <algorithm>
#include <map>
#include <optional>
#include <set>

#include "base/clock.h"
#include "base/strings.h"
#include "model/canonicalize.h"
#include "model/config_values.h"
#include "model/container_checks.h"
#include "model/cron.h"
#include "model/dependencies.h"
#include "model/expression_budget.h"
#include "model/image_tasks.h"
#include "model/limits.h"
#include "model/status.h"
#include "model/validate_parts.h"
#include "proto/model/model.pb.h"

namespace drover::model {

std::string format_errors(const std::vector<std::string>& errors) {
    std::string out =
        errors.size() == 1 ? "1 error occurred:" : fmt::format("{} errors occurred:", errors.size());
    for (const auto& error : errors) out += "\n\t* " + error;
    return out + "\n\n";
}

std::string format_warnings(const std::vector<std::string>& warnings) {
    if (warnings.empty()) return "";
    std::string out = fmt::format("{} warning{}:\n", warnings.size(), warnings.size() == 1 ? "" : "s");
    for (const auto& warning : warnings) out += "\n* " + warning;
    return out;
}

namespace {

constexpr int64_t kKeptRunsMax = 1000;

void check_multiregion(const Job& job, Findings& findings) {
    const auto& strategy = job.multiregion().strategy();
    if (strategy.max_parallel() < 0) findings.add("multiregion max_parallel is negative");
    if (const auto& rule = strategy.on_failure(); !rule.empty() && rule != "fail_all" && rule != "fail_local")
        findings.add("multiregion on_failure \"{}\" is unknown: expected fail_all, fail_local or no value",
                     rule);
    std::set<std::string> seen;
    for (const auto& region : job.multiregion().regions()) {
        if (region.name().empty() || !seen.insert(region.name()).second)
            findings.add("multiregion region \"{}\" is listed twice or has no name", region.name());
        if (region.count() < 0) findings.add("multiregion region \"{}\" has a negative count", region.name());
    }
}

bool has_null(std::string_view text) {
    return text.find('\0') != std::string_view::npos;
}

void check_names(const Job& job, Findings& findings) {
    if (job.region().empty()) findings.add("Missing job region");
    if (job.id().empty())
        findings.add("Missing job ID");
    else if (job.id().find(' ') != std::string::npos)
        findings.add("the job's ID \"{}\" contains a space: use \"-\" or \"_\" instead", job.id());
    else if (has_null(job.id()))
        findings.add("the job's ID contains a null character");
    if (job.name().empty())
        findings.add("Missing job name");
    else if (has_null(job.name()))
        findings.add("the job's name contains a null character");
    if (job.namespace_().empty()) findings.add("the job has no namespace");
    bool known = false;
    for (auto type : {kJobTypeService, kJobTypeBatch, kJobTypeSystem, kJobTypeSysBatch})
        known = known || job.type() == type;
    if (job.type().empty())
        findings.add("Missing job type");
    else if (!known)
        findings.add("job type \"{}\" is unknown: expected service, batch, system or sysbatch", job.type());
}

void check_placement(const Job& job, const ValidateOptions& options, Findings& findings) {
    if (job.priority() < kJobPriorityMin || job.priority() > options.priority_max)
        findings.add("priority {} is out of range: expected {} to {}", job.priority(), kJobPriorityMin,
                     options.priority_max);
    if (job.datacenters().empty()) findings.add("the job has no datacenters");
    for (const auto& datacenter : job.datacenters())
        if (datacenter.empty())
            findings.add("a datacenter has an empty name: remove it, or use \"*\" for all datacenters");
    for (char c : job.node_pool())
        if (!(std::isalnum(static_cast<unsigned char>(c)) || c == '-' || c == '_')) {
            findings.add("Job node pool \"{}\" must consist of letters, digits, '-' and '_'",
                         job.node_pool());
            break;
        }
    for (int i = 0; i < job.constraints_size(); i++)
        findings.nest(fmt::format("Constraint {} validation failed", i + 1),
                      check_constraint(job.constraints(i), Level::Job));
    if (job.type() == kJobTypeSystem) {
        if (!job.affinities().empty())
            findings.add(
                "a system job runs on every feasible node: remove the affinity block, or use a constraint");
        if (!job.spreads().empty())
            findings.add("a system job runs on every feasible node: remove the spread block");
        return;
    }
    for (int i = 0; i < job.affinities_size(); i++)
        findings.nest(fmt::format("Affinity {} validation failed", i + 1),
                      check_affinity(job.affinities(i), Level::Job));
    for (int i = 0; i < job.spreads_size(); i++)
        findings.nest(fmt::format("Spread {} validation failed", i + 1), check_spread(job.spreads(i)));
}

void check_groups(const Job& job, const ValidateOptions& options, Findings& findings) {
    if (job.task_groups().empty()) findings.add("the job has no group");
    std::map<std::string, int> seen;
    const int64_t count_max = options.count_max > 0 ? options.count_max : INT32_MAX;
    int64_t total = 0;
    for (int i = 0; i < job.task_groups_size(); i++) {
        const auto& group = job.task_groups(i);
        if (group.name().empty())
            findings.add("group {} has no name", i + 1);
        else if (auto [before, fresh] = seen.emplace(group.name(), i); !fresh)
            findings.add("group {} has the same name (\"{}\") as group {}: names must be unique", i + 1,
                         group.name(), before->second + 1);
        if (group.has_shutdown_delay() && group.shutdown_delay() < 0)
            findings.add("shutdown_delay is negative");
        if (job.type() == kJobTypeSystem && group.count() > 1)
            findings.add(
                "group \"{}\" has count {}: a system job runs once on each node, so count must be 0 or 1",
                group.name(), group.count());
        total += std::clamp<int64_t>(group.count(), 0, count_max + 1);
    }
    if (total > count_max) findings.add("the groups' counts add up to more than the limit of {}", count_max);
    for (const auto& group : job.task_groups())
        findings.nest(fmt::format("Task group {} validation failed", group.name()), check_group(job, group));
}

void check_periodic(const Job& job, Findings& findings) {
    if (!is_periodic_active(job)) return;
    if (!runs_to_completion(job.type()))
        findings.add("a job of type \"{}\" cannot be periodic: expected type \"{}\" or \"{}\"", job.type(),
                     kJobTypeBatch, kJobTypeSysBatch);
    const auto& periodic = job.periodic();
    bool several = !periodic.specs().empty();
    if (several && !periodic.spec().empty())
        findings.add("cron and crons are both set: move all expressions to crons");
    if (!several && periodic.spec().empty())
        findings.add("the periodic block has no expression: add one to crons");
    if (periodic.spec_type() != "cron" && periodic.spec_type() != "_internal_test")
        findings.add("periodic type \"{}\" is unknown: only \"cron\" is allowed", periodic.spec_type());
    std::vector<std::string> specs(periodic.specs().begin(), periodic.specs().end());
    if (!periodic.spec().empty()) specs.push_back(periodic.spec());
    for (const auto& spec : specs)
        if (auto cron = Cron::parse(spec); !cron)
            findings.add("cron expression \"{}\": {}", spec, cron.error().message());
}

void check_parameterized(const Job& job, Findings& findings) {
    if (!job.has_parameterized_job()) return;
    if (!runs_to_completion(job.type()))
        findings.add("a job of type \"{}\" cannot be parameterized: expected type \"{}\" or \"{}\"",
                     job.type(), kJobTypeBatch, kJobTypeSysBatch);
    const auto& config = job.parameterized_job();
    if (config.payload() != "optional" && config.payload() != "required" && config.payload() != "forbidden")
        findings.add("payload \"{}\" is unknown: expected optional, required or forbidden", config.payload());
    std::set<std::string> required(config.meta_required().begin(), config.meta_required().end());
    std::string both;
    for (const auto& key : config.meta_optional())
        if (required.contains(key)) both += (both.empty() ? "" : ", ") + key;
    if (!both.empty())
        findings.add(
            "meta keys are both required and optional: {}; list each key in only one of meta_required and "
            "meta_optional",
            both);
}

void check_run_settings(const Job& job, Findings& findings) {
    constexpr int64_t kRetentionMaxNs = 720 * kHour;
    if (job.has_retention() && !runs_to_completion(job.type()))
        findings.add("retention is for batch and sysbatch jobs, this is a {} job", job.type());
    if (job.has_retention() && (job.retention() <= 0 || job.retention() > kRetentionMaxNs))
        findings.add("retention is {}, expected more than 0 and at most 720h",
                     format_duration(job.retention()));
    for (const auto& group : job.task_groups())
        if (group.has_requeue() && job.type() != kJobTypeBatch)
            findings.add("group {:?}: requeue is for batch jobs, this is a {} job", group.name(), job.type());
}

void check_dependencies(const Job& job, Findings& findings) {
    constexpr int kDependenciesMax = 1000;
    if (job.dependencies_size() > kDependenciesMax) {
        findings.add("the job has {} dependencies, at most {} are allowed", job.dependencies_size(),
                     kDependenciesMax);
        return;
    }
    if (!job.dependencies().empty() && job.type() == kJobTypeSystem)
        findings.add("a {} job cannot have dependencies: expected type service, batch or sysbatch",
                     job.type());
    if ((job.singleton() || !job.start_after().empty() || !job.partition().empty()) &&
        job.type() != kJobTypeBatch)
        findings.add("partition, singleton and start_after are for batch jobs, this is a {} job", job.type());
    if (!job.start_after().empty() && earliest_start(job) <= 0)
        findings.add("start_after is {:?}, expected a time such as 2030-01-31T18:00:00Z", job.start_after());
    const bool is_array = job.task_groups_size() == 1 && job.task_groups(0).has_max_concurrent() &&
                          !is_periodic(job) && !is_parameterized(job);
    std::set<std::pair<std::string_view, int64_t>> seen;
    for (const auto& dependency : job.dependencies()) {
        const auto& id = dependency.job_id();
        if (id.empty()) findings.add("a dependency has no job ID");
        if (id == job.id()) findings.add("dependency {:?} is a cycle: a job cannot depend on itself", id);
        if (!seen.emplace(id, dependency.has_index() ? dependency.index() : -1).second)
            findings.add("dependency {:?} is listed twice: remove one", id);
        if (!one_of(dependency.after(), {kAfterSuccess, kAfterFailure, kAfterAny, kAfterStart}))
            findings.add("dependency {:?}: after is {:?}, expected success, failure or any, or start", id,
                         dependency.after());
        if (dependency.paired() && (!is_array || dependency.has_index()))
            findings.add("dependency {:?}: paired needs an array with one group, and no index", id);
    }
}

void check_extras(const Job& job, Findings& findings) {
    check_multiregion(job, findings);
    findings.append(check_gangs(job));
    if (job.periodic().keep_runs() < 0 || job.periodic().keep_runs() > kKeptRunsMax)
        findings.add("periodic keep_runs is {}, expected 0 to {}", job.periodic().keep_runs(), kKeptRunsMax);
    constexpr size_t kDescriptionMax = 1000;
    if (job.ui().description().size() > kDescriptionMax)
        findings.add("the description in the ui block is too long: expected at most {} bytes, found {}",
                     kDescriptionMax, job.ui().description().size());
}

}  // namespace

std::vector<std::string> validation_errors(const Job& job, const ValidateOptions& options) {
    Findings findings;
    check_names(job, findings);
    check_placement(job, options, findings);
    check_groups(job, options, findings);
    check_periodic(job, findings);
    check_parameterized(job, findings);
    check_dependencies(job, findings);
    check_run_settings(job, findings);
    check_extras(job, findings);
    return findings.all();
}

Status check_size(const Job& job) {
    int tasks = 0;
    for (const auto& group : job.task_groups()) tasks += group.tasks_size();
    if (job.task_groups_size() <= kGroupsMax && tasks <= kTasksMax) return check_expression_budget(job);
    return make_error(Code::InvalidArgument,
                      "the job has {} task groups and {} tasks, at most {} and {} are allowed: merge "
                      "identical groups into one with a count, or split the job",
                      job.task_groups_size(), tasks, kGroupsMax, kTasksMax);
}

Status validate(const Job& job, const ValidateOptions& options) {
    auto errors = validation_errors(job, options);
    if (errors.empty()) return {};
    return Error(Code::InvalidArgument, format_errors(errors));
}

// ---- warnings ----

namespace {

bool has_services(const TaskGroup& group) {
    bool any = !group.services().empty();
    for (const auto& task : group.tasks()) any = any || !task.services().empty();
    return any;
}

bool has_shutdown_delay(const TaskGroup& group) {
    bool any = group.shutdown_delay() > 0;
    for (const auto& task : group.tasks()) any = any || task.shutdown_delay() > 0;
    return any;
}

bool uses_connect(const TaskGroup& group) {
    return std::ranges::any_of(group.services(), &Service::has_connect);
}

// Returns true if the source of a container's volume is in a directory that every task has.
bool is_task_directory(const std::string& volume) {
    static const RE2 kPattern(R"(^(\./)?(local|secrets|tmp)[/:])");
    return RE2::PartialMatch(volume, kPattern);
}

// Returns true if a template or an artifact writes to this entry of the task's directory.
bool fills(const Task& task, const std::string& name) {
    const auto is_inside = [&](std::string_view path) {
        if (path.starts_with("./")) path.remove_prefix(2);
        return path.substr(0, path.find('/')) == name;
    };
    return std::ranges::any_of(task.templates(), is_inside, &Template::dest_path) ||
           std::ranges::any_of(task.artifacts(), is_inside, &TaskArtifact::relative_dest);
}

// Warns of habits from Docker and Compose that are valid here, but mean something else.
void warn_task(const TaskGroup& group, const Task& task, std::vector<std::string>& out) {
    const auto add = [&](const std::string& text) {
        out.push_back(fmt::format("group {:?}: task {:?}: {}", group.name(), task.name(), text));
    };
    static const RE2 kUnquotedName(R"(\$\{(\w+)\})"), kEnvField(R"(\{\{-?\s*\.Env\.(\w+))");
    static const RE2 kVolumeName(R"(^([a-zA-Z0-9][\w.-]*):/)");
    std::string name;
    if (RE2::FullMatch(task.driver(), kUnquotedName, &name))
        add(fmt::format("the driver's name needs quotes: write driver = {:?}", name));
    for (const auto& file : task.templates())
        if (one_of(file.left_delim(), {"", "{{"}) &&
            RE2::PartialMatch(file.embedded_tmpl(), kEnvField, &name))
            add(fmt::format("in the template for {:?}, .Env.{} has no value: write env {:?}",
                            file.dest_path(), name, name));
    if (takes_docker_config(task.driver()) && config_values(task.config(), "volume_driver").empty())
        for (const auto* volume : config_values(task.config(), "volumes"))
            if (const auto& text = volume->string_value();
                RE2::PartialMatch(text, kVolumeName, &name) && !is_task_directory(text) && !fills(task, name))
                add(
                    fmt::format("{:?} is no named volume, but an empty directory that is deleted with the "
                                "allocation. To keep its data, use a host volume, or add volume_driver = "
                                "\"local\" to the config",
                                name));
    // Only an artifact, a template or a payload can put files there before the task starts.
    const bool starts_empty =
        task.artifacts().empty() && task.templates().empty() && !task.has_dispatch_payload();
    if (!starts_empty || !takes_docker_config(task.driver())) return;
    for (const auto* volume : config_values(task.config(), "volumes"))
        if (const auto& text = volume->string_value(); text.starts_with("./") && !is_task_directory(text))
            add(fmt::format(
                "the source of volume {:?} is an empty directory on the node, and not beside the job "
                "file. Send files with a template or artifact block, or keep data in a host volume",
                text));
}

void warn_group(const Job& job, const TaskGroup& group, std::vector<std::string>& out) {
    auto add = [&]<class... Args>(fmt::format_string<Args...> format, Args&&... args) {
        out.push_back(fmt::format(format, std::forward<Args>(args)...));
    };
    if (!group.tasks().empty() && std::ranges::all_of(group.tasks(), &Task::has_lifecycle))
        add("group \"{}\" has no main task, because every task has a lifecycle block", group.name());
    if (has_services(group) && !has_shutdown_delay(group))
        add("group \"{}\" has services and no shutdown_delay: they may still receive requests while its "
            "tasks stop",
            group.name());
    if (group.has_update() && group.count() > 0 && group.update().max_parallel() > group.count())
        add("group \"{}\": max_parallel ({}) is more than count ({}), so an update may replace all "
            "allocations at once",
            group.name(), group.update().max_parallel(), group.count());
    if (!runs_on_every_node(job.type()) && group.update().canary() > 0 &&
        (group.ephemeral_disk().sticky() || group.ephemeral_disk().migrate()))
        add("group \"{}\" has canaries and a sticky ephemeral_disk: a canary starts with an empty disk, and "
            "its promotion discards the old one; set canary = 0 or use a volume",
            group.name());
    if (group.has_stop_after_client_disconnect())
        add("Group \"{}\": stop_after_client_disconnect is deprecated and ignored, use "
            "disconnect.stop_on_client_after",
            group.name());
    if (group.has_max_client_disconnect())
        add("Group \"{}\": max_client_disconnect is deprecated and ignored, use disconnect.lost_after",
            group.name());
    if (group.has_prevent_reschedule_on_lost() && group.prevent_reschedule_on_lost())
        add("Group \"{}\": prevent_reschedule_on_lost is deprecated and ignored, use disconnect.replace",
            group.name());
    for (const auto& network : group.networks())
        if (network.has_mbits() && network.mbits() > 0)
            add("mbits has no effect: remove it from the network block");
    const auto warn_consul_namespace = [&](const Consul& consul) {
        if (!one_of(consul.namespace_(), {"", "default"}))
            add("Group \"{}\": Consul namespace \"{}\" only sets the identity claim consul_namespace; "
                "services and templates use the namespace of the agent's configuration or of their token",
                group.name(), consul.namespace_());
    };
    warn_consul_namespace(group.consul());
    for (const auto& task : group.tasks()) {
        warn_consul_namespace(task.consul());
        for (const auto& network : task.resources().networks())
            if (network.has_mbits() && network.mbits() > 0)
                add("mbits has no effect: remove it from the network block");
        if (!task.resources().networks().empty())
            add("a network block in a task's resources is deprecated: move it to the group");
        for (const auto& tmpl : task.templates())
            if (tmpl.has_vault_grace() && tmpl.vault_grace() != 0)
                add("vault_grace has no effect: remove it from the template block");
        for (const auto& identity : task.identities())
            if (identity.audience().empty() && !one_of(identity.name(), {"", "default"}))
                add("Task \"{}\": identity \"{}\" has no audience (aud), so its token is valid for any "
                    "service",
                    task.name(), identity.name());
        for (const auto& artifact : task.artifacts())
            if (artifact.getter_source().starts_with("hg::"))
                add("Task \"{}\": Mercurial artifacts (hg::) are not supported, so the task will fail: use "
                    "Git "
                    "or an archive",
                    task.name());
        if (task.log_config().has_enabled())
            add("Task \"{}\": logs.enabled has no effect, use logs.disabled", task.name());
    }
}

}  // namespace

std::vector<std::string> job_warnings(const Job& submitted) {
    // Warnings compare with defaults (a count of one), so these are filled in first.
    Job job = submitted;
    canonicalize_api(job);
    std::vector<std::string> out;
    // Services may use the ports that canonicalize() adds for proxies and gateways.
    std::optional<Job> stored;
    if (std::ranges::any_of(job.task_groups(), uses_connect)) canonicalize(stored.emplace(submitted));
    for (const auto& group : (stored ? *stored : job).task_groups()) warn_ports(group, out);
    for (const auto& group : job.task_groups()) warn_unpublished_ports(group, out);
    int promoting = 0;
    for (const auto& group : job.task_groups()) {
        warn_group(job, group, out);
        for (const auto& task : group.tasks()) warn_task(group, task, out);
        promoting += group.update().auto_promote() ? 1 : 0;
    }
    if (promoting > 0 && promoting < job.task_groups_size())
        out.push_back(
            "auto_promote is set for only some groups: a deployment is promoted automatically only if all "
            "groups set it");
    if (job.has_periodic() && !job.periodic().spec().empty())
        out.push_back("cron is deprecated: use crons = [\"...\"]");
    return out;
}

}  // namespace drover::model
