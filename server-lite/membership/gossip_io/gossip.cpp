// SPDX-License-Identifier: Apache-2.0
#include "server-lite/membership/gossip_io/gossip.h"

#include <random>

#include <boost/asio/ip/v6_only.hpp>

#include "base/contain.h"
#include "base/host_port.h"
#include "base/strings.h"
#include "proto/cluster/enrollment.pb.h"
#include "server-lite/membership/gossip_io/gossip_impl.h"

namespace drover::server::gossip {
namespace {

constexpr size_t kStreamsMax = 128;
constexpr int64_t kLeaveTimeoutNs = 5 * kSecond;
constexpr int64_t kForcedLeaveNs = 3 * kMinute;  // covers failure detection

Member member_of(const Options& o, const HostPort& address) {
    Member member;
    member.set_name(o.name + "." + o.region);
    member.set_host(address.host);
    member.set_port(static_cast<uint32_t>(address.port));
    for (const auto& [name, value] : o.tags()) (*member.mutable_tags())[name] = value;
    return member;
}

Status deliver(Pool& pool, const Address& from, const Packet& packet) {
    return contain("a gossip message", [&] { return pool.step(mono_now(), from, packet); });
}

}  // namespace

Address to_address(const asio::ip::address& ip, uint16_t port) {
    const bool mapped = ip.is_v6() && ip.to_v6().is_v4_mapped();
    return {mapped ? asio::ip::make_address_v4(asio::ip::v4_mapped, ip.to_v6()).to_string() : ip.to_string(),
            port};
}

// ---- sockets

error_code Gossip::Impl::bind(const asio::ip::address& ip, uint16_t wanted) {
    error_code error, ignored;
    udp_.close(ignored);
    tcp_.close(ignored);
    const tcp::endpoint stream(ip, wanted);
    if (tcp_.open(stream.protocol(), error); error) return error;
    tcp_.set_option(asio::socket_base::reuse_address(true), ignored);
    if (ip.is_v6()) tcp_.set_option(asio::ip::v6_only(false), ignored);
    if (tcp_.bind(stream, error); error) return error;
    if (tcp_.listen(asio::socket_base::max_listen_connections, error); error) return error;
    port = tcp_.local_endpoint(error).port();
    const udp::endpoint packets(ip, port);
    if (udp_.open(packets.protocol(), error); error) return error;
    if (ip.is_v6()) udp_.set_option(asio::ip::v6_only(false), ignored);
    v6_ = ip.is_v6();
    udp_.non_blocking(true, ignored);
    udp_.bind(packets, error);
    return error;
}

Status Gossip::Impl::listen() {
    error_code error;
    const auto ip = asio::ip::make_address(o.bind_host, error);
    if (error)
        return make_error(Code::InvalidArgument, "addresses.serf is \"{}\", expected an IP address",
                          o.bind_host);
    for (int attempt = o.port == 0 ? 20 : 1; attempt > 0; --attempt)
        if (error = bind(ip, o.port); !error) break;
    if (error)
        return make_error(error == asio::error::address_in_use ? Code::AlreadyExists : Code::Unavailable,
                          "listen on {} for gossip: {}", join_host_port(o.bind_host, o.port),
                          error.message());
    DROVER_TRY(HostPort advertised, parse_host_port(o.advertise));
    if (advertised.port == 0 || o.port == 0) advertised.port = port;
    if (asio::ip::make_address(advertised.host, error); error) {
        const auto found = tcp::resolver(io).resolve(advertised.host, "", error);
        if (error)
            return make_error(Code::InvalidArgument, "advertise.serf {}: {}", advertised.host,
                              error.message());
        advertised.host = found.begin()->endpoint().address().to_string();
    }
    const auto self = member_of(o, advertised);
    std::random_device random;
    const int64_t now = mono_now();
    lan = std::make_unique<Pool>("lan." + o.region, kLan, self, random(), now);
    wan = std::make_unique<Pool>("wan", kWan, self, random(), now);
    for (Pool* pool : {lan.get(), wan.get()}) pool->set_removed(o.is_removed);
    publish();
    return {};
}

void Gossip::Impl::run() {
    receive();
    accept();
    join_lan();
    pump();
    if (!o.retry_join.empty() || !stored_peers().empty()) asio::post(io, [this] { retry_join(1); });
    thread_ = std::thread([this] {
        const auto work = asio::make_work_guard(io);
        io.run();
    });
}

void Gossip::Impl::receive() {
    udp_.async_receive_from(asio::buffer(datagram_), from_, [this](const error_code& error, size_t bytes) {
        if (error == asio::error::operation_aborted) return;
        if (!error) {  // ignore errors: they are ICMP replies to earlier sends
            const auto from = to_address(from_.address(), from_.port());
            auto packet = decode({datagram_.data(), bytes}, keys_);
            auto to = packet ? pool(*packet) : Result<Pool*>(packet.error());
            auto done = to ? deliver(**to, from, *packet) : Status(to.error());
            if (!done) warnings_.warn(done.error().message(), from.host);
            pump();
        }
        receive();
    });
}

void Gossip::Impl::accept() {
    tcp_.async_accept([this](const error_code& error, tcp::socket socket) {
        if (error == asio::error::operation_aborted) return;
        if (error) {  // probably out of file descriptors, so back off
            accept_again_.expires_after(std::chrono::milliseconds(100));
            return accept_again_.async_wait([this](const error_code& stopped) {
                if (!stopped) accept();
            });
        }
        error_code gone;
        const auto peer = socket.remote_endpoint(gone);
        const std::string from = gone ? "" : to_address(peer.address(), peer.port()).host;
        if (*streams_ >= kStreamsMax) {
            warnings_.warn("too many connections are open", from);
        } else {
            ++*streams_;
            const std::shared_ptr<void> open(nullptr, [count = streams_](void*) { --*count; });
            std::make_shared<Stream>(std::move(socket))
                ->serve([this, from, open](Result<std::string> request) {
                    auto response =
                        contain("a gossip request", [&] { return answer(from, std::move(request)); });
                    return response ? std::move(*response) : refusal(response.error());
                });
        }
        accept();
    });
}

// Returns the pool that the packet is addressed to.
Result<Pool*> Gossip::Impl::pool(const Packet& packet) {
    if (wan->is_from_removed(packet)) return Error(Code::PermissionDenied, std::string(kRemovedServer));
    if (packet.has_refusal() || packet.pool() == wan->id()) return wan.get();
    if (packet.pool() == lan->id()) return lan.get();
    return make_error(Code::FailedPrecondition,
                      "the message is for pool \"{}\", but this server is in region \"{}\"", packet.pool(),
                      o.region);
}

std::string Gossip::Impl::answer(const std::string& from, Result<std::string> frame) {
    auto packet = frame ? decode(*frame, keys_) : Result<Packet>(frame.error());
    auto to = packet ? pool(*packet) : Result<Pool*>(packet.error());
    if (!to) {
        // TCP health checks, such as Consul's, close the connection without a request.
        if (frame || frame.error().code() != Code::Unavailable) warnings_.warn(to.error().message(), from);
        return refusal(to.error());
    }
    Packet out;
    if (packet->has_keyring()) {
        *out.mutable_keyring_answer() = change_keys(packet->keyring());
    } else {
        (*to)->set_tags(o.tags());
        out = (*to)->answer(mono_now(), *packet);
        if (out.has_refusal()) warnings_.warn(out.refusal(), from);
    }
    auto bytes = encode(out, keys_);
    pump();
    return bytes ? *bytes : refusal(bytes.error());
}

void Gossip::Impl::send(Pool& pool, Outgoing out) {
    error_code error;
    auto ip = asio::ip::make_address(out.to.host, error);
    auto bytes = encode(out.packet, keys_);
    if (error || !bytes) return;
    const auto to_port = static_cast<uint16_t>(out.to.port);
    if (out.channel == Channel::Datagram) {
        if (ip.is_v4() && v6_) ip = asio::ip::make_address_v6(asio::ip::v4_mapped, ip.to_v4());
        udp_.send_to(asio::buffer(*bytes), {ip, to_port}, 0, error);  // the protocol tolerates loss
        return;
    }
    Stream::call(io, {ip, to_port}, std::move(*bytes), [this, &pool, to = out.to](Result<std::string> frame) {
        auto packet = frame ? decode(*frame, keys_) : Result<Packet>(frame.error());
        if (packet && !pool.is_from_removed(*packet) && deliver(pool, to, *packet)) pump();
    });
}

// ---- members

void Gossip::Impl::pump() {
    bool changed = false;
    for (Pool* pool : {lan.get(), wan.get()}) {
        const int64_t now = mono_now();
        if (now >= pool->due()) pool->tick(now);
        apply_forced_leaves();
        Ready ready = pool->ready();
        for (auto& out : ready.out) send(*pool, std::move(out));
        for (const auto& event : ready.events) handle_event(*pool, event);
        changed = changed || !ready.events.empty();
    }
    if (changed) {
        publish();
        store_peers();
        if (o.changed) o.changed();
    }
    const int64_t due = std::min(lan->due(), wan->due());
    tick_.expires_after(std::chrono::nanoseconds(std::max<int64_t>(due - mono_now(), kMillisecond)));
    tick_.async_wait([this](const error_code& error) {
        if (!error) pump();
    });
}

void Gossip::Impl::evict_removed() {
    for (Pool* pool : {lan.get(), wan.get()}) pool->evict_removed(mono_now());
    pump();
}

void Gossip::Impl::handle_event(const Pool& pool, const Event& event) {
    const Member& member = event.member;
    const std::string address = join_host_port(member.host(), member.port());
    if (event.change == Change::NameConflict)
        return warnings_.warn(
            fmt::format(
                "another server has the name {}, or it has moved and its old address has not failed yet",
                member.name()),
            address);
    // Do not log WAN events about servers of this region: the LAN pool reports the same events sooner.
    if (&pool == wan.get() && in_region(member)) {
        const Member* here = lan->find(member.name());
        if (event.change == Change::Failed && here && (here->state() == LEFT || here->state() == PRUNED))
            static_cast<void>(
                wan->force_leave(mono_now(), member.name(), here->state() == PRUNED).has_value());
        return;
    }
    const char* what = event.change == Change::Alive    ? "a server has joined"
                       : event.change == Change::Failed ? "a server has failed"
                       : event.change == Change::Left   ? "a server has left"
                       : event.change == Change::Gone   ? "a server was removed from the member list"
                                                        : nullptr;
    if (what) log::info("server.gossip", what, {{"name", member.name()}, {"address", address}});
}

void Gossip::Impl::publish() {
    std::vector<Member> next = lan->members();
    for (auto& member : wan->members())
        if (!lan->find(member.name())) next.push_back(std::move(member));
    std::sort(next.begin(), next.end(), [](const Member& a, const Member& b) { return a.name() < b.name(); });
    std::lock_guard lock(mutex);
    view = std::move(next);
}

// Stores the live peers' addresses, so that the server can rejoin them after a restart.
void Gossip::Impl::store_peers() {
    std::string text;
    for (const Member& member : wan->members())
        if (is_up(member) && member.name() != wan->self().name())
            text += join_host_port(member.host(), member.port()) + "\n";
    if (text.empty() || text == stored_peers_text_ || peers_path().empty() || wan->self().state() == LEFT)
        return;
    if (auto written = write_file(peers_path(), text); !written)
        return warnings_.warn(written.error().message(), "");
    stored_peers_text_ = std::move(text);
}

std::vector<std::string> Gossip::Impl::stored_peers() const {
    std::vector<std::string> addresses;
    if (peers_path().empty()) return addresses;
    for (auto& line : split(read_file(peers_path(), 1 << 20).value_or(""), '\n'))
        if (!line.empty()) addresses.push_back(std::move(line));
    return addresses;
}

// ---- public methods

Gossip::Gossip(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
Gossip::~Gossip() = default;

Result<std::unique_ptr<Gossip>> Gossip::start(Options options) {
    const std::string file = options.dir.empty() ? "" : join_path(options.dir, "gossip.keyring");
    DROVER_TRY(auto keys, Keys::open(file, options.encrypt));
    const bool encrypted = keys.any();
    std::unique_ptr<Gossip> gossip(new Gossip(std::make_unique<Impl>(std::move(options), std::move(keys))));
    DROVER_CHECK(gossip->impl_->listen());
    gossip->impl_->run();
    const auto& o = gossip->impl_->o;
    log::info("server.gossip", "gossip is ready",
              {{"address", join_host_port(o.bind_host, gossip->port())}, {"encrypted", encrypted}});
    if (o.start_join.empty()) return gossip;
    auto joined = gossip->join(o.start_join);
    if (!joined) return std::move(joined).error().context("start_join");
    return gossip;
}

std::vector<Member> Gossip::members() const {
    std::lock_guard lock(impl_->mutex);
    return impl_->view;
}

std::string Gossip::primary_key() const {
    return impl_->on_thread([this] { return impl_->primary_key(); });
}

cluster::GossipKeySet Gossip::local_keyring() const {
    return impl_->on_thread([this] { return impl_->local_keys().to_keyring(); });
}

Status Gossip::adopt_keyring(const cluster::GossipKeySet& offered) {
    return impl_->on_thread([&] { return impl_->local_keys().adopt(offered); });
}

uint16_t Gossip::port() const {
    return impl_->port;
}

Result<int> Gossip::join(const std::vector<std::string>& addresses) {
    std::promise<Result<int>> promise;
    auto future = promise.get_future();
    asio::post(impl_->io, [&] {
        impl_->join(addresses, [&promise](const Impl::Joined& joined) {
            if (joined.count == 0 && !joined.errors.empty())
                return promise.set_value(
                    Error(joined.other_cluster ? Code::AlreadyExists : Code::Unavailable, joined.errors));
            promise.set_value(joined.count);
        });
    });
    return future.get();
}

Status Gossip::force_leave(const std::string& name, bool prune) {
    impl_->on_thread([&] {
        if (name == impl_->lan->self().name()) return;  // a server never sees itself fail
        {
            const std::lock_guard lock(impl_->mutex);
            impl_->forced_leaves[name] = {prune, mono_now() + kForcedLeaveNs};
        }
        impl_->pump();
    });
    return {};
}

void Gossip::evict_removed() {
    asio::post(impl_->io, [impl = impl_.get()] { impl->evict_removed(); });
}

bool Gossip::is_leaving(const std::string& name) const {
    const std::lock_guard lock(impl_->mutex);
    return impl_->forced_leaves.contains(name);
}

Result<ports::GossipKeys> Gossip::keyring(const std::string& action, const std::string& key) {
    std::promise<Result<ports::GossipKeys>> promise;
    auto future = promise.get_future();
    asio::post(impl_->io, [&] {
        impl_->broadcast_keyring_request(
            action, key, [&promise](Result<ports::GossipKeys> keys) { promise.set_value(std::move(keys)); });
    });
    return future.get();
}

void Gossip::leave() {
    impl_->on_thread([this] { impl_->leave(); });
    const int64_t begin = mono_now();
    // Also wait for joins in flight, since they announce this server as alive.
    while (mono_now() - begin < kLeaveTimeoutNs && !impl_->on_thread([this] {
        return impl_->joins_in_flight == 0 && impl_->lan->leave_announced() && impl_->wan->leave_announced();
    }))
        std::this_thread::sleep_for(std::chrono::milliseconds(50));
}

}  // namespace drover::server::gossip
