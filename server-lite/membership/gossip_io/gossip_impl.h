// SPDX-License-Identifier: Apache-2.0
// The inside of Gossip, for its own .cpp files: gossip.cpp has sockets and members, joining.cpp how
// servers find one another and what is asked of all of them. All on the thread that runs `io`.
#pragma once
#include <future>
#include <thread>

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/ip/udp.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>

#include "base/files.h"
#include "server-lite/membership/gossip/pool.h"
#include "server-lite/membership/gossip_io/frame.h"
#include "server-lite/membership/gossip_io/gossip.h"
#include "server-lite/membership/gossip_io/stream.h"
#include "server-lite/membership/gossip_io/throttled_log.h"

namespace drover::server::gossip {

namespace asio = boost::asio;
using asio::ip::tcp;
using asio::ip::udp;
using boost::system::error_code;

// An IPv4 address as such, also where the socket is one of IPv6.
Address plain(const asio::ip::address& ip, uint16_t port);

class Gossip::Impl {
 public:
    Impl(Options o, Keys keys) : o(std::move(o)), keys_(std::move(keys)) {}
    ~Impl() {
        io.stop();
        if (thread_.joinable()) thread_.join();
    }

    Status listen();
    void run();

    // Runs on gossip's thread, and waits for it.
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
    void ask_all(const std::string& action, const std::string& key,
                 std::function<void(Result<ports::GossipKeys>)> done);
    void leave();
    void pump();

    const Options o;
    asio::io_context io;
    mutable std::mutex mutex;
    std::vector<Member> view;  // guarded by the mutex
    uint16_t port = 0;
    int greetings = 0;  // under way
    std::unique_ptr<Pool> lan, wan;

 private:
    error_code bind(const asio::ip::address& ip, uint16_t port);
    void receive();
    void accept();
    std::string answer(const std::string& from, Result<std::string> frame);
    Result<Pool*> pool(const Packet& packet);
    void send(Pool& pool, Outgoing out);
    void greet(Pool& pool, const Address& whom, std::function<void(Result<std::string> sender)> done);
    void note(const Pool& pool, const Event& event);
    void publish();
    void remember();
    void meet();
    bool in_region(const Member& member) const { return member.name().ends_with("." + o.region); }
    KeyringAnswer change_keys(const KeyringRequest& request);
    void keep_joining(int64_t attempt);
    std::vector<std::string> remembered() const;
    std::string memory() const { return o.dir.empty() ? "" : join_path(o.dir, "gossip.members"); }

    Keys keys_;
    ThrottledLog complaints_;
    udp::socket udp_{io};
    tcp::acceptor tcp_{io};
    udp::endpoint from_;
    std::array<char, 65536> datagram_{};
    asio::steady_timer tick_{io}, meet_{io}, retry_{io}, accept_again_{io};
    std::shared_ptr<size_t> streams_ = std::make_shared<size_t>(0);
    std::string remembered_text_;
    bool v6_ = false;
    std::thread thread_;
};

}  // namespace drover::server::gossip
