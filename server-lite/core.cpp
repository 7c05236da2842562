// SPDX-License-Identifier: Apache-2.0
#include "server-lite/leader/core.h"

#include "base/clock.h"
#include "base/files.h"
#include "model/readable.h"
#include "model/status.h"
#include "proto/agent/config.pb.h"
#include "rpc/cluster_tls.h"
#include "rpc/server_channel.h"
#include "server-lite/auth/login/providers.h"
#include "server-lite/broker/client_updates.h"
#include "server-lite/keyring/key_exchange.h"
#include "server-lite/keyring/keyring.h"
#include "server-lite/leader/term.h"
#include "server-lite/log/open_log.h"
#include "server-lite/scheduler/feasible.h"
#include "server-lite/telemetry/trace_sender.h"

namespace drover::server {

// Freeing the object of such a command takes longer than handing that to another thread.
constexpr size_t kLargeCommandBytes = 16 << 10;

Core::Core(ServerOptions o)
    : options(std::move(o)),
      config(options.config->server()),
      region(options.config->region()),
      authoritative_region(config.authoritative_region().empty() ? region : config.authoritative_region()),
      tls(options.tls ? options.tls : std::make_shared<ports::ClusterTls>()),
      runtime(options.runtime ? *options.runtime : system_runtime()),
      scheduler_threads(config.num_schedulers() > 0 ? static_cast<unsigned>(config.num_schedulers())
                                                    : runtime.cores()),
      resolver(runtime, options.config->acl().enabled()),
      timers_(runtime.timers()),
      pool_(runtime.pool(std::max(2u, runtime.cores()))),
      reads_(runtime.pool(std::max(2u, runtime.cores()))),
      workers_(runtime.waiting_pool(scheduler_threads)),
      timers(*timers_),
      pool(*pool_),
      reads(*reads_),
      workers(*workers_),
      client_updates(std::make_unique<ClientUpdates>(*this)),
      providers(std::make_unique<IdentityProviders>(runtime)),
      traces(options.config->telemetry().otlp_endpoint().empty()
                 ? nullptr
                 : std::make_unique<TraceSender>(runtime, measures, *options.config)) {}

Core::~Core() {
    stop();
}

Status Core::start(std::unique_ptr<raft::Consensus> opened) {
    if (!opened) {
        DROVER_TRY(opened, open_log(*this));
    }
    const auto& dir = options.data_dir;
    DROVER_TRY(keyring,
               Keyring::open(dir.empty() ? "" : join_path(dir, "server/keystore"), options.keystore_cipher));
    log = std::move(opened);
    stay_awake();
    fsm.set_hook([this](const Changes& changes) {
        if (key_exchange) key_exchange->changed(changes);
        if (const auto leading = term()) leading->changed(changes);
    });
    // What the leader's duties know is of the former state.
    fsm.set_restored([this] {
        const auto leading = term();
        if (!leading) return;
        end();
        begin(leading->number());
    });
    log->start(rpc_address(), *this);
    return {};
}

void Core::begin(uint64_t number) {
    auto next = std::make_shared<Term>(*this, number);
    next->begin();
    measures.add(ServerMetrics::Count::Terms);
    std::lock_guard lock(mutex_);
    term_ = std::move(next);
}

void Core::end() {
    std::shared_ptr<Term> over;
    {
        std::lock_guard lock(mutex_);
        over.swap(term_);
    }
    if (over) over->end();
}

std::shared_ptr<Term> Core::term() const {
    std::lock_guard lock(mutex_);
    return term_;
}

Error Core::not_leading() {
    return Error(Code::Unavailable, std::string(ports::kNoLeader));
}

void Core::propose(cmd::Command command, raft::Consensus::Done done, uint64_t term) {
    if (auto usable = check_feature_level(*this, command); !usable) return done(std::move(usable).error());
    command.set_time(runtime.unix_now());
    // An entry that cannot be read again would keep every later start from replaying the log; an agent in
    // this process hands messages over that no parser has checked.
    auto exact = model::exact_bytes(command);
    auto bytes = exact ? Result<std::string>(*exact) : model::readable_bytes(command);
    if (!bytes) return done(std::move(bytes).error());
    const bool large = bytes->size() >= kLargeCommandBytes;
    const uint64_t ticket =
        exact ? fsm.proposals().keep(std::move(*exact), std::make_shared<cmd::Command>(std::move(command)))
              : 0;
    const int64_t began = runtime.mono_now();
    log->propose(std::move(*bytes), term, [=, this, done = std::move(done)](Result<uint64_t> index) {
        if (auto left = fsm.proposals().forget(ticket); large) pool.post([left = std::move(left)] {});
        if (index) measures.since(ServerMetrics::Timer::Commit, began);
        if (index) *index += store.snapshot()->ahead;
        done(std::move(index));
    });
}

model::Evaluation Core::new_eval(const model::Job& job, std::string_view trigger) const {
    const int64_t now = runtime.unix_now();
    model::Evaluation eval;
    eval.set_id(runtime.new_uuid());
    eval.set_namespace_(job.namespace_());
    eval.set_priority(job.priority());
    eval.set_type(job.type());
    eval.set_triggered_by(std::string(trigger));
    eval.set_job_id(job.id());
    eval.set_job_modify_index(job.job_modify_index());
    eval.set_status(std::string(model::kEvalStatusPending));
    eval.set_create_time(now);
    eval.set_modify_time(now);
    return eval;
}

std::vector<model::Evaluation> Core::node_evals(const State& state, const model::Node& node,
                                                std::string_view trigger) const {
    std::map<JobId, JobPtr> jobs;
    for (const auto& record : state.node_allocs(node.id())) {
        const auto& alloc = record->brief;
        if (alloc.terminal()) continue;
        auto job = state.job(alloc.ns, alloc.job_id);
        jobs.emplace(JobId{alloc.ns, alloc.job_id}, job ? job : record->job);
    }
    state.jobs.each([&](std::string_view, const JobPtr& job) {
        if (job->type() == model::kJobTypeSystem && !job->stop() && in_pool(*job, node) &&
            in_datacenters(*job, node))
            jobs.emplace(JobId{job->namespace_(), job->id()}, job);
    });
    std::vector<model::Evaluation> out;
    for (const auto& [id, job] : jobs) {
        out.push_back(new_eval(*job, trigger));
        out.back().set_node_id(node.id());
        out.back().set_node_modify_index(node.modify_index());
    }
    return out;
}

std::string Core::rpc_address() const {
    const std::string& advertised = options.config->advertise().rpc();
    return advertised.empty() ? bound_address() : advertised;
}

std::string Core::bound_address() const {
    std::lock_guard lock(mutex_);
    return bound_address_;
}

void Core::set_bound_address(std::string address) {
    std::lock_guard lock(mutex_);
    bound_address_ = std::move(address);
}

void Core::stay_awake() {
    awake.since();
    timers.schedule(runtime.mono_now() + kSecond, [this] { stay_awake(); });
}

void Core::stop() {
    {
        std::lock_guard lock(mutex_);
        if (std::exchange(stopped_, true)) return;
    }
    if (log) log->stop();  // and with it the term
    providers->stop();
    if (traces) traces->stop();
    workers.stop();
    timers.stop();
    reads.stop();
    pool.stop();
}

}  // namespace drover::server
