// SPDX-License-Identifier: Apache-2.0
#include "cli/job/wait_reporter.h"

#include "cli/job/queue_command.h"
#include "proto/cluster/queue.pb.h"

namespace drover::cli {

std::vector<std::string> WaitReporter::poll(api::Client& client, const model::Run& run, int64_t now_ns) {
    if (mono_now() < next_read_at_) return {};
    // Most runs are placed before the first delay ends.
    if (std::exchange(next_read_at_, mono_now() + backoff_.next()) == 0) return {};
    cluster::QueueStatus queue;
    if (!client.get_message("/v1/queue", queue, {{"namespace", run.namespace_()}, {"job", run.job_id()}}) ||
        queue.jobs().empty())
        return {};
    const auto& job = queue.jobs(0);
    // The expected start is left out of the comparison, because an estimate moves with the clock.
    auto state = fmt::format("{} {} {}", job.position(), job.reason(), job.expected_start() == 0);
    if (std::exchange(reported_, state) == state) return {};
    const auto place = job.position() > 0
                           ? fmt::format("Position {} of {} in the queue. ", job.position(), queue.length())
                           : "";
    std::vector<std::string> lines = {place + wait_explanation(job, now_ns).front()};
    if (job.reason() == "never-fits")
        lines.push_back(fmt::format("The run waits until that changes. To cancel it: drover job cancel {}",
                                    run.job_id()));
    return lines;
}

void WaitReporter::reset() {
    next_read_at_ = 0;
    backoff_.reset();
    reported_.clear();
}

int64_t WaitReporter::limit_wait(int64_t wait_ns) const {
    return next_read_at_ == 0 ? wait_ns : std::clamp(next_read_at_ - mono_now(), kMillisecond, wait_ns);
}

}  // namespace drover::cli
