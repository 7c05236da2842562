// SPDX-License-Identifier: Apache-2.0
// Holds the reverse tunnels of proto/cluster/tunnel.proto: their buffers, and the calls that block on them.
// Callers must be authorized already. Thread-safe; responses are sent on the calling thread, without the
// lock.
#pragma once
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "base/result.h"
#include "proto/cluster/tunnel.pb.h"
#include "server-lite/runtime/runtime.h"

namespace drover::server {

class TunnelRelay {
 public:
    template <class Response>
    using Respond = std::function<void(Result<Response>)>;

    // `memory_bytes` determines how many tunnels may be open.
    TunnelRelay(Runtime& runtime, uint64_t memory_bytes);

    void listen(const cluster::TunnelListenRequest& request, Respond<cluster::TunnelListenResponse> done);
    void open(const std::string& node_id, Respond<cluster::TunnelOpenResponse> done);
    void read(const cluster::TunnelRequest& request, Respond<cluster::TunnelResponse> done);
    void write(const cluster::TunnelRequest& request, Respond<cluster::TunnelResponse> done);
    void keep_alive(const cluster::TunnelRequest& request, Respond<cluster::TunnelResponse> done);
    void close(const cluster::TunnelRequest& request, Respond<cluster::TunnelResponse> done);

    // Responds to the calls whose wait is over, and closes abandoned tunnels. Call it regularly.
    void expire();
    // Closes all tunnels, and fails all blocked calls.
    void fail_all(const Error& error);
    bool empty() const;

 private:
    class Locked;
    template <class Response>
    struct BlockedCall {
        Respond<Response> done;  // null if there is no call
        int64_t until = 0;
    };
    using StreamCall = BlockedCall<cluster::TunnelResponse>;
    struct End {
        std::string key;
        int64_t seen_at = 0;
        std::string buffer;   // the bytes that this end has written, until the other end acknowledges them
        uint64_t offset = 0;  // the position of the buffer's first byte
        bool finished = false;
        StreamCall read, write, keep_alive;
    };
    struct Tunnel {
        std::string node_id;
        End caller, node;
        BlockedCall<cluster::TunnelOpenResponse> open;  // until the node accepts the tunnel
    };
    using TunnelPtr = std::shared_ptr<Tunnel>;
    struct Listener {
        BlockedCall<cluster::TunnelListenResponse> call;
        std::vector<TunnelPtr> tunnels;
    };
    using StreamChange = std::function<Status(End& own, End& other)>;

    // Applies `change`, and makes the request the `slot` of its end, where it blocks for `wait_ns`.
    void serve(const cluster::TunnelRequest& request, Respond<cluster::TunnelResponse> done,
               StreamCall End::*slot, int64_t wait_ns, const StreamChange& change);
    static void respond_if_ready(End& own, const End& other, Locked& locked);
    static void respond_if_ready(Listener& listener, Locked& locked);
    // Fails the tunnel's blocked calls with `status`, or tells them that it is closed.
    void remove(const TunnelPtr& tunnel, const Status& status, Locked& locked);

    Runtime& runtime_;
    const size_t tunnels_max_, tunnels_per_node_max_;
    mutable std::mutex mutex_;
    std::map<std::string, Listener> listeners_;  // by node ID
    std::map<std::string, TunnelPtr> tunnels_;   // by the keys of both ends
};

}  // namespace drover::server
