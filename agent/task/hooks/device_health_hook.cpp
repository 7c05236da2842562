// SPDX-License-Identifier: Apache-2.0
// Fails a running task when one of its devices becomes unhealthy, so that it is rescheduled. For a batch
// task, that is an interruption, which uses no attempt.
#include "agent/task/events.h"
#include "agent/task/hooks/factories.h"
#include "base/clock.h"
#include "model/status.h"
#include "proto/client/state.pb.h"

namespace drover::agent {
namespace {

// Covers one fingerprint period of the bundled GPU plugins.
constexpr int64_t kFaultReportWaitNs = 6 * kSecond;

class DeviceHealthHook final : public LifecycleHook, public std::enable_shared_from_this<DeviceHealthHook> {
 public:
    DeviceHealthHook(TaskControl& control, const DeviceFault& device_fault,
                     model::AllocatedTaskResources given)
        : control_(control),
          device_fault_(device_fault),
          given_(std::move(given)),
          batch_(model::runs_to_completion(control.context()->alloc->job().type())),
          timer_(control.strand()) {}

    // Polls the health of the task's devices every second. Polling also works after an agent restart, when
    // the task may be recovered before its device plugin has reported.
    void running() override {
        watching_ = true;
        poll_later();
    }
    void before_kill() override { watching_ = false; }
    // A program usually dies of a device's fault before the plugin reports it.
    void exited() override {
        const auto& exit = control_.record().exit();
        if (!batch_ || (exit.exit_code() == 0 && exit.signal() == 0)) watching_ = false;
    }
    void check(Done done) override {
        checked_ = std::move(done);
        check_until_ns_ = mono_now() + kFaultReportWaitNs;
        poll();
    }
    void stop(Done done) override {
        watching_ = false;
        done({});
    }

 private:
    void poll_later() {
        timer_.expires_after(std::chrono::seconds(1));
        timer_.async_wait([weak = weak_from_this()](const boost::system::error_code& cancelled) {
            if (const auto self = weak.lock(); self && !cancelled) self->poll();
        });
    }

    void poll() {
        if (control_.stop_request().kills()) watching_ = false;
        for (const auto& devices : given_.devices()) {
            const auto fault = watching_ ? device_fault_(devices) : "";
            if (fault.empty()) continue;
            watching_ = false;
            control_.fail(events::as_device_fault(events::device_failed(unix_now(), fault), batch_));
        }
        if (checked_ && (!watching_ || mono_now() >= check_until_ns_)) std::exchange(checked_, nullptr)({});
        if (watching_) poll_later();
    }

    TaskControl& control_;
    const DeviceFault& device_fault_;
    const model::AllocatedTaskResources given_;
    const bool batch_;
    boost::asio::steady_timer timer_;
    bool watching_ = false;
    Done checked_;
    int64_t check_until_ns_ = 0;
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
