// SPDX-License-Identifier: Apache-2.0
// A simulated client node. It registers, sends heartbeats, fetches its allocations and reports their status
// and health, but starts no processes. Works on simulated or real time. It runs on the given timer queue, and
// must be called only from there.
#pragma once
#include <memory>
#include <unordered_map>

#include "base/clock.h"
#include "ports/cluster_port.h"
#include "proto/cluster/cluster.pb.h"
#include "server-lite/runtime/runtime.h"

namespace drover::server::sim {

// The settings and services shared by all machines of a cluster.
struct Environment {
    Runtime& runtime;
    TimerQueue& timers;
    ports::ClusterPort& cluster;
    int64_t start_time = 2 * kSecond;   // how long a task takes to start
    int64_t batch_time = 10 * kMinute;  // how long a batch task runs
    // Called when an allocation starts, and when a batch allocation completes.
    std::function<void(const std::string& alloc_name)> started = nullptr, finished = nullptr;
    // If set, replaces batch_time.
    std::function<int64_t(const std::string& alloc_name)> batch_time_of = nullptr;
};

// Returns a Linux node with one network address.
model::Node simulated_node(Runtime& runtime, const std::string& name, int64_t cores, int64_t core_mhz,
                           int64_t memory_mb);
void add_simulated_gpus(model::Node& node, int64_t count);
void add_simulated_driver(model::Node& node, const std::string& name);

class Machine {
 public:
    struct Task {
        std::string id, name, deployment_id;  // copied from the allocation
        std::string_view status;
        bool is_batch = false;
        std::optional<int64_t> healthy_at;
        int64_t started_at = 0, finished_at = 0;
        uint64_t fetched = 0;     // the last AllocModifyIndex received
        uint64_t unreported = 0;  // sequence number of the last change; 0 once the servers have it
    };
    using TaskPtr = std::shared_ptr<Task>;
    using Tasks = std::unordered_map<std::string_view, TaskPtr>;  // by ID

    // The Machine must outlive the timers that it schedules.
    Machine(const Environment& env, model::Node node) : env_(env), node_(std::move(node)) {}

    void power_on();
    void power_off();  // kills all tasks; those still desired restart after power_on()
    void set_partitioned(bool partitioned) { partitioned_ = partitioned; }  // tasks keep running
    void fail(const std::string& alloc_id) { end(tasks_.at(alloc_id), "failed"); }

    const model::Node& node() const { return node_; }
    bool is_on() const { return on_; }
    const Tasks& tasks() const { return tasks_; }

 private:
    template <class Work>
    void after(int64_t delay, Work work);
    // Skips `work` if the task has ended or was removed by then.
    template <class Work>
    void after(int64_t delay, const TaskPtr& task, Work work);
    // Sends an RPC to the servers and passes the response to `then`. If the RPC fails, calls the method
    // `again` a few seconds later.
    template <class Response, class Request>
    void call(std::string_view method, Request request, std::function<void(Response)> then,
              void (Machine::*again)());
    void register_node();
    void heartbeat();
    void poll();
    void fetch(const cluster::NodeClientAllocsResponse& list);
    void update_task(std::string_view alloc_bytes);
    void start(const TaskPtr& task);
    void end(const TaskPtr& task, std::string_view status);
    void report(const TaskPtr& task);
    void send_reports();

    const Environment& env_;
    const model::Node node_;
    bool on_ = false, partitioned_ = false, polls_ = false, reports_ = false;
    uint64_t generation_ = 0;  // incremented at power-off to invalidate pending callbacks
    uint64_t polled_ = 0;
    Tasks tasks_;
    std::vector<std::weak_ptr<Task>> unreported_;
    uint64_t changes_ = 0;
};

}  // namespace drover::server::sim
