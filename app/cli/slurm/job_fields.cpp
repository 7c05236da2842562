// SPDX-License-Identifier: Apache-2.0
#include "cli/slurm/job_fields.h"

#include <filesystem>
#include <ranges>

#include "base/file_pattern.h"
#include "base/number_list.h"
#include "cli/framework/resolver.h"
#include "cli/framework/support.h"
#include "cli/job/run_ref.h"
#include "cli/slurm/columns.h"
#include "cli/slurm/field_names.h"
#include "cli/submit/run_spec.h"
#include "model/dependencies.h"
#include "model/runs.h"
#include "proto/cluster/queue.pb.h"

namespace drover::cli::slurm {
namespace {

int64_t index_count(const model::Run& run) {
    int64_t total = 0;
    for (const auto& [status, count] : run.counts()) total += count;
    return std::max<int64_t>(1, total);
}

int64_t node_count(const JobRow& row) {
    return row.indexes.empty() ? index_count(*row.run) : 1;
}

int64_t cpu_count(const JobRow& row) {
    return node_count(row) * std::max<int64_t>(1, row.run->cores());
}

// Returns the number of devices on one node, by type.
std::map<std::string, int64_t> node_devices(const JobRow& row) {
    std::map<std::string, int64_t> devices;
    const auto add = [&](const std::string& type, double total) {
        if (const int64_t count = static_cast<int64_t>(total) / index_count(*row.run); count > 0)
            devices[type] = count;
    };
    add("gpu", row.run->gpus());
    for (const auto& [type, total] : row.run->devices()) add(type, total);
    return devices;
}

int64_t elapsed(const FieldReader& in, const JobRow& row) {
    return row.result.start_time() == 0
               ? 0
               : std::max<int64_t>(
                     0, (row.ended() ? row.result.finish_time() : in.now) - row.result.start_time());
}

std::string memory_text(int64_t mb) {
    return mb % 1024 == 0 ? fmt::format("{}G", mb / 1024) : fmt::format("{}M", mb);
}

std::string time_text(const FieldReader& in, int64_t time) {
    return slurm_time(time, in.style == FieldStyle::Queue ? "N/A" : "Unknown");
}

std::string limit_text(const FieldReader& in, const JobRow& row, int64_t used) {
    return row.run->time_limit() == 0
               ? "UNLIMITED"
               : slurm_duration(row.run->time_limit() - used, in.style == FieldStyle::Queue);
}

std::string state_field(FieldReader& in, const JobRow& row) {
    const bool names_user =
        in.style == FieldStyle::Accounting && row.state == "CANCELLED" && !row.run->stopped_by().empty();
    return names_user ? "CANCELLED by " + row.run->stopped_by() : std::string(row.state);
}

// A record does not tell a signal from the code that a shell gives for it.
std::string exit_field(FieldReader& /*in*/, const JobRow& row) {
    if (row.state.empty()) return "";
    if (row.result.status() != model::kRunFailed) return "0:0";
    const int64_t code = std::max<int64_t>(1, row.result.exit_code());
    return code > 128 && code < 160 ? fmt::format("0:{}", code - 128) : fmt::format("{}:0", code);
}

std::string reason_field(FieldReader& in, const JobRow& row) {
    static const std::map<std::string, std::string> kQueueReasons = {{"never-fits", "BadConstraints"},
                                                                     {"nodes", "ReqNodeNotAvail"},
                                                                     {"quota", "AssociationResourceLimit"},
                                                                     {"delay", "BeginTime"},
                                                                     {"dependency", "Dependency"}};
    const auto& run = *row.run;
    if (row.result.status() == model::kRunSkipped) return "DependencyNeverSatisfied";
    if (row.result.status() == model::kRunHeld) return "JobHeldUser";
    if (row.state == "FAILED") return row.result.exit_code() == 0 ? "JobLaunchFailure" : "NonZeroExitCode";
    if (row.state != "PENDING") return "None";
    if (row.result.starting()) return "Prolog";
    if (run.awaits_dependency()) return "Dependency";
    const auto running = run.counts().find(std::string(model::kRunRunning));
    if (running != run.counts().end() && running->second == run.max_concurrent()) return "JobArrayTaskLimit";
    const auto known = kQueueReasons.find(in.queued(row, FieldReader::Entries::Unusual).reason());
    return known == kQueueReasons.end() ? "Resources" : known->second;
}

std::string start_field(FieldReader& in, const JobRow& row) {
    if (row.state != "PENDING" || in.style == FieldStyle::Accounting)
        return time_text(in, row.result.start_time());
    const auto& queued = in.queued(row, FieldReader::Entries::All);
    return time_text(
        in, queued.reason() == "delay" ? model::earliest_start(in.job(row)) : queued.expected_start());
}

std::string dependency_field(FieldReader& in, const JobRow& row) {
    static const std::map<std::string, std::string> kTypes = {
        {"success", "afterok"}, {"failure", "afternotok"}, {"any", "afterany"}, {"start", "after"}};
    model::JobSummary summary;
    auto client = connect_to(row.run->namespace_());
    if (row.state != "PENDING" || !client ||
        !client->get_message(job_path(row.run->job_id(), "/summary"), summary))
        return "(null)";
    std::vector<std::string> parts;
    const bool is_singleton = in.job(row).singleton();
    for (const auto& one : summary.dependencies()) {
        if (one.status() != model::kDependencyWaiting || !kTypes.contains(one.after())) continue;
        const bool is_named =
            std::ranges::contains(in.job(row).dependencies(), one.job_id(), &model::JobDependency::job_id);
        if (is_singleton && !is_named) {
            parts.emplace_back("singleton(unfulfilled)");
            break;  // these come last
        }
        const auto other = get_run(*client, one.job_id(), true).value_or(model::Run());
        const auto values = parse_number_list(other.array_values()).value_or(std::vector<int64_t>());
        const int64_t value =
            one.index() < std::ssize(values) ? values[static_cast<size_t>(one.index())] : one.index();
        parts.push_back(fmt::format("{}:{}{}(unfulfilled)",
                                    one.paired() ? "aftercorr" : kTypes.at(one.after()), other.number(),
                                    one.has_index() ? fmt::format("_{}", value) : ""));
    }
    return parts.empty() ? "(null)" : join(parts, ",");
}

// Leaves out a value that depends on times which a large record lacks.
template <auto Read>
std::string if_timed(FieldReader& in, const JobRow& row) {
    const bool is_untimed =
        row.ended() && row.result.start_time() == 0 &&
        (row.result.attempts() > 0 || row.result.status() == model::kRunSucceeded || row.state.empty());
    return is_untimed ? "" : Read(in, row);
}

std::string resources_field(FieldReader& /*in*/, const JobRow& row) {
    const int64_t nodes = node_count(row);
    std::string gres;
    for (const auto& [type, count] : node_devices(row))
        gres += fmt::format("gres/{}={},", type, nodes * count);
    return fmt::format("cpu={},{}mem={},node={}", cpu_count(row), gres,
                       memory_text(nodes * row.run->memory_mb()), nodes);
}

std::string end_field(FieldReader& in, const JobRow& row) {
    const bool expects =
        row.state == "RUNNING" && in.style != FieldStyle::Accounting && row.run->time_limit() > 0;
    return time_text(in, expects ? row.result.start_time() + std::min(row.run->time_limit(), INT64_MAX / 2)
                                 : row.result.finish_time());
}

const model::Task& first_task(FieldReader& in, const JobRow& row) {
    const auto& groups = in.job(row).task_groups();
    return groups.empty() || groups[0].tasks().empty() ? model::Task::default_instance() : groups[0].tasks(0);
}

std::string meta_text(FieldReader& in, const JobRow& row, const std::string& key) {
    const auto& meta = in.job(row).meta();
    return meta.contains(key) ? meta.at(key) : in.style == FieldStyle::Accounting ? "" : "(null)";
}

std::string directory_field(FieldReader& in, const JobRow& row) {
    const auto& config = first_task(in, row).config().fields();
    return config.contains("work_dir") ? config.at("work_dir").string_value() : "";
}

std::string file_text(FieldReader& in, const JobRow& row, const std::string& pattern) {
    if (pattern.empty()) return "";
    return std::filesystem::path(directory_field(in, row)) /
           expand_file_pattern(pattern, {{'A', std::to_string(row.run->number())},
                                         {'a', row.values.empty() ? "0" : std::to_string(row.values[0])},
                                         {'j', std::to_string(row.number())},
                                         {'N', row.nodes.empty() ? "%N" : row.nodes[0]},
                                         {'x', row.run->name()}});
}

std::string error_file_field(FieldReader& in, const JobRow& row) {
    const auto& init = first_task(in, row).init();
    return file_text(in, row, init.error().empty() ? init.output() : init.error());
}

std::string user_field(FieldReader& /*in*/, const JobRow& row) {
    return row.run->submitter().empty() ? local_login_name() : row.run->submitter();
}

std::string nodes_or_reason_field(FieldReader& in, const JobRow& row) {
    return row.state == "PENDING" ? "(" + reason_field(in, row) + ")" : join(row.nodes, ",");
}

std::string nodes_field(FieldReader& in, const JobRow& row) {
    return row.nodes.empty() && in.style == FieldStyle::Accounting ? "None assigned" : join(row.nodes, ",");
}

std::string memory_field(FieldReader& in, const JobRow& row) {
    return memory_text(row.run->memory_mb() * (in.style == FieldStyle::Accounting ? node_count(row) : 1));
}

std::string gres_field(FieldReader& /*in*/, const JobRow& row) {
    std::vector<std::string> parts;
    for (const auto& [type, count] : node_devices(row))
        parts.push_back(fmt::format("gres:{}:{}", type, count));
    return parts.empty() ? "N/A" : join(parts, ",");
}

std::string peak_memory_field(FieldReader& /*in*/, const JobRow& row) {
    return row.result.usage().cpu_time() > 0 ? fmt::format("{}K", row.result.usage().peak_memory_mb() << 10)
                                             : "";
}

std::string restarts_field(FieldReader& /*in*/, const JobRow& row) {
    return std::to_string(std::max<int64_t>(0, row.result.attempts() - (row.state == "PENDING" ? 0 : 1)));
}

std::string elapsed_field(FieldReader& in, const JobRow& row) {
    return slurm_duration(elapsed(in, row), in.style == FieldStyle::Queue);
}

std::string limit_minutes_field(FieldReader& /*in*/, const JobRow& row) {
    const int64_t limit = row.run->time_limit();
    return limit == 0 ? "UNLIMITED" : std::to_string((limit - 1) / kMinute + 1);
}

std::vector<model::QueuedJob> read_queue_entries(FieldReader::Entries wanted) {
    cluster::QueueStatus status;
    if (auto client = connect_to("*"))
        static_cast<void>(client->get_message(
            "/v1/queue", status, {{"omit_reason", wanted == FieldReader::Entries::All ? "" : "capacity"}}));
    return {status.jobs().begin(), status.jobs().end()};
}

using In = FieldReader&;
using Of = const JobRow&;

constexpr auto kJobFields = std::to_array<JobField>({
    {"JobID JobArrayID i", "JOBID", 12, [](In, Of row) { return row.id(); }},
    {"JobIDRaw A", "JOBID", 12, [](In, Of row) { return std::to_string(row.number()); }},
    {"ArrayJobID F", "ARRAY_JOB_ID", 12, [](In, Of row) { return std::to_string(row.run->number()); }},
    {"ArrayTaskID K", "ARRAY_TASK_ID", 12,
     [](In, Of row) { return row.values.empty() ? "N/A" : row.array_text(); }},
    {"JobName Name j", "NAME", 10, [](In, Of row) { return row.run->name(); }},
    {"User UserName u", "USER", 9, user_field},
    {"Account a", "ACCOUNT", 10, [](In, Of row) { return row.run->namespace_(); }},
    {"Partition P", "PARTITION", 10, [](In, Of row) { return row.partition(); }},
    {"Priority PriorityLong Q p", "PRIORITY", 10,
     [](In, Of row) { return std::to_string(row.run->priority()); }},
    {"State JobState T", "STATE", 10, state_field},
    {"StateCompact t", "ST", 2, [](In, Of row) { return std::string(short_state(row.state)); }},
    {"ExitCode DerivedExitCode exit_code DerivedEC", "EXIT_CODE", 8, exit_field},
    {"Reason r", "REASON", 22, reason_field},
    {"Dependency E", "DEPENDENCY", 20, dependency_field},
    {"ReasonList R", "NODELIST(REASON)", 22, nodes_or_reason_field},
    {"NodeList Nodes N", "NODELIST", 15, if_timed<nodes_field>},
    {"BatchHost B", "EXEC_HOST", 15, [](In, Of row) { return row.nodes.empty() ? "n/a" : row.nodes[0]; }},
    {"NNodes NumNodes AllocNodes D", "NODES", 8, [](In, Of row) { return std::to_string(node_count(row)); }},
    {"AllocCPUS NCPUS NumCPUs ReqCPUS C", "CPUS", 10,
     [](In, Of row) { return std::to_string(cpu_count(row)); }},
    {"ReqMem MinMemory m", "MIN_MEMORY", 10, memory_field},
    {"Gres tres-per-node b", "TRES_PER_NODE", 12, gres_field},
    {"AllocTRES ReqTRES TRES tres-alloc", "TRES_ALLOC", 10, resources_field},
    {"Submit SubmitTime V", "SUBMIT_TIME", 19,
     [](In in, Of row) { return time_text(in, row.run->submit_time()); }},
    {"Start StartTime S", "START_TIME", 19, if_timed<start_field>},
    {"End EndTime e", "END_TIME", 19, if_timed<end_field>},
    {"Elapsed TimeUsed RunTime M", "TIME", 10, if_timed<elapsed_field>},
    {"ElapsedRaw", "ELAPSED", 10,
     if_timed<[](In in, Of row) { return std::to_string(elapsed(in, row) / kSecond); }>},
    {"Timelimit l", "TIME_LIMIT", 10, [](In in, Of row) { return limit_text(in, row, 0); }},
    {"TimelimitRaw", "TIME_LIMIT", 12, limit_minutes_field},
    {"TimeLeft L", "TIME_LEFT", 10, [](In in, Of row) { return limit_text(in, row, elapsed(in, row)); }},
    {"CPUTime", "CPU_TIME", 10,
     if_timed<[](In in, Of row) { return slurm_duration(elapsed(in, row) * cpu_count(row), false); }>},
    {"CPUTimeRAW", "CPU_TIME", 10,
     if_timed<[](In in, Of row) { return std::to_string(elapsed(in, row) / kSecond * cpu_count(row)); }>},
    {"TotalCPU", "TOTAL_CPU", 10,
     if_timed<[](In, Of row) { return slurm_duration(row.result.usage().cpu_time(), false); }>},
    {"MaxRSS", "MAX_RSS", 10, peak_memory_field},
    {"Restarts RestartCnt", "RESTART_COUNT", 8, restarts_field},
    {"Comment k", "COMMENT", 14, [](In in, Of row) { return meta_text(in, row, "comment"); }},
    {"Command o", "COMMAND", 20, [](In in, Of row) { return meta_text(in, row, "command"); }},
    {"WorkDir Z", "WORK_DIR", 20, directory_field},
    {"StdOut", "STDOUT", 20,
     [](In in, Of row) { return file_text(in, row, first_task(in, row).init().output()); }},
    {"StdErr", "STDERR", 20, error_file_field},
    {"SystemComment system_comment", "SYSTEM_COMMENT", 15, [](In, Of row) { return row.run->description(); }},
    {"Cluster", "CLUSTER", 10, [](In, Of) { return std::string("drover"); }},
    {"RunID", "RUN_ID", 20, [](In, Of row) { return row.run->job_id(); }},
});

}  // namespace

std::span<const JobField> job_fields() {
    return kJobFields;
}

Result<JobField> find_job_field(const std::string& name) {
    const auto is_in = [&](std::string_view names) {
        return std::ranges::any_of(split(names, ' '), [&](const std::string& one) {
            return name.size() == 1 ? one == name : to_lower(one) == to_lower(name);
        });
    };
    for (const auto& field : kJobFields)
        if (is_in(field.names)) return field;
    JobField absent{"", "", 10, [](In, Of) { return std::string(); }};
    if (is_in(kAccountingFieldNames) || is_in(kOtherQueueFieldNames)) return absent;
    for (const auto letter : std::views::split(kOtherQueueLetters, ' '))
        if (const std::string_view entry(letter); entry.starts_with(name + "=")) {
            absent.queue_heading = entry.substr(2);
            return absent;
        }
    return make_error(Code::InvalidArgument, "the field {:?} is unknown: expected one of Slurm's, such as {}",
                      name, name.size() == 1 ? "%i, %j or %T" : "JobID, JobName or State");
}

void FieldReader::prefetch_queue() {
    prefetched_ = std::async(read_queue_entries, Entries::Unusual);  // deferred if no thread can start
}

const model::QueuedJob& FieldReader::queued(const JobRow& row, Entries wanted) {
    if (queue_entries_ != Entries::All && std::exchange(queue_entries_, wanted) != wanted) {
        const bool is_prefetched = wanted == Entries::Unusual && prefetched_.valid();
        for (auto& job : is_prefetched ? prefetched_.get() : read_queue_entries(wanted))
            queue_[{job.namespace_(), job.job_id()}] = job;
    }
    const auto found = queue_.find({row.run->namespace_(), row.run->job_id()});
    return found == queue_.end() ? model::QueuedJob::default_instance() : found->second;
}

const model::Job& FieldReader::job(const JobRow& row) {
    if (std::exchange(loaded_, row.run.get()) == row.run.get()) return job_;
    job_.Clear();
    if (auto client = connect_to(row.run->namespace_()); client && !row.run->archived())
        static_cast<void>(client->get_message(job_path(row.run->job_id()), job_));
    return job_;
}

}  // namespace drover::cli::slurm
