// SPDX-License-Identifier: Apache-2.0
#include "simulator/machine.h"

#include "model/status.h"
#include "model/wire_fields.h"
#include "server-lite/state/alloc_record.h"

namespace drover::server::sim {
namespace {

constexpr int64_t kMachineRetry = 5 * kSecond;
constexpr int64_t kMachineReportBatchNs = 200 * kMillisecond;

bool has_ended(const Machine::Task& task) {
    return task.finished_at != 0;
}

// Caches the last parsed job. Many simulated machines receive the same job, and unlike real ones they share a
// CPU.
const model::Job& job_of(std::string_view alloc_bytes) {
    thread_local std::pair<std::string, model::Job> last;
    if (const auto bytes = model::wire_text(alloc_bytes, model::Allocation::kJobFieldNumber);
        bytes != last.first) {
        last.first = bytes;
        last.second.ParseFromString(last.first);
    }
    return last.second;
}

}  // namespace

model::Node simulated_node(Runtime& runtime, const std::string& name, int64_t cores, int64_t core_mhz,
                           int64_t memory_mb) {
    model::Node node;
    node.set_id(runtime.new_uuid());
    node.set_secret_id(runtime.new_uuid());
    node.set_name(name);
    node.set_datacenter("dc1");
    node.set_node_pool(std::string(model::kNodePoolDefault));
    node.set_status(std::string(model::kNodeStatusReady));
    node.set_scheduling_eligibility(std::string(model::kNodeEligible));
    node.mutable_attributes()->insert({{"kernel.name", "linux"},
                                       {"cpu.arch", "amd64"},
                                       {"nomad.service_discovery", "true"},
                                       {"unique.hostname", name}});
    auto& resources = *node.mutable_node_resources();
    resources.mutable_cpu()->set_cpu_shares(cores * core_mhz);
    resources.mutable_cpu()->set_total_cpu_cores(static_cast<uint32_t>(cores));
    for (uint32_t core = 0; core < cores; ++core) resources.mutable_cpu()->add_reservable_cpu_cores(core);
    resources.mutable_memory()->set_memory_mb(memory_mb);
    resources.mutable_disk()->set_disk_mb(1 << 20);
    resources.set_min_dynamic_port(20000);
    resources.set_max_dynamic_port(32000);
    auto& network = *resources.add_node_networks();
    network.set_mode("host");
    network.add_addresses()->set_alias("default");
    network.mutable_addresses(0)->set_address("192.0.2.1");
    resources.add_node_networks()->set_mode("bridge");
    for (const auto& one : resources.node_networks()) resources.add_networks()->set_mode(one.mode());
    return node;
}

void add_simulated_gpus(model::Node& node, int64_t count) {
    if (count == 0) return;
    auto& device = *node.mutable_node_resources()->add_devices();
    device.set_vendor("nvidia");
    device.set_type("gpu");
    device.set_name("simulated");
    for (int64_t i = 0; i < count; ++i) {
        auto& instance = *device.add_instances();
        instance.set_id(fmt::format("gpu-{}", i));
        instance.set_healthy(true);
        instance.mutable_locality()->set_pci_switch(fmt::format("switch-{}", i / 2));
        instance.mutable_locality()->set_link_group(fmt::format("nvlink{}", i / 4));
    }
}

void add_simulated_driver(model::Node& node, const std::string& name) {
    auto& driver = (*node.mutable_drivers())[name];
    driver.set_detected(true);
    driver.set_healthy(true);
    (*node.mutable_attributes())["driver." + name] = "1";
}

void Machine::power_on() {
    if (!std::exchange(on_, true)) register_node();
}

void Machine::power_off() {
    on_ = polls_ = reports_ = false;
    ++generation_;
    polled_ = 0;
    std::erase_if(tasks_, [](const auto& one) { return !has_ended(*one.second); });
    for (const auto& [id, task] : tasks_) task->fetched = 0;
}

template <class Work>
void Machine::after(int64_t delay, Work work) {
    env_.timers.schedule(env_.runtime.mono_now() + delay,
                         [this, generation = generation_, work = std::move(work)] {
                             if (generation == generation_) work();
                         });
}

template <class Work>
void Machine::after(int64_t delay, const TaskPtr& task, Work work) {
    after(delay, [weak = std::weak_ptr(task), work = std::move(work)] {
        if (const auto found = weak.lock(); found && !has_ended(*found)) work(found);
    });
}

template <class Response, class Request>
void Machine::call(std::string_view method, Request request, std::function<void(Response)> then,
                   void (Machine::*again)()) {
    const auto retry = [this, again] { after(kMachineRetry, [this, again] { (this->*again)(); }); };
    if (partitioned_) return retry();
    const auto on_response = [this, generation = generation_, then = std::move(then),
                              retry](Result<Response>& response) {
        if (generation != generation_) return;
        response && !partitioned_ ? then(std::move(*response)) : retry();
    };
    ports::call<Response>(
        env_.cluster, method, std::move(request), [&env = env_, on_response](Result<Response> response) {
            env.timers.schedule(
                0, [on_response, response = std::move(response)]() mutable { on_response(response); });
        });
}

void Machine::register_node() {
    cluster::NodeRegisterRequest request;
    *request.mutable_node() = node_;
    const auto joined = [this](const cluster::NodeHeartbeatResponse& response) {
        after(response.heartbeat_ttl_ns(), [this] { heartbeat(); });
        if (!std::exchange(polls_, true)) poll();
        if (!std::exchange(reports_, true)) send_reports();
    };
    call<cluster::NodeHeartbeatResponse>("Node.Register", std::move(request), joined,
                                         &Machine::register_node);
}

// Sends a heartbeat. If it fails, the node registers again, because the servers may have garbage-collected
// it.
void Machine::heartbeat() {
    cluster::NodeUpdateStatusRequest request;
    request.set_node_id(node_.id());
    request.set_secret_id(node_.secret_id());
    request.set_status(std::string(model::kNodeStatusReady));
    const auto on_heartbeat = [this](const cluster::NodeHeartbeatResponse& response) {
        after(response.heartbeat_ttl_ns(), [this] { heartbeat(); });
    };
    call<cluster::NodeHeartbeatResponse>("Node.UpdateStatus", std::move(request), on_heartbeat,
                                         &Machine::register_node);
}

void Machine::poll() {
    cluster::NodeClientAllocsRequest request;
    request.set_node_id(node_.id());
    request.set_secret_id(node_.secret_id());
    request.mutable_query()->set_min_index(polled_);
    request.set_changes_will_do(polled_ > 0);
    call<cluster::NodeClientAllocsResponse>(
        "Node.GetClientAllocs", std::move(request), [this](const auto& list) { fetch(list); },
        &Machine::poll);
}

void Machine::fetch(const cluster::NodeClientAllocsResponse& list) {
    const uint64_t index = list.meta().index();
    if (index < polled_)
        return after(kMachineRetry, [this] { poll(); });  // a stale response from a former leader
    if (!list.only_changes())
        std::erase_if(tasks_, [&](const auto& one) { return !list.allocs().contains(one.second->id); });
    for (const auto& id : list.removed()) tasks_.erase(id);
    for (const auto& bytes : list.changed()) update_task(bytes);
    cluster::AllocGetManyRequest request;
    for (const auto& [id, changed] : list.allocs())
        if (const auto known = tasks_.find(id); known == tasks_.end() || known->second->fetched < changed)
            request.add_alloc_ids(id);
    std::sort(request.mutable_alloc_ids()->begin(), request.mutable_alloc_ids()->end());
    const auto got = [this, index,
                      wanted = request.alloc_ids_size()](const cluster::AllocGetManyResponse& response) {
        for (const auto& alloc : response.allocs()) update_task(alloc.SerializeAsString());
        if (response.allocs_size() == wanted) polled_ = index;
        poll();
    };
    if (request.alloc_ids().empty()) return got({});
    call<cluster::AllocGetManyResponse>("Alloc.GetMany", std::move(request), got, &Machine::poll);
}

void Machine::update_task(std::string_view alloc_bytes) {
    const AllocBrief alloc(alloc_bytes);
    const auto& job = job_of(alloc_bytes);
    const auto known = tasks_.find(alloc.id);
    const bool is_new = known == tasks_.end();
    const auto task = is_new ? std::make_shared<Task>() : known->second;
    task->fetched = alloc.alloc_modify_index;
    if (is_new) {
        task->id = alloc.id;
        task->name = alloc.name;
        task->status = alloc.client_terminal ? model::kAllocClientComplete : model::kAllocClientPending;
        task->is_batch = model::runs_to_completion(job.type());
        tasks_.emplace(task->id, task);
        // The allocation ended before this machine ran it, so there is nothing to report.
        if (alloc.client_terminal) task->finished_at = env_.runtime.unix_now();
        after(env_.start_time, task, [this](const TaskPtr& it) { start(it); });
    }
    if (alloc.client_status == model::kAllocClientUnknown) report(task);
    if (alloc.terminal()) return end(task, model::kAllocClientComplete);
    if (task->is_batch || (!is_new && task->deployment_id == alloc.deployment_id)) return;
    task->deployment_id = alloc.deployment_id;
    task->healthy_at.reset();
    const auto* group =
        model::find_group(job, model::wire_text(alloc_bytes, model::Allocation::kTaskGroupFieldNumber));
    const int64_t needed = env_.start_time + (group ? group->update().min_healthy_time() : 0);
    after(needed, task, [this, deployment = task->deployment_id](const TaskPtr& it) {
        if (it->deployment_id != deployment) return;
        it->healthy_at = env_.runtime.unix_now();
        report(it);
    });
}

void Machine::start(const TaskPtr& task) {
    task->status = model::kAllocClientRunning;
    task->started_at = env_.runtime.unix_now();
    report(task);
    if (env_.started) env_.started(task->name);
    if (!task->is_batch) return;
    after(env_.batch_time_of ? env_.batch_time_of(task->name) : env_.batch_time, task,
          [this](const TaskPtr& it) {
              if (env_.finished) env_.finished(it->name);
              end(it, model::kAllocClientComplete);
          });
}

void Machine::end(const TaskPtr& task, std::string_view status) {
    if (has_ended(*task)) return;
    task->status = status;
    task->finished_at = env_.runtime.unix_now();
    report(task);
}

void Machine::report(const TaskPtr& task) {
    if (std::exchange(task->unreported, ++changes_) == 0) unreported_.push_back(task);
    if (!std::exchange(reports_, true)) after(kMachineReportBatchNs, [this] { send_reports(); });
}

void Machine::send_reports() {
    std::erase_if(unreported_, [](const auto& task) { return task.expired(); });
    reports_ = !unreported_.empty();
    if (!reports_) return;
    cluster::NodeUpdateAllocsRequest request;
    request.set_node_id(node_.id());
    request.set_secret_id(node_.secret_id());
    for (const auto& one : unreported_) {
        const auto& task = *one.lock();  // tasks_ keeps the task alive
        auto& update = *request.add_allocs();
        update.set_id(task.id);
        update.set_client_status(std::string(task.status));
        update.set_deployment_id(task.deployment_id);
        auto& state = (*update.mutable_task_states())["task"];
        state.set_state(has_ended(task) ? "dead" : std::string(task.status));
        state.set_failed(task.status == model::kAllocClientFailed);
        state.set_started_at(task.started_at);
        state.set_finished_at(task.finished_at);
        if (!task.healthy_at && (task.is_batch || !state.failed())) continue;
        update.mutable_deployment_status()->set_healthy(task.healthy_at.has_value());
        update.mutable_deployment_status()->set_timestamp(task.healthy_at.value_or(task.finished_at));
    }
    const auto stored = [this, sent = changes_](const cluster::NodeUpdateAllocsResponse&) {
        for (const auto& one : std::exchange(unreported_, {}))
            if (const auto task = one.lock(); task && task->unreported > sent)
                unreported_.push_back(task);
            else if (task)
                task->unreported = 0;
        after(kMachineReportBatchNs, [this] { send_reports(); });
    };
    call<cluster::NodeUpdateAllocsResponse>("Node.UpdateAllocs", std::move(request), stored,
                                            &Machine::send_reports);
}

}  // namespace drover::server::sim
