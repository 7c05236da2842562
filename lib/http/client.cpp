// SPDX-License-Identifier: Apache-2.0
// The blocking client: runs the state machines, with poll(2) between their steps.
#include "http/client.h"

#include "base/clock.h"
#include "http/exchange_machine.h"

namespace drover::http {
namespace {

template <class Advance>
Status run_to_completion(Advance advance) {
    for (;;) {
        DROVER_TRY(const auto wait, advance());
        if (!wait) return {};
        wait_for(*wait);
    }
}

}  // namespace

Client::Client(ClientOptions options) : state_(std::make_shared<ClientState>(std::move(options))) {}

Result<std::unique_ptr<Exchange>> Client::begin(Request request, int64_t deadline) const {
    auto machine = std::make_unique<ExchangeMachine>(state_, std::move(request), deadline);
    DROVER_CHECK(run_to_completion([&] { return machine->advance(); }));
    return std::unique_ptr<Exchange>(new Exchange(std::move(machine)));
}

Result<Response> Client::call(Request request, int64_t timeout_ns, uint64_t body_bytes_max) const {
    const int64_t deadline = timeout_ns == kForever ? kForever : mono_now() + timeout_ns;
    DROVER_TRY(auto exchange, begin(std::move(request), deadline));
    DROVER_TRY(std::string body, exchange->read_all(deadline, body_bytes_max));
    return exchange->with_body(std::move(body));
}

Result<Connection> Client::dial(const std::string& url, Canceller* canceller) const {
    DROVER_TRY(Url to, parse_url(url));
    Channel channel(state_, std::move(to), {.canceller = canceller});
    DROVER_CHECK(run_to_completion([&] { return channel.connect(); }));
    return channel.take_connection();
}

Exchange::Exchange(std::unique_ptr<ExchangeMachine> machine) : machine_(std::move(machine)) {}
Exchange::~Exchange() = default;

int Exchange::status() const {
    return machine_->head().status;
}
const Headers& Exchange::headers() const {
    return machine_->head().headers;
}
std::string_view Exchange::header(std::string_view name) const {
    return find_header(machine_->head().headers, name);
}
std::string_view Exchange::redirect_target() const {
    return machine_->redirect_target();
}
int Exchange::fd() const {
    return machine_->input(kForever).fd;
}
Response Exchange::with_body(std::string body) const {
    Response response = machine_->head();
    response.body = std::move(body);
    return response;
}

Result<std::optional<std::string>> Exchange::read_now() {
    return machine_->read_now();
}

Result<std::string> Exchange::read(int64_t deadline) {
    for (;;) {
        DROVER_TRY(auto piece, machine_->read_now());
        if (piece) return std::move(*piece);
        if (mono_now() >= deadline) return to_error({Cause::Timeout});
        wait_for(machine_->input(deadline));
    }
}

Result<std::string> Exchange::read_all(int64_t deadline, uint64_t bytes_max) {
    std::string all;
    for (;;) {
        DROVER_TRY(std::string piece, read(deadline));
        if (piece.empty()) return all;
        all += piece;
        if (all.size() > bytes_max)
            return make_error(Code::ResourceExhausted, "the response has more than {} bytes", bytes_max);
    }
}

Status Exchange::write(std::string_view bytes, int64_t deadline) {
    while (!bytes.empty()) {
        DROVER_TRY(const IoResult io, machine_->upgraded().write(bytes));
        bytes.remove_prefix(io.bytes);
        if (io.wait_for == 0) continue;
        if (mono_now() >= deadline) return to_error({Cause::Timeout});
        wait_for({machine_->upgraded().fd(), io.wait_for, deadline});
    }
    return {};
}

void Exchange::finish_writing() {
    machine_->upgraded().finish_writing();
}

}  // namespace drover::http
