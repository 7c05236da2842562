// SPDX-License-Identifier: Apache-2.0
// ClusterPort: how the API and the agent ask the cluster. One call for every rpc of
// proto/cluster/cluster.proto, named by its descriptor, so a transport is one function: server-lite answers
// directly in the same process, agent/link over gRPC from another. Thread-safe. `done` is called exactly
// once, on any thread, also when the port is shutting down (Cancelled); it must not block. Blocking queries
// end when their index moves, their wait is over, or `cancel` fires.
#pragma once
#include <functional>
#include <future>
#include <memory>
#include <mutex>
#include <string_view>
#include <type_traits>

#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>

#include "base/result.h"

namespace drover::ports {

// Shared between the caller and the call: the caller sets it when nobody waits for the answer any more.
class CancelToken {
 public:
    void cancel();  // idempotent; runs the hook once
    bool cancelled() const;
    void on_cancel(std::function<void()> hook);  // runs at once when already cancelled

 private:
    mutable std::mutex mutex_;
    bool cancelled_ = false;
    std::function<void()> hook_;
};

class ClusterPort {
 public:
    using Message = google::protobuf::Message;
    using Done = std::function<void(Result<std::unique_ptr<Message>>)>;

    virtual ~ClusterPort() = default;

    // `method` is one of cluster.proto's; `request` is of its input type; the answer is of its output type.
    virtual void call(const google::protobuf::MethodDescriptor& method,
                      std::shared_ptr<const Message> request, Done done,
                      std::shared_ptr<CancelToken> cancel = nullptr) = 0;
};

// The same request; a copy with a request_id if it is a write that has none. Whoever may have to send it more
// than once calls this first.
std::shared_ptr<const google::protobuf::Message> with_request_id(
    std::shared_ptr<const google::protobuf::Message> request, const std::function<std::string()>& new_id);

// The descriptor of "Job.Register" and the like; asserts that it exists.
const google::protobuf::MethodDescriptor& cluster_method(std::string_view name);

// The same, and asserts that it has these types.
const google::protobuf::MethodDescriptor& cluster_method(std::string_view name,
                                                         const google::protobuf::Descriptor* request,
                                                         const google::protobuf::Descriptor* response);

template <class Request, class Response>
const google::protobuf::MethodDescriptor& cluster_method(std::string_view name) {
    return cluster_method(name, Request::descriptor(), Response::descriptor());
}

namespace detail {

// The callback of a typed call. A subclass compiles to much less code than a std::function.
class Completion {
 public:
    virtual ~Completion() = default;
    virtual void run(Result<std::unique_ptr<ClusterPort::Message>>& result) = 0;
};

template <class Response, class Callback>
class TypedCompletion final : public Completion {
 public:
    explicit TypedCompletion(Callback&& done) : done_(std::move(done)) {}
    void run(Result<std::unique_ptr<ClusterPort::Message>>& result) override {
        done_(result ? Result<Response>(std::move(static_cast<Response&>(**result)))
                     : Result<Response>(std::move(result).error()));
    }

 private:
    Callback done_;
};

void call(ClusterPort& port, const google::protobuf::MethodDescriptor& method,
          std::shared_ptr<const ClusterPort::Message> request, std::unique_ptr<Completion> done,
          std::shared_ptr<CancelToken> cancel);

}  // namespace detail

// Moves a request to the heap. Unlike make_shared, this instantiates no control block for each type.
template <class Request>
std::shared_ptr<const ClusterPort::Message> share_request(std::type_identity_t<Request>&& request) {
    const ClusterPort::Message* moved = new Request(std::move(request));
    return std::shared_ptr<const ClusterPort::Message>(moved);
}

// Typed forms. Usage: call<JobGetResponse>(port, "Job.Get", request, [](Result<JobGetResponse> r) {...});
template <class Response, class Request, class Callback>
void call(ClusterPort& port, std::string_view method, std::shared_ptr<const Request> request, Callback done,
          std::shared_ptr<CancelToken> cancel = nullptr) {
    std::unique_ptr<detail::Completion> typed(
        new detail::TypedCompletion<Response, Callback>(std::move(done)));
    detail::call(port, cluster_method<Request, Response>(method), std::move(request), std::move(typed),
                 std::move(cancel));
}

template <class Response, class Request, class Callback>
void call(ClusterPort& port, std::string_view method, Request request, Callback done,
          std::shared_ptr<CancelToken> cancel = nullptr) {
    std::unique_ptr<detail::Completion> typed(
        new detail::TypedCompletion<Response, Callback>(std::move(done)));
    detail::call(port, cluster_method<Request, Response>(method), share_request<Request>(std::move(request)),
                 std::move(typed), std::move(cancel));
}

// Waits for the answer. Never from a thread that the port needs (its strands, the pools of gRPC).
template <class Response, class Request>
Result<Response> call_sync(ClusterPort& port, std::string_view method, Request request) {
    std::promise<Result<Response>> promise;
    auto future = promise.get_future();
    call<Response>(port, method, std::move(request),
                   [&](Result<Response> result) { promise.set_value(std::move(result)); });
    return future.get();
}

}  // namespace drover::ports
