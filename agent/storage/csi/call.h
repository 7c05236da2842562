// SPDX-License-Identifier: Apache-2.0
// Blocking, cancellable RPCs to CSI plugins and to the servers.
#pragma once
#include <functional>
#include <future>
#include <string>

#include "base/result.h"
#include "model/csi.h"
#include "ports/cluster_port.h"

namespace drover::agent {

using IsCancelled = std::function<bool()>;

// The gRPC endpoint of a CSI plugin task.
struct CsiEndpoint {
    std::string plugin_id;
    std::string socket;    // path on the host
    std::string base_dir;  // the directory of mount points, as the plugin sees it

    // Calls `method`, such as "Node/NodeStageVolume". Errors carry the plugin's status code, or Unavailable
    // if it is not listening.
    Result<std::string> call_bytes(const std::string& method, const std::string& request,
                                   const IsCancelled& cancelled,
                                   int64_t timeout_ns = model::kCsiCallNs) const;

    template <class Response = csi::Nothing>
    Result<Response> call(const std::string& method, const google::protobuf::Message& request,
                          const IsCancelled& cancelled, int64_t timeout_ns = model::kCsiCallNs) const {
        DROVER_TRY(const auto bytes, call_bytes(method, request.SerializeAsString(), cancelled, timeout_ns));
        if (Response response; response.ParseFromString(bytes)) return response;
        return make_error(Code::Unknown, "plugin {:?}: cannot parse the response to {}", plugin_id, method);
    }
};

// Sends RPCs to the servers with this node's credentials.
struct CsiServers {
    ports::ClusterPort& cluster;
    std::string node_id, secret_id;

    template <class Response, class Request>
    Result<Response> call(std::string_view method, Request request, const IsCancelled& cancelled) const {
        request.set_node_id(node_id);
        request.set_secret_id(secret_id);
        const auto promise = std::make_shared<std::promise<Result<Response>>>();
        auto reply = promise->get_future();
        const auto cancel = std::make_shared<ports::CancelToken>();
        ports::call<Response>(
            cluster, method, std::move(request),
            [promise](Result<Response> result) { promise->set_value(std::move(result)); }, cancel);
        while (reply.wait_for(std::chrono::milliseconds(200)) != std::future_status::ready)
            if (cancelled()) {
                cancel->cancel();
                return Error(Code::Cancelled, "cancelled");
            }
        return reply.get();
    }
};

}  // namespace drover::agent
