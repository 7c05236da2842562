// SPDX-License-Identifier: Apache-2.0
// Runs health checks at their intervals and reports each result. All methods and hooks run on the owner's
// strand. Nothing is persisted, so checks start over after an agent restart.
#pragma once
#include <functional>
#include <memory>
#include <vector>

#include "agent/common/strand.h"
#include "agent/services/check.h"
#include "base/result.h"

namespace drover::agent {

struct ScriptResult {
    int exit_code = 0;  // 0 is passing, 1 warning, anything else critical
    std::string output;
};

class CheckRunner {
 public:
    struct Hooks {
        // Runs a script check in its task. Must call back once, on any thread, within the check's timeout.
        std::function<void(const Check&, std::function<void(Result<ScriptResult>)>)> run_script;
        // Called after each run. `changed` is true for the first run and for a change of status.
        std::function<void(const CheckResult&, bool changed)> ran;
    };

    CheckRunner(Strand strand, Hooks hooks);
    ~CheckRunner();  // cancels running checks; no hook is called afterwards
    CheckRunner(const CheckRunner&) = delete;
    CheckRunner& operator=(const CheckRunner&) = delete;

    // Replaces the set of checks. Unchanged checks keep their state and schedule.
    void set(const std::vector<Check>& checks);
    void restart_failing();                    // resets the backoff of failing checks
    std::vector<CheckResult> results() const;  // in the order given to set()

 private:
    class Running;
    const Strand strand_;
    const std::shared_ptr<const Hooks> hooks_;
    std::vector<std::shared_ptr<Running>> running_;
};

}  // namespace drover::agent
