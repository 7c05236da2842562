// SPDX-License-Identifier: Apache-2.0
// AuditTrail: who did what to which object, one JSON object a line, in the form that Nomad gives to its own
// (docs/operating/acls.md). The router begins a record for each request, and the exchange ends it.
//
//     who asks? (asked of the servers, kept for a while)
//     a change:  "OperationReceived" is written, then it is done, then "OperationComplete" is written and it
//     is answered a read:    "OperationComplete" is written before the answer goes out
//
// With `enforced` a change whose first line cannot be written is not done, and a read that cannot be written
// down is not answered: 503. An agent that is killed in between leaves a change that was received and has no
// end: it may have been done. There is no body, no query and no error text in a line: those may hold secrets.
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

// One request's. It is the cluster for who handles the request: a change that goes there is written down on
// its way.
class AuditRecord final : public ports::ClusterPort, public std::enable_shared_from_this<AuditRecord> {
 public:
    using Then = std::function<void(const Status& written)>;

    // Of what is answered here, `right` is what it takes; what the cluster is asked says that itself.
    AuditRecord(AuditTrail& trail, const Exchange& exchange, std::string_view right, bool changes,
                const std::shared_ptr<ExchangeSink>& strand);
    // Calls `then` when it is known whose secret the request has.
    void find_who(const std::string& secret, const std::string& region, std::function<void()> then);
    bool changes() const { return changes_; }
    const std::string& id() const { return id_; }
    void in_namespace(const std::string& name) {
        if (!name.empty()) namespace_ = name;
    }
    // Before a change is made. `then` runs on the session's strand.
    void received(Then then);
    // Before the request is answered. An error is to be the answer instead. `then` runs on any thread, and is
    // quick.
    void complete(int status, Then then);

    void call(const google::protobuf::MethodDescriptor& method, std::shared_ptr<const Message> request,
              Done done, std::shared_ptr<ports::CancelToken> cancel) override;

 private:
    void look_at(const google::protobuf::MethodDescriptor& method, const Message& request);
    void forward(const google::protobuf::MethodDescriptor& method, std::shared_ptr<const Message> request,
                 Done done, std::shared_ptr<ports::CancelToken> cancel);
    bool wanted(std::string_view stage) const;
    std::string line(std::string_view stage, int status) const;

    AuditTrail& trail_;
    ports::ClusterPort& cluster_;
    const std::weak_ptr<ExchangeSink> strand_;  // there as long as somebody waits for an answer
    const std::string id_, request_id_, operation_, endpoint_, remote_;
    const bool changes_;
    const int64_t began_ns_;
    std::string accessor_, name_, namespace_, object_, right_;
    std::atomic<bool> received_ = false;
    Status refused_;
};

class AuditTrail {
 public:
    // `agent`: its address, for those who collect the lines of many.
    static Result<std::unique_ptr<AuditTrail>> open(const agentconfig::Audit& config,
                                                    const std::string& data_dir, std::string agent);
    void reopen() { sink_->reopen(); }

 private:
    friend class AuditRecord;
    struct Who {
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
    std::unordered_map<std::string, Who> known_;  // by secret and region
};

}  // namespace drover::api
