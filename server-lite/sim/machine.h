// SPDX-License-Identifier: Apache-2.0
// Machine: plays a client to the servers. It registers, sends heartbeats, fetches its allocations and reports
// that they run, are healthy and have ended; nothing is really started. On simulated time as on real time:
// all of it runs on the timers that it is given, and so must whoever calls it.
#pragma once
#include <memory>
#include <unordered_map>

#include "base/clock.h"
#include "ports/cluster_port.h"
#include "proto/cluster/cluster.pb.h"
#include "server-lite/runtime/runtime.h"

namespace drover::server::sim {

// What all machines of a cluster share.
struct Environment {
    Runtime& runtime;
    TimerQueue& timers;
    ports::ClusterPort& cluster;
    int64_t start_time = 2 * kSecond;   // until a task runs
    int64_t batch_time = 10 * kMinute;  // for which that of a batch job does
    // Told when an allocation begins to run, and when one has done its work.
    std::function<void(const std::string& alloc_name)> started = nullptr, finished = nullptr;
};

// A Linux host with one address.
model::Node simulated_node(Runtime& runtime, const std::string& name, int64_t cores, int64_t core_mhz,
                           int64_t memory_mb);
void add_simulated_gpus(model::Node& node, int64_t count);
void add_simulated_driver(model::Node& node, const std::string& name);

class Machine {
 public:
    struct Task {
        std::string id, name, deployment_id;  // of its allocation
        std::string_view status;
        bool is_batch = false;
        std::optional<int64_t> healthy_at;
        int64_t started_at = 0, finished_at = 0;
        uint64_t fetched = 0;     // AllocModifyIndex
        uint64_t unreported = 0;  // the number of its last change; 0: the servers know it
    };
    using TaskPtr = std::shared_ptr<Task>;
    using Tasks = std::unordered_map<std::string_view, TaskPtr>;  // by id

    // It must outlive what it has put on the timers.
    Machine(const Environment& site, model::Node node) : site_(site), node_(std::move(node)) {}

    void power_on();
    void power_off();  // its tasks die; they begin anew after switch_on() if they are still wanted
    void set_partitioned(bool cut) { cut_ = cut; }  // its tasks run on
    void fail(const std::string& alloc_id) { end(tasks_.at(alloc_id), "failed"); }

    const model::Node& node() const { return node_; }
    bool is_on() const { return on_; }
    const Tasks& tasks() const { return tasks_; }

 private:
    template <class Work>
    void after(int64_t delay, Work work);
    // The same, unless the task has ended or is gone by then.
    template <class Work>
    void after(int64_t delay, const TaskPtr& task, Work work);
    // Calls `again` some seconds after a failure.
    template <class Response, class Request>
    void ask(std::string_view method, Request request, std::function<void(Response)> then,
             void (Machine::*again)());
    void join();
    void beat();
    void poll();
    void fetch(const cluster::NodeClientAllocsResponse& list);
    void take(std::string_view alloc_bytes);
    void start(const TaskPtr& task);
    void end(const TaskPtr& task, std::string_view status);
    void report(const TaskPtr& task);
    void send_reports();

    const Environment& site_;
    const model::Node node_;
    bool on_ = false, cut_ = false, polls_ = false, reports_ = false;
    uint64_t life_ = 0;  // what an earlier one has begun comes to nothing
    uint64_t polled_ = 0;
    Tasks tasks_;
    std::vector<std::weak_ptr<Task>> unreported_;
    uint64_t changes_ = 0;
};

}  // namespace drover::server::sim
