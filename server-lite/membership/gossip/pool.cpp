// SPDX-License-Identifier: Apache-2.0
// What a pool knows, and whose account wins. pool_tick.cpp has what happens with time.
#include "server-lite/membership/gossip/pool.h"

#include <algorithm>

namespace drover::server::gossip {
namespace {

constexpr size_t kRefusalBytesMax = 500;
constexpr uint64_t kIncarnationMax = uint64_t{1} << 62;  // far from where a number begins anew

// What nobody sends who means well. What is wrong is passed by; the rest of the packet counts.
bool sane(const Member& member) {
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

// Both are servers of one region, and have found different clusters there.
bool strangers(const Member& a, const Member& b) {
    const auto cluster = tag(a, "cluster"), other = tag(b, "cluster");
    return a.name() != b.name() && tag(a, "region") == tag(b, "region") && !cluster.empty() &&
           !other.empty() && cluster != other;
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
    DROVER_ASSERT(sane(self));
    self.set_incarnation(1);
    self.set_state(ALIVE);
    rows_[name_] = {.member = std::move(self), .since = now, .accusers = {}};
}

Status Pool::step(int64_t now, const Address& from, const Packet& packet) {
    after_a_pause(now);
    for (const Member& member : packet.news()) learn(now, member, false, packet.sender());
    switch (packet.body_case()) {
        case Packet::kPing:
            // Who asks for another one of this address is not told that it is well.
            if (packet.ping().target() == name_) {
                Packet ack = this->packet();
                ack.set_ack(packet.ping().number());
                add_news(now, packet.sender(), ack);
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
            for (const Member& member : packet.whole().members()) learn(now, member, true, packet.sender());
            break;
        case Packet::kRefusal:
            return make_error(Code::FailedPrecondition, "{}", packet.refusal().substr(0, kRefusalBytesMax));
        default:
            break;  // of another version, or not for this room
    }
    return {};
}

Packet Pool::answer(int64_t now, const Packet& request) {
    after_a_pause(now);
    Packet out = packet();
    if (request.has_ping()) {
        if (request.ping().target() == name_)
            out.set_ack(request.ping().number());
        else
            out.set_refusal(fmt::format("this is {}, not {}", name_, request.ping().target()));
        return out;
    }
    if (!request.has_whole()) {
        out.set_refusal("a ping or a whole view is expected");
        return out;
    }
    const auto sender = std::find_if(request.whole().members().begin(), request.whole().members().end(),
                                     [&](const Member& member) { return member.name() == request.sender(); });
    if (sender != request.whole().members().end())
        if (auto why = why_not(*sender); !why.empty()) {
            out.set_refusal(std::move(why));
            return out;
        }
    // The answer tells what was known before: who joins sees what others hold of it, and contradicts.
    out = whole(now);
    for (const Member& member : request.whole().members()) learn(now, member, true, request.sender());
    return out;
}

// Why this server is not let in; empty: it may come.
std::string Pool::why_not(const Member& member) {
    for (const auto& [name, row] : rows_) {
        const Member& known = row.member;
        if (!is_up(known)) continue;
        if (name == member.name() && address_of(known) != address_of(member)) {
            twin(member);
            return fmt::format(
                "the name {} is that of a living server at {}:{}: give each server a name of its own", name,
                known.host(), known.port());
        }
        if (strangers(known, member))
            return fmt::format(
                "{} and {} {} in region \"{}\": give one of them another "
                "region, or "
                "an empty data_dir and the bootstrap_expect of the others",
                member.name(), name, kDifferentClusters, tag(member, "region"));
    }
    return "";
}

Ready Pool::ready() {
    return std::exchange(ready_, {});
}

Packet Pool::packet() const {
    Packet packet;
    packet.set_pool(id_);
    packet.set_sender(name_);
    return packet;
}

void Pool::write_account(int64_t now, const Row& row, Member& out) const {
    out = row.member;
    if (!is_up(out)) out.set_age_s(static_cast<uint32_t>(std::max<int64_t>(now - row.since, 0) / kSecond));
}

void Pool::tell(Row& row) {
    untold_.erase({row.told, row.member.name()});
    row.told = 0;
    untold_.emplace(0, row.member.name());
}

Packet Pool::whole(int64_t now) const {
    Packet out = packet();
    for (const auto& [name, row] : rows_) write_account(now, row, *out.mutable_whole()->add_members());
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

void Pool::learn(int64_t now, const Member& news, bool of_whole_view, const std::string& sender) {
    if (!sane(news)) return;
    if (news.name() == name_) return learn_of_self(news);
    const auto found = rows_.find(news.name());
    if (found == rows_.end()) {
        const int64_t kept = news.state() == FAILED ? profile_.failed_kept_ns : profile_.left_kept_ns;
        // What others have not forgotten yet does not come back.
        if (rows_.size() >= kMembersMax || (!is_up(news) && news.age_s() >= kept / kSecond)) return;
        return put(now, news);
    }
    Row& row = found->second;
    const Member& known = row.member;
    if (is_up(known) && address_of(known) != address_of(news)) {
        // A server that has moved is believed when its old address was found dead.
        if (news.state() == ALIVE) twin(news);
        return;
    }
    // Perhaps the view of the other side of a partition that has just ended: one may say oneself that
    // one is well.
    if (of_whole_view && news.state() == FAILED && is_up(known)) {
        Member suspected = news;
        suspected.set_state(SUSPECT);
        suspected.set_accuser(sender);
        return learn(now, suspected, false, sender);
    }
    const auto rank = [](const Member& member) { return std::pair(member.incarnation(), member.state()); };
    if (known.state() == SUSPECT && rank(known) == rank(news)) return suspect(now, row, news.accuser());
    if (rank(news) > rank(known)) put(now, news);
}

// An earlier life of this server is remembered, or somebody does not reach it.
void Pool::learn_of_self(const Member& news) {
    const Member& own = self();
    if (own.state() == LEFT) return;
    if (news.state() == ALIVE) {
        if (address_of(news) != address_of(own)) return twin(news);
        if (news.incarnation() < own.incarnation() ||
            (news.incarnation() == own.incarnation() && same_tags(news, own)))
            return;
    } else if (news.incarnation() < own.incarnation()) {
        return;
    }
    if (news.state() == SUSPECT) slower(+1);
    contradict(news.incarnation());
}

void Pool::contradict(uint64_t incarnation) {
    Row& own = rows_.at(name_);
    own.member.set_incarnation(incarnation + 1);
    tell(own);
}

void Pool::put(int64_t now, Member member) {
    const auto found = rows_.find(member.name());
    std::optional<Member> before;
    if (found != rows_.end()) before = found->second.member;
    Row& row = rows_[member.name()];
    const std::string accuser = member.accuser();
    row.since = now - (is_up(member) ? 0 : member.age_s() * kSecond);
    row.accusers.clear();
    row.member = std::move(member);
    tell(row);
    if (self().state() == LEFT && is_up(row.member)) tell(rows_.at(name_));  // it has not heard it yet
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
    DROVER_ASSERT(sane(next));
    if (same_tags(next, self())) return;
    const uint64_t incarnation = next.incarnation();
    rows_.at(name_).member = std::move(next);
    contradict(incarnation);
}

void Pool::leave(int64_t now) {
    Row& row = rows_.at(name_);
    if (row.member.state() == LEFT) return;
    row.member.set_state(LEFT);
    row.since = now;
    tell(row);
    probe_.reset();
}

bool Pool::told() const {
    return size_up() == 0 || !untold_.contains({rows_.at(name_).told, name_});
}

Status Pool::force_leave(int64_t now, const std::string& name, bool prune) {
    const auto found = rows_.find(name);
    if (found == rows_.end() || found->second.member.state() == PRUNED)
        return make_error(Code::NotFound, "no server \"{}\" is known: a name such as {} is expected", name,
                          name_);
    Member member = found->second.member;
    if (is_up(member))
        return make_error(Code::FailedPrecondition,
                          "{} is alive: stop it first, and have it found failed (`server members`)", name);
    if (member.state() == LEFT && !prune) return {};
    member.set_state(prune ? PRUNED : LEFT);
    member.set_age_s(0);
    put(now, std::move(member));
    return {};
}

}  // namespace drover::server::gossip
