// SPDX-License-Identifier: Apache-2.0
// Gossip's private state. gossip.cpp handles sockets and members; joining.cpp handles joins and keyring
// requests. Everything runs on the thread that runs `io`.
#pragma once
#include <future>
#include <thread>

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/ip/udp.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>

#include "base/files.h"
#include "base/throttled_log.h"
#include "server-lite/membership/gossip/pool.h"
#include "server-lite/membership/gossip_io/frame.h"
#include "server-lite/membership/gossip_io/gossip.h"
#include "server-lite/membership/gossip_io/stream.h"

namespace drover::server::gossip {

namespace asio = boost::asio;
using asio::ip::tcp;
using asio::ip::udp;
using boost::system::error_code;

// Converts a socket address, turning an IPv4-mapped IPv6 address into plain IPv4.
Address to_address(const asio::ip::address& ip, uint16_t port);

class Gossip::Impl {
 public:
    Impl(Options o, Keys keys) : o(std::move(o)), keys_(std::move(keys)) {}
    ~Impl() {
        io.stop();
        if (thread_.joinable()) thread_.join();
    }

    Status listen();
    void run();

    // Runs `f` on the gossip thread and waits for its result.
    template <class F>
    auto on_thread(F f) -> decltype(f()) {
        std::packaged_task<decltype(f())()> task(std::move(f));
        auto result = task.get_future();
        asio::post(io, [&task] { task(); });
        return result.get();
    }

    struct Joined {
        int count = 0;
        size_t left = 0;
        std::string errors;
        bool other_cluster = false;  // a server of this region belongs to a different cluster
        std::function<void(const Joined&)> done;
    };
    void join(const std::vector<std::string>& addresses, std::function<void(const Joined&)> done);
    void broadcast_keyring_request(const std::string& action, const std::string& key,
                                   std::function<void(Result<ports::GossipKeys>)> done);
    void leave();
    void pump();
    void evict_removed();
    std::string primary_key() const { return keys_.any() ? keys_.list().front() : ""; }
    Keys& local_keys() { return keys_; }

    const Options o;
    asio::io_context io;
    mutable std::mutex mutex;
    std::vector<Member> view;  // guarded by the mutex
    struct ForcedLeave {
        bool prune = false;
        int64_t until = 0;  // monotonic ns
    };
    std::map<std::string, ForcedLeave> forced_leaves;  // by member name; guarded by the mutex
    uint16_t port = 0;
    int joins_in_flight = 0;
    std::unique_ptr<Pool> lan, wan;

 private:
    error_code bind(const asio::ip::address& ip, uint16_t port);
    void receive();
    void accept();
    std::string answer(const std::string& from, Result<std::string> frame);
    Result<Pool*> pool(const Packet& packet);
    void send(Pool& pool, Outgoing out);
    void join_peer(Pool& pool, const Address& peer, std::function<void(Result<std::string> sender)> done);
    void handle_event(const Pool& pool, const Event& event);
    void apply_forced_leaves();
    void publish();
    void store_peers();
    void join_lan();
    void join_lost_regions();
    bool in_region(const Member& member) const { return member.name().ends_with("." + o.region); }
    KeyringAnswer change_keys(const KeyringRequest& request);
    void retry_join(int64_t attempt);
    std::vector<std::string> stored_peers() const;
    std::string peers_path() const { return o.dir.empty() ? "" : join_path(o.dir, "gossip.members"); }

    Keys keys_;
    ThrottledLog warnings_{"server.gossip"};
    udp::socket udp_{io};
    tcp::acceptor tcp_{io};
    udp::endpoint from_;
    std::array<char, 65536> datagram_{};
    asio::steady_timer tick_{io}, join_lan_{io}, retry_{io}, accept_again_{io};
    std::shared_ptr<size_t> streams_ = std::make_shared<size_t>(0);
    std::string stored_peers_text_;
    bool joining_lost_regions_ = false;
    bool v6_ = false;
    std::thread thread_;
};

}  // namespace drover::server::gossip
