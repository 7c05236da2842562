// SPDX-License-Identifier: Apache-2.0
#include "api/server/body_pump.h"

#include "api/server/services.h"
#include "base/contain.h"

namespace drover::api {
namespace {

// Copies chunks from `next_` to the response body. Runs on the connection's strand, except that a reader
// thread owns `next_` while `reading_` is set.
class BodyPump : public std::enable_shared_from_this<BodyPump> {
 public:
    BodyPump(ExchangePtr exchange, std::shared_ptr<BodyStream> body, NextChunk next)
        : exchange_(std::move(exchange)), body_(std::move(body)), next_(std::move(next)) {}

    void begin() {
        exchange_->cancel->on_cancel([weak = weak_from_this()] {
            if (auto self = weak.lock()) self->post(&BodyPump::end);
        });
        post(&BodyPump::read);
    }

 private:
    void post(void (BodyPump::*what)()) {
        exchange_->post([self = shared_from_this(), what] { (self.get()->*what)(); });
    }

    void read() {
        if (ended_) return;
        more_ = reading_;
        if (std::exchange(reading_, true)) return;
        const bool taken = exchange_->services.readers.post([self = shared_from_this()] {
            const auto next = [&] { return self->next_([self] { self->post(&BodyPump::read); }); };
            auto chunk = contain("an HTTP response", next).value_or(Chunk{.failed = true});
            self->exchange_->post(
                [self, chunk = std::move(chunk)]() mutable { self->send(std::move(chunk)); });
        });
        if (taken) return;
        reading_ = false;
        end();
        body_->abort();
    }

    void send(std::optional<Chunk> chunk) {
        reading_ = false;
        if (ended_) return end();
        if (!chunk) return more_ ? read() : void();
        if (chunk->failed) {
            end();
            return body_->abort();
        }
        body_->write(std::move(chunk->bytes), [self = shared_from_this(), last = chunk->last](bool taken) {
            if (taken && !last) return self->read();
            self->end();
            if (taken) self->body_->finish();
        });
    }

    // Stops streaming and releases `next_`, which may hold a reference back to this object.
    void end() {
        ended_ = true;
        if (!reading_) next_ = nullptr;
    }

    const ExchangePtr exchange_;
    const std::shared_ptr<BodyStream> body_;
    NextChunk next_;
    bool reading_ = false;
    bool more_ = false;  // the source signalled new data while a read was in progress
    bool ended_ = false;
};

}  // namespace

void send_chunks(const ExchangePtr& exchange, std::string content_type, NextChunk next,
                 std::vector<std::pair<std::string, std::string>> headers) {
    auto body = exchange->stream(std::move(content_type), std::move(headers));
    if (body) std::make_shared<BodyPump>(exchange, std::move(body), std::move(next))->begin();
}

}  // namespace drover::api
