// SPDX-License-Identifier: Apache-2.0
#include "agent/host/image_client.h"

#include <future>

#include "base/image_commands.h"
#include "model/image_tasks.h"

namespace drover::agent {
namespace {

Result<std::shared_ptr<Driver>> find_image_driver(PluginHost& plugins) {
    std::string reason = "it is not loaded";
    for (const DriverStatus& status : plugins.drivers()) {
        if (status.name != model::kOciDriver) continue;
        if (status.detected) return plugins.driver(status.name);
        reason = status.description.empty() ? "it is starting" : status.description;
    }
    return make_error(Code::FailedPrecondition, "image commands need the node's oci driver: {}", reason);
}

}  // namespace

Result<std::string> run_image_command(PluginHost& plugins, std::vector<std::string> command,
                                      std::chrono::seconds timeout) {
    DROVER_TRY(const auto driver, find_image_driver(plugins));
    const auto promise = std::make_shared<std::promise<Result<sdk::ExecOutput>>>();
    auto future = promise->get_future();
    // The call gets no deadline of its own: a slow disk must not count as a hung plugin.
    driver->exec_task(kImageCommandsId, std::move(command), 0,
                      [promise](Result<sdk::ExecOutput> output) { promise->set_value(std::move(output)); });
    if (future.wait_for(timeout) != std::future_status::ready)
        return make_error(Code::DeadlineExceeded, "the oci driver did not respond within {}s; try again",
                          timeout.count());
    DROVER_TRY(auto output, future.get());
    return std::move(output.stdout_bytes);
}

Result<std::unique_ptr<ports::ExecSession>> stream_image_command(PluginHost& plugins,
                                                                 std::vector<std::string> command) {
    DROVER_TRY(const auto driver, find_image_driver(plugins));
    return driver->exec_streaming(kImageCommandsId, {std::move(command), false});
}

}  // namespace drover::agent
