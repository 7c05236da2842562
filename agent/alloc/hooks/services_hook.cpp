// SPDX-License-Identifier: Apache-2.0
// Registers the group's services before its first task starts, and deregisters them before its main tasks are
// stopped. check_restart applies only once all main tasks have started.
#include <boost/asio/steady_timer.hpp>

#include "agent/alloc/hooks/factories.h"
#include "agent/integrations/common/tokens.h"
#include "agent/services/service_set.h"
#include "agent/task/env.h"
#include "agent/task/events.h"
#include "base/clock.h"
#include "model/status.h"
#include "ports/exec_session.h"

namespace drover::agent {
namespace {

constexpr auto kRegistrationWaitMax = std::chrono::seconds(10);  // after this, tasks start anyway

class GroupServicesHook final : public LifecycleHook, public std::enable_shared_from_this<GroupServicesHook> {
 public:
    GroupServicesHook(AllocControl& control, const GroupServiceDeps& deps)
        : control_(control), deps_(deps), timer_(control.strand()) {
        services_ = std::make_shared<ServiceSet>(
            control.strand(), deps.services,
            ServiceOwner{
                .alloc_id = control.alloc()->id(),
                .alloc_name = control.alloc()->name(),
                .exec = [&control](const std::string& task,
                                   const sdk::ExecRequest& request) { return control.exec(task, request); },
                .restart =
                    [this](const std::string& why) {
                        if (running_) control_.restart_failed(why);
                    },
                .health_changed = [&control] { control.health_changed(); },
                .redact = alloc_redactor(deps.tokens, control.alloc()->id()),
                .report =
                    [&control](const std::string& error) {
                        control.emit_event(events::hook_failed(unix_now(), error));
                    }});
    }

    void prestart(Done done) override {
        updated();  // a recreated network has a new address
        done({});
    }
    // Delays task starts until the services are registered, so that templates find them on their first
    // render.
    void check(Done done) override {
        if (!starts_.empty()) return starts_.push_back(std::move(done));
        if (!begin()) return done({});
        starts_.push_back(std::move(done));
        timer_.expires_after(kRegistrationWaitMax);
        timer_.async_wait([weak = weak_from_this()](const boost::system::error_code& aborted) {
            if (const auto self = weak.lock(); self && !aborted) self->release_starts();
        });
        services_->confirm([this] { release_starts(); });
    }
    void recovered() override {
        if (control_.has_run()) begin();
    }
    void running() override {
        running_ = true;
        if (!begin()) services_->tasks_started();
    }
    void updated() override {
        if (!control_.serving()) return end();
        if (services_->begun()) services_->change(resolve());
    }
    void before_kill() override { end(); }
    // While the tasks restart, the services stay, but their checks return to the initial status.
    void exited() override {
        if (!control_.serving()) return end();
        if (!std::exchange(running_, false)) return;
        services_->end();
        begin();
    }
    void stop(Done done) override {
        end();
        done({});
    }

 private:
    // Registers the services. Returns false if they are already registered or should not be registered.
    bool begin() {
        if (services_->begun() || !control_.serving()) return false;
        services_->begin(resolve(),
                         control_.is_recovering() ? ServiceSet::Since::Before : ServiceSet::Since::Now);
        return true;
    }
    void end() {
        running_ = false;
        services_->end();
        release_starts();
    }
    void release_starts() {
        timer_.cancel();
        for (const auto& done : std::exchange(starts_, {})) done({});
    }

    std::vector<ResolvedService> resolve() {
        const auto alloc = control_.alloc();
        const auto node = deps_.node();
        const auto& group = *model::find_group(alloc->job(), alloc->task_group());
        const TaskEnv env = group_env(*alloc, group, *node, deps_.region);
        const Workload workload{
            .alloc = *alloc, .group = group, .node = *node, .fill = [&env](std::string_view text) {
                return interpolate(text, env);
            }};
        return resolve_services(group.services(), workload, [this](const std::string& error) {
            control_.emit_event(events::hook_failed(unix_now(), error));
        });
    }

    AllocControl& control_;
    const GroupServiceDeps& deps_;
    std::shared_ptr<ServiceSet> services_;
    bool running_ = false;
    std::vector<Done> starts_;  // task starts that are waiting for registration
    boost::asio::steady_timer timer_;
};

}  // namespace

// A group without services gets the hook too, since an in-place update may add some.
std::shared_ptr<LifecycleHook> make_group_services_hook(AllocControl& control, const GroupServiceDeps& deps) {
    const auto& alloc = *control.alloc();
    if (!model::find_group(alloc.job(), alloc.task_group())) return nullptr;
    return std::make_shared<GroupServicesHook>(control, deps);
}

}  // namespace drover::agent
