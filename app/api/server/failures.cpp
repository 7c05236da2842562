// SPDX-License-Identifier: Apache-2.0
#include "api/server/failures.h"

#include <mutex>

#include "base/strings.h"
#include "base/throttled_log.h"

namespace drover::api {

void log_refusal(std::string_view remote, std::string_view reason) {
    static std::mutex mutex;
    static auto* const warnings = new ThrottledLog("http");  // I/O threads may outlive static destructors
    const std::lock_guard lock(mutex);
    warnings->warn(trim(reason), remote);
}

void abort_request(Exchange& exchange, const Error& error) {
    const std::string& target = exchange.request.target;
    log::error("http", "request failed",
               {{"path", target.substr(0, target.find('?'))}, {"from", exchange.request.remote}});
    exchange.answered() ? exchange.sink().abort() : exchange.fail(500, error);
}

}  // namespace drover::api
