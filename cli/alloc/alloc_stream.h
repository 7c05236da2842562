// SPDX-License-Identifier: Apache-2.0
// A call of `alloc port-forward` or `alloc cp` from its start to its end. The agent answers as a program
// would: exit code 0, or 1 and on stderr why not.
#pragma once
#include <functional>
#include <string>

#include <boost/asio/io_context.hpp>

#include "api/client/exec_call.h"

namespace drover::cli {

// Runs `io` until the call ends, or until somebody stops `io` (that is no error of the call).
inline Status run_alloc_call(api::ExecCall& call, boost::asio::io_context& io,
                             const std::function<void(const ports::ExecOutput&)>& on_output = nullptr) {
    std::string said;
    Status status;
    call.start({[&](const ports::ExecOutput& output) {
                    said += output.stderr_bytes;
                    if (on_output) on_output(output);
                },
                [&](Result<int> code) {
                    if (!code)
                        status = std::move(code).error();
                    else if (*code != 0)
                        status = Error(Code::Unknown, said);
                    io.stop();
                }});
    io.run();
    call.close();
    return status;
}

}  // namespace drover::cli
