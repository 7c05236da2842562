// SPDX-License-Identifier: Apache-2.0
// CheckRunner: runs the checks of some services, each at its interval, and tells what each run
// has found. Lives on its owner's strand: all members and hooks are called there. It stores nothing; after a
// restart of the agent the checks begin anew.
#pragma once
#include <functional>
#include <memory>
#include <vector>

#include "agent/common/strand.h"
#include "agent/services/check.h"
#include "base/result.h"

namespace drover::agent {

struct ScriptEnd {
    int exit_code = 0;  // 0 is passing, 1 warning, anything else critical
    std::string output;
};

class CheckRunner {
 public:
    struct Hooks {
        // Runs a check's program in its task. Answers once, from any thread, within the check's timeout.
        std::function<void(const Check&, std::function<void(Result<ScriptEnd>)>)> run_script;
        // After each run; `changed`: after the first one, and when the status is another than before.
        std::function<void(const CheckResult&, bool changed)> ran;
    };

    CheckRunner(Strand strand, Hooks hooks);
    ~CheckRunner();  // ends what is under way; nothing is told any more
    CheckRunner(const CheckRunner&) = delete;
    CheckRunner& operator=(const CheckRunner&) = delete;

    // From now on these. One that is the same as before goes on as if nothing had been said.
    void set(const std::vector<Check>& checks);
    void restart_failing();                    // resets their backoff
    std::vector<CheckResult> results() const;  // by id, of all

 private:
    class Running;
    const Strand strand_;
    const std::shared_ptr<const Hooks> hooks_;
    std::vector<std::shared_ptr<Running>> running_;
};

}  // namespace drover::agent
