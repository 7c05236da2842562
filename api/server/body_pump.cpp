// SPDX-License-Identifier: Apache-2.0
#include "api/server/body_pump.h"

#include "api/server/services.h"

namespace drover::api {
namespace {

// Its state belongs to the session's strand; `next_` to whoever reads, while reading_.
class BodyPump : public std::enable_shared_from_this<BodyPump> {
 public:
    BodyPump(ExchangePtr exchange, std::shared_ptr<BodyStream> body, NextPiece next)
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
        const bool taken = exchange_->services.readers.run([self = shared_from_this()] {
            auto piece = self->next_([self] { self->post(&BodyPump::read); });
            self->exchange_->post(
                [self, piece = std::move(piece)]() mutable { self->send(std::move(piece)); });
        });
        if (taken) return;
        reading_ = false;
        end();
        body_->abort();
    }

    void send(std::optional<Piece> piece) {
        reading_ = false;
        if (ended_) return end();
        if (!piece) return more_ ? read() : void();
        if (piece->cut) {
            end();
            return body_->abort();
        }
        body_->write(std::move(piece->bytes), [self = shared_from_this(), last = piece->last](bool taken) {
            if (taken && !last) return self->read();
            self->end();
            if (taken) self->body_->finish();
        });
    }

    // What is read from may hold this object: it goes now.
    void end() {
        ended_ = true;
        if (!reading_) next_ = nullptr;
    }

    const ExchangePtr exchange_;
    const std::shared_ptr<BodyStream> body_;
    NextPiece next_;
    bool reading_ = false;
    bool more_ = false;  // came while reading_
    bool ended_ = false;
};

}  // namespace

void send_pieces(const ExchangePtr& exchange, std::string content_type, NextPiece next,
                 std::vector<std::pair<std::string, std::string>> headers) {
    auto body = exchange->stream(std::move(content_type), std::move(headers));
    if (body) std::make_shared<BodyPump>(exchange, std::move(body), std::move(next))->begin();
}

}  // namespace drover::api
