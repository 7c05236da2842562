// SPDX-License-Identifier: Apache-2.0
#include "agent/task/hooks/adoption_hook.h"

#include <boost/asio/thread_pool.hpp>

#include "adopt/leftovers.h"
#include "adopt/logs.h"
#include "agent/task/adopted.h"

namespace drover::agent {
namespace {

class AdoptionHook final : public LifecycleHook, public std::enable_shared_from_this<AdoptionHook> {
 public:
    AdoptionHook(TaskControl& control, boost::asio::thread_pool& pool) : control_(control), pool_(pool) {}

    void prestart(Done done) override { stop(std::move(done)); }

    void stop(Done done) override {
        const auto leftovers = control_.hook_state(kNomadLeftovers);
        if (leftovers.empty()) return done({});
        auto removed =
            callback_on(control_.strand(), weak_from_this(), [done](AdoptionHook& self, Status status) {
                if (!status) return done(std::move(status).error().with_retry(Retry::Yes));
                self.control_.set_hook_state(kNomadLeftovers, "");
                done({});
            });
        run_on(pool_, [leftovers, removed]() mutable {
            const auto task = migrate::parse_adopted_task(leftovers);
            removed(task ? migrate::remove_leftovers(*task) : Status(task.error()));
        });
    }

 private:
    TaskControl& control_;
    boost::asio::thread_pool& pool_;
};

}  // namespace

Status guard_adopted_logs(const TaskContext& context, const std::string& leftovers, LogCollector& logs) {
    if (context.logs_disabled()) return {};
    DROVER_TRY(const auto task, migrate::parse_adopted_task(leftovers));
    DROVER_CHECK(add_log_streams(context, logs));
    return migrate::start_log_relay(
        task, [&](const char* stream) { return context.fifo(stream); }, context.cgroup_parent);
}

std::shared_ptr<LifecycleHook> make_adoption_hook(TaskControl& control, boost::asio::thread_pool& pool) {
    if (control.hook_state(kNomadLeftovers).empty()) return nullptr;
    return std::make_shared<AdoptionHook>(control, pool);
}

}  // namespace drover::agent
