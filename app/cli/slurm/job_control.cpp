// SPDX-License-Identifier: Apache-2.0
// scancel and scontrol.
#include <csignal>

#include "base/number_list.h"
#include "base/strings.h"
#include "cli/alloc/alloc_stream.h"
#include "cli/framework/own_task.h"
#include "cli/framework/resolver.h"
#include "cli/slurm/job_fields.h"
#include "cli/slurm/step_worker.h"
#include "cli/submit/run_spec.h"
#include "drover/signals.h"
#include "proto/cluster/runs.pb.h"

namespace drover::cli::slurm {
namespace {

// Sends one request for each run, and reports those that fail.
Result<int> control_jobs(const Call& call, const std::vector<JobRow>& rows, const std::string& action) {
    std::map<uint64_t, std::pair<const model::Run*, cluster::RunControlRequest>, std::greater<>>
        requests;  // dependents first
    for (const auto& row : rows) {
        auto& [run, request] = requests[row.run->number()];
        run = row.run.get();
        request.set_action(action);
        request.set_only_own(true);
        request.set_all(action == "retry");
        if (!row.named_whole || call.options.has("state"))
            request.mutable_indexes()->Add(row.indexes.begin(), row.indexes.end());
    }
    int code = kExitOk;
    std::map<std::string, api::Client> clients;
    for (const auto& [number, entry] : requests) {
        const auto& ns = entry.first->namespace_();
        if (!clients.contains(ns)) {
            DROVER_TRY(auto client, connect_to(ns));
            clients.emplace(ns, std::move(client));
        }
        cluster::RunControlResponse response;
        const auto sent = clients.at(ns).put_message("/v1/run/" + api::escape_segment(entry.first->job_id()),
                                                     entry.second, response);
        if (sent) continue;
        call.report(sent.error());
        code = kExitError;
    }
    return code;
}

Status signal_job(const JobRow& row, const std::string& target, int signal) {
    DROVER_TRY(auto client, connect_to(row.run->namespace_()));
    for (const auto& id : row.alloc_ids) {
        ports::ExecRequest request;
        request.alloc_id = id;
        request.task = kRunTask;
        request.command = {"/bin/sh", "-c",
                           fmt::format(R"(exec "$DROVER_INIT" signal {} {})", target, signal)};
        boost::asio::io_context io;
        DROVER_TRY(const auto exec, api::ExecCall::open(client, request, io));
        DROVER_CHECK(run_alloc_call(*exec, io));
        if (target != "all") break;  // the script and its srun are on the first node
    }
    return {};
}

bool is_own_job(const std::vector<std::string>& ids) {
    auto job = enclosing_job();
    return ids.size() == 1 && job.contains("SLURM_JOB_ID") &&
           (ids[0] == job["SLURM_JOB_ID"] ||
            ids[0] == job["SLURM_ARRAY_JOB_ID"] + "_" + job["SLURM_ARRAY_TASK_ID"]);
}

Result<int> change_jobs(const Call& call, const std::string& action, const std::vector<std::string>& ids) {
    if (action == "requeue" && is_own_job(ids)) {
        DROVER_CHECK(requeue_own_run());
        return kExitOk;
    }
    DROVER_TRY(auto rows, find_jobs(ids));
    if (rows.empty()) return unknown_job();
    if (action != "requeue") return control_jobs(call, rows, action);
    std::vector<JobRow> ended;
    std::ranges::copy_if(rows, std::back_inserter(ended), &JobRow::ended);
    std::erase_if(rows, [](const JobRow& row) { return row.state != "RUNNING"; });
    DROVER_TRY(const int requeued, control_jobs(call, rows, action));
    DROVER_TRY(const int retried, control_jobs(call, ended, "retry"));
    return std::max(requeued, retried);
}

Status show_jobs(const Call& call, const std::vector<std::string>& ids) {
    constexpr std::array kLines = {"JobName",
                                   "RunID User Account Partition Priority",
                                   "JobState Reason Dependency Restarts ExitCode",
                                   "RunTime TimeLimit",
                                   "SubmitTime StartTime EndTime",
                                   "NodeList",
                                   "BatchHost",
                                   "NumNodes NumCPUs TRES",
                                   "Command",
                                   "WorkDir",
                                   "StdErr",
                                   "StdOut",
                                   "SystemComment"};
    DROVER_TRY(auto rows, find_jobs(ids, {{"unfinished", ids.empty() ? "true" : "false"}}));
    if (rows.empty() && !ids.empty()) return unknown_job();
    merge_pending(rows);
    FieldReader reader(FieldStyle::Control);
    const bool one_line = call.options.has("oneliner");
    for (const auto& row : rows) {
        auto text = fmt::format("JobId={}", row.number());
        if (!row.values.empty())
            text += fmt::format(" ArrayJobId={} ArrayTaskId={}", row.run->number(), row.array_text());
        for (const char* line : kLines) {
            if (!one_line && line != kLines[0]) text += "\n  ";
            for (const auto& name : split(line, ' ')) {
                DROVER_TRY(const auto field, find_job_field(name));
                text += fmt::format(" {}={}", name, field.read(reader, row));
            }
        }
        call.io.data_line(one_line ? text : text + "\n");
    }
    return {};
}

Status show_entity(const Call& call, const std::string& entity, const std::vector<std::string>& names) {
    if (entity == "job" || entity == "jobs" || entity == "jobid") return show_jobs(call, names);
    if (entity == "node" || entity == "nodes") return show_nodes(call, names);
    if (entity == "partition" || entity == "partitions") return show_partitions(call, names);
    if (entity == "config") {
        call.io.line(fmt::format("{:<23} = drover\n{:<23} = {}\n{:<23} = {} sec", "ClusterName",
                                 "MaxArraySize", kListedNumbersMax, "MinJobAge", kQueueMemorySeconds));
        return {};
    }
    if (entity != "hostname" && entity != "hostnames" && entity != "hostlist")
        return make_error(Code::InvalidArgument,
                          "cannot show {:?}: expected job, node, partition, hostnames, hostlist or config",
                          entity);
    DROVER_TRY(const auto hosts, expand_host_list(names.empty() ? environment_variable("SLURM_JOB_NODELIST")
                                                                : join(names, ",")));
    if (hosts.empty()) return Error(Code::InvalidArgument, "the host list is empty");
    call.io.data_line(join(hosts, entity == "hostlist" ? "," : "\n"));
    return {};
}

}  // namespace

Result<int> scancel(Call& call) {
    const auto& options = call.options;
    DROVER_CHECK(call.review());
    api::QueryParams query = {{"unfinished", "true"}};
    if (call.args.empty() && !options.has("user") && !options.has("me")) {
        if (!options.has("name") && !options.has("state") && !options.has("partition") &&
            !options.has("account"))
            return Error(Code::InvalidArgument, "no job was given: name one, or use --me");
        query.emplace_back("mine", "true");
    }
    DROVER_TRY(const int signal, sdk::parse_signal(options.text("signal", "KILL")));
    DROVER_TRY(auto rows, select_jobs(options, call.args, query));
    std::erase_if(rows, std::mem_fn(&JobRow::ended));
    if (signal == SIGKILL) return control_jobs(call, rows, "cancel");
    std::erase_if(rows, [](const JobRow& row) { return row.state != "RUNNING"; });
    if (rows.empty() && !options.has("quiet")) return Error(Code::NotFound, "none of these jobs is running");
    for (const auto& row : rows)
        DROVER_CHECK(signal_job(row,
                                options.has("full")    ? "all"
                                : options.has("batch") ? "command"
                                                       : "steps",
                                signal));
    return kExitOk;
}

Result<int> scontrol(Call& call) {
    DROVER_CHECK(call.review());
    auto words = call.args;
    if (words.size() == 2 && words[0] == "show") words = split("show=" + words[1], '=');  // show job=12
    const auto verb = words.size() < 2 ? "" : to_lower(words[0]);
    if (verb == "hold" || verb == "release" || verb == "requeue")
        return change_jobs(call, verb, {words.begin() + 1, words.end()});
    if (verb == "update") return update_job({words.begin() + 1, words.end()}, call);
    if (verb != "show")
        return make_error(
            Code::InvalidArgument,
            "{:?} is not supported: expected show, update, hold, release or requeue with an argument",
            join(words, " "));
    DROVER_CHECK(show_entity(call, to_lower(words[1]), {words.begin() + 2, words.end()}));
    return kExitOk;
}

}  // namespace drover::cli::slurm
