// SPDX-License-Identifier: Apache-2.0
// Relays the leader's calls to CSI plugins. Nodes that run a plugin long-poll for calls and report the
// responses. Nothing is persisted: CSI calls are idempotent, so callers retry with the next leader.
#pragma once
#include <functional>
#include <map>
#include <mutex>
#include <string>

#include "base/result.h"
#include "proto/cluster/csi.pb.h"
#include "server-lite/leader/duty.h"

namespace drover::server {

class CsiCalls final : public Duty {
 public:
    using Duty::Duty;
    void begin(const State&) override {}
    void end() override;  // fails pending and later calls with Cancelled

    // Sends a call to `node_id` or, if that is empty, to the first polling node with a healthy controller for
    // the plugin. Plugin errors become NotFound, InvalidArgument (request rejected) or Unknown.
    template <class Response>
    void call(const std::string& plugin_id, const std::string& method,
              const google::protobuf::Message& request, std::function<void(Result<Response>)> done,
              const std::string& node_id = {}) {
        cluster::CSICall call;
        call.set_plugin_id(plugin_id);
        call.set_method(method);
        call.set_request(request.SerializeAsString());
        add(std::move(call), node_id, [done = std::move(done), plugin_id, method](Result<std::string> bytes) {
            if (!bytes) return done(std::move(bytes).error());
            if (Response response; response.ParseFromString(*bytes)) return done(std::move(response));
            done(make_error(Code::Unknown, "plugin {:?}: the response to {} is not a valid CSI message",
                            plugin_id, method));
        });
    }

    using PollDone = std::function<void(Result<cluster::CSICallsResponse>)>;
    void poll(const cluster::CSICallsRequest& request, PollDone done);
    void complete(const cluster::CSIAnswerRequest& request);

 private:
    using Done = std::function<void(Result<std::string>)>;
    using Callbacks = std::vector<std::function<void()>>;  // callbacks to run after unlocking
    struct Call {
        cluster::CSICall call;
        std::string only_node;
        Done done;
        std::string node = {};  // the node that the call was assigned to
        bool taken = false;     // the node has acknowledged the call
        int64_t age_ns = 0;
    };
    struct Poll {
        PollDone done;
        uint64_t timer = 0;
    };

    void add(cluster::CSICall call, const std::string& node_id, Done done);
    void schedule_timeout(const std::string& id);
    void assign_calls(Callbacks& callbacks);
    void end_poll(const std::string& node_id, cluster::CSICallsResponse response, Callbacks& callbacks);
    void with_lock(const std::function<void(Callbacks&)>& change);

    std::mutex mutex_;
    bool ended_ = false;
    std::map<std::string, Call> calls_;  // by ID
    std::map<std::string, Poll> polls_;  // by node ID
};

}  // namespace drover::server
