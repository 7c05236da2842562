// SPDX-License-Identifier: Apache-2.0
// The signal handler does not use the heap, which may be corrupt. It unwinds with the C++ runtime, because
// backtrace(3) loads libgcc_s at run time. Symbols are read from disk only after a crash.
#include "plugin-sdk/process/crash_handler.h"

#include <absl/debugging/symbolize.h>
#include <dlfcn.h>
#include <link.h>
#include <ucontext.h>
#include <unistd.h>
#include <unwind.h>

#include <algorithm>
#include <atomic>
#include <cstdlib>
#include <exception>

#include "base/contain.h"
#include "base/crash_log.h"
#include "base/result.h"
#include "plugin-sdk/process/crash_format.h"

namespace drover::sdk {
namespace {

constexpr int kPrintedFramesMax = 32;
constexpr int kUnwoundFramesMax = 1 << 20;
constexpr unsigned kReportSecondsMax = 10;

pid_t g_pid = 0;  // 0 until the handler is installed
std::string_view g_heading;
thread_local const CallScope::Call* t_call = nullptr;
thread_local const char* t_uncaught = nullptr;

// Uses one write, so that other threads' output cannot split the line.
template <class... Args>
void report_line(fmt::format_string<Args...> format, Args&&... args) {
    char line[1024];
    char* end = fmt::format_to_n(line, sizeof line - 1, format, std::forward<Args>(args)...).out;
    std::replace(line, end, '\n', ' ');
    if (end != line) log::write_crash_line({line, end});
    *end++ = '\n';
    static_cast<void>(!::write(STDERR_FILENO, line, static_cast<size_t>(end - line)));
}

// Prints the address relative to its file, which suits addr2line and does not reveal the memory layout.
void report_frame(int number, uintptr_t address) {
    void* const pointer = reinterpret_cast<void*>(address);
    char symbol[512];
    const char* name = absl::Symbolize(pointer, symbol, sizeof symbol) ? symbol : "??";
    Dl_info info{};
    void* object = nullptr;
    if (::dladdr1(pointer, &info, &object, RTLD_DL_LINKMAP) == 0)
        return report_line("{}{} {}", crash_format::kFrame, number, name);
    const std::string_view path = info.dli_fname;
    report_line("{}{} {} ({}+{:#x})", crash_format::kFrame, number, name, path.substr(path.rfind('/') + 1),
                address - static_cast<link_map*>(object)->l_addr);
}

struct StackWalk {
    int unwound = 0;
    int printed = 0;
    uintptr_t addresses[kPrintedFramesMax] = {};
};

_Unwind_Reason_Code visit_frame(_Unwind_Context* context, void* state) {
    auto& walk = *static_cast<StackWalk*>(state);
    int interrupted = 0;
    uintptr_t address = _Unwind_GetIPInfo(context, &interrupted);
    if (walk.unwound == 0 && !interrupted) return _URC_NO_REASON;  // a frame of the signal handler
    if (address == 0) return _URC_END_OF_STACK;
    if (walk.unwound > 0 && t_call && _Unwind_GetCFA(context) > reinterpret_cast<uintptr_t>(t_call->frame))
        return _URC_END_OF_STACK;
    if (!interrupted) --address;  // a return address may belong to the next line or function
    // Repeated frames are omitted, so that the trace of an endless recursion shows where it began.
    if (std::count(walk.addresses, walk.addresses + walk.printed, address) == 0) {
        walk.addresses[walk.printed++] = address;
        report_frame(walk.unwound, address);
    }
    const bool more = ++walk.unwound < kUnwoundFramesMax && walk.printed < kPrintedFramesMax;
    return more ? _URC_NO_REASON : _URC_END_OF_STACK;
}

// After a call through a null pointer there is no frame to unwind from, so this returns to the caller.
void undo_null_call([[maybe_unused]] mcontext_t& cpu) {
#if defined(__x86_64__)
    if (cpu.gregs[REG_RIP] != 0) return;
    cpu.gregs[REG_RIP] = *reinterpret_cast<const greg_t*>(cpu.gregs[REG_RSP]) - 1;
    cpu.gregs[REG_RSP] += 8;
#elif defined(__aarch64__)
    if (cpu.pc == 0) cpu.pc = cpu.regs[30] - 4;
#endif
}

void report_crash(int signal, mcontext_t& cpu) {
    static std::atomic_flag reporting;
    while (reporting.test_and_set()) ::pause();  // the thread that crashed first ends the process
    // Do not hang on a full stderr pipe or on the dynamic loader's lock.
    ::signal(SIGALRM, SIG_DFL);
    ::alarm(kReportSecondsMax);

    report_line("");  // ends any unfinished line
    report_line("{}{}", g_heading, crash_format::signal_name(signal));
    if (t_call) report_line("{}{}", crash_format::kCall, t_call->name);
    if (t_call && !t_call->task_id.empty()) report_line("{}{}", crash_format::kTask, t_call->task_id);
    if (t_uncaught) report_line("{}{}", crash_format::kException, t_uncaught);
    const mcontext_t original = cpu;
    undo_null_call(cpu);
    StackWalk walk;
    _Unwind_Backtrace(visit_frame, &walk);
    cpu = original;
}

void on_fatal_signal(int signal, siginfo_t*, void* context) {
    // A forked child inherits this handler, but its crash is not this process's.
    if (::getpid() == g_pid) report_crash(signal, static_cast<ucontext_t*>(context)->uc_mcontext);
    ::signal(signal, SIG_DFL);
    ::raise(signal);  // delivered when the handler returns
}

[[noreturn]] void on_terminate() {
    thread_local bool entered = false;  // describing the exception can throw std::bad_alloc
    std::string text;
    if (!std::exchange(entered, true) && std::current_exception()) {
        text = describe_current_exception();
        t_uncaught = text.c_str();
    }
    std::abort();
}

}  // namespace

void install_crash_handler(std::string_view heading) {
    if (g_pid != 0) return;
    g_pid = ::getpid();
    g_heading = heading;
    struct sigaction action {};
    action.sa_sigaction = on_fatal_signal;
    action.sa_flags = SA_SIGINFO | SA_ONSTACK;
    // With these signals blocked, a fault in the handler kills the process.
    for (const auto& [number, name] : crash_format::kSignals) ::sigaddset(&action.sa_mask, number);
    for (const auto& [number, name] : crash_format::kSignals) {
        struct sigaction current {};
        if (::sigaction(number, nullptr, &current) == 0 && current.sa_handler == SIG_DFL)
            ::sigaction(number, &action, nullptr);
    }
    std::set_terminate(on_terminate);
}

CallScope::CallScope(Call call) : call_(call) {
    if (t_call || g_pid == 0) return;
    ensure_signal_stack();
    t_call = &call_;
}

CallScope::~CallScope() {
    if (t_call == &call_) t_call = nullptr;
}

}  // namespace drover::sdk
