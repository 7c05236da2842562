// SPDX-License-Identifier: Apache-2.0
#include "server-lite/endpoints/node/tunnel_relay.h"

#include <algorithm>

#include "ports/tunnel_limits.h"

namespace drover::server {
namespace {

// Each direction buffers up to two chunks. The rest allows for the copies in requests and responses.
constexpr uint64_t kBytesPerTunnel = 8 * ports::kTunnelChunkBytes;
constexpr size_t kTunnelsMin = 16;
constexpr size_t kTunnelsPerNodeMax = 128;
constexpr int kListedTunnelsMax = 1024;
constexpr int64_t kTunnelWaitMaxNs = 5 * kMinute;

int64_t tunnel_wait(const cluster::QueryOptions& query) {
    if (query.min_index() == 0) return 0;
    return query.max_wait_ns() > 0 ? std::min(query.max_wait_ns(), kTunnelWaitMaxNs) : kTunnelWaitMaxNs;
}

bool has_space_for_chunk(const std::string& buffer) {
    return buffer.size() <= ports::kTunnelChunkBytes;
}

cluster::TunnelResponse closed_tunnel_response() {
    cluster::TunnelResponse response;
    response.set_closed(true);
    return response;
}

// The code must not be one for which callers try another server.
Error tunnel_not_accepted() {
    return make_error(Code::FailedPrecondition,
                      "the node did not accept a tunnel within {}. Check that its agent is running; an older "
                      "agent needs an open HTTP port",
                      format_duration(ports::kTunnelAcceptNs));
}

}  // namespace

// Holds the relay's mutex, and sends the collected responses after releasing it.
class TunnelRelay::Locked {
 public:
    explicit Locked(TunnelRelay& relay) : lock_(relay.mutex_), now_(relay.runtime_.mono_now()) {}
    Locked(const Locked&) = delete;
    Locked& operator=(const Locked&) = delete;
    ~Locked() {
        lock_.unlock();
        for (const auto& send : responses_) send();
    }

    int64_t now() const { return now_; }
    // Does nothing if `done` is null, and leaves it null.
    template <class Response>
    void respond(Respond<Response>& done, std::type_identity_t<Result<Response>> result) {
        if (!done) return;
        responses_.emplace_back([send = std::exchange(done, nullptr), result = std::move(result)]() mutable {
            send(std::move(result));
        });
    }

 private:
    std::unique_lock<std::mutex> lock_;
    const int64_t now_;
    std::vector<std::function<void()>> responses_;
};

TunnelRelay::TunnelRelay(Runtime& runtime, uint64_t memory_bytes)
    : runtime_(runtime),
      tunnels_max_(std::max<size_t>(kTunnelsMin, memory_bytes / kBytesPerTunnel)),
      tunnels_per_node_max_(std::min(kTunnelsPerNodeMax, tunnels_max_ / 2)) {}

void TunnelRelay::listen(const cluster::TunnelListenRequest& request,
                         Respond<cluster::TunnelListenResponse> done) {
    if (request.keys_size() > kListedTunnelsMax)
        return done(make_error(Code::InvalidArgument, "found {} tunnel keys, expected at most {}",
                               request.keys_size(), kListedTunnelsMax));
    Locked locked(*this);
    auto& listener = listeners_[request.node_id()];
    // This is an error so that two agents with the same node ID back off.
    locked.respond(listener.call.done,
                   Error(Code::Aborted, "another call of this node has replaced this one"));
    listener.call = {std::move(done), locked.now() + tunnel_wait(request.query())};
    const auto tunnels = listener.tunnels;
    for (const auto& tunnel : tunnels) {
        if (std::ranges::count(request.keys(), tunnel->node.key) > 0) {
            cluster::TunnelOpenResponse opened;
            opened.set_key(tunnel->caller.key);
            locked.respond(tunnel->open.done, std::move(opened));
        } else if (!tunnel->open.done) {
            remove(tunnel, {}, locked);
        }
    }
    respond_if_ready(listener, locked);
}

void TunnelRelay::open(const std::string& node_id, Respond<cluster::TunnelOpenResponse> done) {
    Locked locked(*this);
    if (tunnels_.size() / 2 >= tunnels_max_)
        return locked.respond(done, make_error(Code::ResourceExhausted,
                                               "the leader has reached its limit of {} tunnels. Close some "
                                               "streams, or open the nodes' HTTP ports",
                                               tunnels_max_));
    auto& listener = listeners_[node_id];
    if (listener.tunnels.size() >= tunnels_per_node_max_)
        return locked.respond(done, make_error(Code::ResourceExhausted,
                                               "the node has reached its limit of {} tunnels. Close some "
                                               "streams, or open its HTTP port",
                                               tunnels_per_node_max_));
    const auto tunnel = listener.tunnels.emplace_back(std::make_shared<Tunnel>());
    tunnel->node_id = node_id;
    tunnel->open = {std::move(done), locked.now() + ports::kTunnelAcceptNs};
    for (End* end : {&tunnel->caller, &tunnel->node}) {
        end->key = runtime_.new_uuid();
        end->seen_at = locked.now();
        tunnels_.emplace(end->key, tunnel);
    }
    respond_if_ready(listener, locked);
}

void TunnelRelay::read(const cluster::TunnelRequest& request, Respond<cluster::TunnelResponse> done) {
    const auto acknowledge = [offset = request.offset()](End& /*own*/, End& other) -> Status {
        if (offset < other.offset || offset - other.offset > other.buffer.size())
            return make_error(Code::OutOfRange, "tunnel read at offset {}, expected {} to {}", offset,
                              other.offset, other.offset + other.buffer.size());
        other.buffer.erase(0, offset - other.offset);
        other.buffer.shrink_to_fit();
        other.offset = offset;
        return {};
    };
    serve(request, std::move(done), &End::read, tunnel_wait(request.query()), acknowledge);
}

void TunnelRelay::write(const cluster::TunnelRequest& request, Respond<cluster::TunnelResponse> done) {
    const auto& data = request.data();
    const auto append = [&](End& own, End& /*other*/) -> Status {
        const uint64_t next = own.offset + own.buffer.size();
        if (request.offset() < next) return {};  // a retry
        if (request.offset() > next)
            return make_error(Code::OutOfRange, "tunnel write at offset {}, expected {}", request.offset(),
                              next);
        if (!data.empty() &&
            (own.finished || data.size() > ports::kTunnelChunkBytes || !has_space_for_chunk(own.buffer)))
            return make_error(Code::OutOfRange, "the tunnel cannot take {} more bytes", data.size());
        own.buffer += data;
        own.finished = own.finished || request.finish();
        return {};
    };
    // A blocked request stays in memory, so one with data never blocks.
    serve(request, std::move(done), &End::write, data.empty() ? tunnel_wait(request.query()) : 0, append);
}

void TunnelRelay::keep_alive(const cluster::TunnelRequest& request, Respond<cluster::TunnelResponse> done) {
    serve(request, std::move(done), &End::keep_alive, tunnel_wait(request.query()),
          [](End& /*own*/, End& /*other*/) { return Status(); });
}

void TunnelRelay::close(const cluster::TunnelRequest& request, Respond<cluster::TunnelResponse> done) {
    Locked locked(*this);
    if (const auto found = tunnels_.find(request.key()); found != tunnels_.end()) {
        const auto tunnel = found->second;  // remove() erases the entry
        remove(tunnel, {}, locked);
    }
    locked.respond(done, closed_tunnel_response());
}

void TunnelRelay::serve(const cluster::TunnelRequest& request, Respond<cluster::TunnelResponse> done,
                        StreamCall End::*slot, int64_t wait_ns, const StreamChange& change) {
    Locked locked(*this);
    const auto found = tunnels_.find(request.key());
    if (found == tunnels_.end()) return locked.respond(done, closed_tunnel_response());
    Tunnel& tunnel = *found->second;
    const bool is_caller = request.key() == tunnel.caller.key;
    End& own = is_caller ? tunnel.caller : tunnel.node;
    End& other = is_caller ? tunnel.node : tunnel.caller;
    own.seen_at = locked.now();
    if (auto changed = change(own, other); !changed) return locked.respond(done, std::move(changed).error());
    locked.respond((own.*slot).done, cluster::TunnelResponse());  // an earlier attempt of this call
    own.*slot = {std::move(done), locked.now() + wait_ns};
    respond_if_ready(own, other, locked);
    respond_if_ready(other, own, locked);
}

void TunnelRelay::respond_if_ready(End& own, const End& other, Locked& locked) {
    if (own.read.done && (!other.buffer.empty() || other.finished || locked.now() >= own.read.until)) {
        cluster::TunnelResponse response;
        response.set_data(other.buffer.substr(0, ports::kTunnelChunkBytes));
        response.set_finished(other.finished && response.data().size() == other.buffer.size());
        locked.respond(own.read.done, std::move(response));
    }
    if (own.write.done && (has_space_for_chunk(own.buffer) || locked.now() >= own.write.until)) {
        cluster::TunnelResponse response;
        response.set_writable(has_space_for_chunk(own.buffer));
        locked.respond(own.write.done, std::move(response));
    }
    if (own.keep_alive.done && locked.now() >= own.keep_alive.until)
        locked.respond(own.keep_alive.done, cluster::TunnelResponse());
}

// A tunnel is offered until it is accepted, because a response can be lost.
void TunnelRelay::respond_if_ready(Listener& listener, Locked& locked) {
    if (!listener.call.done) return;
    cluster::TunnelListenResponse response;
    for (const auto& tunnel : listener.tunnels)
        if (tunnel->open.done) response.add_keys(tunnel->node.key);
    if (!response.keys().empty() || locked.now() >= listener.call.until)
        locked.respond(listener.call.done, std::move(response));
}

void TunnelRelay::remove(const TunnelPtr& tunnel, const Status& status, Locked& locked) {
    locked.respond(tunnel->open.done, status ? tunnel_not_accepted() : status.error());
    for (End* end : {&tunnel->caller, &tunnel->node}) {
        for (StreamCall* call : {&end->read, &end->write, &end->keep_alive})
            status ? locked.respond(call->done, closed_tunnel_response())
                   : locked.respond(call->done, status.error());
        tunnels_.erase(end->key);
    }
    std::erase(listeners_.at(tunnel->node_id).tunnels, tunnel);
}

void TunnelRelay::expire() {
    Locked locked(*this);
    for (auto entry = listeners_.begin(); entry != listeners_.end();) {
        auto& listener = entry->second;
        const auto tunnels = listener.tunnels;
        for (const auto& tunnel : tunnels) {
            const int64_t silence = locked.now() - std::min(tunnel->caller.seen_at, tunnel->node.seen_at);
            if (tunnel->open.done ? locked.now() >= tunnel->open.until : silence >= ports::kTunnelExpiryNs) {
                remove(tunnel, {}, locked);
                continue;
            }
            respond_if_ready(tunnel->caller, tunnel->node, locked);
            respond_if_ready(tunnel->node, tunnel->caller, locked);
        }
        if (locked.now() >= listener.call.until) respond_if_ready(listener, locked);
        const bool is_unused = !listener.call.done && listener.tunnels.empty();
        entry = is_unused ? listeners_.erase(entry) : std::next(entry);
    }
}

void TunnelRelay::fail_all(const Error& error) {
    Locked locked(*this);
    for (auto& [node_id, listener] : listeners_) {
        locked.respond(listener.call.done, error);
        const auto tunnels = listener.tunnels;
        for (const auto& tunnel : tunnels) remove(tunnel, error, locked);
    }
    listeners_.clear();
}

bool TunnelRelay::empty() const {
    const std::lock_guard lock(mutex_);
    return listeners_.empty();
}

}  // namespace drover::server
