// SPDX-License-Identifier: Apache-2.0
#include "server-lite/rpc/rpc_router.h"

#include "base/clock.h"
#include "proto/agent/config.pb.h"
#include "proto/cluster/home.pb.h"
#include "proto/cluster/policy.pb.h"
#include "rpc/server_channel.h"
#include "server-lite/auth/authoritative_region.h"
#include "server-lite/endpoints/endpoints.h"
#include "server-lite/leader/core.h"
#include "server-lite/rpc/servers.h"

namespace drover::server {
namespace {

// how long a call waits for a leader or an unreachable region
constexpr int64_t kLeaderlessNs = 5 * kSecond;
constexpr int64_t kRegionNs = 10 * kSecond;          // timeout for a call forwarded to another region
constexpr int64_t kLookNs = 50 * kMillisecond;       // how often pending calls are checked
constexpr int64_t kPauseMaxNs = 500 * kMillisecond;
constexpr size_t kLeaderlessMax = 100'000;
constexpr int64_t kCheckBlockedNs = kSecond;
// longer than an election, so that elections do not make clients switch servers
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

// Client agents' RPCs are idempotent, and are never forwarded to another region.
bool is_clients(const cluster::Policy& policy) {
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

Error shutting_down() {
    return Error(Code::Cancelled, "the server is shutting down");
}

}  // namespace

// A call in progress. It has one owner at a time: an endpoint, a forwarded RPC or the retry queue.
struct RpcRouter::Visit {
    Visit(const google::protobuf::MethodDescriptor& m, std::shared_ptr<const Message> r, int h, Done d)
        : method(m),
          policy(m.options().GetExtension(cluster::policy)),
          request(std::move(r)),
          hops(h),
          done(std::move(d)) {
        const auto* query = options_of<cluster::QueryOptions>(*request, "query");
        blocks = query && query->min_index() > 0;
        any_server = policy.answers() == cluster::ANY ||
                     (policy.answers() == cluster::STALE_TOO && query && query->allow_stale());
    }

    const google::protobuf::MethodDescriptor& method;
    const cluster::Policy& policy;
    std::shared_ptr<const Message> request;
    const int hops;
    const Done done;

    std::string request_id;   // set for writes
    std::string region;       // the target region; empty if local
    bool blocks = false;      // true for a blocking query
    bool any_server = false;  // a follower may serve it
    std::string sent_to;      // address of the last server that it was forwarded to
    int64_t sent_at = 0;
    int64_t wait_until = 0, try_at = 0, pause = kLookNs;
    std::optional<Error> why;  // returned if the call times out in the retry queue

    // Guards the cancellation state, since the caller can cancel from any thread.
    std::mutex mutex;
    bool cancelled = false;
    std::shared_ptr<ports::CancelToken> attempt;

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

RpcRouter::RpcRouter(Core& core, Region region)
    : core_(core),
      endpoints_(std::make_unique<Endpoints>(core, *this)),
      region_(std::move(region)),
      choice_(core.runtime.random()) {
    for (const auto* method : endpoints_->methods()) judges_.emplace(method, *method);
}

RpcRouter::~RpcRouter() {
    stop();
}

void RpcRouter::call(const google::protobuf::MethodDescriptor& method, std::shared_ptr<const Message> request,
                     int hops, Done done, const std::shared_ptr<ports::CancelToken>& cancel) {
    const auto& policy = method.options().GetExtension(cluster::policy);
    const bool write = policy.answers() == cluster::LEADER && !is_clients(policy);
    if (write) request = ports::with_request_id(std::move(request), [&] { return core_.runtime.new_uuid(); });
    auto visit = std::make_shared<Visit>(method, std::move(request), hops, std::move(done));
    auto region = region_of(*visit->request);
    // Without authoritative_region, each region is its own authority. A forwarded request is then served
    // here, whichever region it names.
    const bool has_home = hops > 0 || !core_.config.authoritative_region().empty();
    if (has_home && method.options().HasExtension(cluster::home) &&
        is_for_authoritative(method, *visit->request, *core_.store.snapshot()))
        region = core_.authoritative_region;
    if (region != core_.region && !is_clients(policy)) visit->region = std::move(region);
    if (write)
        if (const auto* options = options_of<cluster::WriteOptions>(*visit->request, "write"))
            visit->request_id = options->request_id();
    if (cancel)
        cancel->on_cancel([weak = std::weak_ptr(visit)] {
            if (const auto open = weak.lock()) open->cancel();
        });
    enter(visit);
}

void RpcRouter::enter(const VisitPtr& visit) {
    if (visit->is_cancelled()) return visit->done(Error(Code::Cancelled, "cancelled"));
    if (visit->policy.answers() == cluster::ITSELF) return answer(visit);
    if (!visit->region.empty()) {
        const auto servers = region_(visit->region);
        if (!servers) return visit->done(servers.error());
        if (visit->hops > 0)
            return visit->done(make_error(Code::Unknown,
                                          "this server is of region \"{}\", asked was for \"{}\"",
                                          core_.region, visit->region));
        // Stick to one server until it fails, so that repeated reads do not go back in time.
        const auto choice = visit->sent_to.empty() ? choice_ : core_.runtime.random();
        return pass_on(visit, (*servers)[choice % servers->size()]);
    }
    const auto standing = core_.log->standing();
    // An outdated state could revive a deleted token, so only status requests are answered locally.
    const bool is_status = visit->policy.answers() == cluster::ANY && visit->policy.right() == "open";
    // With ACLs off there are no tokens, and the agent's own routes must work without a leader.
    const bool is_trivial_authorization =
        !standing.leader && !core_.callers.enabled() && visit->method.service()->name() == "Access";
    if (visit->any_server && (!standing.outdated || is_status || is_trivial_authorization))
        return answer(visit);
    if (standing.role == raft::Role::Leader) {
        const auto* query = options_of<cluster::QueryOptions>(*visit->request, "query");
        if (!query || !query->consistent()) return answer(visit);
        return core_.log->barrier([this, visit](const Result<uint64_t>& index) {
            index ? answer(visit) : answered(visit, index.error());
        });
    }
    // The known leader may be this server, elected but not yet ready.
    const bool elsewhere =
        standing.leader && standing.leader->id != standing.id && !standing.leader->address.empty();
    if (elsewhere && visit->hops < kHopsMax) return pass_on(visit, standing.leader->address);
    try_again_later(visit, Error(Code::Unavailable, std::string(ports::kNoLeader)));
}

bool RpcRouter::answer_again(const VisitPtr& visit) {
    const auto index = core_.store.snapshot()->done_at(visit->request_id);
    if (!index) return false;
    auto response = endpoints_->again(visit->method, *visit->request, *index);
    if (!response) return false;
    visit->done(std::move(response));
    return true;
}

// Authorizes the call against this server's state.
Status RpcRouter::judge(const Visit& visit) const {
    if (!core_.callers.enabled()) return {};
    const auto judge = judges_.find(&visit.method);
    if (judge == judges_.end() || judge->second.open()) return {};
    const auto state = core_.store.snapshot();
    DROVER_TRY(const auto caller, core_.callers.of(*state, judge->second.secret(*visit.request)));
    return judge->second.may(*caller, *state, *visit.request);
}

void RpcRouter::answer(const VisitPtr& visit) {
    if (auto allowed = judge(*visit); !allowed) return visit->done(std::move(allowed).error());
    if (answer_again(visit)) return;
    const auto attempt = visit->new_attempt();
    const uint64_t id = visit->blocks ? add_blocked(visit, attempt) : 0;
    endpoints_->call(
        visit->method, visit->request,
        [this, visit, id](Result<std::unique_ptr<Message>> result) {
            if (id != 0 && !remove_blocked(id) && !result && result.error().code() == Code::Cancelled)
                return interrupted(visit);
            answered(visit, std::move(result));
        },
        attempt);
}

uint64_t RpcRouter::add_blocked(const VisitPtr& visit, std::shared_ptr<ports::CancelToken> attempt) {
    const auto now = core_.runtime.mono_now();
    const std::lock_guard lock(mutex_);
    blocked_[++last_blocked_] = {std::move(attempt), !visit->any_server, now};
    if (!stopped_ && !std::exchange(checking_blocked_, true))
        core_.timers.schedule(now + kCheckBlockedNs, [this] { check_blocked(); });
    return last_blocked_;
}

// Returns false if check_blocked has interrupted the query.
bool RpcRouter::remove_blocked(uint64_t id) {
    const std::lock_guard lock(mutex_);
    return blocked_.erase(id) > 0;
}

// Interrupts the queries that wait for a change which this server may never see.
void RpcRouter::check_blocked() {
    const bool leads = core_.log->standing().role == raft::Role::Leader;
    const bool healthy = server_health(core_).has_value();
    const auto now = core_.runtime.mono_now();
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
        if (checking_blocked_) core_.timers.schedule(now + kCheckBlockedNs, [this] { check_blocked(); });
    }
    for (const auto& attempt : attempts) attempt->cancel();
}

// A query for the leader continues at the next one. A client's stale query fails, which moves the client to
// another server. Other callers get the current state, as if their wait had timed out.
void RpcRouter::interrupted(const VisitPtr& visit) {
    visit->wait_until = 0;
    if (!visit->any_server && core_.log->standing().role != raft::Role::Leader) return enter(visit);
    if (visit->any_server && is_clients(visit->policy))
        if (auto health = server_health(core_); !health) return visit->done(std::move(health).error());
    visit->request = without_wait(*visit->request);
    visit->blocks = false;
    enter(visit);
}

void RpcRouter::answered(const VisitPtr& visit, Result<std::unique_ptr<Message>> result) {
    if (result && visit->blocks && !visit->any_server && core_.log->standing().role != raft::Role::Leader) {
        // Leadership was lost while the query blocked, so the result may be stale.
        visit->request = without_wait(*visit->request);
        visit->blocks = false;
        return enter(visit);
    }
    if (result && visit->blocks)  // the token's capabilities may have changed while the query blocked
        if (auto allowed = judge(*visit); !allowed) return visit->done(std::move(allowed).error());
    if (result || visit->is_cancelled()) return visit->done(std::move(result));
    if (answer_again(visit)) return;  // a concurrent duplicate of this write was applied first
    const auto code = result.error().code();
    // The call failed because this server is no longer, or not yet, the leader. Retrying is safe: the next
    // leader deduplicates writes.
    if (((code == Code::Unavailable || code == Code::Cancelled) &&
         core_.log->standing().role != raft::Role::Leader) ||
        (code == Code::Unavailable && result.error().message() == ports::kNoLeader))
        return try_again_later(visit, Error(Code::Unavailable, std::string(ports::kNoLeader)));
    visit->done(std::move(result));
}

void RpcRouter::pass_on(const VisitPtr& visit, const std::string& address) {
    std::shared_ptr<ports::ServerChannel> channel;
    const auto cancel = visit->new_attempt();
    {
        std::lock_guard lock(mutex_);
        if (!stopped_) {
            auto& known = channels_[address];
            const auto& region = visit->region.empty() ? core_.region : visit->region;
            if (!known) known = std::make_shared<ports::ServerChannel>(address, core_.tls, region);
            channel = known;
            visit->sent_to = address;
            visit->sent_at = core_.runtime.mono_now();
            away_.emplace(cancel, visit);
            look_later();
        }
    }
    if (!channel) return visit->done(shutting_down());
    channel->call(
        visit->method, visit->request, visit->hops + 1,
        [this, visit, cancel](Result<std::unique_ptr<Message>> result) {
            came_back(visit, std::move(result));
            // This must come last: once stop() is notified, this object may be destroyed.
            std::lock_guard lock(mutex_);
            away_.erase(cancel);
            if (away_.empty()) none_away_.notify_all();
        },
        cancel);
}

void RpcRouter::came_back(const VisitPtr& visit, Result<std::unique_ptr<Message>> result) {
    if (result || visit->is_cancelled()) return visit->done(std::move(result));
    const bool recalled = result.error().code() == Code::Cancelled;  // canceled by poll_pending()
    if (result.error().code() != Code::Unavailable && !recalled) return visit->done(std::move(result));
    // A long-running call that has only now lost its server gets a new retry deadline.
    const auto took = core_.runtime.mono_now() - visit->sent_at;
    if (took > kLeaderlessNs && (visit->region.empty() || visit->blocks)) visit->wait_until = 0;
    const auto& text = result.error().message();
    if (!visit->region.empty())  // not Unavailable, since retrying on another local server would not help
        return try_again_later(
            visit, make_error(Code::Unknown, "region \"{}\" does not answer: {}: {}", visit->region,
                              visit->sent_to, took > kRegionNs ? "it takes too long" : text));
    if (recalled || text == ports::kNoLeader)
        return try_again_later(visit, Error(Code::Unavailable, std::string(ports::kNoLeader)));
    try_again_later(visit, make_error(Code::Unavailable, "leader {}: {}", visit->sent_to, text));
}

void RpcRouter::try_again_later(const VisitPtr& visit, Error why) {
    const auto now = core_.runtime.mono_now();
    if (visit->wait_until == 0) visit->wait_until = now + kLeaderlessNs;
    visit->try_at = now + visit->pause;
    visit->pause = std::min(2 * visit->pause, kPauseMaxNs);
    // A forwarded call is retried by the server that first received it.
    if (visit->hops > 0 || now >= visit->wait_until) return visit->done(std::move(why));
    {
        std::lock_guard lock(mutex_);
        if (!stopped_ && waiting_.size() < kLeaderlessMax) {
            visit->why = std::move(why);
            waiting_.push_back(visit);
            return look_later();
        }
        if (stopped_) why = shutting_down();
    }
    visit->done(std::move(why));
}

// Requires mutex_.
void RpcRouter::look_later() {
    if (std::exchange(looking_, true)) return;
    core_.timers.schedule(core_.runtime.mono_now() + kLookNs, [this] { look(); });
}

// Retries or times out waiting calls. Also cancels and retries forwarded calls whose leader has changed, or
// whose remote region has not responded in time.
void RpcRouter::look() {
    const auto standing = core_.log->standing();
    const std::string leader = standing.leader ? standing.leader->address : "";
    const auto now = core_.runtime.mono_now();
    std::vector<VisitPtr> go_on, give_up, recall;
    {
        std::lock_guard lock(mutex_);
        looking_ = false;
        if (stopped_) return;
        for (const auto& visit : std::exchange(waiting_, {})) {
            const bool elsewhere = !visit->region.empty();
            const bool is_new = !elsewhere && standing.leader && leader != visit->sent_to;
            if (visit->is_cancelled() || is_new || ((elsewhere || standing.leader) && now >= visit->try_at))
                go_on.push_back(visit);
            else if (now >= visit->wait_until)
                give_up.push_back(visit);
            else
                waiting_.push_back(visit);
        }
        for (const auto& [cancel, visit] : away_) {
            // Without a leader, a user's write still waits for its result: it may have been applied.
            const bool leader_gone =
                standing.leader ? leader != visit->sent_to : visit->blocks || is_clients(visit->policy);
            if (visit->region.empty() ? leader_gone : !visit->blocks && now - visit->sent_at > kRegionNs)
                recall.push_back(visit);
        }
        if (!waiting_.empty() || !away_.empty()) look_later();
    }
    for (const auto& visit : recall) visit->end_attempt();
    for (const auto& visit : give_up) visit->done(std::move(*visit->why));
    for (const auto& visit : go_on)
        if (!core_.pool.post([this, visit] { enter(visit); })) visit->done(shutting_down());
}

void RpcRouter::stop() {
    std::vector<VisitPtr> waiting;
    std::vector<VisitPtr> away;
    {
        std::lock_guard lock(mutex_);
        stopped_ = true;
        waiting.swap(waiting_);
        for (const auto& [cancel, visit] : away_) away.push_back(visit);
    }
    endpoints_->stop();
    for (const auto& visit : waiting) visit->done(shutting_down());
    for (const auto& visit : away) visit->cancel();
    std::unique_lock lock(mutex_);
    none_away_.wait(lock, [this] { return away_.empty(); });
}

}  // namespace drover::server
