// SPDX-License-Identifier: Apache-2.0
#include "base/contain.h"

#include <sys/mman.h>

#include <csignal>
#include <cstdlib>
#include <exception>
#include <memory>

#include "base/log.h"

namespace drover {
namespace {

constexpr size_t kSignalStackBytes = 256 << 10;  // uses no memory until a signal is handled on it
constexpr size_t kExceptionBytesMax = 2000;      // gRPC's default limit for a status is 8 KiB after escaping

class SignalStack {
 public:
    SignalStack() {
        stack_t stack{};
        if (::sigaltstack(nullptr, &stack) != 0 || !(stack.ss_flags & SS_DISABLE)) return;
        memory_ = ::mmap(nullptr, kSignalStackBytes, PROT_READ | PROT_WRITE,
                         MAP_PRIVATE | MAP_ANONYMOUS | MAP_STACK, -1, 0);
        if (memory_ == MAP_FAILED) return;
        stack = {.ss_sp = memory_, .ss_flags = 0, .ss_size = kSignalStackBytes};
        ::sigaltstack(&stack, nullptr);
    }
    ~SignalStack() {
        if (memory_ == MAP_FAILED) return;
        const stack_t none{.ss_sp = nullptr, .ss_flags = SS_DISABLE, .ss_size = 0};
        if (::sigaltstack(&none, nullptr) == 0) ::munmap(memory_, kSignalStackBytes);
    }

 private:
    void* memory_ = MAP_FAILED;
};

}  // namespace

std::string describe_current_exception() {
    if (!std::current_exception()) return "an exception of another language";
    const char* mangled = abi::__cxa_current_exception_type()->name();
    const std::unique_ptr<char, void (*)(void*)> type(abi::__cxa_demangle(mangled, nullptr, nullptr, nullptr),
                                                      std::free);
    const std::string name = type ? type.get() : mangled;
    std::string text;
    try {
        throw;
    } catch (const std::exception& exception) {
        text = name + ": " + exception.what();
    } catch (const Error& error) {
        text = name + ": " + error.message();
    } catch (const std::string& message) {
        text = "a string: " + message;
    } catch (const char* message) {
        text = fmt::format("a string: {}", message ? message : "");
    } catch (...) {
        text = "an exception of type " + name;
    }
    return text.substr(0, kExceptionBytesMax);
}

void ensure_signal_stack() {
    thread_local const SignalStack stack;
}

Error detail::report_exception(std::string_view operation) {
    log::error("", "unexpected exception; please report this bug",
               {{"operation", operation}, {"exception", describe_current_exception()}});
    return make_error(Code::Internal, "internal error in {}; the agent's log has the cause", operation);
}

}  // namespace drover
