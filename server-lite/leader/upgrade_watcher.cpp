// SPDX-License-Identifier: Apache-2.0
#include "server-lite/leader/upgrade_watcher.h"

#include <algorithm>

#include "base/clock.h"
#include "base/error_reason.h"
#include "base/log.h"
#include "base/strings.h"
#include "proto/agent/config.pb.h"
#include "proto/raft/snapshot.pb.h"
#include "server-lite/membership/known_servers.h"
#include "server-lite/state/feature_level.h"
#include "server-lite/state/log_identity.h"
#include "server-lite/state/removals.h"

namespace drover::server {
namespace {

constexpr std::string_view kUpgradeComponent = "server.upgrade";
constexpr int64_t kUpgradePollNs = kSecond;
constexpr int64_t kGossipRejoinNs = 10 * kSecond;

bool stores_server_list(const Replica& replica) {
    return replica.config.log().engine() == "etcd";
}

std::string servers_below(uint32_t level, const std::vector<cmd::KnownServer>& servers) {
    std::vector<std::string> names;
    for (const auto& server : servers)
        if (server.level() < level)
            names.push_back(fmt::format(
                "{} (ID {})", server.name().empty() ? server.address() : server.name(), server.id()));
    return join(names, ", ");
}

std::string holders_below(uint32_t level, const Membership& membership) {
    std::vector<std::string> names;
    const auto local = membership.servers();
    for (const auto& member : local.members())
        if (member.status() != "left" &&
            parse_uint(member_tag(member, "hold_feature_level")).value_or(level) < level)
            names.push_back(member.name());
    return join(names, ", ");
}

model::RequiredLevel level_for_command(const cmd::Command& command) {
    if (command.has_feature_level()) return {};  // its fields belong to the level that it sets
    // A restore command carries serialized snapshot records. The first record is the header, which states the
    // snapshot's feature level.
    const auto& restore = command.restore();
    cmd::SnapshotRecord first;
    if (restore.before() == 0 && !restore.records().empty() && first.ParseFromString(restore.records(0)))
        return {.server = first.head().format(), .feature = "this snapshot"};
    return model::required_level(command);
}

}  // namespace

void UpgradeWatcher::begin(const State& state) {
    // If the state does not list the cluster's servers yet, stopped servers are known only through gossip.
    // Delay the first update, because this server may have just started and not yet rejoined gossip.
    if (stores_server_list(replica_) && !state.features && !state.cluster_id.empty())
        term_.after(kGossipRejoinNs, [this] { update(); });
    else
        term_.post([this] { update(); });
}

std::vector<cmd::KnownServer> UpgradeWatcher::servers(const State& state) const {
    ServerSources sources;
    const std::lock_guard lock(mutex_);
    for (const auto& server : state::known_servers(state))
        if (!removing_.contains(server.id())) sources.stored.push_back(server);
    const auto local = membership_.servers();
    sources.members.assign(local.members().begin(), local.members().end());
    sources.peers = replica_.log().peers();
    sources.probed = health_.feature_levels();
    auto known = merge_known_servers(sources);
    std::erase_if(known, [&](const auto& server) { return is_removed_server(state, server.id()); });
    return known;
}

void UpgradeWatcher::update() {
    const auto poll = [this] { term_.after(kUpgradePollNs, [this] { update(); }); };
    const std::lock_guard lock(mutex_);
    const auto current = replica_.store.snapshot();
    const auto in_use = state::feature_level(*current);
    if (in_use == model::kFeatureLevel && !stores_server_list(replica_)) return;

    const auto known = servers(*current);
    auto level = model::kFeatureLevel;
    for (const auto& server : known) level = std::min(level, std::max(server.level(), in_use));
    const auto blockers = level < model::kFeatureLevel ? servers_below(model::kFeatureLevel, known) : "";
    while (level > in_use && !holders_below(level, membership_).empty()) --level;
    if (std::exchange(logged_blockers_, blockers) != blockers && !blockers.empty())
        log::info(kUpgradeComponent, "new features are disabled until these servers are upgraded or removed",
                  {{"servers", blockers}});
    // Propose nothing while any server is at the base feature level, because it could not parse a
    // FeatureLevel command.
    if (level == model::kBaseFeatureLevel) return poll();

    cmd::Command command;
    auto& next = *command.mutable_feature_level();
    next.set_level(level);
    if (has(level, Feature::LogId))
        next.set_log_id(log_id(*current).empty() ? replica_.runtime.new_uuid() : log_id(*current));
    if (stores_server_list(replica_)) next.mutable_servers()->Add(known.begin(), known.end());
    if (current->features && current->features->SerializeAsString() == next.SerializeAsString())
        return poll();
    term_.propose(std::move(command), [=](const Result<uint64_t>& stored) {
        if (stored && level > in_use)
            log::info(kUpgradeComponent, "raised the feature level", {{"to", level}});
        poll();
    });
}

Error UpgradeWatcher::refusal(uint32_t level, const std::string& feature) const {
    const auto blockers = servers_below(level, servers(*replica_.store.snapshot()));
    if (const auto holders = holders_below(level, membership_); !holders.empty() && blockers.empty())
        return make_error(
            Code::FailedPrecondition, ErrorReason::NeedsFeatureLevel,
            "{} needs feature level {}: remove hold_feature_level from these servers, and restart them: {}",
            feature, level, holders);
    if (blockers.empty())
        return make_error(Code::Unavailable, ErrorReason::NeedsFeatureLevel,
                          "{} needs feature level {}, which is being enabled: try again", feature, level);
    return make_error(Code::FailedPrecondition, ErrorReason::NeedsFeatureLevel,
                      "{} needs feature level {}: upgrade or remove these servers: {}", feature, level,
                      blockers);
}

void UpgradeWatcher::forget(const std::string& server_id, raft::Consensus::Done done) {
    const std::lock_guard lock(mutex_);
    const auto current = replica_.store.snapshot();
    cmd::Command command;
    auto& next = *command.mutable_feature_level();
    next.set_level(state::feature_level(*current));
    const auto& stored = state::known_servers(*current);
    if (std::none_of(stored.begin(), stored.end(),
                     [&](const auto& server) { return server.id() == server_id; }))
        return done(make_error(Code::NotFound, "{} is not a server of this cluster", server_id));
    removing_.insert(server_id);
    for (const auto& server : stored)
        if (!removing_.contains(server.id())) *next.add_servers() = server;
    term_.propose(std::move(command), [this, server_id, done = std::move(done)](Result<uint64_t> index) {
        {
            const std::lock_guard relock(mutex_);
            removing_.erase(server_id);
        }
        done(std::move(index));
    });
}

Status check_feature_level(const State& current, const DutyRef<UpgradeWatcher>& current_upgrades,
                           const cmd::Command& command) {
    const auto in_use = state::feature_level(current);
    if (in_use == model::kFeatureLevel) return {};
    const auto required = level_for_command(command);
    if (required.server <= in_use) return {};
    const auto upgrades = current_upgrades();
    return upgrades ? upgrades->refusal(required.server, required.feature) : no_leader_error();
}

}  // namespace drover::server
