// SPDX-License-Identifier: Apache-2.0
// The ListTasks call of PluginRpc, which is drover's extension of the driver protocol.
#include "agent/host/plugin_rpc_impl.h"

namespace drover::agent {

void PluginRpc::list_tasks(Done<std::vector<std::string>> done) {
    using Response = driverpb::ListTasksResponse;
    impl_->unary<Response>(
        "ListTasks", impl_->limits.call_ns, driverpb::ListTasksRequest(),
        [done = std::move(done)](Result<Response> response) {
            if (!response) return done(std::move(response).error());
            done(std::vector<std::string>(response->task_ids().begin(), response->task_ids().end()));
        });
}

}  // namespace drover::agent
