// SPDX-License-Identifier: Apache-2.0
// Prints and counts the results of `drover doctor`.
#pragma once
#include "base/result.h"
#include "base/strings.h"
#include "cli/framework/command.h"

namespace drover::cli::doctor {

// An error keeps the agent or its tasks from working. A warning affects only some jobs, or will matter later.
enum class Severity { Warning, Error };

class Report {
 public:
    explicit Report(Streams& io) : io_(io) {}

    void ok(std::string_view check, std::string_view text) const { print("ok", check, text); }
    void note(std::string_view check, std::string_view text) const { print("note", check, text); }
    void needs_root(std::string_view check, std::string_view reason) {
        incomplete_ = true;
        print("skipped", check, reason);
    }
    void problem(Severity severity, std::string_view check, std::string_view text, std::string_view fix) {
        ++(severity == Severity::Error ? errors_ : warnings_);
        print(severity == Severity::Error ? "error" : "warning", check, text);
        print("", "", fmt::format("Fix: {}", fix));
    }

    // Prints the summary and returns the exit code.
    int finish() const {
        io_.line(fmt::format("\n{} error{}, {} warning{}.{}", errors_, errors_ == 1 ? "" : "s", warnings_,
                             warnings_ == 1 ? "" : "s",
                             incomplete_ ? " Run as root for the skipped checks." : ""));
        return errors_ > 0 ? kExitError : kExitOk;
    }

 private:
    void print(std::string_view result, std::string_view check, std::string_view text) const {
        for (const auto& line : split(trim(text), '\n')) {
            io_.line(fmt::format("{:<8} {:<13} {}", result, check, line));
            result = check = "";
        }
    }

    Streams& io_;
    int errors_ = 0, warnings_ = 0;
    bool incomplete_ = false;
};

}  // namespace drover::cli::doctor
