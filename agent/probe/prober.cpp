// SPDX-License-Identifier: Apache-2.0
#include "agent/probe/prober.h"

#include <filesystem>

#include "base/strings.h"

namespace drover::agent {
namespace {

// Limits the unkillable processes that pile up for one file system.
constexpr size_t kAbandonedProbesMax = 4;

std::string installed_probe() {
    std::error_code ignored;
    return std::filesystem::read_symlink("/proc/self/exe", ignored).parent_path().parent_path() /
           "libexec/drover/drover-probe";
}

}  // namespace

Prober::Prober(int64_t timeout_ns, std::string program)
    : timeout_ns_(timeout_ns), program_(program.empty() ? installed_probe() : std::move(program)) {}

void Prober::stop() {
    stopping_ = true;
    pool_.stop(ThreadPool::Queued::Drop);
    const std::lock_guard lock(mutex_);
    queues_.clear();
    idle_.clear();
}

void Prober::run(const Arguments& arguments, Done done) {
    const std::lock_guard lock(mutex_);
    if (stopping_) return;
    Queue& queue = queues_[arguments];
    queue.waiting.push_back(std::move(done));
    if (!std::exchange(queue.running, true)) pool_.post([this, arguments] { serve(arguments); });
}

void Prober::serve(const Arguments& arguments) {
    std::unique_lock lock(mutex_);
    Queue& queue = queues_.at(arguments);
    while (!queue.waiting.empty() && !stopping_) {
        const auto callbacks = std::exchange(queue.waiting, {});
        lock.unlock();
        const auto output = probe(arguments, queue.abandoned);
        for (const auto& done : callbacks)
            if (!stopping_) done(output);
        lock.lock();
    }
    queue.running = false;
    if (queue.abandoned.empty()) queues_.erase(arguments);
}

std::unique_ptr<ProbeProcess> Prober::take_idle() {
    const std::lock_guard lock(mutex_);
    std::erase_if(idle_, std::mem_fn(&ProbeProcess::has_ended));
    if (idle_.empty()) return nullptr;
    auto process = std::move(idle_.back());
    idle_.pop_back();
    return process;
}

Result<std::string> Prober::probe(const Arguments& arguments, Processes& abandoned) {
    Error overdue = make_error(Code::DeadlineExceeded, "no response within {}", format_duration(timeout_ns_));
    std::erase_if(abandoned, std::mem_fn(&ProbeProcess::has_ended));
    if (abandoned.size() >= kAbandonedProbesMax) return overdue;
    const int64_t deadline = mono_now() + timeout_ns_;
    auto process = take_idle();
    Result<std::string> answer = Error(Code::Unavailable, "no process is idle");
    if (process) answer = process->ask(arguments, deadline, stopping_);
    if (!answer && answer.error().code() == Code::Unavailable) {  // an idle one can end at any moment
        DROVER_TRY(process, ProbeProcess::start(program_));
        answer = process->ask(arguments, deadline, stopping_);
    }
    if (answer) {
        const std::lock_guard lock(mutex_);
        idle_.push_back(std::move(process));
        return answer;
    }
    if (answer.error().code() != Code::DeadlineExceeded)
        return Error(Code::Internal, answer.error().message());
    process->kill();
    abandoned.push_back(std::move(process));
    return overdue;
}

}  // namespace drover::agent
