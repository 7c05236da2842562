// SPDX-License-Identifier: Apache-2.0
// Writes a report with a stack trace to stderr and the log file when a plugin or an agent crashes. The
// process still dies of the original signal, so exit statuses and core dumps are unaffected.
#pragma once
#include <string_view>

namespace drover::sdk {

// Leaves alone any signal that already has a handler, such as a sanitizer's. Call it from the main thread.
// The report begins with `heading`, which must have static storage, and the name of the signal.
void install_crash_handler(std::string_view heading);

// Records what this thread is doing, for the crash report, and gives the thread a signal stack so that a
// stack overflow can be reported. If scopes are nested, the outermost one is reported.
class CallScope {
 public:
    struct Call {
        std::string_view name;
        std::string_view task_id;
        const void* frame;  // stack traces end here
    };
    explicit CallScope(Call call);
    ~CallScope();
    CallScope(const CallScope&) = delete;
    CallScope& operator=(const CallScope&) = delete;

 private:
    const Call call_;
};

}  // namespace drover::sdk
