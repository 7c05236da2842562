// SPDX-License-Identifier: Apache-2.0
#include "server-lite/rpc/rpc_router.h"

#include "base/backoff.h"
#include "base/clock.h"
#include "base/contain.h"
#include "base/error_reason.h"
#include "proto/agent/config.pb.h"
#include "proto/cluster/cluster.pb.h"
#include "proto/cluster/home.pb.h"
#include "proto/cluster/policy.pb.h"
#include "rpc/server_channel.h"
#include "server-lite/auth/authoritative_region.h"
#include "server-lite/rpc/endpoints.h"
#include "server-lite/rpc/hold.h"
#include "server-lite/rpc/nomad_writes.h"
#include "server-lite/rpc/request_expiry.h"
#include "server-lite/runtime/shutdown_error.h"
#include "server-lite/state/feature_level.h"
#include "server-lite/state/log_identity.h"
#include "server-lite/telemetry/server_metrics.h"

namespace drover::server {
namespace {

// How long a call waits for a leader or an unreachable region.
constexpr int64_t kLeaderlessNs = 5 * kSecond;
constexpr int64_t kRegionTimeoutNs = 10 * kSecond;  // timeout for a call forwarded to another region
constexpr int64_t kPollNs = 50 * kMillisecond;      // how often pending calls are checked
constexpr int64_t kRetryMaxNs = 500 * kMillisecond;
constexpr size_t kLeaderlessMax = 100'000;
constexpr int64_t kCheckBlockedNs = kSecond;
// How long this server may be unhealthy before it interrupts blocking queries. Longer than an election, so
// that elections do not make clients switch servers.
constexpr int64_t kUnhealthyWaitNs = 3 * kSecond;

template <class Options>
const Options* options_of(const google::protobuf::Message& request, const char* name) {
    const auto* field = request.GetDescriptor()->FindFieldByName(name);
    if (field == nullptr || field->message_type() != Options::descriptor()) return nullptr;
    return static_cast<const Options*>(&request.GetReflection()->GetMessage(request, field));
}

std::string region_of(const google::protobuf::Message& request) {
    if (const auto* query = options_of<cluster::QueryOptions>(request, "query")) return query->region();
    if (const auto* write = options_of<cluster::WriteOptions>(request, "write")) return write->region();
    const auto* field = request.GetDescriptor()->FindFieldByName("region");
    return field ? request.GetReflection()->GetString(request, field) : "";
}

// Whether the method is one that client agents call. Such RPCs are idempotent, and are never forwarded to
// another region.
bool is_client_rpc(const cluster::Policy& policy) {
    return policy.right() == "client";
}

// Returns a copy of a blocking query that responds immediately.
std::shared_ptr<const google::protobuf::Message> without_wait(const google::protobuf::Message& request) {
    std::shared_ptr<google::protobuf::Message> copy(request.New());
    copy->CopyFrom(request);
    auto* query =
        copy->GetReflection()->MutableMessage(copy.get(), copy->GetDescriptor()->FindFieldByName("query"));
    static_cast<cluster::QueryOptions*>(query)->set_max_wait_ns(1);
    return copy;
}

}  // namespace

// A call in progress. It has one owner at a time: an endpoint, a forwarded RPC or the retry queue.
struct RpcRouter::PendingCall {
    PendingCall(const google::protobuf::MethodDescriptor& m, std::shared_ptr<const Message> r, int h, Done d,
                ServerMetrics& server_metrics)
        : method(m),
          policy(m.options().GetExtension(cluster::policy)),
          request(std::move(r)),
          hops(h),
          callback(std::move(d)),
          metrics(server_metrics) {
        const auto* query = options_of<cluster::QueryOptions>(*request, "query");
        is_query = query != nullptr;
        blocks = query && query->min_index() > 0;
        any_server = policy.answers() == cluster::ANY ||
                     (policy.answers() == cluster::STALE_TOO && query && query->allow_stale());
    }

    const google::protobuf::MethodDescriptor& method;
    const cluster::Policy& policy;
    std::shared_ptr<const Message> request;
    const int hops;
    const Done callback;
    ServerMetrics& metrics;
    const std::optional<ServerMetrics::Timer> timer = ServerMetrics::rpc_timer(method.full_name());
    int64_t received_at = 0;  // set only if there is a timer

    std::string request_id;  // set for writes
    std::string region;      // the target region; empty if local
    bool is_query = false;
    bool blocks = false;      // true for a blocking query
    bool any_server = false;  // true if a follower may serve this call
    std::string sent_to;      // address of the last server that it was forwarded to
    int64_t sent_at = 0;
    int64_t wait_until = 0, try_at = 0;
    Backoff backoff{kPollNs, kRetryMaxNs};
    ByteSemaphore::Permit turn;  // see WriteGate
    std::optional<Error> error;  // returned if the call times out in the retry queue

    // Guards the cancellation state, since the caller can cancel from any thread.
    std::mutex mutex;
    bool cancelled = false;
    std::shared_ptr<ports::CancelToken> attempt;

    // Records the outcome and responds. A call that its caller abandoned is not an error.
    void done(Result<std::unique_ptr<Message>> result) {
        if (!result && !is_cancelled()) metrics.add(ServerMetrics::Count::RpcErrors);
        if (timer) metrics.since(*timer, received_at);
        turn.release();
        callback(std::move(result));
    }
    bool is_cancelled() {
        std::lock_guard lock(mutex);
        return cancelled;
    }
    // Returns the cancel token for the next attempt.
    std::shared_ptr<ports::CancelToken> new_attempt() {
        std::lock_guard lock(mutex);
        attempt = std::make_shared<ports::CancelToken>();
        if (cancelled) attempt->cancel();
        return attempt;
    }
    void end_attempt() {
        std::shared_ptr<ports::CancelToken> token;
        {
            std::lock_guard lock(mutex);
            token = attempt;
        }
        if (token) token->cancel();
    }
    void cancel() {
        {
            std::lock_guard lock(mutex);
            cancelled = true;
        }
        end_attempt();
    }
};

RpcRouter::RpcRouter(Replica& replica, TokenResolver& resolver, ServerMetrics& metrics, WorkPool& read_pool,
                     RegionLookup region_lookup, const std::function<void(Endpoints&)>& register_endpoints)
    : replica_(replica),
      resolver_(resolver),
      metrics_(metrics),
      endpoints_(std::make_unique<Endpoints>(replica, resolver, read_pool, *this)),
      region_lookup_(std::move(region_lookup)),
      choice_(replica.runtime.random()),
      gate_(replica.options.memory) {
    register_endpoints(*endpoints_);
    for (const auto* method : endpoints_->methods()) authorizers_.emplace(method, *method);
}

RpcRouter::~RpcRouter() {
    stop();
}

void RpcRouter::call(const google::protobuf::MethodDescriptor& method, std::shared_ptr<const Message> request,
                     int hops, Done done, const std::shared_ptr<ports::CancelToken>& cancel) {
    const auto& policy = method.options().GetExtension(cluster::policy);
    const bool write = policy.answers() == cluster::LEADER && !is_client_rpc(policy);
    if (write)
        request = ports::with_request_id(std::move(request), [&] { return replica_.runtime.new_uuid(); });
    auto rpc = std::make_shared<PendingCall>(method, std::move(request), hops, std::move(done), metrics_);
    metrics_.add(ServerMetrics::Count::RpcRequests);
    if (rpc->timer) rpc->received_at = replica_.runtime.mono_now();
    auto region = region_of(*rpc->request);
    // Requests for objects that all regions share go to the authoritative region. If none is configured, a
    // new request goes to the region that it names, and an already forwarded request is served in this
    // region.
    if (method.options().HasExtension(cluster::home) &&
        is_for_authoritative(method, *rpc->request, *replica_.store.snapshot())) {
        if (auto authoritative = replica_.authoritative_region(); hops > 0 || !authoritative.empty())
            region = std::move(authoritative);
    }
    if (region != replica_.region && !is_client_rpc(policy)) rpc->region = std::move(region);
    if (write)
        if (const auto* options = options_of<cluster::WriteOptions>(*rpc->request, "write"))
            rpc->request_id = options->request_id();
    if (cancel)
        cancel->on_cancel([weak = std::weak_ptr(rpc)] {
            if (const auto open = weak.lock()) open->cancel();
        });
    route(rpc);
}

void RpcRouter::route(const CallPtr& rpc) {
    if (rpc->is_cancelled()) return rpc->done(Error(Code::Cancelled, "cancelled"));
    if (rpc->policy.answers() == cluster::ITSELF) return serve(rpc);
    if (!rpc->region.empty()) {
        const auto servers = region_lookup_(rpc->region);
        if (!servers) return rpc->done(servers.error());
        if (rpc->hops > 0)
            return rpc->done(make_error(Code::Unknown,
                                        "this server is in region \"{}\", but the request is for \"{}\"",
                                        replica_.region, rpc->region));
        // Always try the same remote server first, so that successive reads do not return older data. Retries
        // go to a random server.
        const auto choice = rpc->sent_to.empty() ? choice_ : replica_.runtime.random();
        return forward(rpc, (*servers)[choice % servers->size()]);
    }
    const auto standing = replica_.log().standing();
    // A server that is still catching up with the log serves status requests, which need no ACL token. It
    // does not serve other reads, because its outdated state could accept a deleted token.
    const bool is_status = rpc->policy.answers() == cluster::ANY && rpc->policy.right() == "open";
    // With ACLs disabled there are no tokens to check, so answer authorization requests locally. The agent's
    // own HTTP routes need them even without a leader.
    const bool is_trivial_authorization =
        !standing.leader && !resolver_.enabled() && rpc->method.service()->name() == "Access";
    const bool rolled_back = replica_.rollback_pending(standing);
    if (rpc->any_server && (!(standing.outdated || rolled_back) || is_status || is_trivial_authorization))
        return serve(rpc);
    if (standing.role == raft::Role::Leader && !rolled_back) {
        const auto* query = options_of<cluster::QueryOptions>(*rpc->request, "query");
        if (!query || !query->consistent()) return serve(rpc);
        return replica_.log().barrier([this, rpc](const Result<uint64_t>& index) {
            index ? serve(rpc) : on_local_result(rpc, index.error());
        });
    }
    // The known leader may be this server, elected but not yet ready.
    const bool elsewhere =
        standing.leader && standing.leader->id != standing.id && !standing.leader->address.empty();
    // An older leader would ignore the start of an announced drain, and begin it at once.
    if (const auto* drain = dynamic_cast<const cluster::NodeUpdateDrainRequest*>(rpc->request.get());
        elsewhere && drain && drain->start_at() != 0 &&
        !has(*replica_.store.snapshot(), Feature::Maintenance))
        return rpc->done(make_error(Code::FailedPrecondition, ErrorReason::NeedsFeatureLevel,
                                    "an announced drain needs feature level {}: upgrade all servers",
                                    level_of(Feature::Maintenance)));
    if (elsewhere && rpc->hops < kHopsMax) return forward(rpc, standing.leader->address);
    retry_later(rpc, no_leader_error());
}

bool RpcRouter::replay_response(const CallPtr& rpc) {
    const auto index = replica_.store.snapshot()->done_at(rpc->request_id);
    if (!index) return false;
    auto response = endpoints_->again(rpc->method, *rpc->request, *index);
    if (response && !*response) return false;
    rpc->done(std::move(response));
    return true;
}

// Authorizes the call against this server's state.
Status RpcRouter::authorize(const PendingCall& rpc, const Message& request) const {
    if (!resolver_.enabled()) return {};
    const auto authorizer = authorizers_.find(&rpc.method);
    if (authorizer == authorizers_.end() || authorizer->second.open()) return {};
    const auto state = replica_.store.snapshot();
    DROVER_TRY(const auto caller, resolver_.resolve(*state, authorizer->second.secret(request)));
    return authorizer->second.authorize(*caller, *state, request);
}

Status RpcRouter::check_client_lineage(std::string_view lineage) const {
    return check_lineage(*replica_.store.snapshot(), lineage);
}

void RpcRouter::serve(const CallPtr& rpc) {
    MergedWrite merged;
    bool has_turn = true;
    const auto admit = [&]() -> Status {
        DROVER_CHECK(authorize(*rpc, *rpc->request));  // first, because merging is costly
        if (const auto bytes =
                rpc->is_query || rpc->turn ? 0 : WriteGate::gated_bytes(rpc->policy, *rpc->request)) {
            DROVER_TRY(has_turn, gate_.enter(rpc->turn, bytes, [this, rpc] { resume(rpc); }));
            if (!has_turn) return {};
        }
        merged = merge_nomad_write(*replica_.store.snapshot(), rpc->request);
        return merged.fields.kept.empty() ? Status() : authorize(*rpc, *merged.request);
    };
    if (auto allowed = contain("authorization", admit); !allowed)
        return rpc->done(std::move(allowed).error());
    if (!has_turn || replay_response(rpc)) return;
    if (auto fresh = check_request_expiry(replica_, *rpc->request); !fresh)
        return rpc->done(std::move(fresh).error());
    if (auto allowed = check_hold(*replica_.store.snapshot(), rpc->method, *rpc->request); !allowed)
        return rpc->done(std::move(allowed).error());
    if (rpc->is_query) metrics_.add(ServerMetrics::Count::RpcQueries);
    const auto attempt = rpc->new_attempt();
    const uint64_t id = rpc->blocks ? add_blocked(rpc, attempt) : 0;
    endpoints_->call(
        rpc->method, merged.request,
        [this, rpc, id, fields = merged.fields](Result<std::unique_ptr<Message>> result) {
            report_own_fields(fields, result);
            if (id != 0 && !remove_blocked(id) && !result && result.error().code() == Code::Cancelled)
                return interrupted(rpc);
            on_local_result(rpc, std::move(result));
        },
        attempt);
}

uint64_t RpcRouter::add_blocked(const CallPtr& rpc, std::shared_ptr<ports::CancelToken> attempt) {
    const auto now = replica_.runtime.mono_now();
    const std::lock_guard lock(mutex_);
    blocked_[++last_blocked_] = {std::move(attempt), !rpc->any_server, now};
    if (!stopped_ && !std::exchange(checking_blocked_, true))
        replica_.timers.schedule(now + kCheckBlockedNs, [this] { check_blocked(); });
    return last_blocked_;
}

// Unregisters a blocking query. Returns false if check_blocked() has already interrupted it.
bool RpcRouter::remove_blocked(uint64_t id) {
    const std::lock_guard lock(mutex_);
    return blocked_.erase(id) > 0;
}

// Interrupts blocking queries if this server has lost leadership or has been unhealthy for too long. Such a
// server may never see the change that a query is waiting for.
void RpcRouter::check_blocked() {
    const bool leads = replica_.log().standing().role == raft::Role::Leader;
    const bool healthy = replica_.health().has_value();
    const auto now = replica_.runtime.mono_now();
    std::vector<std::shared_ptr<ports::CancelToken>> attempts;
    {
        const std::lock_guard lock(mutex_);
        if (stopped_) return;
        if (healthy) healthy_at_ = now;
        std::erase_if(blocked_, [&](const auto& entry) {
            const Blocked& query = entry.second;
            const bool ends =
                (query.needs_leader && !leads) || now - std::max(query.since, healthy_at_) > kUnhealthyWaitNs;
            if (ends) attempts.push_back(query.attempt);
            return ends;
        });
        checking_blocked_ = !blocked_.empty();
        if (checking_blocked_) replica_.timers.schedule(now + kCheckBlockedNs, [this] { check_blocked(); });
    }
    for (const auto& attempt : attempts) attempt->cancel();
}

// Handles a blocking query that check_blocked() interrupted. A query that needs the leader is routed to the
// new leader. A client agent's stale query fails, which makes the client switch servers. Other callers get
// the current state, as if their wait had timed out.
void RpcRouter::interrupted(const CallPtr& rpc) {
    rpc->wait_until = 0;
    if (!rpc->any_server && replica_.log().standing().role != raft::Role::Leader) return route(rpc);
    if (rpc->any_server && is_client_rpc(rpc->policy))
        if (auto health = replica_.health(); !health) return rpc->done(std::move(health).error());
    rpc->request = without_wait(*rpc->request);
    rpc->blocks = false;
    route(rpc);
}

void RpcRouter::on_local_result(const CallPtr& rpc, Result<std::unique_ptr<Message>> result) {
    const auto is_stale = [&](const raft::Standing& standing) {
        return (!rpc->any_server && standing.role != raft::Role::Leader) ||
               replica_.rollback_pending(standing);
    };
    if (result && rpc->blocks && is_stale(replica_.log().standing())) {
        // Leadership was lost, or the log was rolled back, while the query blocked.
        rpc->request = without_wait(*rpc->request);
        rpc->blocks = false;
        return route(rpc);
    }
    if (result && rpc->blocks)  // the token's capabilities may have changed while the query blocked
        if (auto allowed = authorize(*rpc, *rpc->request); !allowed)
            return rpc->done(std::move(allowed).error());
    if (result || rpc->is_cancelled()) return rpc->done(std::move(result));
    if (replay_response(rpc)) return;  // a concurrent duplicate of this write was applied first
    const auto code = result.error().code();
    // The call failed because this server is no longer, or not yet, the leader. Retrying is safe: the next
    // leader deduplicates writes.
    if (((code == Code::Unavailable || code == Code::Cancelled) &&
         replica_.log().standing().role != raft::Role::Leader) ||
        reason_of(result.error()) == ErrorReason::NoLeader)
        return retry_later(rpc, no_leader_error());
    rpc->done(std::move(result));
}

void RpcRouter::forward(const CallPtr& rpc, const std::string& address) {
    std::shared_ptr<ports::ServerChannel> channel;
    const auto cancel = rpc->new_attempt();
    {
        std::lock_guard lock(mutex_);
        if (!stopped_) {
            auto& known = channels_[address];
            const auto& region = rpc->region.empty() ? replica_.region : rpc->region;
            if (!known) known = std::make_shared<ports::ServerChannel>(address, replica_.options.tls, region);
            channel = known;
            rpc->sent_to = address;
            rpc->sent_at = replica_.runtime.mono_now();
            forwarded_.emplace(cancel, rpc);
            schedule_poll();
        }
    }
    if (!channel) return rpc->done(shutdown_error());
    channel->call(
        rpc->method, rpc->request, rpc->hops + 1,
        [this, rpc, cancel](Result<std::unique_ptr<Message>> result) {
            on_forward_result(rpc, std::move(result));
            // This must come last: once stop() is notified, this object may be destroyed.
            std::lock_guard lock(mutex_);
            forwarded_.erase(cancel);
            if (forwarded_.empty()) none_forwarded_.notify_all();
        },
        cancel);
}

void RpcRouter::on_forward_result(const CallPtr& rpc, Result<std::unique_ptr<Message>> result) {
    if (result || rpc->is_cancelled()) return rpc->done(std::move(result));
    // The caller did not cancel, so `Cancelled` means that poll_pending() aborted the attempt to retry it.
    const bool recalled = result.error().code() == Code::Cancelled;
    if (result.error().code() != Code::Unavailable && !recalled) return rpc->done(std::move(result));
    // If the forwarded call ran for a long time before it failed, as a blocking query may, restart its retry
    // deadline.
    const auto took = replica_.runtime.mono_now() - rpc->sent_at;
    if (took > kLeaderlessNs && (rpc->region.empty() || rpc->blocks)) rpc->wait_until = 0;
    const auto& text = result.error().message();
    // Report `Unknown` rather than `Unavailable`, because retrying on another server of this region would not
    // help the caller.
    if (!rpc->region.empty())
        return retry_later(rpc,
                           make_error(Code::Unknown, "region \"{}\" is not responding: {}: {}", rpc->region,
                                      rpc->sent_to, took > kRegionTimeoutNs ? "timed out" : text));
    if (recalled || reason_of(result.error()) == ErrorReason::NoLeader)
        return retry_later(rpc, no_leader_error());
    retry_later(rpc, make_error(Code::Unavailable, ErrorReason::LeaderUnreachable, "leader {}: {}",
                                rpc->sent_to, text));
}

void RpcRouter::retry_later(const CallPtr& rpc, Error error) {
    const auto now = replica_.runtime.mono_now();
    if (rpc->wait_until == 0) rpc->wait_until = now + kLeaderlessNs;
    rpc->try_at = now + rpc->backoff.next();
    // Do not retry a call that was forwarded here; the server that first received it does that.
    if (rpc->hops > 0 || now >= rpc->wait_until) return rpc->done(std::move(error));
    {
        std::lock_guard lock(mutex_);
        if (!stopped_ && waiting_.size() < kLeaderlessMax) {
            rpc->error = std::move(error);
            waiting_.push_back(rpc);
            return schedule_poll();
        }
        if (stopped_) error = shutdown_error();
    }
    rpc->done(std::move(error));
}

// The caller must hold `mutex_`.
void RpcRouter::schedule_poll() {
    if (std::exchange(poll_scheduled_, true)) return;
    replica_.timers.schedule(replica_.runtime.mono_now() + kPollNs, [this] { poll_pending(); });
}

// Retries or times out waiting calls. Also cancels and retries forwarded calls whose leader has changed, or
// whose remote region has not responded in time.
void RpcRouter::poll_pending() {
    const auto standing = replica_.log().standing();
    const std::string leader = standing.leader ? standing.leader->address : "";
    const auto now = replica_.runtime.mono_now();
    std::vector<CallPtr> ready, timed_out, recall;
    {
        std::lock_guard lock(mutex_);
        poll_scheduled_ = false;
        if (stopped_) return;
        for (const auto& rpc : std::exchange(waiting_, {})) {
            const bool elsewhere = !rpc->region.empty();
            const bool is_new = !elsewhere && standing.leader && leader != rpc->sent_to;
            if (rpc->is_cancelled() || is_new || ((elsewhere || standing.leader) && now >= rpc->try_at))
                ready.push_back(rpc);
            else if (now >= rpc->wait_until)
                timed_out.push_back(rpc);
            else
                waiting_.push_back(rpc);
        }
        for (const auto& [cancel, rpc] : forwarded_) {
            // While no leader is known, cancel only blocking queries and client RPCs. A user's write keeps
            // waiting for its result, because it may have been applied.
            const bool leader_gone =
                standing.leader ? leader != rpc->sent_to : rpc->blocks || is_client_rpc(rpc->policy);
            if (rpc->region.empty() ? leader_gone : !rpc->blocks && now - rpc->sent_at > kRegionTimeoutNs)
                recall.push_back(rpc);
        }
        if (!waiting_.empty() || !forwarded_.empty()) schedule_poll();
    }
    for (const auto& rpc : recall) rpc->end_attempt();
    for (const auto& rpc : timed_out) rpc->done(std::move(*rpc->error));
    for (const auto& rpc : ready) resume(rpc);
}

void RpcRouter::resume(const CallPtr& rpc) {
    if (!replica_.pool.post([this, rpc] { route(rpc); })) rpc->done(shutdown_error());
}

void RpcRouter::stop() {
    std::vector<CallPtr> waiting;
    std::vector<CallPtr> forwarded;
    {
        std::lock_guard lock(mutex_);
        stopped_ = true;
        waiting.swap(waiting_);
        for (const auto& [cancel, rpc] : forwarded_) forwarded.push_back(rpc);
    }
    endpoints_->stop();
    gate_.stop();
    for (const auto& rpc : waiting) rpc->done(shutdown_error());
    for (const auto& rpc : forwarded) rpc->cancel();
    std::unique_lock lock(mutex_);
    none_forwarded_.wait(lock, [this] { return forwarded_.empty(); });
}

}  // namespace drover::server
