// SPDX-License-Identifier: Apache-2.0
// A pool's membership state, and the rules for merging updates. pool_tick.cpp has the timers.
#include "server-lite/membership/gossip/pool.h"

#include <algorithm>

namespace drover::server::gossip {
namespace {

constexpr size_t kRefusalBytesMax = 500;
constexpr uint64_t kIncarnationMax = uint64_t{1} << 62;  // far from overflow

// Validates a received member. An invalid one is skipped, and the rest of the packet is still processed.
bool is_valid(const Member& member) {
    if (member.name().empty() || member.name().size() > kNameBytesMax ||
        member.accuser().size() > kNameBytesMax || member.host().empty() ||
        member.host().size() > kNameBytesMax || member.port() == 0 || member.port() > 65535 ||
        member.incarnation() > kIncarnationMax || !State_IsValid(member.state()) ||
        static_cast<size_t>(member.tags_size()) > kTagsMax)
        return false;
    size_t bytes = 0;
    for (const auto& [name, value] : member.tags()) bytes += name.size() + value.size();
    return bytes <= kTagBytesMax;
}

bool same_tags(const Member& a, const Member& b) {
    return a.tags_size() == b.tags_size() &&
           std::all_of(a.tags().begin(), a.tags().end(), [&](const auto& tag) {
               const auto found = b.tags().find(tag.first);
               return found != b.tags().end() && found->second == tag.second;
           });
}

std::string_view tag(const Member& member, const char* name) {
    const auto found = member.tags().find(name);
    return found == member.tags().end() ? std::string_view() : found->second;
}

// Whether two servers of one region belong to different clusters.
bool in_different_clusters(const Member& a, const Member& b) {
    const auto cluster = tag(a, "cluster"), other = tag(b, "cluster");
    return a.name() != b.name() && tag(a, "region") == tag(b, "region") && !cluster.empty() &&
           !other.empty() && cluster != other;
}

// Whether one of two servers of a cluster is from before a restore onto new servers.
bool have_different_logs(const Member& a, const Member& b) {
    const auto log = tag(a, "log"), other = tag(b, "log");
    return tag(a, "region") == tag(b, "region") && tag(a, "cluster") == tag(b, "cluster") && !log.empty() &&
           !other.empty() && log != other;
}

}  // namespace

Pool::Pool(std::string id, const Profile& profile, Member self, uint64_t seed, int64_t now)
    : id_(std::move(id)),
      name_(self.name()),
      profile_(profile),
      random_(seed),
      next_probe_(now + profile.probe_interval_ns),
      next_gossip_(now),
      next_exchange_(now + profile.exchange_interval_ns),
      next_reconnect_(now + profile.reconnect_interval_ns) {
    DROVER_ASSERT(is_valid(self));
    self.set_incarnation(1);
    self.set_state(ALIVE);
    rows_[name_] = {.member = std::move(self), .since = now, .accusers = {}};
}

Status Pool::step(int64_t now, const Address& from, const Packet& packet) {
    compensate_pause(now);
    for (const Member& member : packet.news()) merge(now, member, false, packet.sender());
    switch (packet.body_case()) {
        case Packet::kPing:
            // Ignore a ping for another server that used to have this address.
            if (packet.ping().target() == name_) {
                Packet ack = this->packet();
                ack.set_ack(packet.ping().number());
                piggyback(now, packet.sender(), ack);
                ready_.out.push_back({Channel::Datagram, from, std::move(ack)});
            }
            break;
        case Packet::kRelay:
            relay(now, from, packet.relay());
            break;
        case Packet::kAck:
            acknowledged(now, packet.ack());
            break;
        case Packet::kNack:
            if (probe_ && probe_->number == packet.nack() && probe_->nacks_missing > 0)
                --probe_->nacks_missing;
            break;
        case Packet::kWhole:
            for (const Member& member : packet.whole().members()) merge(now, member, true, packet.sender());
            break;
        case Packet::kRefusal:
            return make_error(Code::FailedPrecondition, "{}", packet.refusal().substr(0, kRefusalBytesMax));
        default:
            break;  // ignore packet types that are unknown to this version or handled in gossip_io/
    }
    return {};
}

Packet Pool::answer(int64_t now, const Packet& request) {
    compensate_pause(now);
    Packet out = packet();
    if (request.has_ping()) {
        if (request.ping().target() == name_)
            out.set_ack(request.ping().number());
        else
            out.set_refusal(fmt::format("this is {}, not {}", name_, request.ping().target()));
        return out;
    }
    if (!request.has_whole()) {
        out.set_refusal("expected a ping or a full state exchange");
        return out;
    }
    const auto sender = std::find_if(request.whole().members().begin(), request.whole().members().end(),
                                     [&](const Member& member) { return member.name() == request.sender(); });
    if (sender != request.whole().members().end())
        if (auto why = join_refusal(*sender); !why.empty()) {
            out.set_refusal(std::move(why));
            return out;
        }
    // Respond with the state before the merge, so that a rejoining server can refute stale entries about
    // itself.
    out = full_state(now);
    for (const Member& member : request.whole().members()) merge(now, member, true, request.sender());
    return out;
}

// Returns why the server may not join, or "" if it may.
std::string Pool::join_refusal(const Member& member) {
    if (is_removed(member)) return std::string(kRemovedServer);
    if (have_different_logs(self(), member))
        return fmt::format(
            "{} and {} have different logs: stop the one from before the restore, and move its "
            "<data_dir>/server aside",
            member.name(), name_);
    if (const auto* original = live_duplicate(member))
        return fmt::format(
            "{} has the ID of the live server {}, so its data_dir is a copy: give it an empty one",
            member.name(), original->name());
    for (const auto& [name, row] : rows_) {
        const Member& known = row.member;
        if (!is_up(known)) continue;
        if (name == member.name() && address_of(known) != address_of(member)) {
            report_conflict(member);
            return fmt::format("the name {} is in use by a live server at {}:{}: server names must be unique",
                               name, known.host(), known.port());
        }
        if (in_different_clusters(known, member))
            return fmt::format(
                "{} and {} {} in region \"{}\": give one of them another region, or an empty data_dir and "
                "the bootstrap_expect of the others",
                member.name(), name, kDifferentClusters, tag(member, "region"));
    }
    return "";
}

// Returns another live server with the same ID. A server that was only renamed keeps its address.
const Member* Pool::live_duplicate(const Member& member) const {
    const std::string id(tag(member, "id"));
    if (id.empty()) return nullptr;
    const auto is_other = [&](const Member& known) {
        return known.name() != member.name() && address_of(known) != address_of(member) &&
               tag(known, "region") == tag(member, "region");
    };
    if (tag(self(), "id") == id && is_other(self())) return &self();
    for (auto it = live_ids_.lower_bound({id, ""}); it != live_ids_.end() && it->first == id; ++it) {
        const auto* known = find(it->second);
        if (is_other(*known)) return known;
        if (address_of(*known) == address_of(member)) break;  // this address already holds the ID
    }
    return nullptr;
}

bool Pool::is_removed(const Member& member) const {
    return removed_ && removed_(tag(member, "machine"), tag(member, "id"));
}

bool Pool::is_from_removed(const Packet& packet) const {
    if (!packet.sender_machine().empty()) return removed_ && removed_(packet.sender_machine(), "");
    // A join is checked by the tags that it brings.
    const auto* sender = find(packet.sender());
    return sender && !packet.has_whole() && is_removed(*sender);
}

void Pool::evict_removed(int64_t now) {
    for (const auto& [name, row] : rows_) {
        if (name == name_ || row.member.state() == PRUNED || !is_removed(row.member)) continue;
        Member member = row.member;
        member.set_state(PRUNED);
        member.set_age_s(0);
        put(now, std::move(member));
    }
}

Ready Pool::ready() {
    return std::exchange(ready_, {});
}

Packet Pool::packet() const {
    Packet packet;
    packet.set_pool(id_);
    packet.set_sender(name_);
    packet.set_sender_machine(std::string(tag(self(), "machine")));
    return packet;
}

void Pool::write_member(int64_t now, const Row& row, Member& out) const {
    out = row.member;
    if (!is_up(out)) out.set_age_s(static_cast<uint32_t>(std::max<int64_t>(now - row.since, 0) / kSecond));
}

void Pool::broadcast(Row& row) {
    broadcasts_.erase({row.transmits, row.member.name()});
    row.transmits = 0;
    broadcasts_.emplace(0, row.member.name());
}

Packet Pool::full_state(int64_t now) const {
    Packet out = packet();
    for (const auto& [name, row] : rows_) write_member(now, row, *out.mutable_whole()->add_members());
    return out;
}

std::vector<Member> Pool::members() const {
    std::vector<Member> members;
    for (const auto& [name, row] : rows_)
        if (row.member.state() != PRUNED) members.push_back(row.member);
    return members;
}

const Member* Pool::find(const std::string& name) const {
    const auto found = rows_.find(name);
    return found == rows_.end() ? nullptr : &found->second.member;
}

void Pool::merge(int64_t now, const Member& update, bool from_full_state, const std::string& sender) {
    if (!is_valid(update) || have_different_logs(self(), update)) return;
    if (update.name() == name_) return merge_self(update);
    if (is_removed(update)) return;
    const auto found = rows_.find(update.name());
    const bool joins = is_up(update) && (found == rows_.end() || !is_up(found->second.member));
    if (joins && live_duplicate(update)) return;
    if (found == rows_.end()) {
        const int64_t kept = update.state() == FAILED ? profile_.failed_kept_ns : profile_.left_kept_ns;
        // Do not resurrect a reaped member that others still list.
        if (rows_.size() >= kMembersMax || (!is_up(update) && update.age_s() >= kept / kSecond)) return;
        return put(now, update);
    }
    Row& row = found->second;
    const Member& known = row.member;
    if (is_up(known) && address_of(known) != address_of(update)) {
        // Accept a new address only after the member has failed at its old one.
        if (update.state() == ALIVE) report_conflict(update);
        return;
    }
    // A peer's full state may list a live member as failed because a partition has just healed. Mark the
    // member only as suspect, so that it can refute the claim.
    if (from_full_state && update.state() == FAILED && is_up(known)) {
        Member suspected = update;
        suspected.set_state(SUSPECT);
        suspected.set_accuser(sender);
        return merge(now, suspected, false, sender);
    }
    const auto rank = [](const Member& member) { return std::pair(member.incarnation(), member.state()); };
    if (known.state() == SUSPECT && rank(known) == rank(update)) return suspect(now, row, update.accuser());
    if (rank(update) > rank(known)) put(now, update);
}

// Handles a membership update about this server itself. Refutes the update if it says that this server is not
// alive, or has stale data from before a restart.
void Pool::merge_self(const Member& update) {
    const Member& own = self();
    if (own.state() == LEFT) return;
    if (update.state() == ALIVE) {
        if (address_of(update) != address_of(own)) return report_conflict(update);
        if (update.incarnation() < own.incarnation() ||
            (update.incarnation() == own.incarnation() && same_tags(update, own)))
            return;
    } else if (update.incarnation() < own.incarnation()) {
        return;
    }
    if (update.state() == SUSPECT) adjust_slowness(+1);
    refute(update.incarnation());
}

void Pool::refute(uint64_t incarnation) {
    Row& own = rows_.at(name_);
    own.member.set_incarnation(incarnation + 1);
    broadcast(own);
}

void Pool::put(int64_t now, Member member) {
    const auto found = rows_.find(member.name());
    std::optional<Member> before;
    if (found != rows_.end()) before = found->second.member;
    if (before) live_ids_.erase({std::string(tag(*before, "id")), member.name()});
    if (is_up(member)) live_ids_.emplace(tag(member, "id"), member.name());
    Row& row = rows_[member.name()];
    const std::string accuser = member.accuser();
    row.since = now - (is_up(member) ? 0 : member.age_s() * kSecond);
    row.accusers.clear();
    row.member = std::move(member);
    broadcast(row);
    // If this server has left, announce that again: the updated member may have missed it.
    if (self().state() == LEFT && is_up(row.member)) broadcast(rows_.at(name_));
    announce(before ? &*before : nullptr, row.member);
    if (row.member.state() == SUSPECT) suspect(now, row, accuser);
}

void Pool::announce(const Member* before, const Member& after) {
    auto event = [&](Change change) { ready_.events.push_back({change, after}); };
    if (before && before->state() == after.state() && !is_up(after)) return;
    switch (after.state()) {
        case ALIVE:
        case SUSPECT:
            if (!before || !is_up(*before)) return event(Change::Alive);
            if (!same_tags(*before, after)) event(Change::Updated);
            return;
        case FAILED:
            return event(Change::Failed);
        case LEFT:
            return event(Change::Left);
        default:
            if (before) event(Change::Gone);
    }
}

void Pool::set_tags(const std::map<std::string, std::string>& tags) {
    Member next = self();
    next.clear_tags();
    for (const auto& [name, value] : tags) (*next.mutable_tags())[name] = value;
    DROVER_ASSERT(is_valid(next));
    if (same_tags(next, self())) return;
    const uint64_t incarnation = next.incarnation();
    rows_.at(name_).member = std::move(next);
    refute(incarnation);
}

void Pool::leave(int64_t now) {
    Row& row = rows_.at(name_);
    if (row.member.state() == LEFT) return;
    row.member.set_state(LEFT);
    row.since = now;
    broadcast(row);
    probe_.reset();
}

bool Pool::leave_announced() const {
    return live_peers() == 0 || !broadcasts_.contains({rows_.at(name_).transmits, name_});
}

Status Pool::force_leave(int64_t now, const std::string& name, bool prune) {
    const auto found = rows_.find(name);
    if (found == rows_.end() || found->second.member.state() == PRUNED)
        return make_error(Code::NotFound, "unknown server \"{}\": expected a name such as {}", name, name_);
    Member member = found->second.member;
    if (is_up(member))
        return make_error(Code::FailedPrecondition,
                          "{} is alive: stop it first, and wait until `server members` shows it as failed",
                          name);
    if (member.state() == LEFT && !prune) return {};
    member.set_state(prune ? PRUNED : LEFT);
    member.set_age_s(0);
    put(now, std::move(member));
    return {};
}

}  // namespace drover::server::gossip
