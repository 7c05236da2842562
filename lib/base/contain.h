// SPDX-License-Identifier: Apache-2.0
// The exception boundary around work on outside input. An exception from a library or a parser fails that
// request, check or download, and not the process.
#pragma once
#include <cxxabi.h>

#include <string>
#include <string_view>
#include <type_traits>

#include "base/result.h"

namespace drover {

// Returns the type and text of the exception that is being handled.
std::string describe_current_exception();

// Gives this thread a signal stack, so that a crash handler can report a stack overflow.
void ensure_signal_stack();

namespace detail {

template <class T>
struct AsResult {
    using Type = Result<T>;
};
template <class T>
struct AsResult<Result<T>> : AsResult<T> {};

Error report_exception(std::string_view operation);

}  // namespace detail

// Calls `function`, which returns void, T or Result<T>. If it throws, logs the exception and returns an
// Internal error. That error omits the exception's text, which may quote data that the caller must not see.
//
// Do not use it around a change to replicated state or to a task's state: continuing after half of such a
// change is worse than restarting.
template <class Function>
auto contain(std::string_view operation, Function&& function) ->
    typename detail::AsResult<decltype(function())>::Type {
    ensure_signal_stack();
    try {
        if constexpr (std::is_void_v<decltype(function())>) {
            function();
            return {};
        } else {
            return function();
        }
    } catch (const abi::__forced_unwind&) {
        throw;  // glibc aborts if the unwinding of pthread_exit() is stopped
    } catch (...) {
        return detail::report_exception(operation);
    }
}

}  // namespace drover
