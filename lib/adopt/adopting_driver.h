// SPDX-License-Identifier: Apache-2.0
// Extends a process driver with the tasks that run under Nomad's executor. All other tasks, and every start,
// go to the driver itself.
#pragma once
#include <atomic>

#include "adopt/executor_task.h"

namespace drover::migrate {

template <class Base>
class AdoptingDriver final : public Base {
 public:
    Status set_config(std::string_view msgpack, const std::optional<sdk::AgentConfig>& agent) override {
        core_mhz_ = sdk::core_speed_mhz(agent);
        return Base::set_config(msgpack, agent);
    }

    Status recover_task(const sdk::TaskHandle& handle) override {
        if (handle.version != kAdoptedHandleVersion) return Base::recover_task(handle);
        const std::lock_guard lock(mutex_);
        if (adopted_.contains(handle.config.id)) return {};
        DROVER_TRY(auto task, ExecutorTask::recover(handle));
        adopted_.emplace(handle.config.id, std::move(task));
        return {};
    }

    Status wait_task(const std::string& id, sdk::ExitCallback done) override {
        if (const auto task = adopted(id)) return task->wait(std::move(done));
        return Base::wait_task(id, std::move(done));
    }

    Status stop_task(const std::string& id, int64_t timeout_ns, const std::string& signal) override {
        if (const auto task = adopted(id)) return task->stop(timeout_ns, signal);
        return Base::stop_task(id, timeout_ns, signal);
    }

    Status destroy_task(const std::string& id, sdk::Force force) override {
        const auto task = adopted(id);
        if (!task) return Base::destroy_task(id, force);
        DROVER_CHECK(task->destroy(force));
        const std::lock_guard lock(mutex_);
        adopted_.erase(id);
        return {};
    }

    Result<sdk::TaskStatus> inspect_task(const std::string& id) override {
        if (const auto task = adopted(id)) return task->status();
        return Base::inspect_task(id);
    }

    Result<sdk::TaskStats> task_stats(const std::string& id) override {
        if (const auto task = adopted(id)) return task->stats(core_mhz_);
        return Base::task_stats(id);
    }

    Status signal_task(const std::string& id, const std::string& signal) override {
        if (const auto task = adopted(id)) return task->signal(signal);
        return Base::signal_task(id, signal);
    }

    Status confine_task(const std::string& id, const std::string& shared_cpus) override {
        if (const auto task = adopted(id)) return task->confine(shared_cpus);
        return Base::confine_task(id, shared_cpus);
    }

    Result<sdk::ExecOutput> exec_task(const std::string& id, const std::vector<std::string>& command,
                                      int64_t timeout_ns) override {
        const auto task = adopted(id);
        if (!task) return Base::exec_task(id, command, timeout_ns);
        DROVER_TRY(const auto program, task->exec_program(command));
        return sdk::run_exec_captured(program, timeout_ns);
    }

    Result<sdk::ExitResult> exec_task_streaming(const std::string& id, const sdk::ExecRequest& request,
                                                sdk::ExecStream& stream) override {
        const auto task = adopted(id);
        if (!task) return Base::exec_task_streaming(id, request, stream);
        DROVER_TRY(const auto program, task->exec_program(request.command));
        return sdk::run_exec(program, request, stream);
    }

 private:
    std::shared_ptr<ExecutorTask> adopted(const std::string& id) {
        const std::lock_guard lock(mutex_);
        const auto found = adopted_.find(id);
        return found == adopted_.end() ? nullptr : found->second;
    }

    std::atomic<double> core_mhz_ = 0;
    std::mutex mutex_;
    std::map<std::string, std::shared_ptr<ExecutorTask>> adopted_;
};

}  // namespace drover::migrate
