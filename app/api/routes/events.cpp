// SPDX-License-Identifier: Apache-2.0
// /v1/event/stream: cluster events, as one JSON line per Raft log entry.
#include "api/server/context.h"
#include "api/server/router.h"
#include "base/clock.h"
#include "base/strings.h"

namespace drover::api {
namespace {

constexpr int64_t kHeartbeat = 30 * kSecond;

// One subscriber. It requests more events only after sending the previous ones, so it needs no thread and a
// slow client delays no one else. Its pending callback keeps it alive.
class EventSubscriber : public std::enable_shared_from_this<EventSubscriber> {
 public:
    EventSubscriber(ExchangePtr exchange, cluster::EventListRequest request)
        : exchange_(std::move(exchange)), request_(std::move(request)) {}

    void poll() {
        // The first query does not block, so that an invalid request fails before streaming starts.
        const int64_t wait = body_ ? written_at_ + kHeartbeat - mono_now() : 0;
        request_.mutable_query()->set_max_wait_ns(std::max<int64_t>(1, wait));
        ports::call<cluster::EventListResponse>(
            exchange_->cluster(), "Event.List", request_,
            [self = shared_from_this()](Result<cluster::EventListResponse> response) {
                if (response)
                    self->send(*response);
                else
                    self->end(response.error());
            },
            exchange_->cancel);
    }

 private:
    void send(const cluster::EventListResponse& response) {
        request_.mutable_query()->set_min_index(response.meta().index());
        request_.set_resume(true);
        std::string lines;
        for (const auto& entry : response.entries()) lines += model::json::encode(entry) + "\n";
        if (!body_) {
            body_ = exchange_->stream("application/json");
            if (!body_) return;
            lines.insert(0, "{}\n");
        }
        if (lines.empty() && mono_now() - written_at_ >= kHeartbeat) lines = "{}\n";
        if (lines.empty()) return poll();
        written_at_ = mono_now();
        body_->write(std::move(lines), [self = shared_from_this()](bool taken) {
            if (taken) self->poll();
        });
    }

    // Once streaming has started, an error is sent as plain text, so that clients cannot mistake it for an
    // event.
    void end(const Error& error) {
        if (!body_)
            return error.code() == Code::InvalidArgument ? exchange_->fail(400, error)
                                                         : exchange_->fail(error);
        body_->write(error.message() + "\n", [self = shared_from_this()](bool taken) {
            if (taken) self->body_->finish();
        });
    }

    const ExchangePtr exchange_;
    cluster::EventListRequest request_;
    std::shared_ptr<BodyStream> body_;  // null until the first RPC succeeds
    int64_t written_at_ = 0;
};

void stream_events(const ExchangePtr& exchange) {
    cluster::EventListRequest request;
    if (!read_query(exchange, *request.mutable_query())) return;
    for (auto& topic : exchange->request.params("topic")) request.add_topics(std::move(topic));
    // The `index` parameter is inclusive, but min_index is exclusive.
    if (const auto index = request.query().min_index(); index > 0)
        request.mutable_query()->set_min_index(index - 1);
    std::make_shared<EventSubscriber>(exchange, std::move(request))->poll();
}

constexpr Route kEventRoutes[] = {{"GET", "/v1/event/stream", stream_events}};

}  // namespace

std::span<const Route> event_routes() {
    return kEventRoutes;
}

}  // namespace drover::api
