// SPDX-License-Identifier: Apache-2.0
#include "server-lite/log/raft_io/network.h"

#include <grpcpp/grpcpp.h>

#include <climits>
#include <deque>
#include <shared_mutex>

#include "proto/raft/peer.grpc.pb.h"
#include "server-lite/log/raft_io/wire.h"

namespace drover::server::raft {
namespace {

// Send queue limits per peer. A longer queue is useless, since its messages are stale when the peer resumes.
constexpr size_t kWaitingMax = 256;
constexpr size_t kWaitingBytesMax = 96u << 20;  // enough for the largest entry
constexpr int kMessageBytesMax = 72 << 20;
// The timeout for a connection attempt, and for the peer's TCP acknowledgement of sent data. After a
// partition, reconnecting is faster than waiting for TCP's retransmission backoff.
constexpr int kUnreachableMs = 2000;

}  // namespace

// The gRPC service that receives messages from peers.
class GrpcNetwork::Inbox final : public raftwire::Peers::CallbackService {
 public:
    Inbox(const ports::ClusterTls& tls, LogId log_id) : tls_(tls), log_id_(std::move(log_id)) {}
    void open(Receive receive) {
        const std::unique_lock lock(mutex_);
        receive_ = std::move(receive);
    }
    void close() {
        const std::unique_lock lock(mutex_);
        receive_ = nullptr;
    }
    bool take(raftwire::Envelope& envelope) {
        if (const auto own = log_id_();
            !own.empty() && !envelope.log_id().empty() && own != envelope.log_id()) {
            tls_.warn("server.raft", "refusing a server that has another log", envelope.from_address(),
                      "stop the server from before the restore, and move its <data_dir>/server aside");
            return true;
        }
        auto message = from_wire(envelope);
        const std::shared_lock lock(mutex_);
        if (receive_ && message) receive_(envelope.from_address(), std::move(*message));
        return receive_ != nullptr;
    }

    grpc::ServerReadReactor<raftwire::Envelope>* Send(grpc::CallbackServerContext* context,
                                                      raftwire::Sent*) override {
        class Reader final : public grpc::ServerReadReactor<raftwire::Envelope> {
         public:
            Reader(Inbox& inbox, const grpc::Status& admitted, ports::PeerCertificate peer)
                : inbox_(inbox), peer_(std::move(peer)) {
                if (!admitted.ok()) {
                    Finish(admitted);
                    return;
                }
                StartRead(&envelope_);
            }
            void OnReadDone(bool ok) override {
                if (!ok) return Finish(grpc::Status::OK);
                if (const auto accepted = inbox_.tls_.check(peer_); !accepted)
                    return Finish({grpc::StatusCode::UNAUTHENTICATED, accepted.error().message()});
                if (!inbox_.take(envelope_))
                    return Finish({grpc::StatusCode::UNAVAILABLE, "Raft is not running on this server"});
                envelope_.Clear();
                StartRead(&envelope_);
            }
            void OnDone() override { delete this; }

         private:
            Inbox& inbox_;
            const ports::PeerCertificate peer_;
            raftwire::Envelope envelope_;
        };
        return new Reader(*this, tls_.admit(*context, ports::ClusterTls::AllowedPeers::Servers),
                          tls_.certificate_of(*context));
    }

 private:
    const ports::ClusterTls& tls_;
    const LogId log_id_;
    std::shared_mutex mutex_;
    Receive receive_;
};

// The outgoing stream to one peer. It ends at the first failure. The next message opens a new stream on a new
// connection, so that it never waits behind a stalled one.
class GrpcNetwork::Stream final : public grpc::ClientWriteReactor<raftwire::Envelope> {
 public:
    Stream(std::shared_ptr<const ports::ClusterTls> tls, std::string address)
        : tls_(std::move(tls)), address_(std::move(address)) {}

    static std::shared_ptr<Stream> open(const std::shared_ptr<const ports::ClusterTls>& tls,
                                        const std::string& region, const std::string& address) {
        auto stream = std::make_shared<Stream>(tls, address);
        grpc::ChannelArguments arguments;
        arguments.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
        arguments.SetInt(GRPC_ARG_ENABLE_HTTP_PROXY, 0);
        // Raft does its own retries, and every gRPC filter adds latency to each write.
        arguments.SetInt(GRPC_ARG_ENABLE_RETRIES, 0);
        arguments.SetInt(GRPC_ARG_ENABLE_CHANNELZ, 0);
        arguments.SetInt(GRPC_ARG_MINIMAL_STACK, 1);
        arguments.SetInt(GRPC_ARG_MIN_RECONNECT_BACKOFF_MS, kUnreachableMs);
        // Enable keepalive only because gRPC then uses its timeout as TCP_USER_TIMEOUT. The interval is huge
        // because older drover servers answer frequent pings with GOAWAY. Raft's own messages test the
        // connection instead.
        arguments.SetInt(GRPC_ARG_KEEPALIVE_TIME_MS, INT_MAX - 1);
        arguments.SetInt(GRPC_ARG_KEEPALIVE_TIMEOUT_MS, kUnreachableMs);
        arguments.SetMaxSendMessageSize(kMessageBytesMax);
        stream->stub_ = raftwire::Peers::NewStub(tls->connect(address, region, arguments));
        stream->self_ = stream;
        stream->stub_->async()->Send(&stream->context_, &stream->sent_, stream.get());
        stream->AddHold();
        stream->StartCall();
        return stream;
    }

    // Returns false, and leaves the envelope intact, if the stream has ended.
    bool write(raftwire::Envelope& envelope) {
        const size_t bytes = envelope.ByteSizeLong();
        const raftwire::Envelope* first = nullptr;
        {
            const std::lock_guard lock(mutex_);
            if (closed_) return false;
            // The peer is about to refuse a certificate with an earlier machine name, or with none.
            if (tls_->machine_name() != machine_name_ || waiting_.size() >= kWaitingMax ||
                bytes_ + bytes > kWaitingBytesMax) {
                finish();
                return false;
            }
            bytes_ += bytes;
            waiting_.push_back(std::move(envelope));
            if (waiting_.size() > 1) return true;
            first = &waiting_.front();
            AddHold();  // keeps the stream open until StartWrite()
        }
        // Must run unlocked, since gRPC may call OnWriteDone() inline.
        StartWrite(first);
        RemoveHold();
        return true;
    }

    void close() {
        const std::lock_guard lock(mutex_);
        finish();
    }

    void OnWriteDone(bool ok) override {
        const std::lock_guard lock(mutex_);
        bytes_ -= waiting_.front().ByteSizeLong();
        waiting_.pop_front();
        if (!ok) finish();
        if (!closed_ && !waiting_.empty()) StartWrite(&waiting_.front());
    }
    void OnDone(const grpc::Status& status) override {
        if (const auto why = ports::ClusterTls::refusal(status))
            tls_->warn("server.raft", "this server and another one do not trust each other", address_, *why);
        std::shared_ptr<Stream> last;  // destroyed after the lock is released
        const std::lock_guard lock(mutex_);
        closed_ = true;
        last.swap(self_);
    }

 private:
    void finish() {
        if (std::exchange(closed_, true)) return;
        context_.TryCancel();
        RemoveHold();
    }

    const std::shared_ptr<const ports::ClusterTls> tls_;
    const std::string address_;
    const std::string machine_name_ = tls_->machine_name();
    std::mutex mutex_;
    std::deque<raftwire::Envelope> waiting_;  // the front message is in flight
    size_t bytes_ = 0;
    bool closed_ = false;
    std::unique_ptr<raftwire::Peers::Stub> stub_;
    grpc::ClientContext context_;
    raftwire::Sent sent_;
    std::shared_ptr<Stream> self_;  // keeps this object alive until OnDone()
};

GrpcNetwork::GrpcNetwork(std::shared_ptr<const ports::ClusterTls> tls, std::string region, LogId log_id)
    : tls_(std::move(tls)),
      region_(std::move(region)),
      log_id_(std::move(log_id)),
      inbox_(std::make_unique<Inbox>(*tls_, log_id_)) {}

GrpcNetwork::~GrpcNetwork() {
    stop();
}

grpc::Service& GrpcNetwork::service() {
    return *inbox_;
}

void GrpcNetwork::start(std::string own_address, Receive receive) {
    {
        const std::lock_guard lock(mutex_);
        own_address_ = std::move(own_address);
    }
    inbox_->open(std::move(receive));
}

void GrpcNetwork::send(const std::string& address, Message message) {
    raftwire::Envelope envelope;
    to_wire(message, envelope);
    envelope.set_log_id(log_id_());
    const std::lock_guard lock(mutex_);
    if (stopped_ || address.empty()) return;
    envelope.set_from_address(own_address_);
    auto& stream = streams_[address];
    if (stream && stream->write(envelope)) return;
    stream = Stream::open(tls_, region_, address);
    stream->write(envelope);
}

void GrpcNetwork::disconnect(const std::string& address) {
    const std::lock_guard lock(mutex_);
    if (const auto stream = streams_.extract(address)) stream.mapped()->close();
}

void GrpcNetwork::stop() {
    inbox_->close();
    const std::lock_guard lock(mutex_);
    stopped_ = true;
    for (auto& [address, stream] : streams_) stream->close();
    streams_.clear();
}

}  // namespace drover::server::raft
