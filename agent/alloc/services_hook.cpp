// SPDX-License-Identifier: Apache-2.0
#include "agent/alloc/services_hook.h"

#include "agent/alloc/hooks.h"
#include "agent/services/service_set.h"
#include "agent/task/env.h"
#include "agent/task/events.h"
#include "agent/task/runner_context.h"
#include "base/clock.h"
#include "model/status.h"
#include "ports/exec_session.h"

namespace drover::agent {
namespace {

class GroupServicesHook final : public LifeHook {
 public:
    explicit GroupServicesHook(AllocControl& control) : control_(control) {
        services_ = std::make_shared<ServiceSet>(
            control.strand(), *control.agent().services,
            ServiceOwner{
                .alloc_id = control.alloc()->id(),
                .alloc_name = control.alloc()->name(),
                .exec = [&control](const std::string& task,
                                   const sdk::ExecRequest& request) { return control.exec(task, request); },
                .restart = [&control](const std::string& why) { control.restart_failed(why); },
                .health_changed = [&control] { control.health_changed(); }});
    }

    void running() override {
        services_->begin(offers(),
                         control_.taken_over() ? ServiceSet::Since::Before : ServiceSet::Since::Now);
    }
    void updated() override { services_->change(offers()); }
    void before_kill() override { services_->end(); }
    void exited() override { services_->end(); }

 private:
    std::vector<Offer> offers() {
        const auto alloc = control_.alloc();
        const auto node = control_.agent().node();
        const auto& group = *model::find_group(alloc->job(), alloc->task_group());
        const TaskEnv env = group_env(*alloc, group, *node, control_.agent().region);
        const Workload workload{
            .alloc = *alloc, .group = group, .node = *node, .fill = [&env](std::string_view text) {
                return interpolate(text, env);
            }};
        return make_offers(group.services(), workload, [this](const std::string& error) {
            control_.show(events::hook_failed(unix_now(), error));
        });
    }

    AllocControl& control_;
    std::shared_ptr<ServiceSet> services_;
};

}  // namespace

// Also for a group without services: the job may get some while its tasks run.
std::shared_ptr<LifeHook> make_group_services_hook(AllocControl& control) {
    const auto& alloc = *control.alloc();
    if (control.agent().services == nullptr || !model::find_group(alloc.job(), alloc.task_group()))
        return nullptr;
    return std::make_shared<GroupServicesHook>(control);
}

}  // namespace drover::agent
