// SPDX-License-Identifier: Apache-2.0
// A pool's timers: probes, suspicion timeouts, dissemination and reaping.
#include <algorithm>
#include <cmath>

#include "server-lite/membership/gossip/pool.h"

namespace drover::server::gossip {
namespace {

constexpr int kSlownessMax = 8;
constexpr size_t kIndirectProbes = 3;
constexpr int kRetransmitFactor = 4;  // each update is sent kRetransmitFactor * log10(members) times
constexpr int64_t kPauseNs = 2 * kSecond;

int log10_up(size_t n) {
    return static_cast<int>(std::ceil(std::log10(static_cast<double>(n) + 1)));
}

}  // namespace

int64_t Pool::due() const {
    return broadcasts_.empty() ? next_timer() : std::min(next_timer(), next_gossip_);
}

int64_t Pool::next_timer() const {
    int64_t at = std::min({next_exchange_, next_reconnect_, next_failure_});
    for (const auto& [number, relay] : relays_) at = std::min(at, relay.nack_at);
    if (self().state() == LEFT) return at;
    if (!probe_) return std::min(at, next_probe_);
    return std::min(at, probe_->indirect_sent || probe_->answered ? probe_->ends_at : probe_->indirect_at);
}

void Pool::tick(int64_t now) {
    compensate_pause(now);
    run_relays(now);
    if (self().state() != LEFT) {
        if (probe_ && !probe_->answered && !probe_->indirect_sent && now >= probe_->indirect_at)
            probe_indirectly(now);
        if (probe_ && now >= probe_->ends_at) end_probe(now);
        if (!probe_ && now >= next_probe_) begin_probe(now);
    }
    if (now >= next_failure_) run_suspicions(now);
    if (now >= next_exchange_ || now >= next_reconnect_) exchange(now);
    if (now >= next_gossip_) gossip(now);
}

// If this process was stopped or suspended, shifts the timers so that no peer is blamed for the silence.
void Pool::compensate_pause(int64_t now) {
    const int64_t late = now - next_timer();
    if (late < kPauseNs) return;
    for (auto& [name, row] : rows_)
        if (row.member.state() == SUSPECT) row.fails_at += late;
    if (next_failure_ != kNever) next_failure_ += late;
    probe_.reset();
    relays_.clear();
    next_probe_ = now + profile_.probe_interval_ns;
    next_gossip_ = now;
    next_exchange_ = std::max(next_exchange_, now);
    next_reconnect_ = std::max(next_reconnect_, now);
    adjust_slowness(+1);
}

void Pool::adjust_slowness(int by) {
    slowness_ = std::clamp(slowness_ + by, 0, kSlownessMax);
}

size_t Pool::live_peers() const {
    return static_cast<size_t>(std::count_if(rows_.begin(), rows_.end(), [this](const auto& row) {
        return row.first != name_ && is_up(row.second.member);
    }));
}

template <class Wanted>
std::vector<Pool::Row*> Pool::pick(size_t count, Wanted wanted) {
    std::vector<Row*> found;
    for (auto& [name, row] : rows_)
        if (name != name_ && wanted(row)) found.push_back(&row);
    count = std::min(count, found.size());
    for (size_t i = 0; i < count; ++i) std::swap(found[i], found[i + random_() % (found.size() - i)]);
    found.resize(count);
    return found;
}

// ---- probing

void Pool::begin_probe(int64_t now) {
    const int64_t slowness = slowness_ + 1;
    next_probe_ = now + profile_.probe_interval_ns;
    for (;;) {
        if (round_.empty()) {
            for (const Row* row : pick(rows_.size(), [](const Row& one) { return is_up(one.member); }))
                round_.push_back(row->member.name());
            if (round_.empty()) return;
        }
        const std::string name = std::move(round_.back());
        round_.pop_back();
        const auto row = rows_.find(name);
        if (row == rows_.end() || !is_up(row->second.member)) continue;
        next_probe_ = now + slowness * profile_.probe_interval_ns;
        probe_ = Probe{.target = name,
                       .number = ++last_number_,
                       .indirect_at = now + slowness * profile_.probe_timeout_ns,
                       .ends_at = next_probe_};
        Packet ping = packet();
        ping.mutable_ping()->set_number(last_number_);
        ping.mutable_ping()->set_target(name);
        return send(now, Channel::Datagram, row->second.member, std::move(ping));
    }
}

void Pool::probe_indirectly(int64_t now) {
    probe_->indirect_sent = true;
    const auto target = rows_.find(probe_->target);
    if (target == rows_.end()) return;
    const auto others = pick(kIndirectProbes, [&](const Row& row) {
        return row.member.state() == ALIVE && &row != &target->second;
    });
    probe_->nacks_missing = static_cast<int>(others.size());
    Packet ask = packet();
    ask.mutable_relay()->set_number(probe_->number);
    ask.mutable_relay()->set_target(probe_->target);
    for (const Row* other : others) send(now, Channel::Datagram, other->member, ask);
    // Also try TCP, since some networks drop only UDP.
    Packet ping = packet();
    ping.mutable_ping()->set_number(probe_->number);
    ping.mutable_ping()->set_target(probe_->target);
    send(now, Channel::Stream, target->second.member, std::move(ping));
}

void Pool::acknowledged(int64_t now, uint64_t number) {
    if (probe_ && probe_->number == number) {
        probe_->answered = true;
        return;
    }
    const auto found = relays_.find(number);
    if (found == relays_.end()) return;
    Packet ack = packet();
    ack.set_ack(found->second.number);
    piggyback(now, "", ack);
    ready_.out.push_back({Channel::Datagram, found->second.from, std::move(ack)});
    relays_.erase(found);
}

void Pool::end_probe(int64_t now) {
    const Probe probe = std::move(*probe_);
    probe_.reset();
    if (probe.answered) return adjust_slowness(-1);
    // Members asked to probe indirectly should at least have sent a nack. Missing nacks suggest that the
    // problem is on this server, so it extends its own timeouts.
    adjust_slowness(probe.nacks_missing);
    const auto row = rows_.find(probe.target);
    if (row == rows_.end() || !is_up(row->second.member)) return;
    if (row->second.member.state() == SUSPECT) return suspect(now, row->second, name_);
    Member member = row->second.member;
    member.set_state(SUSPECT);
    member.set_accuser(name_);
    put(now, std::move(member));
}

void Pool::relay(int64_t now, const Address& from, const Ping& ping) {
    const auto target = rows_.find(ping.target());
    if (target == rows_.end() || ping.target() == name_ || relays_.size() >= kRelaysMax) return;
    relays_[++last_number_] = {
        .from = from, .number = ping.number(), .nack_at = now + profile_.probe_timeout_ns * 4 / 5};
    Packet on = packet();
    on.mutable_ping()->set_number(last_number_);
    on.mutable_ping()->set_target(ping.target());
    send(now, Channel::Datagram, target->second.member, std::move(on));
}

void Pool::run_relays(int64_t now) {
    for (auto it = relays_.begin(); it != relays_.end();) {
        Relay& relay = it->second;
        if (now < relay.nack_at) {
            ++it;
            continue;
        }
        if (relay.nacked) {
            it = relays_.erase(it);
            continue;
        }
        Packet nack = packet();
        nack.set_nack(relay.number);
        ready_.out.push_back({Channel::Datagram, relay.from, std::move(nack)});
        relay.nacked = true;  // keep the relay for one more interval, to forward a late ack
        relay.nack_at = now + profile_.probe_interval_ns;
        ++it;
    }
}

// ---- suspicion

// Returns how long a suspected member has to refute the suspicion. The more members suspect it independently,
// the shorter the time.
int64_t Pool::suspicion_ns(size_t accusers) const {
    const size_t others = live_peers();
    const double scale = std::max(1.0, std::log10(static_cast<double>(others + 1)));
    const auto least = static_cast<double>(profile_.suspicion_factor * profile_.probe_interval_ns) * scale;
    const auto wanted = static_cast<size_t>(profile_.suspicion_factor - 2);
    if (others < wanted + 1) return static_cast<int64_t>(least);  // too few members to confirm a suspicion
    const double most = 6 * least;
    const double part = std::log(static_cast<double>(accusers)) / std::log(static_cast<double>(wanted + 1));
    return static_cast<int64_t>(std::max(least, most - part * (most - least)));
}

void Pool::suspect(int64_t now, Row& row, const std::string& accuser) {
    if (row.accusers.size() >= static_cast<size_t>(profile_.suspicion_factor - 1) ||
        !row.accusers.insert(accuser).second)
        return;
    if (row.accusers.size() == 1) row.since = now;
    row.member.set_accuser(accuser);
    row.fails_at = std::max(now, row.since + suspicion_ns(row.accusers.size()));
    next_failure_ = std::min(next_failure_, row.fails_at);
    broadcast(row);
}

void Pool::run_suspicions(int64_t now) {
    std::vector<Member> failed;
    next_failure_ = kNever;
    for (const auto& [name, row] : rows_) {
        if (row.member.state() != SUSPECT) continue;
        if (now >= row.fails_at)
            failed.push_back(row.member);
        else
            next_failure_ = std::min(next_failure_, row.fails_at);
    }
    for (Member& member : failed) {
        member.set_state(FAILED);
        member.clear_accuser();
        put(now, std::move(member));
    }
}

void Pool::reap_members(int64_t now) {
    for (auto it = rows_.begin(); it != rows_.end();) {
        const Row& row = it->second;
        const int64_t kept = row.member.state() == FAILED ? profile_.failed_kept_ns : profile_.left_kept_ns;
        if (it->first == name_ || is_up(row.member) || now - row.since < kept) {
            ++it;
            continue;
        }
        if (row.member.state() != PRUNED) ready_.events.push_back({Change::Gone, row.member});
        broadcasts_.erase({row.transmits, it->first});
        it = rows_.erase(it);
    }
}

// ---- dissemination

void Pool::gossip(int64_t now) {
    next_gossip_ = now + profile_.gossip_interval_ns;
    // Also gossip to members recently declared failed, so that they can refute it if they are alive.
    const auto targets = pick(static_cast<size_t>(profile_.gossip_targets), [&](const Row& row) {
        return is_up(row.member) ||
               (row.member.state() == FAILED && now - row.since < profile_.reconnect_interval_ns);
    });
    for (const Row* row : targets) {
        if (broadcasts_.empty()) return;
        send(now, Channel::Datagram, row->member, packet());
    }
    if (targets.empty()) broadcasts_.clear();
}

void Pool::exchange(int64_t now) {
    reap_members(now);
    auto with = [&](auto wanted) {
        for (const Row* row : pick(1, wanted))
            ready_.out.push_back({Channel::Stream, address_of(row->member), full_state(now)});
    };
    if (now >= next_exchange_) {
        // The larger the gossip pool, the longer the interval between full state exchanges.
        const double rounds = std::max(0.0, std::ceil(std::log2(static_cast<double>(rows_.size()) / 32)));
        next_exchange_ = now + profile_.exchange_interval_ns * (1 + static_cast<int64_t>(rounds));
        if (self().state() != LEFT) with([](const Row& row) { return is_up(row.member); });
    }
    if (now >= next_reconnect_) {
        next_reconnect_ = now + profile_.reconnect_interval_ns;
        if (self().state() != LEFT) with([](const Row& row) { return row.member.state() == FAILED; });
    }
}

void Pool::send(int64_t now, Channel channel, const Member& to, Packet packet) {
    piggyback(now, to.name(), packet);
    ready_.out.push_back({channel, address_of(to), std::move(packet)});
}

// Fills the packet with queued membership updates, starting with those sent least often. If the recipient is
// not listed as alive, its own entry goes first, so that it can refute that.
void Pool::piggyback(int64_t now, const std::string& recipient, Packet& packet) {
    size_t bytes = packet.ByteSizeLong();
    auto add = [&](const Row& row) {
        constexpr size_t kHeadAndAge = 10;
        const size_t more = row.member.ByteSizeLong() + kHeadAndAge;
        if (bytes + more > kDatagramBytes) return false;
        bytes += more;
        write_member(now, row, *packet.add_news());
        return true;
    };
    const auto receiver = rows_.find(recipient);
    if (receiver != rows_.end() && receiver->second.member.state() != ALIVE) add(receiver->second);
    const int enough = kRetransmitFactor * log10_up(rows_.size());
    std::vector<Row*> sent;
    for (const auto& [transmits, name] : broadcasts_) {
        Row& row = rows_.at(name);
        if (!add(row)) break;
        sent.push_back(&row);
    }
    for (Row* row : sent) {
        broadcasts_.erase({row->transmits, row->member.name()});
        if (++row->transmits < enough) broadcasts_.emplace(row->transmits, row->member.name());
    }
}

}  // namespace drover::server::gossip
