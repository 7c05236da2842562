// SPDX-License-Identifier: Apache-2.0
// See validate.h: task groups, their policies, networks, volumes and services.
#include <map>
#include <set>

#include <re2/re2.h>

#include "base/clock.h"
#include "base/number_list.h"
#include "base/strings.h"
#include "model/csi.h"
#include "model/gang_lifecycle.h"
#include "model/status.h"
#include "model/validate_parts.h"
#include "proto/model/model.pb.h"

namespace drover::model {

namespace {

// ">= 1.2, < 2", "~> 1.4": operators and numbers; what they mean is the scheduler's.
bool is_version_constraint(std::string_view text) {
    static const RE2 part(
        R"(\s*(=|!=|>|<|>=|<=|~>|)\s*v?\d+(\.\d+)*(-?[0-9A-Za-z~-][0-9A-Za-z.~-]*)?(\+[0-9A-Za-z.~-]+)?\s*)");
    for (const auto& each : split(text, ','))
        if (!RE2::FullMatch(each, part)) return false;
    return true;
}

bool is_text(std::string_view target) {
    return !target.empty() && !target.starts_with("${");
}

// What else is written as a variable no node has.
void check_target(const std::string& target, Level level, Findings& findings) {
    static const RE2 kOfNode(R"(\$\{(node\.(unique\.(id|name)|datacenter|class|pool)|(attr|meta)\..+)\})");
    static const RE2 kOfDevice(R"(\$\{device\.(model|vendor|type|ids|attr\..+)\})");
    const bool device = level == Level::Device;
    if (!target.starts_with("${") || RE2::FullMatch(target, device ? kOfDevice : kOfNode)) return;
    findings.add(
        "\"{}\" is unknown: expected {}", target,
        device ? "${device.attr.<name>}, ${device.model}, ${device.vendor}, ${device.type} or ${device.ids}"
               : "${attr.<name>}, ${meta.<key>}, ${node.datacenter}, ${node.class}, ${node.pool}, "
                 "${node.unique.id} or ${node.unique.name}");
}

Findings check_restart(const RestartPolicy& policy) {
    Findings findings;
    if (!one_of(policy.mode(), {"delay", "fail"}))
        findings.add("restart mode \"{}\" is unknown: expected fail or delay", policy.mode());
    if (policy.attempts() == 0 && policy.mode() != "fail")
        findings.add(
            "restart mode \"{}\" with {} attempts never restarts a task: set mode = \"fail\", or increase "
            "attempts",
            policy.mode(), policy.attempts());
    if (policy.attempts() < 0) findings.add("restart attempts is {}, expected 0 or more", policy.attempts());
    if (policy.interval() < 5 * kSecond)
        findings.add("restart interval {} is too short: expected at least 5s",
                     format_duration(policy.interval()));
    if (static_cast<double>(policy.attempts()) * static_cast<double>(policy.delay()) >
        static_cast<double>(policy.interval()))
        findings.add(
            "{} restarts do not fit into an interval of {} with a delay of {}: increase the interval or "
            "reduce the delay",
            policy.attempts(), format_duration(policy.interval()), format_duration(policy.delay()));
    return findings;
}

// Whether the interval of a limited policy is long enough for its attempts, by Nomad's rule: constant delays are
// summed; of growing ones only the latest counts, and max_delay for each attempt after that is reached.
bool attempts_fit(const ReschedulePolicy& policy) {
    const auto interval = static_cast<double>(policy.interval()), max = static_cast<double>(policy.max_delay());
    auto need = static_cast<double>(policy.delay());
    if (policy.delay_function() == "constant") return need * static_cast<double>(policy.attempts()) <= interval;
    const bool doubling = policy.delay_function() == "exponential";
    double previous = 0;
    bool at_max = false;
    // Delays are at least 5 s, so that more attempts than this take longer than any interval that makes sense.
    const int64_t attempts = std::min<int64_t>(policy.attempts(), 100000);
    for (int64_t i = 1; i < attempts && need <= interval; i++) {
        const double next = need + (at_max ? max : doubling ? need : previous);
        previous = need;
        need = at_max || next <= max ? next : doubling ? need + max : max;
        at_max = at_max || next > max;
    }
    return doubling ? need < interval : need <= interval;
}

Findings check_reschedule(const ReschedulePolicy& policy) {
    Findings findings;
    if (policy.attempts() <= 0 && !policy.unlimited()) return findings;  // switched off
    bool sound = true;
    auto refuse = [&]<class... Args>(fmt::format_string<Args...> format, Args&&... args) {
        findings.add(format, std::forward<Args>(args)...);
        sound = false;
    };
    if (policy.attempts() > 0 && policy.unlimited())
        refuse("reschedule has {} attempts and unlimited = true: set attempts = 0 or unlimited = false",
               policy.attempts());
    if (policy.delay() < 5 * kSecond)
        refuse("reschedule delay {} is too short: expected at least 5s", format_duration(policy.delay()));
    if (!one_of(policy.delay_function(), {"constant", "exponential", "fibonacci"}))
        refuse("reschedule delay_function \"{}\" is unknown: expected constant, exponential or fibonacci",
               policy.delay_function());
    if (policy.delay_function() != "constant") {
        if (policy.max_delay() < 5 * kSecond)
            refuse("reschedule max_delay {} is too short: expected at least 5s",
                   format_duration(policy.max_delay()));
        if (policy.max_delay() < policy.delay())
            refuse("reschedule delay {} is longer than max_delay {}", format_duration(policy.delay()),
                   format_duration(policy.max_delay()));
    }
    if (policy.unlimited()) return findings;
    if (policy.interval() < 15 * kSecond)
        refuse("reschedule interval {} is too short: expected at least 15s",
               format_duration(policy.interval()));
    if (sound && !attempts_fit(policy))
        findings.add(
            "{} attempts do not fit into a reschedule interval of {} with a delay of {} ({}): increase the "
            "interval",
            policy.attempts(), format_duration(policy.interval()), format_duration(policy.delay()),
            policy.delay_function());
    return findings;
}

Findings check_update(const UpdateStrategy& update) {
    Findings findings;
    if (!one_of(update.health_check(), {"checks", "task_states", "manual"}))
        findings.add("update health_check \"{}\" is unknown: expected checks, task_states or manual",
                     update.health_check());
    if (update.max_parallel() < 0)
        findings.add("update max_parallel is {}, expected 0 or more", update.max_parallel());
    if (update.canary() < 0) findings.add("update canary is {}, expected 0 or more", update.canary());
    if (update.canary() == 0 && update.auto_promote())
        findings.add("update auto_promote needs canaries: set canary to 1 or more, or remove auto_promote");
    if (update.min_healthy_time() < 0)
        findings.add("update min_healthy_time {} is negative", format_duration(update.min_healthy_time()));
    if (update.healthy_deadline() <= 0)
        findings.add("update healthy_deadline is {}, expected more than 0",
                     format_duration(update.healthy_deadline()));
    if (update.progress_deadline() < 0)
        findings.add("update progress_deadline {} is negative: use 0 for no deadline",
                     format_duration(update.progress_deadline()));
    if (update.min_healthy_time() >= update.healthy_deadline())
        findings.add("update min_healthy_time {} must be shorter than healthy_deadline {}",
                     format_duration(update.min_healthy_time()), format_duration(update.healthy_deadline()));
    if (update.progress_deadline() != 0 && update.healthy_deadline() >= update.progress_deadline())
        findings.add("update healthy_deadline {} must be shorter than progress_deadline {}",
                     format_duration(update.healthy_deadline()), format_duration(update.progress_deadline()));
    if (update.template_deadline() != 0 && update.template_deadline() <= update.min_healthy_time())
        findings.add(
            "update template_deadline {} must be longer than min_healthy_time {}, or 0 to turn rolling "
            "restarts off",
            format_duration(update.template_deadline()), format_duration(update.min_healthy_time()));
    if (update.stagger() <= 0)
        findings.add("update stagger is {}, expected more than 0", format_duration(update.stagger()));
    return findings;
}

Findings check_migrate(const MigrateStrategy& migrate) {
    Findings findings;
    if (migrate.max_parallel() < 0)
        findings.add("migrate max_parallel is {}, expected 0 or more", migrate.max_parallel());
    if (migrate.health_check().empty())
        findings.add("migrate has no health_check: expected checks or task_states");
    else if (!one_of(migrate.health_check(), {"checks", "task_states"}))
        findings.add("migrate health_check \"{}\" is unknown: expected checks or task_states",
                     migrate.health_check());
    if (migrate.min_healthy_time() < 0)
        findings.add("migrate min_healthy_time {} is negative", format_duration(migrate.min_healthy_time()));
    if (migrate.healthy_deadline() < 0)
        findings.add("migrate healthy_deadline {} is negative", format_duration(migrate.healthy_deadline()));
    if (migrate.min_healthy_time() > migrate.healthy_deadline())
        findings.add("migrate min_healthy_time is longer than healthy_deadline");
    return findings;
}

Findings check_run_fields(const Job& job, const TaskGroup& group) {
    Findings findings;
    if (!group.array_values().empty()) {
        const auto values = parse_number_list(group.array_values());
        if (!values || std::ssize(*values) < group.count() || !group.has_max_concurrent())
            findings.add(
                "array_values is {:?}, expected a list such as 1-9:2,20 with a value for each of {} indexes, "
                "and max_concurrent",
                group.array_values(), group.count());
    }
    for (const auto& task : group.tasks()) {
        if (!task.has_init()) continue;
        const auto &warn = task.init().warn(), &mask = task.init().umask();
        if (job.type() != "batch" || !task.config().fields().contains("command") ||
            (task.driver() != "exec" && task.driver() != "oci" && task.driver() != "raw_exec"))
            findings.add(
                "task {:?}: init needs a batch job, the exec, oci or raw_exec driver, and config.command",
                task.name());
        if (!warn.empty() && warn != "all" && warn != "command" && warn != "steps")
            findings.add("task {:?}: init.warn is {:?}, expected all, command or steps", task.name(), warn);
        if (const auto& session = task.init().session(); !session.empty()) {
            if (session != "terminal" && session != "pipes")
                findings.add("task {:?}: init.session is {:?}, expected terminal or pipes", task.name(),
                             session);
            if (!task.init().input().empty() || !task.init().output().empty() || !task.init().error().empty())
                findings.add("task {:?}: init.session cannot be combined with input, output or error",
                             task.name());
        }
        if (mask.size() > 4 || mask.find_first_not_of("01234567") != std::string::npos)
            findings.add("task {:?}: init.umask is {:?}, expected an octal number such as 027", task.name(),
                         mask);
    }
    return findings;
}

Findings check_disconnect(const Job& job, const DisconnectStrategy& disconnect) {
    Findings findings;
    bool batch_like = job.type() == kJobTypeService || job.type() == kJobTypeBatch;
    if (disconnect.has_stop_on_client_after() && !batch_like)
        findings.add("disconnect.stop_on_client_after is for service and batch jobs");
    if (disconnect.stop_on_client_after() < 0) findings.add("disconnect.stop_on_client_after is negative");
    if (disconnect.lost_after() < 0) findings.add("disconnect.lost_after is negative");
    if (disconnect.has_stop_on_client_after() && disconnect.lost_after() != 0)
        findings.add("disconnect has lost_after and stop_on_client_after: set only one of them");
    if (!one_of(disconnect.reconcile(),
                {"keep_original", "keep_replacement", "best_score", "longest_running"}))
        findings.add(
            "disconnect.reconcile \"{}\" is unknown: expected keep_original, keep_replacement, best_score or "
            "longest_running",
            disconnect.reconcile());
    return findings;
}

Findings check_stop_warning(const Job& job, const TaskGroup& group) {
    Findings findings;
    const auto& warning = group.warning();
    if (!runs_to_completion(job.type()))
        findings.add("warning is for batch and sysbatch jobs, this is a {} job", job.type());
    if (!one_of(warning.signal(), {"SIGALRM", "SIGCONT", "SIGHUP", "SIGINT", "SIGQUIT", "SIGTERM", "SIGURG",
                                   "SIGUSR1", "SIGUSR2", "SIGWINCH", "SIGXCPU"}))
        findings.add(
            "warning: signal is {:?}, expected SIGUSR1, SIGUSR2, SIGTERM, SIGINT, SIGHUP, SIGQUIT, "
            "SIGALRM, SIGCONT, SIGURG, SIGWINCH or SIGXCPU",
            warning.signal());
    const int64_t limit =
        group.gang().empty() ? group.max_run_duration() : gang_time_limit(job, group.gang());
    if (warning.before() < kSecond)
        findings.add("warning: before is {}, expected at least 1s", format_duration(warning.before()));
    else if (limit > 0 && warning.before() >= limit)
        findings.add("warning: before is {}, expected less than the time limit of {}",
                     format_duration(warning.before()), format_duration(limit));
    return findings;
}

void check_policies(const Job& job, const TaskGroup& group, Findings& findings) {
    findings.append(check_restart(group.restart_policy()));
    bool system = runs_on_every_node(job.type());
    if (group.has_reschedule_policy()) {
        if (system)
            findings.add("{} jobs are not rescheduled: remove the reschedule block",
                         job.type() == kJobTypeSystem ? "System" : "SysBatch");
        else
            findings.append(check_reschedule(group.reschedule_policy()));
    }
    if (group.ephemeral_disk().size_mb() < 10)
        findings.add("ephemeral_disk has {} MB, expected at least 10", group.ephemeral_disk().size_mb());
    if (group.has_update()) {
        bool allowed = job.type() == kJobTypeService || job.type() == kJobTypeSystem;
        if (!allowed)
            findings.add("a job of type \"{}\" does not support rolling updates: remove the update block",
                         job.type());
        findings.append(check_update(group.update()));
        if (job.type() == kJobTypeSystem && group.update().canary() > 100)
            findings.add(
                "update canary is {}: in a system job it is a percentage of the nodes, so it must be at most "
                "100",
                group.update().canary());
    }
    if (group.has_migrate()) {
        if (job.type() != kJobTypeService)
            findings.add("a job of type \"{}\" does not support a migrate block: remove it", job.type());
        else
            findings.append(check_migrate(group.migrate()));
    }
    if (group.has_disconnect()) findings.append(check_disconnect(job, group.disconnect()));
    findings.append(check_run_fields(job, group));
    if (group.has_max_concurrent()) {
        if (job.type() != kJobTypeBatch)
            findings.add("max_concurrent is for batch jobs, this is a {} job", job.type());
        if (group.max_concurrent() < 1)
            findings.add("max_concurrent is {}, expected at least 1", group.max_concurrent());
        if (!group.gang().empty())
            findings.add("max_concurrent cannot be used in a gang, whose members all run at once");
    }
    if (group.has_max_run_duration()) {
        if (!runs_to_completion(job.type())) findings.add("max_run_duration is for batch and sysbatch jobs");
        if (group.max_run_duration() <= 0) findings.add("max_run_duration must be more than 0");
    }
    if (group.has_warning()) findings.append(check_stop_warning(job, group));
}

void check_scaling(const Job& job, const TaskGroup& group, Findings& findings) {
    if (!group.has_scaling()) return;
    const auto& scaling = group.scaling();
    Findings inner;
    if (job.type() == kJobTypeSystem)
        inner.add("a system job cannot have a scaling policy: remove the block");
    if (!scaling.has_max()) inner.add("max is missing");
    if (scaling.min() < 0) inner.add("min is negative");
    if (scaling.has_max() && scaling.max() < scaling.min()) inner.add("max is less than min");
    if (scaling.has_max() && (group.count() < scaling.min() || group.count() > scaling.max()))
        inner.add("the group's count is {}, but its scaling policy allows {} to {}", group.count(),
                  scaling.min(), scaling.max());
    findings.nest("Scaling policy validation failed", inner);
}

void check_csi_block(const TaskGroup& group, const VolumeRequest& volume, Findings& findings) {
    const auto& mode = volume.access_mode();
    if (volume.attachment_mode().empty() || mode.empty())
        return findings.add("a csi volume needs attachment_mode and access_mode");
    if (const auto known = check_csi_mode(mode, volume.attachment_mode()); !known)
        return findings.add("{}", known.error().message());
    if (is_reader_only_mode(mode) && !volume.read_only()) findings.add("{} needs read_only = true", mode);
    if (volume.sticky()) findings.add("sticky is for host volumes");
    const bool for_one = is_single_node_mode(mode) || (!volume.read_only() && is_single_writer_mode(mode));
    if (for_one && !volume.per_alloc() && group.count() > 1)
        findings.add(
            "{} allows only one allocation, but count is {}: set per_alloc = true to give each its own "
            "volume",
            mode, group.count());
}

void check_volumes(const Job& job, const TaskGroup& group, Findings& findings) {
    std::map<std::string, const VolumeRequest*> sorted;
    for (const auto& [name, volume] : group.volumes()) sorted[name] = &volume;
    for (const auto& [name, volume] : sorted) {
        Findings inner;
        if (!one_of(volume->type(), {"host", "csi"}))
            inner.add("type \"{}\" is unknown: expected host or csi", volume->type());
        if (volume->source().empty()) inner.add("source is missing");
        if (volume->type() == kCsiVolume) check_csi_block(group, *volume, inner);
        if (volume->per_alloc() && runs_on_every_node(job.type()))
            inner.add("per_alloc is not supported in {} jobs", job.type());
        if (volume->per_alloc() && group.update().canary() > 0)
            inner.add("per_alloc cannot be combined with canaries");
        if (volume->per_alloc() && volume->sticky()) inner.add("per_alloc cannot be combined with sticky");
        findings.nest(fmt::format("Task group volume validation for {} failed", name), inner);
    }
}

void check_tasks(const Job& job, const TaskGroup& group, Findings& findings) {
    std::map<std::string, int> seen;
    int leaders = 0;
    for (int i = 0; i < group.tasks_size(); i++) {
        const auto& task = group.tasks(i);
        if (task.name().empty())
            findings.add("task {} has no name", i + 1);
        else if (auto [before, fresh] = seen.emplace(task.name(), i); !fresh)
            findings.add("task {} has the same name (\"{}\") as task {}: names must be unique", i + 1,
                         task.name(), before->second + 1);
        leaders += task.leader() ? 1 : 0;
    }
    if (leaders > 1) findings.add("{} tasks are leaders: only one is allowed", leaders);
    for (const auto& task : group.tasks())
        findings.nest(fmt::format("Task {} validation failed", task.name()), check_task(job, group, task));
}

}  // namespace

Findings check_constraint(const Constraint& constraint, Level level) {
    Findings findings;
    const auto& operand = constraint.operand();
    const auto& right = constraint.r_target();
    bool needs_left = true;
    if (operand.empty()) {
        findings.add("the operator is missing");
    } else if (operand == "distinct_hosts") {
        needs_left = false;
        if (level == Level::Task)
            findings.add("distinct_hosts is for jobs and groups: move it out of the task");
    } else if (operand == "distinct_property") {
        if (level == Level::Task)
            findings.add("distinct_property is for jobs and groups: move it out of the task");
        auto count = right.empty() ? std::optional<uint64_t>(1) : parse_uint(right);
        if (!count)
            findings.add(
                "distinct_property has the value \"{}\", expected the number of allocations allowed per "
                "property value (1 or more)",
                right);
        else if (*count < 1)
            findings.add(
                "distinct_property has the value {}, expected the number of allocations allowed per property "
                "value (1 or more)",
                *count);
    } else if (one_of(operand, {"set_contains", "set_contains_all", "set_contains_any"})) {
        if (right.empty()) findings.add("operator \"{}\" needs a value: a comma-separated list", operand);
    } else if (operand == "regexp") {
        RE2 pattern(right, RE2::Quiet);
        if (!pattern.ok())
            findings.add("\"{}\" is not a valid regular expression: {}", right, pattern.error());
    } else if (operand == "version" || operand == "semver") {
        if (operand == "semver" && right.find("~>") != std::string::npos)
            findings.add(
                "semver does not support \"~>\": use operator \"version\", or a range such as \">= 1.2, < "
                "2\"");
        else if (!is_version_constraint(right))
            findings.add("\"{}\" is not a valid version constraint: expected one such as \">= 1.2, < 2\"",
                         right);
    } else if (operand == "is_set" || operand == "is_not_set") {
        if (!right.empty()) findings.add("operator \"{}\" takes no value", operand);
    } else if (one_of(operand, {"=", "==", "is", "!=", "not", "<", "<=", ">", ">="})) {
        if (right.empty()) findings.add("operator \"{}\" needs a value", operand);
    } else {
        findings.add(
            "operator \"{}\" is unknown: expected =, !=, <, <=, >, >=, regexp, version, semver, "
            "set_contains, set_contains_any, is_set, is_not_set, distinct_hosts or distinct_property",
            operand);
    }
    if (needs_left) check_target(constraint.l_target(), level, findings);
    check_target(right, level, findings);
    if (one_of(operand, {"=", "==", "is"}) && is_text(constraint.l_target()) && is_text(right) &&
        constraint.l_target() != right)
        findings.add(
            "the literal \"{}\" never equals \"{}\": to refer to a node attribute, use the form "
            "${{attr.kernel.name}}",
            constraint.l_target(), right);
    if (needs_left && constraint.l_target().empty()) findings.add("the attribute is missing");
    return findings;
}

Findings check_affinity(const Affinity& affinity, Level level) {
    Findings findings;
    Constraint same;
    same.set_l_target(affinity.l_target());
    same.set_r_target(affinity.r_target());
    same.set_operand(affinity.operand());
    if (one_of(affinity.operand(), {"distinct_hosts", "distinct_property"}))
        findings.add("operator \"{}\" is for constraints, not for affinities", affinity.operand());
    else
        findings.append(check_constraint(same, level));
    if (affinity.weight() == 0)
        findings.add("weight 0 has no effect: expected a nonzero value from -100 to 100");
    if (affinity.weight() < -100 || affinity.weight() > 100)
        findings.add("weight {} is out of range: expected -100 to 100", affinity.weight());
    return findings;
}

Findings check_spread(const Spread& spread) {
    Findings findings;
    check_target(spread.attribute(), Level::Job, findings);
    if (spread.attribute().empty()) findings.add("the attribute is missing");
    if (spread.weight() <= 0 || spread.weight() > 100)
        findings.add("weight {} is out of range: expected 1 to 100", spread.weight());
    std::set<std::string> seen;
    uint64_t sum = 0;
    for (const auto& target : spread.spread_target()) {
        if (!seen.insert(target.value()).second)
            findings.add("target \"{}\" is defined twice", target.value());
        if (target.percent() > 100) findings.add("target \"{}\" has more than 100 percent", target.value());
        sum += target.percent();
    }
    if (sum > 100) findings.add("the targets' percentages add up to {}, expected at most 100", sum);
    return findings;
}

Findings check_group(const Job& job, const TaskGroup& group) {
    Findings findings;
    if (group.name().empty())
        findings.add("Missing task group name");
    else if (group.name().find('\0') != std::string::npos)
        findings.add("the group's name contains a null character");
    if (group.count() < 0) findings.add("count is {}, expected 0 or more", group.count());
    if (group.tasks().empty()) findings.add("the group has no task");
    for (int i = 0; i < group.constraints_size(); i++)
        findings.nest(fmt::format("Constraint {} validation failed", i + 1),
                      check_constraint(group.constraints(i), Level::Group));
    if (job.type() == kJobTypeSystem) {
        if (!group.affinities().empty())
            findings.add(
                "a system job runs on every feasible node: remove the affinity block, or use a constraint");
        if (!group.spreads().empty())
            findings.add("a system job runs on every feasible node: remove the spread block");
    } else {
        for (int i = 0; i < group.affinities_size(); i++)
            findings.nest(fmt::format("Affinity {} validation failed", i + 1),
                          check_affinity(group.affinities(i), Level::Group));
        for (int i = 0; i < group.spreads_size(); i++)
            findings.nest(fmt::format("Spread {} validation failed", i + 1), check_spread(group.spreads(i)));
    }
    check_policies(job, group, findings);
    check_volumes(job, group, findings);
    findings.nest("Task group network validation failed", check_networks(group));
    findings.nest("Task group service validation failed", check_services(group));
    check_scaling(job, group, findings);
    check_tasks(job, group, findings);
    return findings;
}

}  // namespace drover::model
