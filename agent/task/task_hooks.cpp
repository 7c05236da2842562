// SPDX-License-Identifier: Apache-2.0
#include "agent/task/task_hooks.h"

#include <boost/asio/thread_pool.hpp>

#include "agent/common/failpoint.h"
#include "base/contain.h"

namespace drover::agent {

std::shared_ptr<HookRunner> make_task_hooks(TaskControl& control, boost::asio::thread_pool& pool,
                                            std::span<const Hook> table) {
    std::vector<HookRunner::Entry> entries;
    for (const Hook& hook : table) {
        auto& entry = entries.emplace_back(HookRunner::Entry{hook.name, nullptr});
        if (hook.make != nullptr) entry.make = [&control, &hook] { return hook.make(control); };
    }
    // Runs the hooks from index `first` onward for as long as they are plain functions. They share one thread
    // pool job, to save thread switches.
    auto run = [&control, &pool, table](size_t first, const HookRunner::Resume& resume) {
        run_on(pool, [context = control.context(), table, first, resume] {
            size_t index = first;
            Status status;
            for (; index < table.size() && table[index].run != nullptr; ++index) {
                failpoint("hook", table[index].name, "before the start");
                status = contain(table[index].name, [&] { return table[index].run(*context); });
                if (!status) break;
            }
            resume(index, std::move(status));
        });
    };
    return std::make_shared<HookRunner>(control.strand(), std::move(entries), std::move(run));
}

}  // namespace drover::agent
