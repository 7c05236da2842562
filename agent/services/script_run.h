// SPDX-License-Identifier: Apache-2.0
// A check's program in its task: how it ends, or that it does not.
#pragma once
#include <functional>
#include <memory>

#include "agent/common/strand.h"
#include "agent/services/check_runner.h"

namespace drover::ports {
class ExecSession;
}

namespace drover::agent {

// `done` is called once, on the strand. Who drops what is returned ends the program and hears nothing more.
std::shared_ptr<void> follow_script(const Strand& strand, std::unique_ptr<ports::ExecSession> session,
                                    int64_t timeout_ns, std::function<void(Result<ScriptEnd>)> done);

}  // namespace drover::agent
