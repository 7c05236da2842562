// SPDX-License-Identifier: Apache-2.0
// Generates random log commands that together change every table. Names come from small sets, so that
// commands often refer to existing rows.
#pragma once
#include <gtest/gtest.h>

#include <functional>
#include <random>

#include "proto/raft/command.pb.h"
#include "server-lite/state/state.h"

namespace drover::server {

class RandomCommands {
 public:
    // `sink` must apply each command to `state`.
    RandomCommands(const State& state, std::function<void(cmd::Command)> sink)
        : state_(state), sink_(std::move(sink)) {}

    void step() {
        constexpr std::array kCommands = {&RandomCommands::job,
                                          &RandomCommands::plan,
                                          &RandomCommands::plan,
                                          &RandomCommands::node,
                                          &RandomCommands::client,
                                          &RandomCommands::client,
                                          &RandomCommands::services,
                                          &RandomCommands::reap,
                                          &RandomCommands::deregister,
                                          &RandomCommands::services,
                                          &RandomCommands::variable,
                                          &RandomCommands::variable,
                                          &RandomCommands::root_key,
                                          &RandomCommands::access,
                                          &RandomCommands::autopilot,
                                          &RandomCommands::signing_key,
                                          &RandomCommands::namespaces,
                                          &RandomCommands::login,
                                          &RandomCommands::launch,
                                          &RandomCommands::scaling,
                                          &RandomCommands::volume,
                                          &RandomCommands::version_mark,
                                          &RandomCommands::csi_volume,
                                          &RandomCommands::node_pool,
                                          &RandomCommands::admission_policy,
                                          &RandomCommands::join_machine,
                                          &RandomCommands::cluster_ca};
        (this->*kCommands[pick(kCommands.size())])();
    }

 private:
    void apply(cmd::Command command) { sink_(std::move(command)); }
    size_t pick(size_t below) { return random_() % below; }
    std::string name(const char* kind, size_t of) { return fmt::format("{}{}", kind, pick(of)); }

    void job() {
        cmd::Command command;
        auto& upsert = *command.mutable_job_upsert();
        upsert.set_versions_kept(2);
        upsert.set_is_launched(pick(4) != 0);
        upsert.mutable_submission()->set_source("job");
        auto& job = *upsert.mutable_job();
        job.set_namespace_(name("ns", 2));
        job.set_id(name("job", 5));
        job.set_type("service");
        job.set_priority(static_cast<int64_t>(pick(100)));
        job.add_task_groups()->set_name("g");
        if (pick(2) == 0) job.mutable_periodic()->add_specs("@daily");
        evaluate(*upsert.mutable_eval(), job.namespace_(), job.id());
        apply(std::move(command));
    }
    void launch() {
        const auto ns = name("ns", 2), parent = name("job", 5);
        for (const auto& old : state_.job_children(ns, parent)) {
            cmd::Command ends;
            ends.mutable_job_deregister()->set_namespace_(ns);
            ends.mutable_job_deregister()->set_job_id(old->id());
            ends.mutable_job_deregister()->set_purge(pick(2) == 0);
            if (pick(4) == 0) apply(std::move(ends));
        }
        cmd::Command command;
        auto& launch = *command.mutable_job_launch();
        launch.mutable_child()->set_namespace_(ns);
        launch.mutable_child()->set_parent_id(parent);
        launch.mutable_child()->set_type("batch");
        launch.mutable_eval()->set_id(name("eval", 30));
        launch.mutable_eval()->set_namespace_(ns);
        launch.mutable_eval()->set_status(pick(2) == 0 ? "pending" : "complete");
        apply(std::move(command));
    }
    void evaluate(model::Evaluation& eval, const std::string& ns, const std::string& job) {
        eval.set_id(name("eval", 30));
        if (const auto known = state_.eval(eval.id())) eval = *known;
        if (eval.job_id().empty()) {
            eval.set_namespace_(ns);
            eval.set_job_id(job);
        }
        eval.set_status(std::vector{"pending", "blocked", "complete", "failed"}[pick(4)]);
    }
    void scaling() {
        cmd::Command command;
        auto& scaling = *command.mutable_job_scaling();
        scaling.set_namespace_(name("ns", 2));
        scaling.set_job_id(name("job", 5));
        scaling.set_group("g");
        scaling.mutable_event()->set_message("busy");
        apply(std::move(command));
    }
    void version_mark() {
        cmd::Command command;
        auto& mark = *command.mutable_job_version_mark();
        mark.set_namespace_(name("ns", 2));
        mark.set_job_id(name("job", 5));
        const auto job = state_.job(mark.namespace_(), mark.job_id());
        mark.set_version(job ? job->version() - pick(2) : 0);
        if (pick(2) == 0)
            mark.mutable_tag()->set_name(name("tag", 2));
        else
            mark.set_untag(name("tag", 2));
        apply(std::move(command));
    }
    void volume() {
        cmd::Command command;
        auto& change = *command.mutable_volume_change();
        const auto number = pick(8);
        if (pick(3) == 0) {
            change.set_delete_id(fmt::format("volume{}", number));
        } else {
            change.mutable_put()->set_id(fmt::format("volume{}", number));
            change.mutable_put()->set_namespace_(fmt::format("ns{}", number % 2));
            change.mutable_put()->set_name(name("data", 3));
            change.mutable_put()->set_node_id(name("node", 4));
        }
        apply(std::move(command));
    }
    void csi_volume() {
        cmd::Command command;
        auto& change = *command.mutable_csi_change();
        change.set_namespace_(name("ns", 2));
        change.set_id(name("disk", 4));
        if (pick(3) == 0) {
            change.set_remove(false);
        } else {
            change.mutable_put()->set_namespace_(change.namespace_());
            change.mutable_put()->set_id(change.id());
        }
        apply(std::move(command));
    }
    void deregister() {
        cmd::Command command;
        command.mutable_job_deregister()->set_namespace_(name("ns", 2));
        command.mutable_job_deregister()->set_job_id(name("job", 5));
        command.mutable_job_deregister()->set_purge(pick(2) == 0);
        apply(std::move(command));
    }
    void node() {
        cmd::Command command;
        auto& node = *command.mutable_node_upsert()->mutable_node();
        node.set_id(name("node", 4));
        node.set_status(pick(4) == 0 ? "down" : "ready");
        apply(std::move(command));
    }
    void plan() {
        const auto ns = name("ns", 2), id = name("job", 5);
        const auto job = state_.job(ns, id);
        if (!job) return;
        cmd::Command command;
        auto& plan = *command.mutable_plan();
        plan.set_namespace_(ns);
        plan.set_job_id(id);
        plan.set_job_version(job->version());
        if (pick(3) == 0) {
            auto& deployment = *plan.mutable_deployment();
            deployment.set_id(fmt::format("deployment{}", state_.index));
            deployment.set_namespace_(ns);
            deployment.set_job_id(id);
            deployment.set_status("running");
            (*deployment.mutable_task_groups())["g"].set_desired_total(2);
        }
        for (const auto& old : state_.job_allocs(ns, id)) {
            if (state_.features) {
                auto& replacement = *plan.add_prefetches()->mutable_replacement();
                replacement.set_previous_allocation(old->alloc->id());
                replacement.set_node_id(old->alloc->node_id());
            }
            if (pick(3) != 0) continue;
            auto& stop = *plan.add_stops();
            stop.set_alloc_id(old->alloc->id());
            stop.set_desired_status("stop");
        }
        for (size_t i = 0; i < pick(4); ++i) {
            auto& alloc = *plan.add_placements();
            alloc.set_id(fmt::format("alloc{}-{}", state_.index, i));
            alloc.set_namespace_(ns);
            alloc.set_job_id(id);
            alloc.set_task_group("g");
            alloc.set_eval_id(name("eval", 30));
            alloc.set_node_id(name("node", 4));
            alloc.set_desired_status("run");
            alloc.set_client_status("pending");
            alloc.set_deployment_id(plan.deployment().id());
            if (plan.stops_size() > 0) alloc.set_previous_allocation(plan.stops(0).alloc_id());
            auto& port = *alloc.mutable_allocated_resources()->mutable_shared()->add_ports();
            port.set_value(static_cast<int64_t>(pick(100)));
            auto& given = (*alloc.mutable_allocated_resources()->mutable_tasks())["t"];
            given.mutable_cpu()->set_cpu_shares(static_cast<int64_t>(pick(100)));
            auto& device = *given.add_devices();
            device.set_type(pick(2) == 0 ? "gpu" : "fpga");
            device.add_device_ids("0");
        }
        apply(std::move(command));
    }
    std::vector<AllocPtr> some_allocs() {
        std::vector<AllocPtr> out;
        state_.allocs.each([&](std::string_view, const AllocPtr& record) {
            if (pick(4) == 0) out.push_back(record);
        });
        return out;
    }
    void client() {
        cmd::Command command;
        for (const auto& record : some_allocs()) {
            auto& update = *command.mutable_alloc_client_update()->add_allocs();
            update.set_id(record->alloc->id());
            update.set_client_status(std::vector{"running", "running", "complete", "failed"}[pick(4)]);
            (*update.mutable_task_states())["t"].set_restarts(state_.index);
            update.set_deployment_id(record->alloc->deployment_id());
            update.mutable_deployment_status()->set_healthy(pick(2) == 0);
        }
        apply(std::move(command));
    }
    void services() {
        cmd::Command command;
        auto& update = *command.mutable_service_update();
        update.set_node_id(name("node", 4));
        update.set_all(pick(2) == 0);
        for (const auto& record : some_allocs()) {
            auto& service = *update.add_services();
            service.set_id("service-" + record->alloc->id());
            service.set_service_name(name("web", 3));
            service.set_alloc_id(record->alloc->id());
        }
        apply(std::move(command));
    }
    void variable() {
        cmd::Command command;
        auto& change = *command.mutable_variable_change();
        change.set_action(static_cast<cmd::VariableChange::Action>(pick(5)));
        change.set_namespace_(name("ns", 2));
        change.set_path(name("path", 10));
        change.set_lock_id(pick(2) == 0 ? "" : name("lock", 2));
        if (const auto key = state_.active_root_key()) change.set_key_id(key->key_id());
        apply(std::move(command));
    }
    void root_key() {
        cmd::Command command;
        if (pick(4) == 0) {
            command.mutable_root_key_remove()->set_key_id(name("key", 4));
            command.mutable_root_key_remove()->set_force(pick(2) == 0);
            return apply(std::move(command));
        }
        auto& set = *command.mutable_root_key_set();
        set.mutable_key()->set_key_id(name("key", 4));
        set.mutable_key()->set_state(pick(4) == 0 ? "prepublished" : "active");
        set.set_reseal(pick(2) == 0);
        if (const auto key = state_.active_root_key()) set.set_replaces(key->key_id());
        apply(std::move(command));
        size_t active = 0;
        state_.root_keys.each([&](std::string_view, const auto& key) { active += key->state() == "active"; });
        EXPECT_LE(active, 1u);
    }
    void signing_key() {
        cmd::Command command;
        auto& change = *command.mutable_signing_key_change();
        change.mutable_key()->set_key_id(name("key", 4));
        if (pick(4) == 0) change.add_removed(name("key", 4));
        apply(std::move(command));
        state_.signing_keys.each([&](std::string_view id, const auto& key) {
            const auto active = state_.active_root_key();
            EXPECT_FALSE(active && active->key_id() == id && key->ended_index() != 0);
        });
    }
    void reap() {
        cmd::Command command;
        auto& reap = *command.mutable_reap();
        for (const auto& record : some_allocs()) reap.add_allocs(record->alloc->id());
        reap.add_evals(name("eval", 30));
        reap.add_nodes(name("node", 4));
        auto& job = *reap.add_jobs();
        job.set_namespace_(name("ns", 2));
        job.set_id(name("job", 5));
        if (const auto old = state_.latest_deployment(job.namespace_(), job.id()))
            reap.add_deployments(old->id());
        apply(std::move(command));
    }

    void autopilot() {
        cmd::Command command;
        command.mutable_autopilot_set()->mutable_config()->set_min_quorum(pick(5));
        apply(std::move(command));
    }

    void access() {
        cmd::Command command;
        auto& change = *command.mutable_access_change();
        auto& token = *change.add_tokens();
        token.set_accessor_id(name("accessor", 5));
        token.set_secret_id(name("secret", 10));
        change.add_policies()->set_name(name("policy", 5));
        auto& role = *change.add_roles();
        role.set_id(name("role", 5));
        role.set_name("role of " + role.id());
        change.add_removed_tokens(name("accessor", 5));
        change.add_removed_policies(name("policy", 5));
        change.add_removed_roles(name("role", 5));
        change.set_bootstrap(pick(10) == 0);  // only the first ACL bootstrap succeeds
        apply(std::move(command));
    }

    void namespaces() {
        cmd::Command command;
        auto& change = *command.mutable_namespace_change();
        if (pick(2) == 0) {
            change.add_quotas()->set_name(name("quota", 4));
        } else if (pick(3) == 0) {
            change.add_removed_quotas(name("quota", 4));
        } else if (pick(3) == 0) {
            change.add_removed_namespaces(name("ns", 5));
        } else {
            auto& one = *change.add_namespaces();
            one.set_name(name("ns", 5));
            one.set_quota(name("quota", 4));
        }
        apply(std::move(command));
    }

    void login() {
        cmd::Command command;
        auto& change = *command.mutable_login_change();
        change.add_auth_methods()->set_name(name("method", 5));
        auto& rule = *change.add_binding_rules();
        rule.set_id(name("rule", 5));
        rule.set_auth_method(name("method", 5));
        change.add_removed_auth_methods(name("method", 5));
        change.add_removed_binding_rules(name("rule", 5));
        auto& token = *change.mutable_one_time_token();
        token.set_accessor_id(name("accessor", 5));
        token.set_one_time_secret_id(name("secret", 10));
        token.set_expires_at(static_cast<int64_t>(state_.index + pick(1000)));
        if (pick(2) == 0) change.set_exchanged(name("secret", 10));
        apply(std::move(command));
    }

    void node_pool() {
        cmd::Command command;
        if (pick(3) == 0)
            command.set_node_pool_remove(name("pool", 4));
        else
            command.mutable_node_pool_upsert()->set_name(name("pool", 4));
        apply(std::move(command));
    }

    void admission_policy() {
        cmd::Command command;
        command.mutable_admission_policy_upsert()->set_name(name("policy", 4));
        apply(std::move(command));
    }

    void join_machine() {
        cmd::Command command;
        auto& change = *command.mutable_enrollment_change();
        change.mutable_add_token()->set_id(name("token", 4));
        change.mutable_add_token()->set_expiration_time(INT64_MAX);
        apply(command);
        change.mutable_enroll()->set_id(name("node", 12));
        change.mutable_enroll()->set_role(state_.index % 2 == 0 ? "server" : "client");
        change.mutable_enroll()->set_join_time(static_cast<int64_t>(state_.index) + 1);
        change.mutable_enroll()->set_token_id(name("token", 4));
        apply(command);
        const auto machine_id = change.enroll().id();
        change.set_remove_token(name("token", 8));
        apply(command);
        change.mutable_set_federation()->mutable_federation()->set_authoritative_region("global");
        if (state_.index % 3 == 0) command.mutable_node_remove()->add_node_ids(machine_id);
        apply(std::move(command));
    }

    void cluster_ca() {
        cmd::Command command;
        auto& change = *command.mutable_enrollment_change();
        const auto ca = state_.cluster_ca.get("");
        EXPECT_TRUE(!ca || state_.root_keys.get(ca->root_key_id()));
        change.mutable_set_ca()->set_root_key_id(name("key", 4));
        change.mutable_set_ca()->set_modify_index(ca ? ca->modify_index() : 0);
        apply(std::move(command));
    }

    const State& state_;
    std::function<void(cmd::Command)> sink_;
    std::mt19937 random_{11};
};

}  // namespace drover::server
