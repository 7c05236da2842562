// SPDX-License-Identifier: Apache-2.0
#include "agent/link/server_link.h"

#include <future>
#include <mutex>
#include <optional>
#include <random>
#include <set>

#include "agent/common/strand.h"
#include "agent/link/fetched_allocs.h"
#include "agent/link/node_credentials.h"
#include "agent/link/update_batch.h"
#include "base/backoff.h"
#include "base/clock.h"
#include "base/log.h"
#include "model/node_instance.h"
#include "model/status.h"

namespace drover::agent {
namespace {

constexpr const char* kComponent = "client";
constexpr size_t kBurstUpdates = 32;
constexpr int64_t kPendingWaitsNs = 3 * kSecond;
constexpr int64_t kNodeChangePauseNs = 50 * kMillisecond;
constexpr int64_t kHeartbeatTtlMin = 100 * kMillisecond;
constexpr int64_t kLeaderLagsNs = kSecond;  // behind another server, at most
constexpr size_t kComplaintsMax = 10;

}  // namespace

struct ServerLink::Impl : std::enable_shared_from_this<ServerLink::Impl> {
    using Timer = boost::asio::steady_timer;

    Impl(boost::asio::io_context& io, ports::ClusterPort& port, Callbacks cb, Timing t)
        : cluster(port),
          callbacks(std::move(cb)),
          timing(t),
          strand(boost::asio::make_strand(io)),
          way_back(std::make_shared<WayBack>(strand)),
          beat_timer(strand),
          watch_timer(strand),
          flush_timer(strand),
          node_timer(strand),
          silence_timer(strand),
          beat_backoff(t.retry_min_ns, t.retry_max_ns),
          watch_backoff(t.retry_min_ns, t.retry_max_ns),
          flush_backoff(t.retry_min_ns, t.retry_max_ns) {}

    template <class Response, class Request, class F>
    void call(const char* method, Request request, F then) {
        auto cancel = std::make_shared<ports::CancelToken>();
        const uint64_t serial = ++calls;
        open_calls[serial] = cancel;
        ports::call<Response>(
            cluster, method, std::move(request),
            [weak = weak_from_this(), serial, then = std::move(then),
             way = way_back](Result<Response> result) {
                way->run([weak, serial, then, result = std::move(result)]() mutable {
                    auto self = weak.lock();
                    if (!self) return;
                    self->open_calls.erase(serial);
                    if (!self->stopped) then(*self, std::move(result));
                });
            },
            cancel);
    }

    void after(Timer& timer, int64_t ns, void (Impl::*next)()) {
        timer.expires_after(std::chrono::nanoseconds(ns));
        timer.async_wait([weak = weak_from_this(), next](const boost::system::error_code& ec) {
            auto self = weak.lock();
            if (!ec && self && !self->stopped) ((*self).*next)();
        });
    }

    // ---- registration and heartbeats: one chain, Register -> UpdateStatus(ready) -> wait ->
    // UpdateStatus(ready) ...

    void register_node() {
        if (duplicate) return;
        node_dirty = false;
        beating = false;  // a further change waits for this registration, so that it cannot overtake it
        cluster::NodeRegisterRequest request;
        *request.mutable_node() = *callbacks.node();
        request.mutable_node()->set_status(std::string(model::kNodeStatusInit));
        if (callbacks.cluster) request.set_cluster_id(callbacks.cluster());
        if (callbacks.credentials) callbacks.credentials->add_to(request);
        request.mutable_write()->set_region(callbacks.region);
        (*request.mutable_node()->mutable_attributes())[model::kNodeInstanceAttribute] =
            callbacks.instance_id;
        if (contested_since != 0) request.set_contested_ns(mono_now() - contested_since);
        node_id = request.node().id();
        secret_id = request.node().secret_id();
        call<cluster::NodeHeartbeatResponse>(
            "Node.Register", std::move(request), [](Impl& self, auto result) {
                if (!result) {
                    self.node_dirty = true;  // still to be told
                    self.note_conflict(result.error().code());
                    return self.beat_failed("cannot register node", result.error());
                }
                if (!self.registered) {
                    log::info(kComponent, "node registration complete");
                    self.given_up_index.reset();
                }
                self.registered = true;
                self.contested_since = 0;
                if (self.callbacks.registered) self.callbacks.registered(result->cluster_id());
                self.take(*result);
                self.beat();
            });
    }

    // While another agent has the node, this one reports nothing. A duplicate stops trying, or it would take
    // the node as soon as the other agent is away.
    void note_conflict(Code refusal) {
        if (refusal != Code::Aborted && refusal != Code::AlreadyExists) return;
        registered = applied = false;
        duplicate = refusal == Code::AlreadyExists;
        if (contested_since == 0) contested_since = mono_now();
    }

    void beat() {
        cluster::NodeUpdateStatusRequest request;
        request.set_instance_id(callbacks.instance_id);
        request.set_node_id(node_id);
        request.set_secret_id(secret_id);
        request.set_status(std::string(model::kNodeStatusReady));
        if (callbacks.report) callbacks.report(*request.mutable_report());
        request.mutable_report()->set_time(unix_now());
        if (last_beat != 0) request.set_last_answer_age_ns(mono_now() - last_beat);
        call<cluster::NodeHeartbeatResponse>(
            "Node.UpdateStatus", std::move(request), [](Impl& self, auto result) {
                if (!result && result.error().code() == Code::NotFound) {
                    log::warn(kComponent, "servers do not know this node; registering again");
                    self.set_health(result.error());
                    self.registered = false;
                    return self.after(self.beat_timer, self.delay(self.beat_backoff), &Impl::register_node);
                }
                if (!result) return self.beat_failed("heartbeat failed", result.error());
                if (!self.complaints.empty()) log::info(kComponent, "heartbeats have resumed");
                self.complaints.clear();
                self.beat_backoff.reset();
                self.last_beat = mono_now();
                self.take(*result);
                self.expect_answer();
                if (auto* credentials = self.callbacks.credentials)
                    credentials->on_heartbeat(result->identity_required());
                if (self.callbacks.released && !result->on_hold()) self.callbacks.released();
                if (self.node_dirty) {
                    self.after(self.beat_timer, kNodeChangePauseNs, &Impl::register_node);
                } else {
                    self.after(self.beat_timer, std::max(self.ttl, kHeartbeatTtlMin), &Impl::beat);
                }
                self.beating = true;
                if (!self.watching) self.watch();
            });
    }

    void expect_answer() {
        answer_due = mono_now() + ttl;
        after(silence_timer, ttl + kSecond, &Impl::tell_silence);
    }

    void tell_silence() {
        if (callbacks.silent && mono_now() > answer_due) callbacks.silent(mono_now() - answer_due);
        after(silence_timer, kSecond, &Impl::tell_silence);
    }

    void set_health(Status status) {
        const std::lock_guard lock(health_mutex);
        health = std::move(status);
    }

    void beat_failed(const char* what, const Error& error) {
        set_health(make_error(error.code(), "{}: {}", what, error.message()));
        // The first reason may only be that it took too long; but none is told twice.
        if (complaints.size() < kComplaintsMax && complaints.insert(error.message()).second)
            log::error(kComponent, what, {{"error", error.message()}});
        after(beat_timer, delay(beat_backoff), registered ? &Impl::beat : &Impl::register_node);
    }

    void take(const cluster::NodeHeartbeatResponse& response) {
        set_health({});
        watch_backoff.reset();  // or each step of a restore would wait for the delay of the outage
        if (response.heartbeat_ttl_ns() > 0) ttl = response.heartbeat_ttl_ns();
        if (given_up_index != response.given_up_index()) {
            given_up_index = response.given_up_index();
            if (callbacks.known) callbacks.known();
        }
        if (response.servers().empty() || std::ranges::equal(response.servers(), servers)) return;
        servers.assign(response.servers().begin(), response.servers().end());
        if (callbacks.servers) callbacks.servers(servers);
    }

    // ---- allocations: one chain of long polls

    // The first is answered by the leader, the others by whichever server has something newer: so ten
    // thousand clients are the business of all servers. An older list is never followed, for it would end
    // what was started since.
    void watch() {
        watching = true;
        cluster::NodeClientAllocsRequest request;
        request.set_instance_id(callbacks.instance_id);
        request.set_node_id(node_id);
        request.set_secret_id(secret_id);
        request.mutable_query()->set_min_index(index);
        request.set_changes_will_do(index > 0);
        if (index == 0) request.set_highest_index(callbacks.highest_index());
        request.mutable_query()->set_allow_stale(index > 0);
        request.mutable_query()->set_max_wait_ns(timing.poll_wait_ns);
        call<cluster::NodeClientAllocsResponse>(
            "Node.GetClientAllocs", std::move(request), [](Impl& self, auto result) {
                if (!result) return self.watch_failed(result.error());
                if (result->unreported_restore() != 0) {
                    self.callbacks.restored(result->unreported_restore());
                    return self.watch_failed(Error(Code::Unavailable, "a snapshot was restored"));
                }
                auto list =
                    result->only_changes() ? std::move(self.listed) : std::map<std::string, uint64_t>();
                for (const auto& [id, changed] : result->allocs()) list[id] = changed;
                for (const auto& id : result->removed()) list.erase(id);
                const uint64_t seen = result->meta().index();
                if (seen < self.index)
                    return self.watch_failed(make_error(Code::Unavailable, "the server's state is stale"));
                if (result->volumes_wait() && self.callbacks.volumes_wait) self.callbacks.volumes_wait();
                if (self.callbacks.prefetches)
                    self.callbacks.prefetches({result->prefetches().begin(), result->prefetches().end()});
                auto ids = self.callbacks.wanted(list);
                std::vector<model::Allocation> fetched;
                for (const auto& bytes : result->changed())
                    if (model::Allocation alloc; alloc.ParseFromString(bytes))
                        keep_if_wanted(alloc, list, ids, fetched);
                if (ids.empty()) return self.apply(std::move(list), seen, std::move(fetched));
                self.fetch(std::move(list), seen, std::move(ids), std::move(fetched));
            });
    }

    // The leader may be a moment behind the server that has given the list, so it waits for the newest
    // change.
    void fetch(std::map<std::string, uint64_t> list, uint64_t seen, std::vector<std::string> ids,
               std::vector<model::Allocation> fetched) {
        uint64_t newest = 1;
        for (const auto& id : ids) newest = std::max(newest, list.at(id));
        cluster::AllocGetManyRequest request;
        request.mutable_alloc_ids()->Add(ids.begin(), ids.end());
        request.mutable_query()->set_namespace_("*");
        request.mutable_query()->set_auth_token(secret_id);
        request.mutable_query()->set_allow_stale(false);
        request.mutable_query()->set_min_index(newest - 1);
        request.mutable_query()->set_max_wait_ns(kLeaderLagsNs);
        call<cluster::AllocGetManyResponse>(
            "Alloc.GetMany", std::move(request),
            [list = std::move(list), seen, ids = std::move(ids), fetched = std::move(fetched)](
                Impl& self, auto result) mutable {
                if (!result) return self.watch_failed(result.error());
                const size_t before = ids.size();
                for (auto& alloc : *result->mutable_allocs()) keep_if_wanted(alloc, list, ids, fetched);
                if (result->partial() && ids.size() < before)
                    return self.fetch(std::move(list), seen, std::move(ids), std::move(fetched));
                if (!ids.empty())
                    return self.watch_failed(
                        make_error(Code::Unavailable, "the server did not return allocation {}", ids[0]));
                self.apply(std::move(list), seen, std::move(fetched));
            });
    }

    void apply(std::map<std::string, uint64_t> list, uint64_t seen, std::vector<model::Allocation> allocs) {
        watch_backoff.reset();
        index = seen;
        listed = std::move(list);
        // New work shows that the servers are back, so the next heartbeat need not back off.
        if (!allocs.empty() && registered && !complaints.empty() && beat_timer.cancel() > 0) beat();
        callbacks.apply(listed, std::move(allocs));
        if (!std::exchange(applied, true)) flush();  // what was held back until the servers' view was known
        watch();
    }

    void watch_failed(const Error& error) {
        // The next to answer may have another state, and be far behind the index that it would wait for.
        const bool by_leader = std::exchange(index, 0) == 0;
        if (error.code() == Code::NotFound && registered && by_leader) {
            log::warn(kComponent, "servers do not know this node; registering again");
            after(beat_timer, 0, &Impl::register_node);
        } else {
            log::debug(kComponent, "cannot fetch allocations", {{"error", error.message()}});
        }
        after(watch_timer, delay(watch_backoff), &Impl::watch);
    }

    // ---- updates: one batch at a time; what comes meanwhile is the next one

    // Of the several updates that an allocation's start and end make, most tell of one more event alone.
    // Those wait for one with another status, or for batch_max_ns. In a burst of starts those of pending
    // allocations wait up to kPendingWaitsNs: most are outdated by then.
    bool has_news(const model::Allocation& update) {
        const auto known =
            told.try_emplace(update.id(), model::kAllocClientPending, model::Serving::NO_PROCESS).first;
        const ReportedStatus now(update.client_status(), update.serving().state());
        const bool changed = known->second != now;
        if (model::client_terminal(update))
            told.erase(known);
        else
            known->second = now;
        return changed || update.deployment_status().has_healthy();
    }

    void add(std::unique_ptr<model::Allocation> update) {
        const std::string id = update->id();
        if (has_news(*update)) news = true;
        if (pending.empty()) all_sent_at = mono_now();
        pending[id] = std::move(update);
        schedule_flush();
    }

    void schedule_flush() {
        if (flushing || pending.empty() || !applied) return;
        // From some 200 updates a second on, each batch is larger than the one before.
        const int64_t load =
            mono_now() < last_batch_at + timing.batch_max_ns ? (last_batch - 1) * 3 * timing.batch_min_ns : 0;
        const int64_t delay = news ? std::max(timing.batch_min_ns, std::min(load, timing.batch_max_ns / 2))
                                   : timing.batch_max_ns;
        if (flush_delay != 0 && flush_delay <= delay) return;
        flush_delay = delay;
        after(flush_timer, delay, &Impl::flush);
    }

    void flush() {
        flush_delay = 0;
        if (flushing || pending.empty() || !applied) return;
        auto filled = std::make_shared<cluster::NodeUpdateAllocsRequest>();
        filled->set_node_id(node_id);
        filled->set_secret_id(secret_id);
        const bool all =
            !news || pending.size() < kBurstUpdates || mono_now() > all_sent_at + kPendingWaitsNs;
        if (all) all_sent_at = mono_now();
        news = fill_update_batch(pending, all, *filled);
        if (filled->allocs().empty()) return schedule_flush();
        flushing = true;
        std::shared_ptr<const cluster::NodeUpdateAllocsRequest> request = std::move(filled);
        call<cluster::NodeUpdateAllocsResponse>(
            "Node.UpdateAllocs", request, [request](Impl& self, auto result) {
                self.flushing = false;
                if (!result) {
                    // What no server takes will not get better by waiting.
                    log::write(result.error().code() == Code::InvalidArgument ? log::Level::Warn : log::Level::Debug,
                               kComponent, "cannot send allocation updates", {{"error", result.error().message()}});
                    for (const auto& update : request->allocs())
                        if (auto& slot = self.pending[update.id()]; !slot)  // newer ones stay
                            slot = std::make_unique<model::Allocation>(update);
                    self.flush_delay = 1;  // nothing goes before the next try
                    return self.after(self.flush_timer, self.delay(self.flush_backoff), &Impl::flush);
                }
                self.flush_backoff.reset();
                self.last_batch = request->allocs_size();
                self.last_batch_at = mono_now();
                for (const auto& update : request->allocs())  // with a newer one waiting, servers are not up to date
                    if (!self.pending.contains(update.id()))
                        self.callbacks.acknowledged(update.id(), update.client_status());
                self.schedule_flush();
            });
    }

    void stop() {
        stopped = true;
        for (auto* timer : {&beat_timer, &watch_timer, &flush_timer, &node_timer, &silence_timer})
            timer->cancel();
        auto open = std::move(open_calls);
        for (auto& [serial, cancel] : open) cancel->cancel();
    }

    int64_t delay(Backoff& backoff) { return backoff.next(random(), Jitter::Half); }

    ports::ClusterPort& cluster;
    const Callbacks callbacks;
    const Timing timing;
    Strand strand;
    const std::shared_ptr<WayBack> way_back;
    Timer beat_timer, watch_timer, flush_timer, node_timer, silence_timer;
    Backoff beat_backoff, watch_backoff, flush_backoff;
    std::minstd_rand random{std::random_device{}()};

    std::atomic<bool> stopped{false};
    std::map<uint64_t, std::shared_ptr<ports::CancelToken>> open_calls;
    uint64_t calls = 0;

    std::mutex health_mutex;
    Status health = Error(Code::Unavailable, "no known servers");

    std::string node_id, secret_id;
    bool registered = false;
    int64_t contested_since = 0;  // first refusal in favour of another agent
    bool duplicate = false;
    bool node_dirty = false;
    bool beating = false;  // the chain waits for its next beat
    std::set<std::string> complaints;  // since a heartbeat was answered last
    int64_t ttl = 10 * kSecond;
    int64_t last_beat = 0;
    int64_t answer_due = 0;  // of the next heartbeat
    std::vector<std::string> servers;
    std::optional<uint64_t> given_up_index;  // when they last gave this node up; none: it is new to them

    bool watching = false;
    uint64_t index = 0;
    std::map<std::string, uint64_t>
        listed;            // the allocations at that index: servers may tell only of changes
    bool applied = false;  // the servers' list was seen once

    UnsentUpdates pending;
    bool flushing = false;
    int64_t flush_delay = 0;  // that the timer was set to; 0: not set
    bool news = false;        // among those pending
    using ReportedStatus = std::pair<std::string, model::Serving::State>;  // client status and serving state
    std::map<std::string, ReportedStatus> told;  // of living allocations, pending at first
    int last_batch = 0;
    int64_t last_batch_at = 0;
    int64_t all_sent_at = 0;  // or when the first of those that wait came
};

ServerLink::ServerLink(boost::asio::io_context& io, ports::ClusterPort& cluster, Callbacks callbacks,
                       Timing timing)
    : impl_(std::make_shared<Impl>(io, cluster, std::move(callbacks), timing)) {}

ServerLink::~ServerLink() {
    stop();
    impl_->way_back
        ->close();  // a write that is under way in a server answers when it is done, however long that takes
}

void ServerLink::start() {
    run_on(impl_->strand, [impl = impl_] {
        if (impl->stopped) return;
        impl->expect_answer();
        impl->register_node();
    });
}

void ServerLink::stop() {
    if (impl_->stopped.exchange(true)) return;
    if (impl_->strand.running_in_this_thread()) return impl_->stop();
    auto done = std::make_shared<std::promise<void>>();
    auto future = done->get_future();
    run_on(impl_->strand, [impl = impl_, done] {
        impl->stop();
        done->set_value();
    });
    // The io_context may have ended already; then nothing runs there any more.
    future.wait_for(std::chrono::seconds(5));
}

void ServerLink::node_changed() {
    run_on(impl_->strand, [impl = impl_] {
        if (impl->stopped || !impl->beating) {
            impl->node_dirty = true;  // the registration under way may have the old one
            return;
        }
        if (impl->node_dirty) return;
        impl->node_dirty = true;
        impl->after(impl->beat_timer, kNodeChangePauseNs, &Impl::register_node);
    });
}

void ServerLink::update(std::unique_ptr<model::Allocation> update) {
    // Not run_on(): a std::function cannot hold what is only moved.
    boost::asio::post(impl_->strand, [impl = impl_, update = std::move(update)]() mutable {
        if (!impl->stopped) impl->add(std::move(update));
    });
}

void ServerLink::update_services(cluster::NodeUpdateServicesRequest request,
                                 std::function<void(Result<cluster::NodeUpdateServicesResponse>)> done) {
    run_on(impl_->strand, [impl = impl_, request = std::move(request), done = std::move(done)]() mutable {
        if (impl->stopped) return;
        if (!impl->registered) return done(Error(Code::Unavailable, "the node is not registered yet"));
        request.set_node_id(impl->node_id);
        request.set_secret_id(impl->secret_id);
        impl->call<cluster::NodeUpdateServicesResponse>(
            "Node.UpdateServices", std::move(request),
            [done](Impl&, Result<cluster::NodeUpdateServicesResponse> result) { done(std::move(result)); });
    });
}

Status ServerLink::health() const {
    const std::lock_guard lock(impl_->health_mutex);
    return impl_->health;
}

ServerLink::Figures ServerLink::figures() const {
    auto promise = std::make_shared<std::promise<Figures>>();
    auto future = promise->get_future();
    run_on(impl_->strand, [impl = impl_, promise] {
        const bool unsent = impl->flushing || !impl->pending.empty();
        promise->set_value({impl->registered, impl->ttl, impl->last_beat, impl->servers, unsent});
    });
    return future.wait_for(std::chrono::seconds(1)) == std::future_status::ready ? future.get() : Figures{};
}

}  // namespace drover::agent
