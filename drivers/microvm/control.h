// SPDX-License-Identifier: Apache-2.0
// The plugin's end of a relay's control socket. Each connection carries one signal or one command.
#pragma once
#include "drivers/microvm/channel.h"
#include "drover/directory.h"
#include "drover/exec.h"

namespace drover::microvm {

// Does not wait for the guest, which may still be booting.
Status send_signal(const UniqueFd& relay, const SignalInfo& signal);

// Runs a command in the guest, as Driver::exec_task_streaming() and exec_task() do. The command is killed
// when the connection closes.
Result<sdk::ExitResult> exec_streaming(const UniqueFd& relay, const sdk::ExecRequest& request,
                                       sdk::ExecStream& stream);
Result<sdk::ExecOutput> exec_captured(const UniqueFd& relay, const std::vector<std::string>& command,
                                      int64_t timeout_ns);

}  // namespace drover::microvm
