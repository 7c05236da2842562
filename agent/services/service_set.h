// SPDX-License-Identifier: Apache-2.0
// ServiceSet: the services of one task, or of one group, as long as it runs: known to their catalogue, and
// checked. Used by the hooks `services` of both. Lives on the strand of its allocation.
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

// What services ask of the task or of the allocation that has them.
struct ServiceOwner {
    std::string alloc_id;
    std::string alloc_name;
    std::function<Result<std::unique_ptr<ports::ExecSession>>(const std::string& task,
                                                              const sdk::ExecRequest&)>
        exec;
    std::function<void(const std::string& why)> restart;
    std::function<void()> health_changed;                      // CheckResults::healthy() has another answer
    std::function<std::string(std::string_view)> redact = {};  // removes secrets; may be null
};

class ServiceSet : public std::enable_shared_from_this<ServiceSet> {
 public:
    ServiceSet(Strand strand, NodeServices& services, ServiceOwner owner);
    // Without end() before it, what is offered stays so: the agent ends, not the task.
    ~ServiceSet();

    enum class Since { Now, Before };  // it has just been started, or runs since before this agent
    void begin(std::vector<ResolvedService> offers, Since since);
    void change(std::vector<ResolvedService> offers);  // nothing unless it has begun
    void end();
    bool begun() const { return runner_ != nullptr; }
    // Calls `done` on the strand when the catalogues have confirmed all services; see Catalogue::confirm.
    void confirm(const std::function<void()>& done);
    // The tasks have started after begin(): grace periods start now, and failing checks are retried soon.
    void tasks_started();

 private:
    struct Entry {
        ResolvedService offer;
        std::shared_ptr<void> hold;  // while what an earlier agent has told is the best there is
    };
    struct KnownCheck {
        std::string service;  // the entry's id
        ResolvedCheck offered;
        CheckResult result;
        RestartWatch watch;
        int64_t healthy_since_ns = 0;  // unix, as deployments see it; 0: it is not
        std::shared_ptr<void> script;  // that runs
    };
    void put(std::vector<ResolvedService> offers, Since since);
    void run_script(const std::string& id, const std::function<void(Result<ScriptEnd>)>& done);
    void ran(const CheckResult& result, bool changed);
    void tell(Entry& entry);
    void keep(const KnownCheck& check) const;

    const Strand strand_;
    NodeServices& services_;
    const ServiceOwner owner_;
    std::map<std::string, Entry> entries_;  // by id of the catalogue
    std::map<std::string, KnownCheck> checks_;
    std::unique_ptr<CheckRunner> runner_;  // from begin() to end()
};

}  // namespace drover::agent
