// SPDX-License-Identifier: Apache-2.0
#include "agent/alloc/hooks/handover_watch.h"

#include "proto/cluster/cluster.pb.h"

namespace drover::agent {
namespace {

constexpr auto kHandoverRetry = std::chrono::seconds(2);

}  // namespace

HandoverWatch::HandoverWatch(AllocControl& control, ports::ClusterPort& cluster, std::string node_secret)
    : control_(control),
      cluster_(cluster),
      node_secret_(std::move(node_secret)),
      way_back_(std::make_shared<WayBack>(control.strand())),
      retry_timer_(control.strand()) {}

HandoverWatch::~HandoverWatch() {
    way_back_->close();
    if (cancel_) cancel_->cancel();
}

void HandoverWatch::next(const std::string& other, int64_t wait_ns, const Seen& seen) {
    using Response = cluster::AllocGetManyResponse;
    const std::string id = control_.alloc()->id();
    cluster::AllocGetManyRequest request;
    request.add_alloc_ids(id);
    if (!other.empty()) request.add_alloc_ids(other);
    auto& query = *request.mutable_query();
    query.set_auth_token(node_secret_);
    query.set_min_index(index_);
    query.set_max_wait_ns(wait_ns);
    const auto received = [=, weak = weak_from_this()](const Result<Response>& response) {
        const auto self = weak.lock();
        if (!self) return;
        if (response && !response->allocs().empty() && response->allocs(0).id() == id) {
            self->index_ = response->meta().index();
            return seen(response->allocs(0));
        }
        // Retry, even if the servers no longer have the allocation: AllocRegistry then destroys the
        // allocation, which ends this watch, unless it is kept after a restore.
        self->index_ = 0;
        self->retry_timer_.expires_after(response ? std::chrono::nanoseconds(wait_ns) : kHandoverRetry);
        self->retry_timer_.async_wait([=](const boost::system::error_code& aborted) {
            if (const auto again = weak.lock(); again && !aborted) again->next(other, wait_ns, seen);
        });
    };
    cancel_ = std::make_shared<ports::CancelToken>();
    ports::call<Response>(
        cluster_, "Alloc.GetMany", std::move(request),
        [received, way = way_back_](Result<Response> response) {
            way->run([received, response = std::move(response)] { received(response); });
        },
        cancel_);
}

}  // namespace drover::agent
