// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/generated/teams.h"

#include "model/isolation.h"
#include "proto/cluster/access.pb.h"
#include "proto/cluster/namespaces.pb.h"
#include "simulator/machine.h"
#include "tests/sim/generated/cluster.h"

namespace drover::server::sim::generated {

namespace {

void set_gpu_count(model::QuotaResources& resources, int64_t count) {
    auto& device = *resources.add_devices();
    device.set_name("gpu");
    device.set_count(static_cast<uint64_t>(count));
}

template <class Options>
void complete_options(google::protobuf::Message& request, const std::string& name) {
    const auto* field = request.GetDescriptor()->FindFieldByName(name);
    if (!field || field->message_type() != Options::descriptor()) return;
    const auto& reflection = *request.GetReflection();
    auto& options = dynamic_cast<Options&>(*reflection.MutableMessage(&request, field));
    if (options.auth_token().empty()) options.set_auth_token(kOperatorSecret);
    if (const auto* job_id = request.GetDescriptor()->FindFieldByName("job_id"))
        options.set_namespace_(namespace_of(reflection.GetString(request, job_id)));
}

}  // namespace

void equip_node(model::Node& node, size_t number, const Step& settings) {
    add_simulated_gpus(node, settings.number("gpus", 2));
    auto& gpus = *node.mutable_node_resources()->mutable_devices(0);
    if (settings.has("mixed") && number % 2 == 1) gpus.set_name("older");
    gpus.mutable_sharing()->set_enforced(settings.has("mps") && number == 0);
    add_simulated_driver(node, "exec");
    node.mutable_attributes()->insert(
        {{model::kNodeIsolation, "restricted"}, {model::isolation_attribute("exec"), "restricted"}});
}

void add_people(Cluster& cluster) {
    cluster::AccessBootstrapRequest bootstrap;
    bootstrap.set_bootstrap_secret(kOperatorSecret);
    EXPECT_TRUE(cluster.call("Access.Bootstrap", bootstrap));
    for (const char* person : {"ann", "bob", "eve"}) {
        cluster::PutTokenRequest request;
        request.mutable_token()->set_name(person);
        request.mutable_token()->set_type("management");
        EXPECT_TRUE(cluster.call("Access.PutToken", request));
    }
}

bool map_users(Cluster& cluster) {
    cluster::PutPolicyRequest policy;
    policy.mutable_policy()->set_name("team");
    policy.mutable_policy()->set_rules(R"(namespace "default" { policy = "write" })");
    cluster::PutTokenRequest token;
    token.mutable_token()->set_name("tom");
    token.mutable_token()->set_type("client");
    token.mutable_token()->add_policies("team");
    cluster::PutNamespaceRequest ns;
    ns.mutable_namespace_()->set_name("default");
    ns.mutable_namespace_()->mutable_runs()->mutable_users()->insert(
        {{"ann", "2001:2001"}, {"tom", "2002:2002"}});
    return cluster.call("Access.PutPolicy", policy) && cluster.call("Access.PutToken", token) &&
           cluster.call("Namespaces.Put", ns);
}

bool edit_for_owner(Cluster& cluster, const std::string& person, model::Job changed) {
    const auto before = changed;
    cluster::JobRegisterRequest request;
    // Only a mapped owner's user is absent from the job file.
    if (cluster.state()->namespaces.get(before.namespace_())->runs().users().contains(before.submitter()))
        for (auto& group : *changed.mutable_task_groups())
            for (auto& task : *group.mutable_tasks()) task.clear_user();
    *request.mutable_job() = std::move(changed);
    request.mutable_write()->set_auth_token(secret_of(*cluster.state(), person));
    const bool accepted = cluster.call("Job.Register", request);
    const auto after = cluster.state()->job(before.namespace_(), before.id());
    cluster.ledger.check(
        "another person's edit keeps the owner",
        !accepted || (after->submitter() == before.submitter() &&
                      after->task_groups(0).tasks(0).user() == before.task_groups(0).tasks(0).user()),
        before.id());
    cluster.ledger.check("a teammate changes no run", !accepted || person != "tom", before.id());
    return accepted;
}

bool add_team(Cluster& cluster, const Step& step) {
    const auto name = step.text("name", "red");
    cluster::PutQuotaRequest quota;
    quota.mutable_quota()->set_name(name);
    auto& limit = *quota.mutable_quota()->add_limits();
    limit.set_region("global");
    if (step.number("guarantee") > 0) set_gpu_count(*limit.mutable_guaranteed(), step.number("guarantee"));
    if (step.has("limit")) set_gpu_count(*limit.mutable_region_limit(), step.number("limit"));
    limit.set_min_run_time(step.number("min-run") * kSecond);
    cluster::PutNamespaceRequest ns;
    ns.mutable_namespace_()->set_name(name);
    ns.mutable_namespace_()->set_quota(name);
    ns.mutable_namespace_()->set_isolation(step.has("isolated") ? "baseline" : "privileged");
    ns.mutable_namespace_()->set_max_priority(100);
    cluster.gpu_checks.enable();
    return cluster.call("Quotas.Put", quota) && cluster.call("Namespaces.Put", ns);
}

std::string secret_of(const State& state, const std::string& person) {
    std::string secret = kOperatorSecret;
    state.access_tokens.each([&](std::string_view, const auto& token) {
        if (token->name() == person) secret = token->secret_id();
    });
    return secret;
}

void complete_request(google::protobuf::Message& request) {
    if (auto* status = dynamic_cast<cluster::StatusRequest*>(&request))
        status->set_auth_token(kOperatorSecret);
    complete_options<cluster::WriteOptions>(request, "write");
    complete_options<cluster::QueryOptions>(request, "query");
}

}  // namespace drover::server::sim::generated
