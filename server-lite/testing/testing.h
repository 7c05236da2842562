// SPDX-License-Identifier: Apache-2.0
// For tests and benchmarks of the server: jobs, nodes, and a client that only says what it is told to. Never
// in a product.
#pragma once
#include <condition_variable>
#include <map>
#include <memory>
#include <mutex>
#include <thread>

#include "base/clock.h"
#include "base/uuid.h"
#include "jobspec/agent_config.h"
#include "ports/cluster_port.h"
#include "proto/agent/config.pb.h"
#include "proto/cluster/cluster.pb.h"
#include "server-lite/runtime/testing.h"
#include "server-lite/server.h"

namespace drover::server::testing {

// Of an agent whose configuration says only what `say` puts into it.
inline ServerOptions options(const std::string& dir = "",
                             const std::function<void(agentconfig::AgentConfig&)>& say = nullptr) {
    auto config = std::make_shared<agentconfig::AgentConfig>(jobspec::default_agent_config());
    if (say) say(*config);
    ServerOptions out;
    out.config = std::move(config);
    out.data_dir = dir;
    return out;
}

template <class Response, class Request>
std::future<Result<Response>> send_request(ports::ClusterPort& port, std::string_view method, Request request,
                                           std::shared_ptr<ports::CancelToken> cancel = nullptr) {
    const auto promise = std::make_shared<std::promise<Result<Response>>>();
    auto future = promise->get_future();
    ports::call<Response>(
        port, method, std::move(request),
        [promise](Result<Response> response) { promise->set_value(std::move(response)); }, std::move(cancel));
    return future;
}

// Replaces ports::call_sync, which would block a simulation. A simulated server is idle on return.
template <class Response, class Request>
Result<Response> call_rpc(ports::ClusterPort& port, std::string_view method, Request request) {
    auto response = await(send_request<Response>(port, method, std::move(request)));
    if (active_simulation) active_simulation->run_until_idle();
    return response;
}

template <class Response, class Request>
Response ask(ports::ClusterPort& port, std::string_view method, const Request& request) {
    auto response = call_rpc<Response>(port, method, request);
    if (!response) {
        fmt::print(stderr, "{}: {}\n", method, response.error().message());
        return Response();
    }
    return std::move(*response);
}

inline model::Job job(std::string id, std::string type, int64_t count) {
    model::Job job;
    job.set_id(id);
    job.set_name(id);
    job.set_type(std::move(type));
    job.add_datacenters("dc1");
    auto& group = *job.add_task_groups();
    group.set_name("g");
    group.set_count(count);
    auto& task = *group.add_tasks();
    task.set_name("t");
    task.set_driver("mock");
    (*task.mutable_config()->mutable_fields())["command"].set_string_value("/bin/true");
    task.mutable_resources()->set_cpu(10);
    task.mutable_resources()->set_memory_mb(10);
    return job;
}
inline model::Job batch_job(std::string id, int64_t count) {
    return job(std::move(id), "batch", count);
}
inline model::Job service_job(std::string id, int64_t count) {
    return job(std::move(id), "service", count);
}

inline model::Node node(std::string name = "n1") {
    model::Node node;
    node.set_id(runtime().new_uuid());
    node.set_secret_id(runtime().new_uuid());
    node.set_name(std::move(name));
    node.set_datacenter("dc1");
    node.set_node_pool("default");
    node.set_status("ready");
    (*node.mutable_attributes())["kernel.name"] = "linux";
    auto& driver = (*node.mutable_drivers())["mock"];
    driver.set_detected(true);
    driver.set_healthy(true);
    auto& resources = *node.mutable_node_resources();
    resources.mutable_cpu()->set_cpu_shares(1'000'000);
    resources.mutable_cpu()->set_total_cpu_cores(8);
    resources.mutable_memory()->set_memory_mb(1 << 19);
    resources.mutable_disk()->set_disk_mb(1 << 24);
    resources.set_min_dynamic_port(20000);
    resources.set_max_dynamic_port(32000);
    auto& network = *resources.add_node_networks();
    network.set_mode("host");
    network.set_device("eth0");
    auto& address = *network.add_addresses();
    address.set_alias("default");
    address.set_family("ipv4");
    address.set_address("192.0.2.1");
    return node;
}

// Polls its allocations on a thread of its own, as a real client does, and keeps the newest of each.
class FakeClient {
 public:
    explicit FakeClient(ports::ClusterPort& port) : node(testing::node()), port_(port) {}
    ~FakeClient() {
        {
            std::lock_guard lock(mutex_);
            stopping_ = true;
        }
        if (cancel_) cancel_->cancel();
        if (poller_) await(poller_ended_.get_future());
    }

    bool register_node() {
        cluster::NodeRegisterRequest request;
        *request.mutable_node() = node;
        auto response = call_rpc<cluster::NodeHeartbeatResponse>(port_, "Node.Register", request);
        if (!response) return false;
        if (poller_) return true;
        poller_ = runtime().waiting_pool(1);
        poller_->post([this] {
            poll();
            poller_ended_.set_value();
        });
        return true;
    }

    std::vector<model::Allocation> allocs() {
        std::lock_guard lock(mutex_);
        std::vector<model::Allocation> out;
        for (const auto& [id, alloc] : allocs_) out.push_back(alloc);
        return out;
    }
    // Times at which allocations were first seen (mono ns).
    std::vector<int64_t> seen_at() {
        std::lock_guard lock(mutex_);
        return seen_at_;
    }

    template <class Check>
    bool wait_until(Check&& check, int64_t limit = 60 * kSecond) {
        if (active_simulation) return active_simulation->run_until([&] { return check(allocs()); }, limit);
        const auto deadline = std::chrono::steady_clock::now() + std::chrono::nanoseconds(limit);
        for (uint64_t seen = 0; !check(allocs());) {
            std::unique_lock lock(mutex_);
            if (!changed_.wait_until(lock, deadline, [&] { return updates_ != seen; })) return false;
            seen = updates_;
        }
        return true;
    }
    std::vector<model::Allocation> wait_for_allocs(size_t count) {
        wait_until([&](const auto& all) { return all.size() >= count; });
        return allocs();
    }

    bool report(const std::vector<model::Allocation>& allocs, const std::string& status,
                int64_t finished_at = 0) {
        return send(allocs, [&](model::Allocation& a) {
            a.set_client_status(status);
            auto& task = (*a.mutable_task_states())["t"];
            task.set_state(status == "running" ? "running" : "dead");
            task.set_failed(status == "failed");
            task.set_finished_at(finished_at);
        });
    }
    bool report_healthy(const std::vector<model::Allocation>& allocs, bool healthy = true) {
        return send(allocs, [&](model::Allocation& a) {
            a.set_client_status("running");
            a.mutable_deployment_status()->set_healthy(healthy);
            a.mutable_deployment_status()->set_timestamp(runtime().unix_now());
        });
    }

    model::Node node;
    bool beat = false;  // heartbeats while it polls

 private:
    template <class Fill>
    bool send(const std::vector<model::Allocation>& allocs, Fill&& fill) {
        cluster::NodeUpdateAllocsRequest request;
        request.set_node_id(node.id());
        request.set_secret_id(node.secret_id());
        for (const auto& alloc : allocs) {
            auto& update = *request.add_allocs();
            update.set_id(alloc.id());
            update.set_deployment_id(alloc.deployment_id());
            fill(update);
        }
        auto response = call_rpc<cluster::NodeUpdateAllocsResponse>(port_, "Node.UpdateAllocs", request);
        return response.has_value();
    }

    void poll() {
        cluster::NodeClientAllocsRequest request;
        request.set_node_id(node.id());
        request.set_secret_id(node.secret_id());
        std::map<std::string, uint64_t> known;
        for (;;) {
            {
                std::lock_guard lock(mutex_);
                if (stopping_) return;
                cancel_ = std::make_shared<ports::CancelToken>();
            }
            if (beat) {
                cluster::NodeUpdateStatusRequest status;
                status.set_node_id(node.id());
                status.set_secret_id(node.secret_id());
                status.set_status("ready");
                (void)await(send_request<cluster::NodeHeartbeatResponse>(port_, "Node.UpdateStatus", status));
                request.mutable_query()->set_max_wait_ns(5 * kMillisecond);
            }
            auto response = await(send_request<cluster::NodeClientAllocsResponse>(
                port_, "Node.GetClientAllocs", request, cancel_));
            if (!response) return;
            const int64_t now = runtime().mono_now();
            request.mutable_query()->set_min_index(response->meta().index());
            cluster::AllocGetManyRequest get;
            size_t fresh = 0;
            for (const auto& [id, index] : response->allocs()) {
                fresh += !known.contains(id);
                if (std::exchange(known[id], index) != index) get.add_alloc_ids(id);
            }
            if (get.alloc_ids().empty()) continue;
            auto allocs = await(send_request<cluster::AllocGetManyResponse>(port_, "Alloc.GetMany", get));
            if (!allocs) return;
            std::lock_guard lock(mutex_);
            for (auto& alloc : *allocs->mutable_allocs()) allocs_[alloc.id()] = alloc;
            seen_at_.insert(seen_at_.end(), fresh, now);
            ++updates_;
            changed_.notify_all();
        }
    }

    ports::ClusterPort& port_;
    std::mutex mutex_;
    std::condition_variable changed_;
    std::map<std::string, model::Allocation> allocs_;
    std::vector<int64_t> seen_at_;
    std::shared_ptr<ports::CancelToken> cancel_;
    uint64_t updates_ = 0;
    bool stopping_ = false;
    std::promise<void> poller_ended_;
    std::unique_ptr<WorkPool> poller_;
};

}  // namespace drover::server::testing
