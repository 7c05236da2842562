// SPDX-License-Identifier: Apache-2.0
// Registers and checks the task's services while it runs, and deregisters them before it is killed.
#include "agent/integrations/common/tokens.h"
#include "agent/services/service_set.h"
#include "agent/task/events.h"
#include "agent/task/hooks/factories.h"
#include "base/clock.h"
#include "ports/exec_session.h"
#include "proto/client/state.pb.h"

namespace drover::agent {
namespace {

class ServicesHook final : public LifecycleHook {
 public:
    ServicesHook(TaskControl& task, std::shared_ptr<ServiceSet> services)
        : task_(task), services_(std::move(services)) {}

    void prestart(Done done) override {
        since_ = ServiceSet::Since::Now;
        done({});
    }
    void running() override { services_->begin(resolve(), since_); }
    void updated() override { services_->change(resolve()); }
    void before_kill() override { services_->end(); }
    void exited() override { services_->end(); }

 private:
    std::vector<ResolvedService> resolve() {
        const auto context = task_.context();
        const auto& record = task_.record();
        const Workload workload{
            .alloc = *context->alloc,
            .group = *context->group,
            .task = context->task,
            .node = *context->node,
            .driver_network = record.has_network() ? &record.network() : nullptr,
            .fill = [&](std::string_view text) { return interpolate(text, context->env); }};
        return resolve_services(context->task->services(), workload, [this](const std::string& error) {
            task_.emit_event(events::hook_failed(unix_now(), error));
        });
    }

    TaskControl& task_;
    std::shared_ptr<ServiceSet> services_;
    ServiceSet::Since since_ = ServiceSet::Since::Before;
};

}  // namespace

std::shared_ptr<ServiceSet> make_task_services(TaskControl& task, NodeServices& services,
                                               const std::shared_ptr<Tokens>& tokens) {
    const auto& alloc = *task.context()->alloc;
    return std::make_shared<ServiceSet>(
        task.strand(), services,
        ServiceOwner{.alloc_id = alloc.id(),
                     .alloc_name = alloc.name(),
                     .exec = [&task](const std::string&,
                                     const sdk::ExecRequest& request) { return task.exec(request); },
                     .restart = [&task](const std::string& why) { task.restart(why, true); },
                     .health_changed = [&task] { task.health_changed(); },
                     .redact = alloc_redactor(tokens, alloc.id()),
                     .report =
                         [&task](const std::string& error) {
                             task.emit_event(events::hook_failed(unix_now(), error));
                         }});
}

std::shared_ptr<LifecycleHook> make_services_hook(TaskControl& task, NodeServices& services,
                                                  const std::shared_ptr<Tokens>& tokens) {
    if (task.context()->task->services().empty()) return nullptr;
    return std::make_shared<ServicesHook>(task, make_task_services(task, services, tokens));
}

}  // namespace drover::agent
