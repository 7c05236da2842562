// SPDX-License-Identifier: Apache-2.0
#include "agent/task/hooks/device_claim_hook.h"

#include "agent/devices/device_claims.h"
#include "agent/task/events.h"
#include "proto/client/state.pb.h"

namespace drover::agent {
namespace {

class DeviceClaimHook final : public LifecycleHook, public std::enable_shared_from_this<DeviceClaimHook> {
 public:
    DeviceClaimHook(TaskControl& control, DeviceClaims& claims, DeviceClaims::Record task)
        : control_(control), claims_(claims), task_(std::move(task)) {}

    void prestart(Done done) override {
        claimed_ = true;
        const auto show = [](DeviceClaimHook& self, const std::string& reason) {
            self.control_.emit_event(events::task_setup(unix_now(), reason));
        };
        claims_.prepare(task_, callback_on(control_.strand(), weak_from_this(), show), std::move(done));
    }
    void cancel() override { claims_.cancel(task_); }
    void running() override {
        if (!std::exchange(claimed_, true)) claims_.adopt(task_);
    }
    // The allocation does not wait for the plugin, since the claim outlives it. After an agent restart
    // this call is delayed, and an operator may have restarted the task meanwhile.
    void stop(Done done) override {
        if (control_.record().phase() == client::DEAD) claims_.release(task_);
        done({});
    }

 private:
    TaskControl& control_;
    DeviceClaims& claims_;
    const DeviceClaims::Record task_;
    bool claimed_ = false;
};

}  // namespace

std::shared_ptr<LifecycleHook> make_device_claim_hook(TaskControl& control, DeviceClaims* claims) {
    const auto& context = *control.context();
    const auto& tasks = context.alloc->allocated_resources().tasks();
    const auto given = tasks.find(context.task->name());
    if (!claims || given == tasks.end() || given->second.devices().empty()) return nullptr;
    DeviceClaims::Record task;
    task.set_alloc_id(context.alloc->id());
    task.set_task(context.task->name());
    task.set_namespace_(context.alloc->namespace_());
    task.set_job_id(context.alloc->job_id());
    *task.mutable_devices() = given->second.devices();
    return std::make_shared<DeviceClaimHook>(control, *claims, std::move(task));
}

}  // namespace drover::agent
