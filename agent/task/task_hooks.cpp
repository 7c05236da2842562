// SPDX-License-Identifier: Apache-2.0
#include "agent/task/task_hooks.h"

#include <boost/asio/thread_pool.hpp>

#include "agent/common/failpoint.h"

namespace drover::agent {

std::shared_ptr<HookRunner> make_task_hooks(TaskControl& control, boost::asio::thread_pool& pool,
                                            std::span<const Hook> table) {
    std::vector<HookRunner::Row> rows;
    for (const Hook& hook : table) {
        auto& row = rows.emplace_back(HookRunner::Row{hook.name, nullptr});
        if (hook.make != nullptr) row.make = [&control, &hook] { return hook.make(control); };
    }
    // Runs consecutive plain functions as a single job, to save thread switches.
    auto run = [&control, &pool, table](size_t first, const HookRunner::Answer& answer) {
        run_on(pool, [context = control.context(), table, first, answer] {
            size_t row = first;
            Status status;
            for (; row < table.size() && table[row].run != nullptr; ++row) {
                failpoint("hook", table[row].name, "before the start");
                status = table[row].run(*context);
                if (!status) break;
            }
            answer(row, std::move(status));
        });
    };
    return std::make_shared<HookRunner>(control.strand(), std::move(rows), std::move(run));
}

}  // namespace drover::agent
