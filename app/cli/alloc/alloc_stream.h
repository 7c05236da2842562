// SPDX-License-Identifier: Apache-2.0
// Runs a streaming request for `alloc port-forward` or `alloc cp`. The agent reports the result through the
// exec protocol: exit code 0, or 1 with the reason on stderr.
#pragma once
#include <functional>
#include <string>

#include <boost/asio/io_context.hpp>

#include "api/client/exec_call.h"

namespace drover::cli {

// Runs `io` until the request finishes. Stopping `io` earlier is not an error.
inline Status run_alloc_call(api::ExecCall& call, boost::asio::io_context& io,
                             const std::function<void(const ports::ExecOutput&)>& on_output = nullptr) {
    std::string error_output;
    Status status;
    call.start({[&](const ports::ExecOutput& output) {
                    error_output += output.stderr_bytes;
                    if (on_output) on_output(output);
                },
                [&](Result<int> code) {
                    if (!code)
                        status = std::move(code).error();
                    else if (*code != 0)
                        status = Error(Code::Unknown, error_output);
                    io.stop();
                }});
    io.run();
    call.close();
    return status;
}

}  // namespace drover::cli
