// SPDX-License-Identifier: Apache-2.0
#include "cli/job/outage.h"

#include <thread>

#include "base/strings.h"
#include "cli/job/plain_error.h"

namespace drover::cli {

bool is_transient_error(const Error& error) {
    const Code code = error.code();
    return code != Code::NotFound && code != Code::PermissionDenied && code != Code::Unauthenticated &&
           code != Code::InvalidArgument && code != Code::Unimplemented;
}

Status retry_through_outage(const std::function<Status()>& read,
                            const std::function<void(std::string_view)>& report) {
    for (bool warned = false;; warned = true) {
        auto status = read();
        if (status && warned) report("Reconnected");
        if (status || !is_transient_error(status.error())) return status;
        if (!warned)
            report(fmt::format("The connection is lost, but the run continues; retrying ({})",
                               plain_error(status.error()).message()));
        std::this_thread::sleep_for(std::chrono::seconds(1));
    }
}

}  // namespace drover::cli
