// SPDX-License-Identifier: Apache-2.0
// Exchange: one request on its way through a route. The session makes it, the router gives it to a handler,
// the handler answers once: with a Response, an Error, or a stream. Any thread may answer. When the client
// goes away or the server stops, `cancel` fires; the answer is then dropped. Routes include this, context.h
// and never Beast.
#pragma once
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "api/audit/trail.h"
#include "api/server/request.h"
#include "base/error_reason.h"
#include "http/stream.h"
#include "ports/cluster_port.h"

namespace drover::api {

struct Services;

// Marks a request that another agent has forwarded. It is not dialled on again.
inline constexpr std::string_view kForwarded = "x-drover-forwarded";

// The body of an answer that is sent piece by piece. write() blocks until the piece is with the kernel and
// fails when the client is gone or too slow; only for threads of the stream workers.
class BodyStream {
 public:
    virtual ~BodyStream() = default;
    virtual Status write(std::string bytes) = 0;
    // The same for any thread: `done` is called on the session's strand, with false when the client is gone.
    virtual void write(std::string bytes, std::function<void(bool taken)> done) = 0;
    virtual void finish() = 0;
    virtual void abort() = 0;  // cut off, so that nobody takes what was sent for the whole
};

// What a connection becomes when its request asked for another protocol (api/exec/exec_socket, api/tunnel).
// It keeps itself alive until `ended`.
class Upgrade {
 public:
    virtual ~Upgrade() = default;
    // On the session's strand, once. The connection and what was read behind the request belong to it now;
    // `ended` must be called once, on the strand, when the connection is over.
    virtual void start(drover::http::Stream stream, std::string read_ahead, std::function<void()> ended) = 0;
    virtual void close() = 0;  // on the strand: the server stops
};

// The session, as an Exchange sees it. All are thread-safe.
class ExchangeSink {
 public:
    virtual ~ExchangeSink() = default;
    virtual void send(Response response) = 0;
    virtual std::shared_ptr<BodyStream> begin_stream(Response head) = 0;
    virtual void upgrade(std::shared_ptr<Upgrade> next) = 0;
    virtual void post(std::function<void()> job) = 0;  // onto the session's strand
    // Posts the job after a delay, unless the returned timer is destroyed first.
    virtual std::shared_ptr<void> post_after(int64_t delay_ms, std::function<void()> job) = 0;
    virtual void abort() = 0;  // closes the connection
};

class Exchange : public std::enable_shared_from_this<Exchange>, private ports::ClusterPort {
 public:
    Exchange(Request request_in, Services& services_in, std::shared_ptr<ExchangeSink> sink);
    ~Exchange() override;  // answers 500 when the handler forgot to

    const Request request;
    std::vector<std::string> args;  // what the route's wildcards matched, decoded
    std::string_view right;         // of the route: what the caller needs
    std::string requester = "User";  // for events; names the token if it acts on someone else's run
    bool any_origin = false;        // pages of other sites may read the answer (CORS)
    std::shared_ptr<AuditRecord> audit;  // null: it is not written down
    Services& services;
    const std::shared_ptr<ports::CancelToken> cancel = std::make_shared<ports::CancelToken>();

    // Returns the port for this request's RPCs. It audits them, and reports the log index of the first write
    // in the response's X-Nomad-Index header.
    ports::ClusterPort& cluster();
    // From now on each request is written down before it is done, or answered.
    void begin_audit(bool changes, std::function<void()> then);

    bool answered() const { return answered_; }
    void reply(Response response);
    void reply_json(std::string json, std::vector<std::pair<std::string, std::string>> headers = {});
    void reply_empty();  // 200, no body, no content type
    // Plain text. A 404 of what a client may wait for has the headers of the answer: their index is where to wait.
    void fail(int status, std::string_view text, std::vector<std::pair<std::string, std::string>> headers = {});
    // These two send the error's message, and its reason in a header.
    void fail(int status, const Error& error);
    void fail(const Error& error);  // status_of(error)
    std::shared_ptr<BodyStream> stream(std::string content_type,
                                       std::vector<std::pair<std::string, std::string>> headers = {});
    // Hands the connection over; the exchange counts as under way for as long as it is held. False when it was answered
    // before.
    bool upgrade(std::shared_ptr<Upgrade> next);
    // For an Upgrade, which answers by itself. `then` hears whether the client may know of it.
    void note_answer(int status, AuditRecord::Then then);
    void post(std::function<void()> job) { sink_->post(std::move(job)); }
    // Runs the job after a delay if the exchange still exists. A call replaces the previous one.
    void post_after(int64_t delay_ms, std::function<void(const std::shared_ptr<Exchange>&)> job);
    ExchangeSink& sink() const { return *sink_; }

    // Runs the job on a worker thread of the blocking pool, or of the stream pool; answers 503 when that is
    // full.
    void run_blocking(std::function<void()> job);
    void run_stream(std::function<void()> job);

 private:
    void call(const google::protobuf::MethodDescriptor& method, std::shared_ptr<const Message> message,
              Done done, std::shared_ptr<ports::CancelToken> token) override;
    bool take_answer();
    void add_headers(Response& response) const;
    void make_json_fit(Response& response) const;  // for the client: indented, compressed
    std::atomic<bool> answered_{false};
    std::atomic<uint64_t> write_index_{0};  // 0 until a write has succeeded
    std::shared_ptr<ExchangeSink> sink_;
    std::shared_ptr<void> timer_;
};

using ExchangePtr = std::shared_ptr<Exchange>;

// Responds to a request whose RPC failed.
using ErrorHandler = void (*)(const ExchangePtr&, const Error&);

// The HTTP status of an Error that came from the cluster or the node.
int status_of(const Error& error);
// Returns the response header that names the reason, if there is one.
std::vector<std::pair<std::string, std::string>> reason_headers(ErrorReason reason);

}  // namespace drover::api
