// SPDX-License-Identifier: Apache-2.0
#include "cli/submit/run_watcher.h"

#include <thread>

#include "cli/framework/follow.h"
#include "cli/framework/support.h"
#include "cli/job/queue_command.h"
#include "model/status.h"
#include "proto/cluster/queue.pb.h"

namespace drover::cli {

void print_run_note(const Streams& io, std::string_view text) {
    io.err(fmt::format("==> {}\n", for_terminal(text)));
}

bool is_transient_error(const Error& error) {
    const Code code = error.code();
    return code != Code::NotFound && code != Code::PermissionDenied && code != Code::Unauthenticated &&
           code != Code::InvalidArgument && code != Code::Unimplemented;
}

api::Client attached_client(const api::Client& client) {
    auto options = client.options();
    options.read_timeout_ms = 30'000;
    return std::move(*api::Client::create(std::move(options)));  // the address was valid before
}

Status cancel_submitted_run(api::Client& client, const std::string& job_id) {
    DROVER_CHECK(retry_while_unavailable(
        [&] { return client.put("/v1/run/" + api::escape_segment(job_id), R"({"Action": "cancel"})"); }));
    return {};
}

Status RunWatcher::read(int64_t wait_ns) {
    const bool whole = ref_.indexes.empty();
    uint64_t index = index_;
    DROVER_TRY(auto run, get_run(client_, ref_.job_id, whole, &index, wait_ns / kMillisecond));
    if (index == index_ && index != 0 && !run_.ended()) return {};
    const int64_t began = mono_now();
    // The allocations are read last, so that a run that has ended comes with all of them.
    DROVER_TRY(auto allocations,
               get_list<model::AllocationListStub>(client_, job_path(ref_.job_id, "/allocations")));
    DROVER_TRY(run_, select_indexes(std::move(run), ref_.indexes));
    std::erase_if(allocations, [&](const auto& one) {
        return !whole && !std::ranges::binary_search(ref_.indexes, model::alloc_index(one.name()));
    });
    std::ranges::sort(allocations, {}, [](const auto& one) {
        return std::pair(one.create_index(), model::alloc_index(one.name()));
    });
    allocations_ = std::move(allocations);
    index_ = index;
    // A large array changes all the time, and is expensive to list.
    next_read_at_ = mono_now() + std::min(4 * (mono_now() - began), 10 * kSecond);
    return {};
}

Status RunWatcher::update(int64_t wait_ns) {
    std::this_thread::sleep_for(std::chrono::nanoseconds(next_read_at_ - mono_now()));
    if (next_queue_read_at_ != 0)
        wait_ns = std::clamp(next_queue_read_at_ - mono_now(), kMillisecond, wait_ns);
    for (bool warned = false;; warned = true) {
        auto status = read(wait_ns);
        if (status && warned) print_run_note(io_, "Connected again");
        if (status || index_ == 0 || !is_transient_error(status.error())) return status;
        if (!warned)
            print_run_note(io_, fmt::format("The connection is lost, but the run continues; retrying ({})",
                                            status.error().message()));
        std::this_thread::sleep_for(std::chrono::seconds(1));
    }
}

void RunWatcher::report_wait() {
    const auto is_placed = [](const auto& one) {
        return one.client_status() == model::kAllocClientPending ||
               one.client_status() == model::kAllocClientRunning;
    };
    if (run_.ended() || std::ranges::any_of(allocations_, is_placed)) {
        next_queue_read_at_ = 0;
        queue_backoff_.reset();
        reported_.clear();
        return;
    }
    if (mono_now() < next_queue_read_at_) return;
    // Most runs are placed before the first delay ends.
    if (std::exchange(next_queue_read_at_, mono_now() + queue_backoff_.next()) == 0) return;
    cluster::QueueStatus queue;
    if (!client_.get_message("/v1/queue", queue, {{"namespace", run_.namespace_()}, {"job", ref_.job_id}}) ||
        queue.jobs().empty())
        return;
    const auto& job = queue.jobs(0);
    // The expected start is left out of the comparison, because an estimate moves with the clock.
    auto state = fmt::format("{} {} {}", job.position(), job.reason(), job.expected_start() == 0);
    if (std::exchange(reported_, state) == state) return;
    const auto place = job.position() > 0
                           ? fmt::format("Place {} of {} in the queue. ", job.position(), queue.length())
                           : "";
    print_run_note(io_, place + wait_explanation(job, io_.clock()).front());
}

}  // namespace drover::cli
