// SPDX-License-Identifier: Apache-2.0
#include "agent/probe/prober.h"

#include <fcntl.h>
#include <poll.h>
#include <unistd.h>

#include <csignal>
#include <filesystem>

#include "base/strings.h"
#include "base/subprocess.h"

namespace drover::agent {
namespace {

// Limits the unkillable processes that pile up for one file system.
constexpr size_t kAbandonedProbesMax = 4;

std::string installed_probe() {
    std::error_code ignored;
    return std::filesystem::read_symlink("/proc/self/exe", ignored).parent_path().parent_path() /
           "libexec/drover/drover-probe";
}

bool has_no_writer(const UniqueFd& pipe) {
    pollfd state{pipe.get(), POLLIN, 0};
    return ::poll(&state, 1, 0) > 0;
}

}  // namespace

Prober::Prober(int64_t timeout_ns, std::string program)
    : timeout_ns_(timeout_ns), program_(program.empty() ? installed_probe() : std::move(program)) {}

void Prober::stop() {
    stopping_ = true;
    pool_.stop(ThreadPool::Queued::Drop);
    const std::lock_guard lock(mutex_);
    queues_.clear();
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
        const auto output = probe(arguments, queue.processes);
        for (const auto& done : callbacks)
            if (!stopping_) done(output);
        lock.lock();
    }
    queue.running = false;
    if (queue.processes.empty()) queues_.erase(arguments);
}

Result<std::string> Prober::probe(Arguments arguments, std::vector<UniqueFd>& processes) const {
    Error overdue = make_error(Code::DeadlineExceeded, "no response within {}", format_duration(timeout_ns_));
    std::erase_if(processes, has_no_writer);
    if (processes.size() >= kAbandonedProbesMax) return overdue;
    int ends[2];
    if (::pipe2(ends, O_CLOEXEC) != 0) return Error::from_errno("create a pipe");
    UniqueFd read_end(ends[0]), write_end(ends[1]);
    arguments.insert(arguments.begin(), program_);
    auto ran = run_command(arguments, {.timeout_ns = timeout_ns_,
                                       .inherited_fd = write_end.get(),
                                       .death_signal = SIGKILL,
                                       .given_up = [this] { return stopping_.load(); }});
    write_end.reset();
    if (!ran && !has_no_writer(read_end)) processes.push_back(std::move(read_end));
    if (!ran)
        return ran.error().code() == Code::DeadlineExceeded ? overdue
                                                            : Error(Code::Internal, ran.error().message());
    if (ran->exit_code == 0) return std::move(ran->output);
    return make_error(Code::Internal, "{} exited with code {}: {}", program_, ran->exit_code,
                      trim(ran->error_output));
}

}  // namespace drover::agent
