// SPDX-License-Identifier: Apache-2.0
#include "drivers/common/check_command.h"

#include <unistd.h>

#include <iostream>
#include <iterator>

#include "base/files.h"
#include "plugin-sdk/wire/driver_wire.h"

namespace drover::drivers {

int run_check_command(sdk::Driver& driver, const std::function<Status(const sdk::TaskConfig&)>& check) {
    constexpr size_t kErrorBytesMax = 4096;
    const auto status = [&]() -> Status {
        const std::string input(std::istreambuf_iterator<char>(std::cin), {});
        DROVER_TRY(const auto request, TaskCheckRequest::schema().decode(input));
        driver.attach({"", request.cgroup_parent, [](const sdk::TaskEvent&) {}});
        const Status configured = driver.set_config(request.plugin_config, std::nullopt);
        TaskCheckResponse response;
        for (const auto& bytes : request.tasks) {
            sdk::wire::driverpb::TaskConfig task;
            if (!task.ParseFromString(bytes)) return Error(Code::InvalidArgument, "expected a TaskConfig");
            const Status result = configured ? check(sdk::wire::from_proto(task)) : configured;
            auto& verdict = response.tasks.emplace_back();
            if (result) continue;
            verdict.code = static_cast<int64_t>(result.error().code());
            verdict.error = result.error().message().substr(0, kErrorBytesMax);
        }
        return write_all(STDOUT_FILENO, TaskCheckResponse::schema().encode(response));
    }();
    if (!status) fmt::print(stderr, "{}\n", status.error().message());
    return status ? 0 : 1;
}

}  // namespace drover::drivers
