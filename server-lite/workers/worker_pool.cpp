// SPDX-License-Identifier: Apache-2.0
#include "server-lite/workers/worker_pool.h"

#include "base/log.h"
#include "model/feature_level.h"
#include "model/worker_config.h"
#include "proto/agent/config.pb.h"
#include "server-lite/leader/eval_runner.h"
#include "server-lite/replica/await_index.h"
#include "server-lite/workers/make_plan.h"

namespace drover::server {

struct WorkerPool::Worker {
    std::string id;  // assigned when the worker is first listed
    int64_t started = 0;
    EvalBroker::Consumer consumer;                // cancelled when the worker must exit
    std::atomic<const char*> activity = nullptr;  // the API's workload_status; null while idle
};

void WorkerPool::start() {
    const auto& server = replica_.config;
    cluster::WorkerConfig initial;
    initial.set_num_schedulers(server.num_schedulers() > 0 ? server.num_schedulers()
                                                           : replica_.runtime.cores());
    *initial.mutable_enabled_schedulers() = server.enabled_schedulers();
    if (server.enabled_schedulers().empty())
        for (const auto type : model::kSchedulerTypes) initial.add_enabled_schedulers(std::string(type));
    replace_workers(std::move(initial));
}

void WorkerPool::stop() {
    stopped_ = true;
    replace_workers({});
    link_.stop();
}

Status WorkerPool::configure(const cluster::WorkerConfig& wanted) {
    if (wanted.num_schedulers() < 0 || wanted.num_schedulers() > model::kWorkersMax)
        return make_error(Code::InvalidArgument, "num_schedulers is {}, expected 0 to {}",
                          wanted.num_schedulers(), model::kWorkersMax);
    const auto& types = wanted.enabled_schedulers();
    DROVER_CHECK(model::check_enabled_schedulers(types));
    if (types.empty() || types.size() > std::ssize(model::kSchedulerTypes))
        return make_error(Code::InvalidArgument, "enabled_schedulers has {} entries, expected 1 to {}",
                          types.size(), model::kSchedulerTypes.size());
    replace_workers(wanted);
    log::info("server.worker", "replaced the scheduler workers",
              {{"num_schedulers", wanted.num_schedulers()}});
    return {};
}

void WorkerPool::replace_workers(cluster::WorkerConfig wanted) {
    const std::lock_guard lock(mutex_);
    config_ = std::move(wanted);
    config_.set_server_id(replica_.options.config->name() + "." + replica_.region);
    for (const auto& worker : workers_) {
        worker->consumer.cancelled = true;
        if (runner_) runner_->broker().cancel(worker->consumer);
    }
    if (dequeue_) dequeue_->cancel();
    changed_.notify_all();
    for (int64_t i = 0; i < config_.num_schedulers() && !stopped_; ++i) {
        const auto worker = workers_.emplace_back(std::make_shared<Worker>());
        worker->started = replica_.runtime.unix_now();
        worker->consumer.types.assign(config_.enabled_schedulers().begin(),
                                      config_.enabled_schedulers().end());
        threads_.post([this, worker] { run(*worker); });
    }
}

cluster::WorkerConfig WorkerPool::config() const {
    const std::lock_guard lock(mutex_);
    return config_;
}

cluster::WorkerList WorkerPool::list() {
    const std::lock_guard lock(mutex_);
    cluster::WorkerList out;
    out.set_server_id(config_.server_id());
    const char* idle = runner_ || may_dequeue_ ? "WaitingToDequeue" : "Backoff";
    for (const auto& worker : workers_) {
        if (worker->id.empty()) worker->id = replica_.runtime.new_uuid();
        auto& info = *out.add_schedulers();
        info.set_id(worker->id);
        for (const auto& type : worker->consumer.types) info.add_enabled_schedulers(type);
        info.set_started(worker->started);
        info.set_status(worker->consumer.cancelled ? "Stopping" : "Started");
        const char* activity = worker->activity;
        info.set_workload_status(activity ? activity : idle);
    }
    return out;
}

void WorkerPool::set_runner(std::shared_ptr<EvalRunner> runner) {
    link_.set_leader("");
    const std::lock_guard lock(mutex_);
    runner_.swap(runner);
    may_dequeue_ = false;
    changed_.notify_all();
}

void WorkerPool::refresh() {
    const auto standing = replica_.log().standing();
    const auto leader = standing.leader && standing.leader->id != standing.id ? standing.leader->address : "";
    link_.set_leader(leader);
    const std::lock_guard lock(mutex_);
    may_dequeue_ = !leader.empty() && !standing.outdated && standing.failure.empty() &&
                   replica_.store.snapshot()->index >= missed_index_;
    if (may_dequeue_ && !dequeue_) changed_.notify_one();
}

void WorkerPool::run(Worker& worker) {
    const auto ready = [&] { return worker.consumer.cancelled || runner_ || (may_dequeue_ && !dequeue_); };
    for (;;) {
        std::unique_lock lock(mutex_);
        replica_.runtime.wait(changed_, lock, ready, Runtime::kNoLimit);
        if (worker.consumer.cancelled) {
            std::erase_if(workers_, [&](const auto& other) { return other.get() == &worker; });
            return;
        }
        if (const auto runner = runner_) {
            lock.unlock();
            work_as_leader(worker, *runner);
        } else {
            const auto cancel = dequeue_ = std::make_shared<ports::CancelToken>();
            lock.unlock();
            work_as_follower(worker, cancel);
        }
    }
}

// Processes evaluations until the term ends or the worker is replaced.
void WorkerPool::work_as_leader(Worker& worker, EvalRunner& runner) {
    while (const auto delivery = runner.broker().dequeue(worker.consumer)) {
        runner.run(*delivery,
                   [&](const cluster::Assignment& assignment) { return plan(worker, assignment); });
        worker.activity = nullptr;
    }
}

// Processes at most one evaluation.
void WorkerPool::work_as_follower(Worker& worker, const LeaderLink::Cancel& cancel) {
    cluster::DequeueRequest request;
    request.set_server_id(replica_.log().standing().id);
    request.set_feature_level(model::kFeatureLevel);
    for (const auto& type : worker.consumer.types) request.add_job_types(type);
    auto assignment = link_.dequeue(std::move(request), cancel);
    {
        const std::lock_guard lock(mutex_);
        dequeue_ = nullptr;
        if (!assignment && !cancel->cancelled()) may_dequeue_ = false;
        changed_.notify_one();
    }
    while (assignment && !assignment->lease_id().empty())
        assignment = link_.submit(assignment->lease_id(), catch_up_and_plan(worker, *assignment));
    worker.activity = nullptr;
    // Failures are routine during elections and upgrades, and the leader requeues the evaluation.
    if (!assignment)
        log::debug("server.worker", "a call to the leader failed", {{"error", assignment.error().message()}});
}

cluster::PlanOutcome WorkerPool::catch_up_and_plan(Worker& worker, const cluster::Assignment& assignment) {
    worker.activity = "WaitingForRaft";
    const auto give_up = [&] { return stopped_ || replica_.store.snapshot()->index < missed_index_; };
    if (await_index(replica_, assignment.min_index(), give_up)) return plan(worker, assignment);
    log::info("server.worker", "this server lags behind the leader; returning an evaluation",
              {{"eval_id", assignment.eval_id()}, {"index", assignment.min_index()}});
    const std::lock_guard lock(mutex_);
    missed_index_ = std::max(missed_index_.load(), assignment.min_index());
    may_dequeue_ = false;
    return {};
}

cluster::PlanOutcome WorkerPool::plan(Worker& worker, const cluster::Assignment& assignment) {
    worker.activity = "Scheduling";
    auto outcome = make_plan(replica_, metrics_, assignment);
    worker.activity = "Submitting";
    return outcome;
}

}  // namespace drover::server
