// SPDX-License-Identifier: Apache-2.0
#include "api/server/exchange.h"

#include <future>

#include "api/server/failures.h"
#include "api/server/services.h"
#include "base/strings.h"
#include "ports/reason_codec.h"

namespace drover::api {
namespace {

Response not_written() {
    Response response;
    response.status = 503;
    response.content_type = "text/plain; charset=utf-8";
    response.body =
        "the audit trail cannot be written, so this agent refuses requests and withholds responses; see its "
        "log for the cause";
    return response;
}

// Returns the `index` field of an RPC response or of its `meta`, or 0 if there is no such field. Like a read,
// a write that changed nothing reports at least 1, because a query with index 0 never blocks.
uint64_t reported_index(const google::protobuf::Message& response) {
    const auto& type = *response.GetDescriptor();
    const auto& reflection = *response.GetReflection();
    if (const auto* meta = type.FindFieldByName("meta"); meta && meta->message_type() && !meta->is_repeated())
        return reported_index(reflection.GetMessage(response, meta));
    const auto* index = type.FindFieldByName("index");
    return index ? std::max<uint64_t>(reflection.GetUInt64(response, index), 1) : 0;
}

std::function<void()> contained(ExchangePtr exchange, std::function<void()> job) {
    return [exchange = std::move(exchange), job = std::move(job)] { contain_request(*exchange, job); };
}

}  // namespace

Exchange::Exchange(Request request_in, Services& services_in, std::shared_ptr<ExchangeSink> sink)
    : request(std::move(request_in)), services(services_in), sink_(std::move(sink)) {
    std::lock_guard lock(services.mutex);
    ++services.exchanges;
}

Exchange::~Exchange() {
    fail(500, "the request was aborted");
    timer_.reset();
    sink_.reset();
    std::lock_guard lock(services.mutex);
    --services.exchanges;
    services.changed.notify_all();
}

bool Exchange::take_answer() {
    return !answered_.exchange(true);
}

// What the operator configured wins: a header that comes twice is one that browsers refuse.
void Exchange::add_headers(Response& response) const {
    auto& headers = response.headers;
    if (const uint64_t index = write_index_) headers.emplace_back("X-Nomad-Index", std::to_string(index));
    if (any_origin) headers.emplace_back("Access-Control-Allow-Origin", "*");
    for (const auto& [name, value] : services.options.response_headers) {
        std::erase_if(headers, [&](const auto& header) { return to_lower(header.first) == to_lower(name); });
        headers.emplace_back(name, value);
    }
}

ports::ClusterPort& Exchange::cluster() {
    return *this;
}

void Exchange::call(const google::protobuf::MethodDescriptor& method, std::shared_ptr<const Message> message,
                    Done done, std::shared_ptr<ports::CancelToken> token) {
    if (request.method != "GET" && !method.input_type()->FindFieldByName("query"))
        done = [weak = weak_from_this(), next = std::move(done)](Result<std::unique_ptr<Message>> result) {
            // Keep the first index: a multiregion job's later writes go to the logs of other regions.
            if (const auto self = weak.lock(); self && result && self->write_index_ == 0)
                self->write_index_ = reported_index(**result);
            next(std::move(result));
        };
    auto& port = audit ? *audit : *services.options.cluster;
    port.call(method, std::move(message), std::move(done), std::move(token));
}

void Exchange::begin_audit(bool changes, std::function<void()> then) {
    audit = std::make_shared<AuditRecord>(*services.options.audit, *this, right, changes, sink_);
    audit->resolve_caller(token_of(request), request.param_or("region", ""), std::move(then));
}

void Exchange::note_answer(int status, AuditRecord::Then then) {
    audit ? audit->complete(status, std::move(then)) : then({});
}

void Exchange::reply(Response response) {
    if (!take_answer()) return;
    if (response.status >= 400) ++services.errors;
    add_headers(response);
    if (response.content_type == "application/json") make_json_fit(response);
    if (!audit) return sink_->send(std::move(response));
    // Held, so that the server does not end before. The destructor cannot, and has nothing to tell.
    if (const auto self = weak_from_this().lock())
        return audit->complete(response.status,
                               [self, response = std::move(response)](const Status& written) mutable {
                                   self->sink_->send(written ? std::move(response) : not_written());
                               });
    audit->complete(response.status, [](const Status&) {});
    sink_->send(std::move(response));
}

// Here, not in the session: the threads of those serve everybody.
void Exchange::make_json_fit(Response& response) const {
    auto pretty = request.param("pretty");
    if (pretty && !response.body.empty() && parse_bool(*pretty).value_or(true))
        response.body = indent_json(response.body, 4);
    response.headers.emplace_back("Vary", "Accept-Encoding");
    if (response.body.size() < kGzipBytesMin ||
        request.header("accept-encoding").find("gzip") == std::string::npos)
        return;
    if (auto small = gzip(response.body)) {
        response.body = std::move(*small);
        response.headers.emplace_back("Content-Encoding", "gzip");
    }
}

void Exchange::reply_json(std::string json, std::vector<std::pair<std::string, std::string>> headers) {
    Response response;
    response.body = std::move(json);
    response.headers = std::move(headers);
    reply(std::move(response));
}

void Exchange::reply_empty() {
    Response response;
    response.content_type.clear();
    reply(std::move(response));
}

void Exchange::fail(int status, std::string_view text,
                    std::vector<std::pair<std::string, std::string>> headers) {
    Response response;
    response.status = status;
    response.headers = std::move(headers);
    response.content_type = text.empty() ? "" : "text/plain; charset=utf-8";
    response.body = std::string(text);
    reply(std::move(response));
}

void Exchange::fail(int status, const Error& error) {
    fail(status, error.message(), reason_headers(reason_of(error)));
}

void Exchange::fail(const Error& error) {
    // Servers refuse jobs with this code too, and that is a 500; with one of these in the query, it is what
    // they refuse.
    const bool bad_query = error.code() == Code::InvalidArgument &&
                           !(request.param_or("filter", "") + request.param_or("choose", "") +
                             request.param_or("next_token", ""))
                                .empty();
    fail(bad_query ? 400 : status_of(error), error);
}

std::shared_ptr<BodyStream> Exchange::stream(std::string content_type,
                                             std::vector<std::pair<std::string, std::string>> headers) {
    if (!take_answer()) return nullptr;
    std::promise<bool> written;  // never waited for by the thread that writes it
    note_answer(200, [&](const Status& status) { written.set_value(status.has_value()); });
    if (!written.get_future().get()) {
        sink_->send(not_written());
        return nullptr;
    }
    Response head;
    head.headers = std::move(headers);
    head.content_type = std::move(content_type);
    add_headers(head);
    return sink_->begin_stream(std::move(head));
}

bool Exchange::upgrade(std::shared_ptr<Upgrade> next) {
    if (!take_answer()) return false;
    sink_->upgrade(std::move(next));
    return true;
}

void Exchange::post_after(int64_t delay_ms, std::function<void(const ExchangePtr&)> job) {
    timer_ = sink_->post_after(delay_ms, [weak = weak_from_this(), job = std::move(job)] {
        if (const auto self = weak.lock()) job(self);
    });
}

void Exchange::run_blocking(std::function<void()> job) {
    if (!services.blocking.post(contained(shared_from_this(), std::move(job))))
        fail(503, "too many requests are waiting for this agent");
}

void Exchange::run_stream(std::function<void()> job) {
    if (!services.streams.post(contained(shared_from_this(), std::move(job))))
        fail(503, "too many streams are open on this agent");
}

std::vector<std::pair<std::string, std::string>> reason_headers(ErrorReason reason) {
    if (reason == ErrorReason::None) return {};
    return {{std::string(ports::kReasonHeader), std::string(ports::reason_name(reason))}};
}

// Nomad's servers answer 500 to most refusals; clients tell the others apart by status.
int status_of(const Error& error) {
    switch (error.code()) {
        case Code::NotFound:
            return 404;
        case Code::PermissionDenied:
        case Code::Unauthenticated:
            return 403;
        case Code::Unimplemented:
            return 501;
        case Code::ResourceExhausted:
            return 429;
        default:
            return 500;
    }
}

}  // namespace drover::api
