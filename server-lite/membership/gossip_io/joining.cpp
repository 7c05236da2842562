// SPDX-License-Identifier: Apache-2.0
// Joining, leaving and cluster-wide keyring operations.
#include "base/host_port.h"
#include "ports/reason_codec.h"
#include "server-lite/membership/gossip_io/gossip_impl.h"

namespace drover::server::gossip {
namespace {

constexpr int kDefaultPort = 4648;
constexpr int64_t kJoinLanEveryNs = 5 * kSecond;

}  // namespace

void Gossip::Impl::join_peer(Pool& pool, const Address& peer,
                             std::function<void(Result<std::string> sender)> done) {
    error_code error;
    const auto ip = asio::ip::make_address(peer.host, error);
    if (error) return done(make_error(Code::InvalidArgument, "{} is not an IP address", peer.host));
    pool.set_tags(o.tags());
    auto bytes = encode(pool.full_state(mono_now()), keys_);
    if (!bytes) return done(std::move(bytes).error());
    ++joins_in_flight;
    Stream::call(
        io, {ip, static_cast<uint16_t>(peer.port)}, std::move(*bytes),
        [this, &pool, peer, done = std::move(done)](Result<std::string> frame) {
            --joins_in_flight;
            auto packet = frame ? decode(*frame, keys_) : Result<Packet>(frame.error());
            if (!packet) return done(std::move(packet).error());
            if (pool.is_from_removed(*packet))
                return done(Error(Code::PermissionDenied, "that server was removed from the cluster"));
            if (auto stepped = pool.step(mono_now(), peer, *packet); !stepped) {
                const auto& reason = stepped.error().message();
                const bool other_cluster = packet->sender().ends_with("." + o.region) &&
                                           ports::decode_reason("", reason) == ErrorReason::DifferentCluster;
                return done(other_cluster ? Error(Code::AlreadyExists, reason) : stepped.error());
            }
            pump();
            done(packet->sender());
        });
}

// Periodically looks for a server of this region that is in the WAN pool but not in this server's LAN pool,
// and joins it. A single join merges the two servers' LAN pools.
void Gossip::Impl::join_lan() {
    for (Pool* pool : {lan.get(), wan.get()}) pool->set_tags(o.tags());
    for (const Member& member : wan->members()) {
        const Member* here = lan->find(member.name());
        if (!is_up(member) || !in_region(member) || (here && is_up(*here))) continue;
        join_peer(*lan, address_of(member), [](auto) {});
        break;
    }
    join_lan_.expires_after(std::chrono::nanoseconds(kJoinLanEveryNs));
    join_lan_.async_wait([this](const error_code& error) {
        if (error) return;
        join_lan();
        join_lost_regions();
    });
}

// The pool forgets failed servers when it restarts, so two regions could otherwise lose each other for good.
void Gossip::Impl::join_lost_regions() {
    if (!o.lost_regions || wan->self().state() == LEFT || std::exchange(joining_lost_regions_, true)) return;
    join(o.lost_regions(), [this](const Joined& joined) {
        joining_lost_regions_ = false;
        if (joined.count == 0 && !joined.errors.empty())
            warnings_.warn("cannot rejoin a federated region: " + joined.errors, "");
    });
}

void Gossip::Impl::join(const std::vector<std::string>& addresses, std::function<void(const Joined&)> done) {
    auto joined = std::make_shared<Joined>();
    joined->left = addresses.size();
    joined->done = std::move(done);
    auto finish = [this, joined](const std::string& text, const Result<std::string>& sender) {
        if (!sender)
            joined->errors +=
                fmt::format("{}{}: {}", joined->errors.empty() ? "" : "; ", text, sender.error().message());
        else if (*sender != wan->self().name())
            ++joined->count;
        if (!sender && sender.error().code() == Code::AlreadyExists) joined->other_cluster = true;
        if (--joined->left > 0) return;
        if (joined->count > 0) join_lan();
        joined->done(*joined);
    };
    for (const std::string& text : addresses) {
        const auto address = parse_host_port(text);
        if (!address) {
            asio::post(io, [=] { finish(text, address.error()); });
            continue;
        }
        auto resolver = std::make_shared<tcp::resolver>(io);
        const int to_port = address->port == 0 ? kDefaultPort : address->port;
        resolver->async_resolve(
            address->host, std::to_string(to_port),
            [this, finish, text, resolver](const error_code& error, const auto& found) {
                if (error) return finish(text, make_error(Code::NotFound, "{}", error.message()));
                const auto at = found.begin()->endpoint();
                join_peer(*wan, to_address(at.address(), at.port()),
                          [finish, text](Result<std::string> sender) { finish(text, sender); });
            });
    }
    if (addresses.empty()) joined->done(*joined);
}

void Gossip::Impl::retry_join(int64_t attempt) {
    std::vector<std::string> addresses = stored_peers();
    addresses.insert(addresses.end(), o.retry_join.begin(), o.retry_join.end());
    join(addresses, [this, attempt](const Joined& joined) {
        const auto members = wan->members();
        const auto up = std::count_if(members.begin(), members.end(), is_up);
        if (joined.count > 0 || up > 1)
            return log::info("server.gossip", "joined other servers", {{"servers", up - 1}});
        const bool only_itself = joined.errors.empty();
        if (!o.retry_join.empty() && !only_itself)
            log::warn("server.gossip", "no server could be joined yet",
                      {{"attempt", attempt},
                       {"error", joined.errors},
                       {"retry_in", format_duration(o.retry_interval_ns)}});
        if (!o.retry_join.empty() && !only_itself && o.retry_max > 0 && attempt >= o.retry_max) {
            log::error("server.gossip", "no server could be joined: retry_max is reached",
                       {{"attempts", attempt}});
            if (o.give_up) o.give_up();
            return;
        }
        retry_.expires_after(std::chrono::nanoseconds(std::max(o.retry_interval_ns, kSecond)));
        retry_.async_wait([this, attempt](const error_code& error) {
            if (!error) retry_join(attempt + 1);
        });
    });
}

// ---- operator requests

void Gossip::Impl::broadcast_keyring_request(const std::string& action, const std::string& key,
                                             std::function<void(Result<ports::GossipKeys>)> done) {
    if (!keys_.any())
        return done(make_error(Code::FailedPrecondition,
                               "gossip is not encrypted: start the servers with server {{ encrypt }} first"));
    struct Round {
        ports::GossipKeys keys;
        int failed = 0, left = 0;
        std::string errors;
    };
    auto round = std::make_shared<Round>();
    auto finish = [round, done = std::move(done)](const std::string& name,
                                                  const Result<KeyringAnswer>& answer) {
        const std::string error = !answer ? answer.error().message() : answer->error();
        if (answer)
            for (const auto& one : answer->keys()) ++round->keys.keys[one];
        if (!error.empty()) {
            ++round->failed;
            round->errors += fmt::format("; {}: {}", name, error);
        }
        if (--round->left > 0) return;
        if (round->failed == 0) return done(std::move(round->keys));
        done(make_error(Code::FailedPrecondition, "{}/{} nodes reported failure{}", round->failed,
                        round->keys.servers, round->errors));
    };
    evict_removed();
    Packet request = wan->packet();
    request.mutable_keyring()->set_action(action);
    request.mutable_keyring()->set_key(key);
    // Encrypt the request now, because applying it locally may change this server's keys.
    const auto bytes = encode(request, keys_);
    std::vector<Member> up;
    for (auto& member : wan->members())
        if (is_up(member)) up.push_back(std::move(member));
    round->left = round->keys.servers = static_cast<int>(up.size());
    for (const Member& member : up) {
        if (member.name() == wan->self().name()) {
            finish(member.name(), change_keys(request.keyring()));
            continue;
        }
        error_code error;
        const auto ip = asio::ip::make_address(member.host(), error);
        if (error || !bytes) {
            finish(member.name(), make_error(Code::Internal, "cannot send the request"));
            continue;
        }
        Stream::call(io, {ip, static_cast<uint16_t>(member.port())}, *bytes,
                     [this, finish, name = member.name()](Result<std::string> frame) {
                         auto packet = frame ? decode(*frame, keys_) : Result<Packet>(frame.error());
                         if (!packet) return finish(name, packet.error());
                         if (packet->has_refusal())
                             return finish(name,
                                           make_error(Code::FailedPrecondition, "{}", packet->refusal()));
                         finish(name, packet->keyring_answer());
                     });
    }
}

KeyringAnswer Gossip::Impl::change_keys(const KeyringRequest& request) {
    KeyringAnswer answer;
    auto done = keys_.any()
                    ? keys_.apply(request.action(), request.key())
                    : Status(make_error(Code::FailedPrecondition, "gossip is not encrypted on this server"));
    if (!done) answer.set_error(done.error().message());
    for (auto& key : keys_.list()) answer.add_keys(std::move(key));
    return answer;
}

// Removes the servers that an operator forced to leave, once they have failed. Removing a live one would
// only make it rejoin, and would cost the cluster a voter in between.
void Gossip::Impl::apply_forced_leaves() {
    const int64_t now = mono_now();
    const std::lock_guard lock(mutex);
    std::erase_if(forced_leaves, [&](const auto& entry) {
        const auto& [name, forced] = entry;
        if (now > forced.until) return true;
        const bool here = lan->find(name) != nullptr;
        const auto done = (here ? lan : wan)->force_leave(now, name, forced.prune);
        // Remove the member from the WAN pool too. If that pool still sees it as alive, this call fails, and
        // handle_event() repeats it once the pool detects the failure.
        if (done && here) static_cast<void>(wan->force_leave(now, name, forced.prune).has_value());
        return done.has_value() || done.error().code() == Code::NotFound;
    });
}

void Gossip::Impl::leave() {
    retry_.cancel();
    for (Pool* pool : {lan.get(), wan.get()}) pool->leave(mono_now());
    if (!peers_path().empty() && !o.rejoin_after_leave) ::unlink(peers_path().c_str());
    pump();
}

}  // namespace drover::server::gossip
