// SPDX-License-Identifier: Apache-2.0
// Verdict: the result of a check or of one of its rules. Private to the suite.
#pragma once
#include "drover/testing.h"

namespace drover::sdk::testing {

// An Error converts to a failure.
struct Verdict {
    Outcome outcome = Outcome::Pass;
    std::string detail;
    Verdict() = default;
    Verdict(Error error) : outcome(Outcome::Fail), detail(error.message()) {}  // NOLINT: implicit by design
    Verdict(Outcome o, std::string d) : outcome(o), detail(std::move(d)) {}
};
template <class... Args>
Verdict passed(fmt::format_string<Args...> format, Args&&... args) {
    return {Outcome::Pass, fmt::format(format, std::forward<Args>(args)...)};
}
template <class... Args>
Verdict failed(fmt::format_string<Args...> format, Args&&... args) {
    return {Outcome::Fail, fmt::format(format, std::forward<Args>(args)...)};
}
template <class... Args>
Verdict skipped(fmt::format_string<Args...> format, Args&&... args) {
    return {Outcome::Skip, fmt::format(format, std::forward<Args>(args)...)};
}

}  // namespace drover::sdk::testing
