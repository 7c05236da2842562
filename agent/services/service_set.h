// SPDX-License-Identifier: Apache-2.0
// Registers and health-checks the services of one running task or group. Runs on the allocation's strand.
#pragma once
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "agent/services/check_runner.h"
#include "agent/services/node_services.h"
#include "agent/services/resolved_service.h"
#include "agent/services/restart_watch.h"

namespace drover::ports {
class ExecSession;
}
namespace drover::sdk {
struct ExecRequest;
}

namespace drover::agent {

// Callbacks into the task or allocation that owns the services.
struct ServiceOwner {
    std::string alloc_id;
    std::string alloc_name;
    std::function<Result<std::unique_ptr<ports::ExecSession>>(const std::string& task,
                                                              const sdk::ExecRequest&)>
        exec;
    std::function<void(const std::string& why)> restart;
    // Called when the result of CheckResults::healthy() changes.
    std::function<void()> health_changed;
    std::function<std::string(std::string_view)> redact = {};  // removes secrets; may be null
    std::function<void(const std::string&)> report = {};       // emits a task event; may be null
};

class ServiceSet : public std::enable_shared_from_this<ServiceSet> {
 public:
    ServiceSet(Strand strand, NodeServices& services, ServiceOwner owner);
    // Leaves the services registered unless end() was called, because tasks outlive the agent.
    ~ServiceSet();

    enum class Since { Now, Before };  // whether the task just started or was already running
    void begin(std::vector<ResolvedService> desired, Since since);
    // Updates the set of services. Does nothing if begin() has not been called.
    void change(std::vector<ResolvedService> desired);
    void end();
    bool begun() const { return runner_ != nullptr; }
    // Calls `done` on the strand when the catalogs have confirmed all services; see Catalog::confirm.
    void confirm(const std::function<void()>& done);
    // Call this if the tasks start later than begin(). It restarts the check_restart grace periods and
    // retries failing checks soon.
    void tasks_started();

 private:
    struct Entry {
        ResolvedService resolved;
        std::shared_ptr<void> hold;  // keeps the old registration until the checks have run
    };
    struct KnownCheck {
        std::string service;  // key in entries_
        ResolvedCheck definition;
        CheckResult result;
        RestartWatch watch;
        // The unix time since which the check has counted as healthy for deployments, or 0 if it does not.
        int64_t healthy_since_ns = 0;
        std::shared_ptr<void> script;  // handle of the running script
    };
    void put(std::vector<ResolvedService> desired, Since since);
    void run_script(const std::string& id, const std::function<void(Result<ScriptResult>)>& done);
    void ran(const CheckResult& result, bool changed);
    void publish(Entry& entry);
    void rejected(const std::string& id, const std::string& reason);
    void store_result(const KnownCheck& check) const;

    const Strand strand_;
    NodeServices& services_;
    const ServiceOwner owner_;
    std::map<std::string, Entry> entries_;  // by service ID
    std::map<std::string, KnownCheck> checks_;
    std::unique_ptr<CheckRunner> runner_;  // set between begin() and end()
};

}  // namespace drover::agent
