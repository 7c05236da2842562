// SPDX-License-Identifier: Apache-2.0
// Sends one request, and continues at the pool's other servers for as long as that is safe. A write that may
// have been applied is repeated only with a request ID, and only between servers that accept one.
#pragma once
#include "api/client/request_kind.h"
#include "api/client/server_selector.h"

namespace drover::api {

class FailoverRequest {
 public:
    // `first` is the first configured address. Without a pool, or for a request about the agent itself, no
    // other is used. The references must outlive this object.
    FailoverRequest(const AgentTransport& transport, const std::string& first,
                    const Client::RawRequest& request, Delivery delivery);

    // If a write may have been applied although it failed, the error or HttpReply::outcome_unknown says so.
    Result<HttpReply> run();
    // Returns the address of the last attempt.
    const std::string& address() const { return address_; }

 private:
    Result<HttpReply> run_with_pool(ServerPool& pool);
    Result<HttpReply> attempt_at(const ServerSelector::Server& server, ServerSelector& selector, bool watch);
    Result<HttpReply> send(http::Canceller* canceller = nullptr, std::function<void()> on_progress = {});
    void assign_request_id(const ServerContact& contact);
    bool may_continue(const Result<HttpReply>& result) const;
    Result<HttpReply> with_outcome(Result<HttpReply> result) const;

    const AgentTransport& transport_;
    const Client::RawRequest& request_;
    Delivery delivery_;  // has headers while the request has an ID
    const RequestKind kind_;
    int64_t deadline_;  // no attempt begins later
    std::string address_;
    int64_t first_sent_at_ = 0;
    bool may_be_applied_ = false;  // an attempt of this write has had no definite response
    bool has_streamed_ = false;
};

}  // namespace drover::api
