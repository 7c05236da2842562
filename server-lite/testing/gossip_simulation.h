// SPDX-License-Identifier: Apache-2.0
// Runs many pools on a simulated network and clock, for tests. A run is determined by its seed.
#pragma once
#include <functional>
#include <map>
#include <memory>
#include <random>
#include <string>
#include <vector>

#include "server-lite/membership/gossip/pool.h"

namespace drover::server::gossip {

class Simulation {
 public:
    struct Server {
        Member self;
        std::unique_ptr<Pool> pool;  // null while the server is down
        int side = 0;                // only servers on the same side of a partition can communicate
        int64_t lag_ns = 0;          // delay before it handles each message
        bool paused = false;         // as with SIGSTOP: datagrams queue up
        std::vector<std::function<void()>> waiting;
        int64_t tick_at = -1;
        std::vector<Event> events;
    };

    explicit Simulation(uint64_t seed, const Profile& profile = kLan) : random(seed), profile_(profile) {}

    size_t add() {
        const size_t n = servers.size();
        Server server;
        server.self.set_name(fmt::format("s{:03}.global", n));
        server.self.set_host(fmt::format("10.0.{}.{}", n / 250, n % 250 + 1));
        server.self.set_port(4648);
        (*server.self.mutable_tags())["region"] = "global";
        (*server.self.mutable_tags())["id"] = fmt::format("6ba7b810-9dad-11d1-80b4-{:012}", n);
        (*server.self.mutable_tags())["rpc_addr"] = server.self.host();
        at_[address_of(server.self)] = n;
        servers.push_back(std::move(server));
        start(n);
        return n;
    }
    void start(size_t n) {
        servers[n].pool = std::make_unique<Pool>("lan.global", profile_, servers[n].self, random(), now);
        servers[n].waiting.clear();
        servers[n].paused = false;
        drain(n);
    }
    void kill(size_t n) { servers[n].pool.reset(); }
    void join(size_t n, size_t to) {
        stream(n, address_of(servers[to].self), servers[n].pool->full_state(now));
    }
    void resume(size_t n) {
        servers[n].paused = false;
        for (auto& handle : std::exchange(servers[n].waiting, {})) handle();
        drain(n);
    }

    void run(int64_t ns) {
        run_until([] { return false; }, ns);
    }
    // Returns the simulated time until `reached` held, or -1 on timeout.
    int64_t run_until(const std::function<bool()>& reached, int64_t at_most_ns) {
        const int64_t begin = now;
        int64_t look_at = now;
        while (now - begin <= at_most_ns) {
            if (now >= look_at) {
                if (reached()) return now - begin;
                look_at = now + 100 * kMillisecond;
            }
            if (queue_.empty() || queue_.begin()->first.first > begin + at_most_ns) break;
            auto next = queue_.extract(queue_.begin());
            now = next.key().first;
            next.mapped()();
        }
        now = std::max(now, begin + at_most_ns);
        return reached() ? at_most_ns : -1;
    }

    // Returns the state of `other` as `viewer` sees it, or -1 if unknown.
    int view(size_t viewer, size_t other) const {
        for (const Member& member : servers[viewer].pool->members())
            if (member.name() == servers[other].self.name()) return member.state();
        return -1;
    }
    // Whether every running server sees exactly the running servers as alive.
    bool agree() const {
        for (const Server& viewer : servers) {
            if (!viewer.pool) continue;
            std::map<std::string, State> seen;
            for (const Member& member : viewer.pool->members()) seen[member.name()] = member.state();
            for (const Server& other : servers) {
                const auto found = seen.find(other.self.name());
                const bool alive = found != seen.end() && found->second == ALIVE;
                const bool gone =
                    found == seen.end() || !(found->second == ALIVE || found->second == SUSPECT);
                if (other.pool ? !alive : !gone) return false;
            }
        }
        return true;
    }
    size_t count(size_t viewer, Change change) const {
        size_t n = 0;
        for (const Event& event : servers[viewer].events) n += event.change == change ? 1 : 0;
        return n;
    }

    std::vector<Server> servers;
    std::mt19937_64 random;
    int64_t now = 1'000 * kSecond;
    double loss = 0;  // fraction of datagrams dropped
    int64_t delay_ns_max = 2 * kMillisecond;
    uint64_t datagrams = 0, bytes = 0;

 private:
    void at(int64_t when, std::function<void()> what) { queue_[{when, ++order_}] = std::move(what); }
    int64_t arrival_time() {
        return now + 1 + static_cast<int64_t>(random() % static_cast<uint64_t>(delay_ns_max));
    }
    bool reaches(size_t from, size_t to) const {
        return servers[to].pool && servers[from].pool && servers[from].side == servers[to].side;
    }

    void drain(size_t n) {
        Server& server = servers[n];
        if (!server.pool) return;
        Ready ready = server.pool->ready();
        for (auto& event : ready.events) server.events.push_back(std::move(event));
        for (auto& out : ready.out) {
            if (out.channel == Channel::Stream) {
                stream(n, out.to, std::move(out.packet));
                continue;
            }
            ++datagrams;
            bytes += out.packet.ByteSizeLong();
            DROVER_ASSERT(out.packet.ByteSizeLong() <= kDatagramBytes);
            const auto to = at_.find(out.to);
            if (to == at_.end() || static_cast<double>(random() % 10'000) < loss * 10'000) continue;
            auto packet = std::make_shared<const Packet>(std::move(out.packet));
            at(arrival_time(), [this, n, to = to->second, packet] {
                if (reaches(n, to)) handle(to, [this, n, to, packet] { step(to, n, *packet); });
            });
        }
        plan_tick(n);
    }

    // Runs `what` on server `n`, with a delay if that server is lagging or paused. Drops it if the server
    // dies first.
    void handle(size_t n, std::function<void()> what) {
        Server& server = servers[n];
        const Pool* life = server.pool.get();
        auto run = [this, n, life, what = std::move(what)] {
            if (!life || servers[n].pool.get() != life) return;
            what();
            drain(n);
        };
        if (server.paused) {
            constexpr size_t kSocketBuffer = 100;
            if (server.waiting.size() < kSocketBuffer) server.waiting.emplace_back(std::move(run));
        } else if (server.lag_ns > 0) {
            at(now + server.lag_ns, std::move(run));
        } else {
            run();
        }
    }

    void step(size_t n, size_t from, const Packet& packet) {
        static_cast<void>(servers[n].pool->step(now, address_of(servers[from].self), packet).has_value());
    }

    void stream(size_t from, const Address& address, Packet request) {
        const auto found = at_.find(address);
        if (found == at_.end()) return;
        auto packet = std::make_shared<const Packet>(std::move(request));
        at(arrival_time(), [this, from, to = found->second, packet] {
            if (!reaches(from, to) || servers[to].paused) return;
            handle(to, [this, from, to, packet] {
                auto answer = std::make_shared<const Packet>(servers[to].pool->answer(now, *packet));
                at(arrival_time(), [this, from, to, answer] {
                    if (reaches(to, from))
                        handle(from, [this, from, to, answer] { step(from, to, *answer); });
                });
            });
        });
    }

    void plan_tick(size_t n) {
        const int64_t due = std::max(servers[n].pool->due(), now + 1);
        if (servers[n].tick_at > now && servers[n].tick_at <= due) return;
        servers[n].tick_at = due;
        at(due, [this, n, due] {
            if (!servers[n].pool || servers[n].tick_at != due || servers[n].paused) return;
            servers[n].pool->tick(now);
            servers[n].tick_at = -1;
            drain(n);
        });
    }

    const Profile profile_;
    std::map<Address, size_t> at_;
    std::map<std::pair<int64_t, uint64_t>, std::function<void()>> queue_;
    uint64_t order_ = 0;
};

}  // namespace drover::server::gossip
