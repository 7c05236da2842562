// SPDX-License-Identifier: Apache-2.0
#include "cli/submit/run_watcher.h"

#include <thread>

#include "cli/framework/error_text.h"
#include "cli/framework/follow.h"
#include "cli/framework/support.h"
#include "cli/job/task_failure.h"
#include "cli/submit/run_gpus.h"
#include "model/interruption_text.h"
#include "model/node_faults.h"
#include "model/status.h"

namespace drover::cli {

void print_run_note(const Streams& io, std::string_view text, const Error* cause) {
    io.err(fmt::format(
        "==> {}\n", for_terminal(io.err_is_terminal ? error_for_terminal(text, cause) : std::string(text))));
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

Status RunWatcher::read_service() {
    model::Job job;
    DROVER_CHECK(client_.get_message(job_path(ref_.job_id), job));
    DROVER_TRY(auto allocations,
               get_list<model::AllocationListStub>(client_, job_path(ref_.job_id, "/allocations")));
    const bool down = std::ranges::count(allocations, model::kAllocDesiredRun,
                                         &model::AllocationListStub::desired_status) == 0;
    // Leaves out what had been replaced or scaled away before it was first seen.
    std::erase_if(allocations, [&](const auto& one) {
        const bool current =
            one.next_allocation().empty() && (one.desired_status() == model::kAllocDesiredRun || down);
        return (!current &&
                std::ranges::count(allocations_, one.id(), &model::AllocationListStub::id) == 0) ||
               (!ref_.indexes.empty() &&
                !std::ranges::binary_search(ref_.indexes, model::alloc_index(one.name())));
    });
    std::ranges::sort(allocations, {}, [](const auto& one) {
        return std::tuple(one.task_group(), model::alloc_index(one.name()), one.create_index());
    });
    allocations_ = std::move(allocations);
    has_several_groups_ = job.task_groups_size() > 1;
    run_.set_ended(job.stop());
    index_ = job.modify_index();
    next_read_at_ = mono_now() + kSecond;
    return {};
}

Status RunWatcher::read(int64_t wait_ns) {
    if (service_) return read_service();
    const bool whole = ref_.indexes.empty();
    uint64_t index = index_;
    DROVER_TRY(auto run, get_run(client_, ref_.job_id, whole, &index, wait_ns / kMillisecond));
    if (index == index_ && index != 0 && !run_.ended()) return {};
    const int64_t began = mono_now();
    // The allocations are read last, so that a run that has ended comes with all of them.
    DROVER_TRY(auto allocations,
               get_list<model::AllocationListStub>(client_, job_path(ref_.job_id, "/allocations")));
    DROVER_TRY(run_, select_indexes(std::move(run), ref_.indexes));
    for (const auto& one : allocations)
        has_several_groups_ |= one.task_group() != allocations[0].task_group();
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
    if (announces_gpus_) report_gpus();
    return {};
}

std::string RunWatcher::running_first_rank() const {
    for (const auto& alloc : allocations_)
        if (model::alloc_index(alloc.name()) == 0 && alloc.client_status() == model::kAllocClientRunning)
            return alloc.id();
    return "";
}

void RunWatcher::report_gpus() {
    std::vector<std::string> warnings;
    for (const auto& stub : allocations_) {
        model::Allocation alloc;
        if (!announced_nodes_.insert(stub.node_id()).second ||
            !client_.get_message("/v1/allocation/" + stub.id(), alloc))
            continue;
        if (const auto gpus = describe_given_gpus(alloc); !gpus.empty())
            print_run_note(io_, fmt::format("Using {} on node {:?}", gpus, stub.node_name()));
        for (const auto& warning : alloc.gang().warnings())
            if (announced_warnings_.insert(warning).second) warnings.push_back(warning);
    }
    for (const auto& warning : warnings) print_run_note(io_, warning);
}

Status RunWatcher::update(int64_t wait_ns) {
    std::this_thread::sleep_for(std::chrono::nanoseconds(next_read_at_ - mono_now()));
    wait_ns = wait_reporter_.limit_wait(wait_ns);
    if (index_ == 0) return read(wait_ns);
    return retry_through_outage([&] { return read(wait_ns); },
                                [&](std::string_view text) { print_run_note(io_, text); });
}

void RunWatcher::report_wait() {
    const auto is_placed = [](const auto& one) {
        return one.client_status() == model::kAllocClientPending ||
               one.client_status() == model::kAllocClientRunning;
    };
    if (service_ || run_.ended() || std::ranges::any_of(allocations_, is_placed))
        return wait_reporter_.reset();
    for (const auto& line : wait_reporter_.poll(client_, run_, io_.clock())) print_run_note(io_, line);
}

bool RunWatcher::requeues(const std::string& group) {
    if (model::Job job; !job_ && client_.get_message(job_path(ref_.job_id, ""), job)) job_ = std::move(job);
    const auto* found = job_ ? model::find_group(*job_, group) : nullptr;
    return found != nullptr && !job_->stop() && model::allows_requeue(*found);
}

void RunWatcher::report_event(const model::AllocationListStub& alloc, const model::TaskEvent& event) {
    std::string note;
    if (event.type() == "Out of Memory")
        note = fmt::format("A process of {} was killed for lack of memory", subject_of(alloc));
    else if (event.type() == model::kLeaderUnreachableEvent)
        note = fmt::format("Warning from {}: {}", subject_of(alloc), event.display_message());
    if (!note.empty() && reported_events_.emplace(alloc.id(), event.time()).second) print_run_note(io_, note);
}

void RunWatcher::report_repeats() {
    if (service_) return;
    for (const auto& alloc : allocations_) {
        for (const auto& [task, state] : alloc.task_states())
            for (const auto& event : state.events()) report_event(alloc, event);
        if (alloc.client_status() == model::kAllocClientUnknown && io_.err_is_terminal &&
            unreachable_nodes_.insert(alloc.node_id()).second)
            print_run_note(io_, fmt::format("Node {:?} is unreachable, and {} may still be running there",
                                            alloc.node_name(), subject_of(alloc)));
        if (reported_allocs_.contains(alloc.id())) continue;
        std::string note;
        if (const auto reason = model::describe_interruption(alloc); !reason.empty()) {
            if (requeues(alloc.task_group()))
                note = fmt::format("Requeueing {}, because {}", subject_of(alloc), reason);
        } else if (alloc.client_status() == model::kAllocClientFailed &&
                   model::stop_reason(alloc) == model::STOP_GANG_REQUEUED) {
            note = fmt::format("Requeueing {}, which failed without one of its peers", subject_of(alloc));
        } else if (alloc.client_status() == model::kAllocClientFailed &&
                   (!alloc.followup_eval_id().empty() || !alloc.next_allocation().empty())) {
            note =
                fmt::format("Retrying {}, which failed on node {:?}", subject_of(alloc), alloc.node_name());
            if (const auto cause = task_failure(alloc).event; !cause.empty())
                note += fmt::format(" ({})", cause);
        }
        if (note.empty()) continue;
        reported_allocs_.insert(alloc.id());
        print_run_note(io_, note);
    }
}

bool RunWatcher::has_several_indexes() const {
    int64_t indexes = 0;
    for (const auto& [status, count] : run_.counts()) indexes += count;
    return service_ || indexes > 1;
}

std::string RunWatcher::label_of(const model::AllocationListStub& alloc) const {
    const auto index = model::runs_on_every_node(alloc.job_type())
                           ? alloc.node_name()
                           : std::to_string(model::alloc_index(alloc.name()));
    return has_several_groups_ ? fmt::format("{} {}", alloc.task_group(), index) : index;
}

std::string RunWatcher::subject_of(const model::AllocationListStub& alloc) const {
    if (!has_several_indexes()) return "the command";
    return fmt::format("{} {}", run_.gang() && !has_several_groups_ ? "rank" : "index", label_of(alloc));
}

}  // namespace drover::cli
