// SPDX-License-Identifier: Apache-2.0
// The boundary between the SDK and a plugin author's code. Every call across it goes through guarded().
#pragma once
#include <cxxabi.h>

#include <string_view>

#include "base/contain.h"
#include "base/result.h"
#include "plugin-sdk/process/crash_handler.h"

namespace drover::sdk {

// Calls `function`, which returns a Result, and converts an exception into an error. The error and any crash
// report name `call`. `task_id` is empty if the call is not for a task.
template <class Function>
auto guarded(std::string_view call, std::string_view task_id, Function&& function) -> decltype(function()) {
    const CallScope scope({call, task_id, __builtin_frame_address(0)});
    try {
        return function();
    } catch (const abi::__forced_unwind&) {
        throw;  // glibc aborts if the unwinding of pthread_exit() is stopped
    } catch (...) {
        return make_error(Code::Internal, "{} threw {}", call, describe_current_exception());
    }
}

}  // namespace drover::sdk
