// SPDX-License-Identifier: Apache-2.0
#include "cli/job/queue_command.h"

#include "base/clock.h"
#include "cli/framework/namespace_hint.h"
#include "cli/framework/verb_flags.h"
#include "cli/output/terminal_table.h"
#include "model/status.h"
#include "proto/cluster/queue.pb.h"

namespace drover::cli {
namespace {

std::string queue_place_line(int64_t place, int64_t length) {
    return fmt::format("Position {} of {} in the batch queue", place, length);
}

std::string reserved_nodes_text(const model::QueuedJob& job) {
    return fmt::format("{} node{}", job.reserved_nodes(), job.reserved_nodes() == 1 ? "" : "s");
}

std::string expected_start_text(const model::QueuedJob& job, int64_t now_ns) {
    if (job.expected_start() == 0) return job.reason() == "never-fits" ? "never" : "unknown";
    return job.expected_start() < now_ns + kSecond ? "now" : relative_time(job.expected_start(), now_ns);
}

std::string queued_jobs_table(const cluster::QueueStatus& queue, const Streams& io) {
    const int64_t now_ns = io.clock();
    std::vector<std::string> explanations;
    std::vector<Row> rows = {{"Place", "Job ID", "Namespace", "Priority", "Allocs", "Waiting", "Reserved",
                              "Expected Start", "Reason", "GPUs", "Limit", "Submitter", "Type"}};
    for (const auto& job : queue.jobs()) {
        const int64_t waited = std::max<int64_t>(0, now_ns - job.waiting_since());
        const bool is_routine = job.reason() == "capacity";
        explanations.push_back(is_routine ? "" : job.description());
        rows.push_back(
            {job.position() > 0 ? std::to_string(job.position()) : "-", job.job_id(), job.namespace_(),
             std::to_string(job.priority()), std::to_string(job.allocations()),
             format_duration(waited / kSecond * kSecond) + (job.aged() ? " (aged)" : ""),
             job.reserved_nodes() > 0 ? reserved_nodes_text(job) : "-", expected_start_text(job, now_ns),
             is_routine || io.columns ? job.reason() : job.reason() + ": " + job.description(),
             fmt::format("{:g}", job.gpus()), job.time_limit() > 0 ? format_duration(job.time_limit()) : "-",
             job.submitter().empty() ? "-" : job.submitter(), job.type().empty() ? "batch" : job.type()});
    }
    if (std::ranges::count(queue.jobs(), "service", &model::QueuedJob::type) == 0)
        for (auto& row : rows) row.pop_back();
    if (!io.columns) return table(rows);
    return terminal_table(
        std::move(rows), io.width(),
        {"Type", "Limit", "Reserved", "Allocs", "Priority", "Namespace", "Submitter", "GPUs"}, explanations);
}

std::string fair_share_table(const cluster::QueueStatus& queue) {
    std::vector<Row> rows = {{"Namespace", "Weight", "Target", "Recent Usage", "Waiting"}};
    for (const auto& share : queue.namespaces())
        rows.push_back({share.namespace_(), fmt::format("{:g}", share.weight()),
                        fmt::format("{:.1f}%", 100 * share.target()),
                        fmt::format("{:.1f}%", 100 * share.usage()), std::to_string(share.waiting())});
    return table(rows);
}

int show_batch_queue(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto& ns = client->options().namespace_name;
    const auto reply = client->get("/v1/queue", {{"namespace", ns.empty() ? "*" : ns}});
    if (!reply) return fail(in, "Error querying the queue: {}", reply.error());
    if (wants_data(in)) return print_data(in, reply->body);
    cluster::QueueStatus queue;
    if (auto decoded = model::json::decode(reply->body, queue); !decoded)
        return fail(in, "Error querying the queue: {}", decoded.error());
    if (queue.jobs().empty()) warn_of_unknown_namespace(in, *client);
    in.io.line(queue.jobs().empty() ? "No batch jobs are waiting" : queued_jobs_table(queue, in.io));
    int64_t omitted = -queue.jobs_size();
    for (const auto& share : queue.namespaces()) omitted += share.waiting();
    if (omitted > 0) in.io.line(fmt::format("... and {} more", omitted));
    if (queue.order() == "fifo" || queue.namespaces().empty()) return kExitOk;
    in.io.line("\n" + in.io.bold("Fair Share"));
    in.io.line(fair_share_table(queue));
    return kExitOk;
}

}  // namespace

std::vector<std::string> wait_explanation(const model::QueuedJob& job, int64_t now_ns) {
    if (job.reason() == "never-fits")
        return {fmt::format("The job cannot fit in the current cluster: {}", job.description())};
    std::vector<std::string> lines;
    if (job.expected_start() == 0)
        lines.push_back(fmt::format("Expected start: unknown ({})", job.description()));
    else
        lines.push_back(fmt::format("Expected start: {} ({})", format_time(job.expected_start()),
                                    expected_start_text(job, now_ns)));
    if (job.reserved_nodes() > 0)
        lines.push_back("Capacity is reserved for it on " + reserved_nodes_text(job));
    if (job.covered()) lines.emplace_back("Its quota's guarantee covers it, so it precedes all borrowers");
    if (job.aged()) lines.emplace_back("It has waited long enough to precede newer jobs of its priority");
    return lines;
}

std::vector<std::string> queue_explanation(api::Client& client, const std::string& ns,
                                           const std::string& job_id, int64_t now_ns) {
    cluster::QueueStatus queue;
    if (!client.get_message("/v1/queue", queue, {{"namespace", ns}, {"job", job_id}}) || queue.jobs().empty())
        return {};
    const auto& job = queue.jobs(0);
    auto lines = wait_explanation(job, now_ns);
    if (job.position() == 0) return lines;
    lines.insert(lines.begin(), queue_place_line(job.position(), queue.length()));
    for (const auto& share : queue.namespaces())
        if (queue.order() != "fifo" && share.target() < 1)
            lines.push_back(
                fmt::format("Namespace {} has {:.0f}% of the recent usage; its fair share is {:.0f}%",
                            quoted(share.namespace_()), 100 * share.usage(), 100 * share.target()));
    return lines;
}

std::vector<std::string> queue_explanation(api::Client& client, const model::Evaluation& eval,
                                           int64_t now_ns) {
    const bool may_be_queued = eval.type() == model::kJobTypeBatch || eval.queue_place() != 0;
    if (eval.status() != model::kEvalStatusBlocked || !may_be_queued) return {};
    auto lines = queue_explanation(client, eval.namespace_(), eval.job_id(), now_ns);
    // Older servers report only the position.
    if (lines.empty() && eval.queue_place() != 0)
        lines.push_back(queue_place_line(eval.queue_place(), eval.queue_length()));
    return lines;
}

std::vector<std::string> queue_notes(api::Client& client, const std::vector<model::Run>& runs,
                                     int64_t now_ns) {
    std::vector<std::string> notes(runs.size());
    const auto waits = [](const model::Run& run) {
        return run.counts().contains(std::string(model::kRunWaiting));
    };
    cluster::QueueStatus queue;
    if (std::ranges::none_of(runs, waits) || !client.get_message("/v1/queue", queue)) return notes;
    std::map<std::pair<std::string_view, std::string_view>, const model::QueuedJob*> queued;
    for (const auto& job : queue.jobs()) queued[{job.namespace_(), job.job_id()}] = &job;
    for (size_t at = 0; at < runs.size(); ++at) {
        const auto found = queued.find({runs[at].namespace_(), runs[at].job_id()});
        if (found == queued.end()) continue;
        const auto& job = *found->second;
        const auto start = job.expected_start() == 0 ? job.description()
                                                     : "expected start: " + expected_start_text(job, now_ns);
        notes[at] = job.position() == 0
                        ? start
                        : fmt::format("{}; {}", queue_place_line(job.position(), queue.length()), start);
    }
    return notes;
}

std::vector<Command> queue_commands() {
    return {{.name = "queue",
             .synopsis = "Shows which batch jobs and GPU services wait, why, and until when",
             .usage = "[options]",
             .description = "Lists all namespaces that the token can read, unless one is selected. Expected "
                            "starts assume that jobs run to their max_run_duration.",
             .flags = {kJson, kTemplate},
             .run = show_batch_queue}};
}

}  // namespace drover::cli
