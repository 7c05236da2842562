// SPDX-License-Identifier: Apache-2.0
// The audit log: one JSON object per line, in Nomad's format. The router starts a record for each request,
// and the exchange completes it.
//
//   write:  log OperationReceived, apply the change, log OperationComplete, respond
//   read:   log OperationComplete, respond
//
// In enforced mode, a request whose first entry cannot be written fails with 503. After a crash, a write that
// lacks OperationComplete may or may not have been applied. Entries omit bodies, query strings and error
// messages, which may contain secrets.
// The format is documented in docs/operating/audit-log.md.
#pragma once
#include <atomic>
#include <unordered_map>

#include "api/audit/sink.h"
#include "ports/cluster_port.h"

namespace drover::agentconfig {
class Audit;
}

namespace drover::api {

class Exchange;
class ExchangeSink;
class AuditTrail;

// The audit record of one request. It wraps the handler's ClusterPort to log each write before forwarding it.
class AuditRecord final : public ports::ClusterPort, public std::enable_shared_from_this<AuditRecord> {
 public:
    using Then = std::function<void(const Status& written)>;

    // For a route that the agent serves itself, `right` is the required ACL capability. For a route that
    // calls the servers, pass an empty `right`: the capability is then taken from the RPC's policy.
    AuditRecord(AuditTrail& trail, const Exchange& exchange, std::string_view right, bool changes,
                const std::shared_ptr<ExchangeSink>& strand);
    // Resolves the token to its accessor ID and name, then calls `then`.
    void resolve_caller(const std::string& secret, const std::string& region, std::function<void()> then);
    bool changes() const { return changes_; }
    const std::string& id() const { return id_; }
    void in_namespace(const std::string& name) {
        if (!name.empty()) namespace_ = name;
    }
    // Logs OperationReceived before a change is made. `then` runs on the HTTP connection's strand.
    void received(Then then);
    // Logs OperationComplete, then calls `then`. If `then` receives an error, the client must get that error
    // instead of the response. `then` runs on any thread and must not block.
    void complete(int status, Then then);

    void call(const google::protobuf::MethodDescriptor& method, std::shared_ptr<const Message> request,
              Done done, std::shared_ptr<ports::CancelToken> cancel) override;

 private:
    void describe(const google::protobuf::MethodDescriptor& method, const Message& request);
    void forward(const google::protobuf::MethodDescriptor& method, std::shared_ptr<const Message> request,
                 Done done, std::shared_ptr<ports::CancelToken> cancel);
    bool wanted(std::string_view stage) const;
    std::string line(std::string_view stage, int status) const;

    AuditTrail& trail_;
    ports::ClusterPort& cluster_;
    const std::weak_ptr<ExchangeSink> strand_;  // expires when the client is gone
    const std::string id_, request_id_, operation_, endpoint_, remote_;
    const bool changes_;
    const int64_t began_ns_;
    std::string accessor_, name_, namespace_, object_, right_;
    std::atomic<bool> received_ = false;
    Status refused_;
};

class AuditTrail {
 public:
    // `agent` is the address that identifies this agent in each entry.
    static Result<std::unique_ptr<AuditTrail>> open(const agentconfig::Audit& config,
                                                    const std::string& data_dir, std::string agent);
    void reopen() { sink_->reopen(); }

 private:
    friend class AuditRecord;
    struct Caller {
        std::string accessor, name;
        int64_t until_ns = 0;
    };
    struct Filter {
        std::vector<std::string> endpoints, stages, operations;
    };

    bool wants(std::string_view endpoint, std::string_view stage, std::string_view operation) const;

    bool enforced_ = true;
    std::string agent_;
    std::vector<Filter> filters_;
    std::unique_ptr<AuditSink> sink_;
    std::mutex mutex_;
    std::unordered_map<std::string, Caller> callers_;  // cache, keyed by region and secret
};

}  // namespace drover::api
