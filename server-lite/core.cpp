// SPDX-License-Identifier: Apache-2.0
#include "server-lite/core.h"

#include "base/clock.h"
#include "base/files.h"
#include "base/log.h"
#include "model/worker_config.h"
#include "proto/agent/config.pb.h"
#include "rpc/cluster_tls.h"
#include "server-lite/admission/memory_rules.h"
#include "server-lite/auth/login/providers.h"
#include "server-lite/ca/local_copy.h"
#include "server-lite/endpoints/registry.h"
#include "server-lite/keyring/key_exchange.h"
#include "server-lite/keyring/keyring.h"
#include "server-lite/leader/leader.h"
#include "server-lite/log/open_log.h"
#include "server-lite/telemetry/trace_sender.h"

namespace drover::server {
namespace {

ServerOptions with_defaults(ServerOptions options) {
    if (!options.runtime) options.runtime = &system_runtime();
    if (!options.tls) options.tls = std::make_shared<ports::ClusterTls>();
    return options;
}

// Threads start on demand. While workers are being replaced, the old and the new ones each need one.
constexpr unsigned kSchedulerThreadsMax = 2 * model::kWorkersMax + RemoteWorkers::kSessionsMax;

}  // namespace

Core::Core(ServerOptions o)
    : options(with_defaults(std::move(o))),
      timers_(runtime.timers()),
      pool_(runtime.pool(std::max(2u, runtime.cores()))),
      reads_(runtime.pool(std::max(2u, runtime.cores()))),
      scheduler_threads_(runtime.waiting_pool(kSchedulerThreadsMax)),
      replica(options, store, fsm.proposals(), *timers_, pool, metrics,
              [this](const cmd::Command& command) { return check_command(command); }),
      workers(replica, metrics, *scheduler_threads_),
      upgrades_(duty_of(leader_ref(), &Leader::upgrades)),
      resolver_(runtime, options.config->acl().enabled()),
      providers_(std::make_unique<IdentityProviders>(runtime)),
      traces_(options.config->telemetry().otlp_endpoint().empty()
                  ? nullptr
                  : std::make_unique<TraceSender>(runtime, metrics, *options.config)) {}

Core::~Core() {
    stop();
}

Status Core::start(std::unique_ptr<raft::Consensus> opened, KeySharing sharing) {
    if (!opened) {
        DROVER_TRY(opened, open_log(options, runtime, timed_fsm));
    }
    const auto& dir = options.data_dir;
    DROVER_TRY(keyring,
               Keyring::open(dir.empty() ? "" : join_path(dir, "server/keystore"), options.keystore_cipher));
    log = std::move(opened);
    replica.attach(*log);
    replica.confirm_rollback();  // the files of an older version can look like a rollback
    if (sharing == KeySharing::On) key_exchange = std::make_unique<KeyExchange>(replica, *keyring);
    ca_copy_ = std::make_unique<LocalCaCopy>(replica, *keyring);
    stay_awake();
    fsm.set_hook([this](const Changes& changes) {
        if (key_exchange) key_exchange->changed(changes);
        if (const auto leading = term()) leading->changed(changes);
    });
    // What the leader's duties know is of the former state.
    fsm.set_restored([this] {
        const auto leading = term();
        if (!leading) return;
        end_duties();
        begin_duties(leading->number(), /*elected=*/false);
    });
    workers.start();
    log->start(replica.rpc_address(), *this);
    return {};
}

RpcRouter& Core::start_rpc(RpcRouter::RegionLookup region_lookup) {
    router_ = std::make_unique<RpcRouter>(
        replica, resolver_, metrics, reads, std::move(region_lookup), [this](Endpoints& endpoints) {
            register_endpoints(endpoints, {*keyring, key_exchange.get(), membership, *providers_, metrics,
                                           workers, leader_ref()});
        });
    cluster_ = router_.get();
    return *router_;
}

Status Core::check_command(const cmd::Command& command) const {
    const auto state = store.snapshot();
    DROVER_CHECK(check_feature_level(*state, upgrades_, command));
    const auto leading = admission::depends_on_memory(command) ? term() : nullptr;
    if (!leading) return {};
    const auto fullest = leading->health.fullest_server();
    auto fits = admission::check_memory(*state, fullest, command);
    if (!fits) leading->health.note_memory_refusal(fullest);
    return fits;
}

void Core::stop_rpc() {
    if (!router_) return;
    router_->stop();
    if (const auto leading = term()) {  // end the long polls of nodes and followers
        leading->csi_calls.end();
        leading->workers.end();
    }
}

void Core::begin(uint64_t number) {
    log::info("server", "this server is now the leader", {{"term", number}});
    begin_duties(number, /*elected=*/true);
}

void Core::begin_duties(uint64_t number, bool elected) {
    auto next = std::make_shared<Leader>(
        replica, number,
        Leader::Dependencies{*keyring, key_exchange.get(), membership, awake, metrics, traces_.get(),
                             *scheduler_threads_, cluster_, elected});
    next->begin();
    workers.set_runner({next, &next->runner});
    metrics.add(ServerMetrics::Count::Terms);
    std::lock_guard lock(mutex_);
    term_ = std::move(next);
}

void Core::end() {
    log::info("server", "this server is no longer the leader");
    end_duties();
}

void Core::end_duties() {
    std::shared_ptr<Leader> over;
    {
        std::lock_guard lock(mutex_);
        over.swap(term_);
    }
    workers.set_runner(nullptr);
    if (over) over->end();
}

std::shared_ptr<Leader> Core::term() const {
    std::lock_guard lock(mutex_);
    return term_;
}

void Core::stay_awake() {
    awake.since();
    timers_->schedule(runtime.mono_now() + kSecond, [this] {
        ca_copy_->refresh();
        workers.refresh();
        stay_awake();
    });
}

void Core::stop() {
    {
        std::lock_guard lock(mutex_);
        if (std::exchange(stopped_, true)) return;
    }
    stop_rpc();
    workers.stop();
    if (log) log->stop();  // and with it the term
    providers_->stop();
    if (traces_) traces_->stop();
    scheduler_threads_->stop();
    timers_->stop();
    reads.stop();
    pool.stop();
}

}  // namespace drover::server
