// SPDX-License-Identifier: Apache-2.0
// The connection behind PluginRpc: how one call is admitted, made, and ended, for the files of this folder
// that make calls (plugin_rpc.cpp, exec_stream.cpp). Reactors only convert and hand on.
#pragma once
#include <grpcpp/generic/generic_stub.h>
#include <grpcpp/grpcpp.h>
#include <grpcpp/impl/codegen/proto_utils.h>
#include <poll.h>

#include <condition_variable>
#include <set>

#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/strand.hpp>

#include "agent/common/strand.h"
#include "agent/host/plugin_rpc.h"
#include "base/clock.h"
#include "base/contain.h"
#include "base/fd.h"
#include "plugin-sdk/wire/device_wire.h"
#include "proto/plugin/base.pb.h"
#include "proto/plugin/device.pb.h"
#include "proto/plugin/driver.pb.h"
#include "proto/plugin/goplugin.pb.h"

namespace drover::agent {

namespace wire = sdk::wire;
namespace basepb = wire::basepb;
namespace driverpb = wire::driverpb;

// Returns "/SERVICE/METHOD" for a method, written "Name" or "Service.Name", that has this response type.
std::string method_path(const google::protobuf::Descriptor& response, std::string_view method);

// A stream of requests and of serialized responses; see Impl::decode().
using RawStream = grpc::ClientBidiReactor<google::protobuf::MessageLite, grpc::ByteBuffer>;

// Shared by an open call's handle and its reactor: after closing, no callback is made.
using Gate = std::shared_ptr<std::atomic<bool>>;

class OpenContext : public OpenCall {
 public:
    OpenContext(std::shared_ptr<grpc::ClientContext> context, Gate gate)
        : context_(std::move(context)), gate_(std::move(gate)) {}
    ~OpenContext() override { OpenContext::cancel(); }
    void cancel() override {
        if (!gate_->exchange(true) && context_) context_->TryCancel();
    }

 private:
    std::shared_ptr<grpc::ClientContext> context_;
    Gate gate_;
};

struct PluginRpc::Impl : std::enable_shared_from_this<PluginRpc::Impl> {
    Impl(std::shared_ptr<grpc::Channel> channel, UniqueFd watched, pid_t peer, const HostLimits& limits,
         boost::asio::io_context& io)
        : stub(std::move(channel)), socket(std::move(watched)), peer_pid(peer), limits(limits), io(io) {}

    // The life of one call on the connection: between admit() and leave() the connection is not idle. 0:
    // closed.
    enum class Shape { Unary, Stream };
    uint64_t admit(Shape shape, std::function<void()> cancel) {
        std::lock_guard lock(mutex);
        if (closed) return 0;
        calls.emplace(++last_call, Open{shape, std::move(cancel)});
        return last_call;
    }
    uint64_t admit(Shape shape, std::shared_ptr<grpc::ClientContext> context) {
        return admit(shape, [context = std::move(context)] { context->TryCancel(); });
    }
    void leave(uint64_t call) {
        std::lock_guard lock(mutex);
        calls.erase(call);
        if (calls.empty()) idle.notify_all();
    }

    Error closed_error() const { return Error(Code::Unavailable, "the plugin is not running"); }

    // Parses a response, and repairs its text. Logs what is wrong with it, and returns DataLoss if it is
    // malformed.
    Status decode(const grpc::ByteBuffer& buffer, std::string_view method,
                  google::protobuf::Message& response);

    // A failed call as driver.h promises it, and the news to the supervisor when it smells of death. The codes that
    // gRPC itself gives to calls of a broken connection are answers of living plugins, too: a Go server makes
    // DEADLINE_EXCEEDED of each error that wraps a context's, such as a pull that took too long. So what has happened
    // here decides, not the code. `deadline_ns`: the call's own, in mono_now()'s time; 0: it has none.
    Error failed(const grpc::Status& status, std::string_view method, int64_t deadline_ns = 0) {
        constexpr int64_t kClocksDiffer = 50 * kMillisecond;  // gRPC's and the plugin's idea of the same deadline
        switch (status.error_code()) {
            case grpc::StatusCode::UNAVAILABLE:
            case grpc::StatusCode::CANCELLED:
            case grpc::StatusCode::DEADLINE_EXCEEDED: {
                const bool late = status.error_code() == grpc::StatusCode::DEADLINE_EXCEEDED && deadline_ns != 0 &&
                                  mono_now() + kClocksDiffer >= deadline_ns;
                if (!late && !over()) break;
                auto error = make_error(Code::Aborted, "plugin {} during {}: {}",
                                        late ? "did not answer" : "was lost", method, status.error_message());
                tell_trouble(error.message());
                return error;
            }
            case grpc::StatusCode::ABORTED:
                break;
            default:
                return wire::from_status(status);
        }
        const Error own = wire::from_status(status);
        return Error(Code::Unknown, own.message(), own.retry());
    }
    bool is_ending() {
        std::lock_guard lock(mutex);
        return ending;
    }
    // Whether calls end for our sake, or because the plugin has gone. (gRPC does not tell the state of a channel that
    // was made from a descriptor.)
    bool over() {
        if (is_ending()) return true;
        pollfd ends{socket.get(), POLLRDHUP, 0};
        return ::poll(&ends, 1, 0) != 0;
    }
    // Tells whether the plugin is lost, as soon as it is, or when one that was about to go has had the time
    // for it. Until::Closed also waits for the supervisor to close a broken connection.
    enum class Until { Broken, Closed };
    void when_certain(std::function<void(bool lost)> then, Until until = Until::Broken) {
        auto timer = std::make_shared<boost::asio::steady_timer>(boost::asio::make_strand(io));
        const auto on_strand = [timer](auto f) { run_on(timer->get_executor(), std::move(f)); };
        const uint64_t id = admit(Shape::Unary, [timer, on_strand] { on_strand([timer] { timer->cancel(); }); });
        if (id == 0) return run_on(io, [then = std::move(then)] { then(true); });
        on_strand([self = shared_from_this(), timer, id, until, then = std::move(then)]() mutable {
            const bool certain = until == Until::Broken ? self->over() : self->is_ending();
            timer->expires_after(std::chrono::nanoseconds(certain ? 0 : self->limits.verdict_ns));
            timer->async_wait([self, timer, id, then = std::move(then)](const boost::system::error_code&) {
                then(self->over());
                self->leave(id);
            });
        });
    }
    // Adds the crash report to the error of a call during which the plugin died. This is for calls that
    // precede StartTask, whose task the supervisor cannot send an event to.
    template <class T>
    Done<T> with_crash(Done<T> done) {
        return [self = shared_from_this(), done = std::move(done)](Result<T> result) {
            if (result || !outcome_unknown(result.error()) || !self->over()) return done(std::move(result));
            auto finish = [self, done, error = result.error()](bool) {
                std::unique_lock lock(self->mutex);
                Error reported = self->crash.value_or(error);
                lock.unlock();
                done(std::move(reported));
            };
            self->when_certain(std::move(finish), Until::Closed);
        };
    }
    void cancel_calls(std::function<bool(Shape)> which) {
        std::vector<std::function<void()>> open;
        {
            std::lock_guard lock(mutex);
            ending = true;
            trouble = nullptr;
            for (auto& [id, call] : calls)
                if (which(call.shape)) open.push_back(call.cancel);
        }
        for (auto& cancel : open) cancel();
    }
    void tell_trouble(const std::string& reason) {
        std::function<void(std::string)> tell;
        {
            std::lock_guard lock(mutex);
            if (!closed) tell = std::exchange(trouble, nullptr);
        }
        if (tell) tell(reason);
    }

    // Makes a unary call, and passes its Result<Response> to `finish`. deadline_ns 0: none.
    template <class Response, class Request, class Finish>
    std::shared_ptr<grpc::ClientContext> unary(std::string_view method, int64_t deadline_ns, Request request,
                                               Finish finish) {
        struct Call {
            std::shared_ptr<grpc::ClientContext> context = std::make_shared<grpc::ClientContext>();
            Request request;
            grpc::ByteBuffer response;
        };
        auto call = std::make_shared<Call>();
        call->request = std::move(request);
        const int64_t ends_ns = deadline_ns > 0 ? mono_now() + deadline_ns : 0;
        if (deadline_ns > 0) {
            call->context->set_deadline(std::chrono::system_clock::now() +
                                        std::chrono::nanoseconds(deadline_ns));
        }
        const uint64_t id = admit(Shape::Unary, call->context);
        if (id == 0) {
            run_on(io, [error = closed_error(), finish]() mutable {
                finish(Result<Response>(std::move(error)));
            });
            return nullptr;
        }
        auto ended = [self = shared_from_this(), call, id, ends_ns, method = std::string(method),
                      finish](const grpc::Status& status) mutable {
            Response response;
            if (!status.ok()) {
                finish(Result<Response>(self->failed(status, method, ends_ns)));
            } else if (const Status decoded = self->decode(call->response, method, response); decoded) {
                finish(Result<Response>(std::move(response)));
            } else {
                // The outcome is unknown. Callers repeat such a call at once, so the delay is their backoff.
                self->when_certain([finish, error = Error(Code::Aborted, decoded.error().message())](
                                       bool) mutable { finish(Result<Response>(std::move(error))); });
            }
            self->leave(id);
        };
        stub.UnaryCall(call->context.get(), method_path(*Response::descriptor(), method), {}, &call->request,
                       &call->response, std::move(ended));
        return call->context;
    }

    // One server stream; `message` for each response, `ended` once. A malformed response ends it.
    template <class Request, class Response>
    class Reader : public RawStream {
     public:
        Request request;
        grpc::ByteBuffer buffer;
        Status decoded;
        std::shared_ptr<grpc::ClientContext> context = std::make_shared<grpc::ClientContext>();
        std::shared_ptr<Impl> impl;
        uint64_t id = 0;
        std::string method;
        Gate gate = std::make_shared<std::atomic<bool>>(false);
        std::function<void(const Response&)> message;
        Done<void> ended;

        void OnReadDone(bool ok) override {
            if (!ok) return;
            Response response;
            decoded = impl->decode(buffer, method, response);
            if (decoded && !gate->load()) decoded = contain(method, [&] { message(response); });
            if (!decoded) return context->TryCancel();
            StartRead(&buffer);
        }
        void OnDone(const grpc::Status& status) override {
            if (!gate->load()) {
                if (status.ok() || !decoded)
                    ended(decoded);
                else
                    ended(Status(impl->failed(status, method)));
            }
            auto keep = impl;
            const uint64_t call = id;
            delete this;
            keep->leave(call);
        }
    };

    template <class Response, class Request>
    std::unique_ptr<OpenCall> stream(std::string_view method, Request request,
                                     std::function<void(const Response&)> message, Done<void> ended) {
        auto reader = std::make_unique<Reader<Request, Response>>();
        const uint64_t id = admit(Shape::Stream, reader->context);
        if (id == 0) {
            auto gate = reader->gate;
            run_on(io, [error = closed_error(), gate, ended = std::move(ended)]() mutable {
                if (!gate->load()) ended(Status(std::move(error)));
            });
            return std::make_unique<OpenContext>(nullptr, gate);
        }
        reader->request = std::move(request);
        reader->impl = shared_from_this();
        reader->id = id;
        reader->method = method;
        reader->message = std::move(message);
        reader->ended = std::move(ended);
        auto handle = std::make_unique<OpenContext>(reader->context, reader->gate);
        auto* raw = reader.release();  // deletes itself in OnDone
        stub.PrepareBidiStreamingCall(raw->context.get(), method_path(*Response::descriptor(), method), {},
                                      raw);
        raw->StartWriteLast(&raw->request, {});
        raw->StartRead(&raw->buffer);
        raw->StartCall();
        return handle;
    }

    grpc::TemplatedGenericStub<google::protobuf::MessageLite, grpc::ByteBuffer> stub;
    const UniqueFd socket;  // the channel's, only to see whether it is broken
    const pid_t peer_pid;
    const HostLimits limits;
    boost::asio::io_context& io;

    // gRPC's threads come in here without a strand, hence a mutex; held for map operations only.
    std::mutex mutex;
    std::condition_variable idle;
    bool closed = false;
    bool ending = false;  // calls were cancelled
    std::atomic<bool> remote_tasks = false;
    std::optional<Error> crash;
    std::string plugin_name;                 // for the log
    std::set<std::string> repaired_methods;  // each is logged once
    uint64_t last_call = 0;
    struct Open {
        Shape shape;
        std::function<void()> cancel;
    };
    std::map<uint64_t, Open> calls;
    std::function<void(std::string)> trouble;
};

}  // namespace drover::agent
