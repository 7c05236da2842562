// SPDX-License-Identifier: Apache-2.0
// Prints the messages and errors of every plugin RPC that this process makes.
#pragma once
#include "cli/plugin/run/transcript.h"

namespace drover::cli {

// At most one may exist at a time, and it must outlive the RPCs that start during its lifetime.
class RpcTrace {
 public:
    explicit RpcTrace(Transcript& transcript);
    ~RpcTrace();
};

}  // namespace drover::cli
