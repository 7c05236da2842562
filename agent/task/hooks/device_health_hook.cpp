// SPDX-License-Identifier: Apache-2.0
// Fails a running task when one of its devices becomes unhealthy, so that it is rescheduled.
#include "agent/task/events.h"
#include "agent/task/hooks/factories.h"
#include "base/clock.h"

namespace drover::agent {
namespace {

class DeviceHealthHook final : public LifecycleHook, public std::enable_shared_from_this<DeviceHealthHook> {
 public:
    DeviceHealthHook(TaskControl& control, const DeviceFault& device_fault,
                     model::AllocatedTaskResources given)
        : control_(control),
          device_fault_(device_fault),
          given_(std::move(given)),
          timer_(control.strand()) {}

    // Polls the health of the task's devices every second. Polling also works after an agent restart, when
    // the task may be recovered before its device plugin has reported.
    void running() override {
        watching_ = true;
        timer_.expires_after(std::chrono::seconds(1));
        timer_.async_wait([weak = weak_from_this()](const boost::system::error_code& cancelled) {
            if (const auto self = weak.lock(); self && !cancelled && self->watching_) self->poll();
        });
    }
    void before_kill() override { watching_ = false; }
    void exited() override { watching_ = false; }

 private:
    void poll() {
        for (const auto& devices : given_.devices())
            if (const auto fault = device_fault_(devices); !fault.empty())
                return control_.fail(events::device_failed(unix_now(), fault));
        running();
    }

    TaskControl& control_;
    const DeviceFault& device_fault_;
    const model::AllocatedTaskResources given_;
    boost::asio::steady_timer timer_;
    bool watching_ = false;
};

}  // namespace

std::shared_ptr<LifecycleHook> make_device_health_hook(TaskControl& control,
                                                       const DeviceFault& device_fault) {
    const auto& context = *control.context();
    const auto& tasks = context.alloc->allocated_resources().tasks();
    const auto given = tasks.find(context.task->name());
    if (given == tasks.end() || given->second.devices().empty()) return nullptr;
    return std::make_shared<DeviceHealthHook>(control, device_fault, given->second);
}

}  // namespace drover::agent
