// SPDX-License-Identifier: Apache-2.0
#include "server-lite/replica/replica.h"

#include "base/error_reason.h"
#include "model/readable.h"
#include "proto/agent/config.pb.h"
#include "rpc/server_channel.h"
#include "server-lite/fsm/proposal_cache.h"
#include "server-lite/state/restore.h"
#include "server-lite/telemetry/server_metrics.h"

namespace drover::server {
namespace {

class GrpcPeer final : public ports::ClusterPort {
 public:
    GrpcPeer(const Replica& replica, const std::string& address)
        : channel_(address, replica.options.tls, replica.region) {}

    void call(const google::protobuf::MethodDescriptor& method, std::shared_ptr<const Message> request,
              Done done, std::shared_ptr<ports::CancelToken> cancel) override {
        // A hop count keeps a former leader from holding the call for retries.
        channel_.call(method, request, /*hops=*/1, std::move(done), cancel);
    }

 private:
    ports::ServerChannel channel_;
};

}  // namespace

// Commands of at least this size are freed on the worker pool, to spare the apply thread.
constexpr size_t kLargeCommandBytes = 16 << 10;

Replica::Replica(const ServerOptions& options, StateStore& store, ProposalCache& proposals,
                 TimerQueue& timers, WorkPool& pool, ServerMetrics& metrics, CommandCheck check)
    : options(options),
      config(options.config->server()),
      region(options.config->region()),
      runtime(*options.runtime),
      timers(timers),
      pool(pool),
      store(store),
      proposals_(proposals),
      metrics_(metrics),
      check_(std::move(check)) {}

Error no_leader_error() {
    return make_error(Code::Unavailable, ErrorReason::NoLeader, "No cluster leader");
}

void Replica::propose(cmd::Command command, raft::Consensus::Done done, uint64_t term) {
    if (auto usable = check_(command); !usable) return done(std::move(usable).error());
    command.set_time(runtime.unix_now());
    // Check that the command can be parsed back: an unreadable entry would block every later log replay, and
    // in-process requests have not been through a parser.
    auto exact = model::exact_bytes(command);
    auto bytes = exact ? Result<std::string>(*exact) : model::readable_bytes(command);
    if (!bytes) return done(std::move(bytes).error());
    const bool large = bytes->size() >= kLargeCommandBytes;
    const uint64_t ticket =
        exact ? proposals_.keep(std::move(*exact), std::make_shared<cmd::Command>(std::move(command))) : 0;
    const int64_t began = runtime.mono_now();
    log_->propose(std::move(*bytes), term, [=, this, done = std::move(done)](Result<uint64_t> index) {
        if (auto left = proposals_.forget(ticket); large) pool.post([left = std::move(left)] {});
        if (index) metrics_.since(ServerMetrics::Timer::Commit, began);
        if (index) *index += store.snapshot()->ahead;
        done(std::move(index));
    });
}

std::string Replica::authoritative_region() const {
    if (!config.authoritative_region().empty()) return config.authoritative_region();
    const auto federation = store.snapshot()->federation.get("");
    return federation ? federation->authoritative_region() : "";
}

bool Replica::is_authoritative() const {
    const auto authoritative = authoritative_region();
    return authoritative.empty() || authoritative == region;
}

std::string Replica::rpc_address() const {
    const std::string& advertised = options.config->advertise().rpc();
    return advertised.empty() ? bound_address() : advertised;
}

std::string Replica::bound_address() const {
    std::lock_guard lock(mutex_);
    return bound_address_;
}

void Replica::set_bound_address(std::string address) {
    std::lock_guard lock(mutex_);
    bound_address_ = std::move(address);
}

std::vector<std::string> Replica::server_addresses() const {
    std::vector<std::string> out;
    const auto own_id = log_->standing().id;
    for (const auto& peer : log_->peers()) {
        auto address = peer.id == own_id ? rpc_address() : peer.address;
        if (!address.empty()) out.push_back(std::move(address));
    }
    return out;
}

std::string Replica::leader_address() const {
    const auto standing = log_->standing();
    if (!standing.leader) return "";
    return standing.leader->id == standing.id ? rpc_address() : standing.leader->address;
}

std::shared_ptr<ports::ClusterPort> Replica::connect(const std::string& address) const {
    if (options.connect) return options.connect(address);
    return std::make_shared<GrpcPeer>(*this, address);
}

bool Replica::rollback_pending(const raft::Standing& standing) const {
    return standing.rolled_back_at != dismissed_rollback_ &&
           server::rollback_pending(*store.snapshot(), standing.rolled_back_at, runtime.unix_now());
}

bool Replica::confirm_rollback() const {
    const auto standing = log_->standing();
    if (rollback_pending(standing)) return true;
    dismissed_rollback_ = standing.rolled_back_at;
    return false;
}

Status Replica::health() const {
    const auto standing = log_->standing();
    if (!standing.failure.empty()) return Error(Code::Unavailable, standing.failure);
    if (!standing.leader) return no_leader_error();
    if (standing.outdated) return Error(Code::Unavailable, "the server is catching up with its leader");
    return {};
}

}  // namespace drover::server
