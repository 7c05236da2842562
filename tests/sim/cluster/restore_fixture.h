// SPDX-License-Identifier: Apache-2.0
// One simulated server for tests of restores. The test plays the nodes, whose inventories it takes from the
// state of the servers that it then loses.
#pragma once
#include "base/log.h"
#include "model/inventory_jobs.h"
#include "model/service_lookup.h"
#include "model/status.h"
#include "proto/cluster/restore.pb.h"
#include "server-lite/backup/preview.h"
#include "server-lite/endpoints/health/problems.h"
#include "server-lite/fsm/apply_restore.h"
#include "server-lite/scheduler/reconcile/handover.h"
#include "server-lite/state/restore.h"
#include "server-lite/testing/server_fixture.h"
#include "simulator/machine.h"
#include "simulator/servers.h"

namespace drover::server::sim {

class RestoreRules : public ::testing::Test {
 protected:
    RestoreRules() {
        log::set_level(log::Level::Off);
        start_server();
        for (auto* node : {&a_, &b_}) {
            add_simulated_driver(*node, "mock");
            (*node->mutable_attributes())["drover.feature_level"] = "3";
            (*node->mutable_attributes())["plugins.host_volume.mkdir.version"] = "1";
        }
        connect(a_);
    }

    void start_server(const std::string& data_dir = "") {
        const auto patient = [](auto& config) {
            config.mutable_server()->set_min_heartbeat_ttl(100 * kHour);
        };
        if (servers_) {
            servers_->kill(0);
            lost_servers_ = std::move(servers_);  // pending events refer to them
        }
        servers_ = Servers::start(world_, testing::options(data_dir, patient), 1).value();
        world_.run_for(kMinute);
    }
    template <class Response, class Request>
    void send(std::string_view method, const Request& request) {
        const auto response = servers_->call_sync<Response>(method, request);
        EXPECT_TRUE(response) << method << ": " << response.error().message();
        world_.run_for(5 * kSecond);
    }
    void connect(const model::Node& node) {
        cluster::NodeRegisterRequest request;
        *request.mutable_node() = node;
        send<cluster::NodeHeartbeatResponse>("Node.Register", request);
    }
    void submit(const model::Job& job) {
        cluster::JobRegisterRequest request;
        *request.mutable_job() = job;
        send<cluster::JobRegisterResponse>("Job.Register", request);
    }
    // Reports `status` for the node's wanted allocations, and the others as complete.
    void set_status(const model::Node& node, const std::string& status) {
        cluster::NodeUpdateAllocsRequest request;
        request.set_node_id(node.id());
        request.set_secret_id(node.secret_id());
        for (const auto& record : current()->node_allocs(node.id())) {
            if (record->brief.client_terminal) continue;
            auto& update = *request.add_allocs();
            update.set_id(record->alloc->id());
            update.set_client_status(record->brief.server_terminal ? "complete" : status);
        }
        send<cluster::NodeUpdateAllocsResponse>("Node.UpdateAllocs", request);
    }
    void purge(const model::Node& node) {
        cluster::NodeDeregisterRequest request;
        request.add_node_ids(node.id());
        send<cluster::NodeUpdateResponse>("Node.Deregister", request);
    }
    // Runs the job on node a, saves a snapshot, and then drains the job to node b.
    void save_and_move(const model::Job& job, bool b_is_in_snapshot = true) {
        submit(job);
        set_status(a_, "running");
        sync_services(a_);
        if (b_is_in_snapshot) connect(b_);
        saved_ = current();
        if (!b_is_in_snapshot) connect(b_);
        cluster::NodeUpdateDrainRequest drain;
        drain.set_node_id(a_.id());
        drain.mutable_drain_spec()->set_deadline(-1);
        send<cluster::NodeUpdateResponse>("Node.UpdateDrain", drain);
        set_status(a_, "complete");
        set_status(b_, "running");
        sync_services(b_);
    }
    void restore() {
        EXPECT_TRUE(servers_->restore(*saved_));
        world_.run_for(5 * kSecond);
    }
    void lose_servers_and_restore() {
        lost_ = current();
        start_server();
        restore();
    }
    void come_back(const model::Node& node) {
        connect(node);
        send<cluster::WriteMeta>("Restores.Report", inventory_of(node));
    }
    cluster::InventoryRequest inventory_of(const model::Node& node) const {
        cluster::InventoryRequest request;
        request.set_secret_id(node.secret_id());
        auto& inventory = *request.mutable_inventory();
        inventory.set_node_id(node.id());
        inventory.set_restore_index(current()->restored);
        for (const auto& volume : lost_->volumes.in(Volumes::ByNode, node.id()))
            (*inventory.add_volumes() = *volume).clear_claims();
        for (const auto& record : lost_->node_allocs(node.id())) {
            auto& held = *inventory.add_allocs();
            *held.mutable_alloc() = record->alloc.whole();
            *held.mutable_alloc()->mutable_job() = *record->job;
            held.set_job_modify_index(record->job->job_modify_index());
            held.set_job_submit_time(record->job->submit_time());
            held.set_sticky_data(record->job->task_groups(0).ephemeral_disk().sticky());
        }
        model::extract_inventory_jobs(request);
        return request;
    }

    // Registers a service for each of the node's running allocations. Its address is the node's name.
    void sync_services(const model::Node& node) {
        cluster::NodeUpdateServicesRequest request;
        request.set_node_id(node.id());
        request.set_secret_id(node.secret_id());
        request.set_all(true);
        for (const auto& record : current()->node_allocs(node.id())) {
            if (record->brief.terminal()) continue;
            auto& service = *request.add_services();
            service.set_id(record->alloc->id());
            service.set_alloc_id(record->alloc->id());
            service.set_service_name("web");
            service.set_address(node.name());
        }
        send<cluster::NodeUpdateServicesResponse>("Node.UpdateServices", request);
    }
    // Repeats the lookups of a template. Returns the service names, and then the addresses of the instances.
    std::string look_up() {
        cluster::ServiceInstancesRequest request;
        request.set_service_name("web");
        if (instances_) model::continue_lookup(*instances_, request);
        auto found =
            servers_->call_sync<cluster::ServiceInstancesResponse>("Service.Instances", request).value();
        if (instances_) model::keep_awaited_instances(*instances_, "", found);
        instances_ = found;
        auto names =
            servers_->call_sync<cluster::ServiceListResponse>("Service.List", cluster::ListRequest()).value();
        model::keep_awaited_services(names_, names);
        names_ = names;
        std::string text;
        for (const auto& group : names.namespaces())
            for (const auto& service : group.services()) text += service.service_name() + ":";
        for (const auto& instance : found.services()) text += instance.address();
        return text;
    }
    // Returns true if the leader accepts the node's claim to have seen this index as proof of a rollback.
    bool claims_rollback(const model::Node& node, uint64_t index) {
        const uint64_t before = current()->restored;
        cluster::NodeClientAllocsRequest request;
        request.set_node_id(node.id());
        request.set_secret_id(node.secret_id());
        request.set_highest_index(index);
        const auto list =
            servers_->call_sync<cluster::NodeClientAllocsResponse>("Node.GetClientAllocs", request);
        world_.run_for(5 * kSecond);
        EXPECT_EQ(list.has_value(), current()->restored == before);
        return current()->restored != before;
    }

    void finish_wait() { send<cluster::WriteMeta>("Restores.Finish", cluster::RestoreFinishRequest()); }
    static void set_release(model::Job& job, const std::string& release) {
        (*job.mutable_task_groups(0)->mutable_tasks(0)->mutable_env())["RELEASE"] = release;
    }

    // Describes what restoring `saved_` would do.
    std::string preview() {
        std::string text;
        const auto listed = preview_effects(*current(), *saved_, world_.unix_now());
        for (const auto& one : listed.effects())
            text += fmt::format("{} {}: {};", one.action(), one.name(), one.detail());
        return text;
    }
    StatePtr current() const { return servers_->state(); }
    // Describes the allocations that have not ended.
    std::string live() const {
        std::string text;
        current()->allocs.each([&](std::string_view, const AllocPtr& record) {
            if (!record->brief.terminal())
                text += fmt::format("{} on {};", record->brief.client_status, record->alloc->node_name());
        });
        return text;
    }

    testing::TempDir dir_;
    SimulatedRuntime world_{1};
    std::unique_ptr<Servers> lost_servers_, servers_;
    model::Node a_ = simulated_node(world_, "a", 4, 1000, 4096),
                b_ = simulated_node(world_, "b", 4, 1000, 4096);
    model::Job web_ = testing::service_job("web", 1);
    StatePtr saved_, lost_;
    std::optional<cluster::ServiceInstancesResponse> instances_;
    cluster::ServiceListResponse names_;
};

}  // namespace drover::server::sim
