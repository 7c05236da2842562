// SPDX-License-Identifier: Apache-2.0
// Runs the node's check between the allocations that use its devices.
#include "agent/alloc/hooks/factories.h"
#include "agent/devices/accelerator_monitor.h"
#include "agent/devices/node_check.h"
#include "agent/task/events.h"
#include "base/clock.h"

namespace drover::agent {
namespace {

class NodeCheckHook final : public LifecycleHook, public std::enable_shared_from_this<NodeCheckHook> {
 public:
    NodeCheckHook(AllocControl& control, AcceleratorMonitor& gpus, NodeCheck& check)
        : control_(control), gpus_(gpus), check_(check) {}

    void prestart(Done done) override {
        waiting_ = std::move(done);
        if (!std::exchange(holds_devices_, true)) gpus_.add(*control_.alloc());
        // A run in progress may be testing this allocation's GPUs.
        if (control_.has_run() || !check_.await_run(resume_later())) return resume();
        control_.report_wait("Waiting for the node's check to finish");
    }

    void cancel() override { resume(); }

    // The allocation ends only afterwards, so that the servers cannot give its devices away before.
    void stop(Done done) override {
        if (!std::exchange(holds_devices_, false)) return done({});
        gpus_.remove(control_.alloc()->id());
        if (!control_.has_run() || control_.alloc()->desired_transition().force_stop()) return done({});
        stopped_ = std::move(done);
        check_.run_soon(callback_on(control_.strand(), weak_from_this(), [](NodeCheckHook& self) {
            if (self.check_.has_failed()) self.control_.emit_event(events::node_check_failed(unix_now()));
            std::exchange(self.stopped_, nullptr)({});
        }));
    }

 private:
    void resume() {
        if (waiting_) std::exchange(waiting_, nullptr)({});
    }
    NodeCheck::Callback resume_later() {
        return callback_on(control_.strand(), weak_from_this(), [](NodeCheckHook& self) { self.resume(); });
    }

    AllocControl& control_;
    AcceleratorMonitor& gpus_;
    NodeCheck& check_;
    Done waiting_, stopped_;
    bool holds_devices_ = false;
};

}  // namespace

std::shared_ptr<LifecycleHook> make_node_check_hook(AllocControl& control, AcceleratorMonitor* gpus,
                                                    NodeCheck* check) {
    const auto has_devices = [](const auto& task) { return !task.second.devices().empty(); };
    if (!gpus || !check || std::ranges::none_of(control.alloc()->allocated_resources().tasks(), has_devices))
        return nullptr;
    return std::make_shared<NodeCheckHook>(control, *gpus, *check);
}

}  // namespace drover::agent
