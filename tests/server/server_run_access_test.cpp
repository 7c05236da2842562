// SPDX-License-Identifier: Apache-2.0
// Who may retry a run, mount its volumes, and run commands in the members of its gang.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "base/files.h"
#include "model/private_environment.h"
#include "model/status.h"
#include "proto/cluster/access.pb.h"
#include "proto/cluster/identities.pb.h"
#include "proto/cluster/namespaces.pb.h"
#include "proto/cluster/policy.pb.h"
#include "proto/cluster/runs.pb.h"
#include "server-lite/testing/server_fixture.h"

namespace drover::server {
namespace {

using namespace cluster;
using namespace testing;
using ::testing::HasSubstr;

class RunAccessTest : public ::testing::Test {
 protected:
    void SetUp() override {
        server_ = start(options(dir_.path, [](auto& config) { config.mutable_acl()->set_enabled(true); }));
        root_ = ask<TokenResponse>(server_->port(), "Access.Bootstrap", AccessBootstrapRequest())
                    .token()
                    .secret_id();
        (*node_.mutable_host_volumes())["data"].set_path("/data");
        (*node_.mutable_drivers())["exec"].set_detected(true);
        (*node_.mutable_drivers())["exec"].set_healthy(true);
        NodeRegisterRequest request;
        *request.mutable_node() = node_;
        ask<NodeHeartbeatResponse>(server_->port(), "Node.Register", request);
        alice_ = token("alice", R"(host_volume "data" { policy = "write" })");
        bob_ = token("bob", "");
    }

    template <class Response, class Request>
    Result<Response> call(const char* method, Request request, const std::string& secret) {
        if constexpr (requires { request.mutable_query(); })
            request.mutable_query()->set_auth_token(secret);
        else
            request.mutable_write()->set_auth_token(secret);
        return call_rpc<Response>(server_->port(), method, request);
    }
    template <class Response, class Request>
    std::string refusal(const char* method, const Request& request, const std::string& secret) {
        const auto response = call<Response>(method, request, secret);
        return response ? "" : response.error().message();
    }

    // Returns the secret of a new token that may write to the namespace.
    std::string token(const std::string& name, const std::string& more_rules) {
        PutPolicyRequest policy;
        policy.mutable_policy()->set_name(name);
        policy.mutable_policy()->set_rules("namespace \"default\" { policy = \"write\" }\n" + more_rules);
        EXPECT_EQ(refusal<WriteMeta>("Access.PutPolicy", policy, root_), "");
        PutTokenRequest request;
        request.mutable_token()->set_name(name);
        request.mutable_token()->set_type("client");
        request.mutable_token()->add_policies(name);
        return call<TokenResponse>("Access.PutToken", request, root_).value().token().secret_id();
    }
    void map_users() {
        PutNamespaceRequest request;
        request.mutable_namespace_()->set_name("default");
        auto& users = *request.mutable_namespace_()->mutable_runs()->mutable_users();
        users["alice"] = "2001:2001";
        users["bob"] = "2002:2002";
        EXPECT_EQ(refusal<WriteMeta>("Namespaces.Put", request, root_), "");
    }

    static model::Job with_volume(model::Job job) {
        auto& volume = (*job.mutable_task_groups(0)->mutable_volumes())["data"];
        volume.set_name("data");
        volume.set_type("host");
        volume.set_source("data");
        return job;
    }
    static model::Job gang(const std::string& id) {
        auto job = batch_job(id, 2);
        job.mutable_task_groups(0)->set_gang("ring");
        return job;
    }
    static model::Job with_init(model::Job job) {
        auto& task = *job.mutable_task_groups(0)->mutable_tasks(0);
        task.mutable_init();
        task.set_driver("exec");
        (*task.mutable_config()->mutable_fields())["command"].set_string_value("true");
        return job;
    }
    model::Run run(const std::string& id) {
        RunGetRequest request;
        request.set_job_id(id);
        return call<RunGetResponse>("Runs.Get", request, root_).value().run();
    }
    model::Job stored_job() {
        JobGetRequest request;
        request.set_job_id("j");
        return call<JobGetResponse>("Job.Get", request, root_).value().job();
    }
    std::string environment(const std::string& alloc_id) {
        RunEnvironmentRequest request;
        request.set_node_id(node_.id());
        request.set_secret_id(node_.secret_id());
        request.set_alloc_id(alloc_id);
        return call_rpc<RunEnvironmentResponse>(server_->port(), "Runs.Environment", request)
            .value_or(RunEnvironmentResponse())
            .entries();
    }
    std::string submit(const model::Job& job, const std::string& secret,
                       const std::string& private_environment = "", bool takes_over = false) {
        JobRegisterRequest request;
        request.set_take_over(takes_over);
        request.set_private_environment(private_environment);
        *request.mutable_job() = job;
        return refusal<JobRegisterResponse>("Job.Register", request, secret);
    }
    std::string control(const std::string& action, const std::string& secret) {
        RunControlRequest request;
        request.set_job_id("j");
        request.set_action(action);
        return refusal<RunControlResponse>("Runs.Control", request, secret);
    }
    // Returns the IDs of the job's allocations in that version, by index.
    std::map<int64_t, std::string> members(const std::string& id, uint64_t version = 0) {
        JobAllocationsRequest request;
        request.set_job_id(id);
        const auto response = call<AllocListResponse>("Job.Allocations", request, root_).value();
        std::map<int64_t, std::string> ids;
        for (const auto& alloc : response.allocs())
            if (alloc.job_version() == version) ids[model::alloc_index(alloc.name())] = alloc.id();
        return ids;
    }
    void report(const std::map<int64_t, std::string>& allocs, const std::string& status) {
        NodeUpdateAllocsRequest request;
        request.set_node_id(node_.id());
        request.set_secret_id(node_.secret_id());
        for (const auto& [index, id] : allocs) {
            auto& update = *request.add_allocs();
            update.set_id(id);
            update.set_client_status(status);
        }
        ASSERT_TRUE(call_rpc<NodeUpdateAllocsResponse>(server_->port(), "Node.UpdateAllocs", request));
    }
    std::string identity(const std::string& alloc_id) {
        SignIdentityRequest request;
        request.set_node_id(node_.id());
        request.set_secret_id(node_.secret_id());
        request.set_alloc_id(alloc_id);
        request.set_task("t");
        request.set_identity("default");
        return ask<SignIdentityResponse>(server_->port(), "Identities.Sign", request).token();
    }
    bool may_exec(const std::string& secret, const std::string& alloc_id) {
        JudgeRequest request;
        request.set_right("alloc-exec");
        request.set_alloc_id(alloc_id);
        request.set_task("t");
        const auto response = call<JudgeResponse>("Access.Judge", request, secret);
        return response && response->allowed();
    }

    TempDir dir_;
    std::unique_ptr<Server> server_;
    model::Node node_ = node();
    std::string root_, alice_, bob_;
};

TEST_F(RunAccessTest, RetryNeedsAccessToTheVolumes) {
    ASSERT_EQ(submit(with_volume(batch_job("j", 1)), alice_), "");
    EXPECT_EQ(control("cancel", bob_), "");
    report(members("j"), "complete");
    EXPECT_THAT(control("retry", bob_), HasSubstr("mounting host volume \"data\""));
    EXPECT_EQ(control("retry", alice_), "");
}

TEST_F(RunAccessTest, PlanWarnsOfAVolumeThatTheTokenCannotMount) {
    JobPlanRequest request;
    *request.mutable_job() = with_volume(batch_job("j", 1));
    const auto warnings = [&](const std::string& secret) {
        return call<JobPlanResponse>("Job.Plan", request, secret).value().warnings();
    };
    EXPECT_THAT(warnings(bob_), HasSubstr("mounting host volume \"data\""));
    EXPECT_THAT(warnings(alice_), ::testing::Not(HasSubstr("mounting")));
}

TEST_F(RunAccessTest, OnlyItsOwnerAndOperatorsControlARunOfAUnixUser) {
    map_users();
    ASSERT_EQ(submit(batch_job("j", 1), alice_), "");
    EXPECT_THAT(control("cancel", bob_), HasSubstr(R"(belongs to "alice")"));
    EXPECT_EQ(control("cancel", root_), "");
    report(members("j"), "complete");
    ASSERT_EQ(run("j").changes_size(), 1);
    EXPECT_EQ(run("j").changes(0).action() + " by " + run("j").changes(0).by(), "cancel by Bootstrap Token");
    EXPECT_THAT(control("retry", bob_), HasSubstr(R"(belongs to "alice")"));
    EXPECT_EQ(control("retry", alice_), "");
}

TEST_F(RunAccessTest, APrivateEnvironmentStaysWithItsOwner) {
    auto job = with_init(batch_job("j", 1));
    ASSERT_EQ(submit(job, alice_, "KEY=secret"), "");
    const auto first = members("j").at(0);
    report(members("j"), "running");
    EXPECT_EQ(environment(first), "KEY=secret");
    EXPECT_TRUE(
        call<VariableListResponse>("Variable.List", ListRequest(), root_).value().variables().empty());
    VariableGetRequest variable;
    variable.set_path(model::private_environment_path(stored_job().private_environment().id()));
    EXPECT_THAT(refusal<VariableGetResponse>("Variable.Get", variable, root_), HasSubstr("denied"));
    for (const auto& editor : {root_, alice_, bob_}) {
        job.set_priority(job.priority() == 20 ? 30 : 20);
        ASSERT_EQ(submit(job, editor), "");
        EXPECT_EQ(environment(first), "KEY=secret");
        EXPECT_TRUE(may_exec(alice_, first) && may_exec(root_, first));
        EXPECT_FALSE(may_exec(bob_, first));
        EXPECT_EQ(run("j").submitter(), "alice");
    }
    job.mutable_task_groups(0)->mutable_tasks(0)->set_kill_timeout(kMinute / 4);
    EXPECT_THAT(submit(job, bob_), HasSubstr("without its private environment"));
    EXPECT_EQ(environment(first), "KEY=secret");
    ASSERT_EQ(submit(job, bob_, "", true), "");
    EXPECT_EQ(run("j").submitter(), "bob");
    EXPECT_EQ(run("j").changes().rbegin()->action(), "take over");
    EXPECT_FALSE(may_exec(bob_, first));
    EXPECT_EQ(environment(members("j", 4).at(0)), "");
    EXPECT_EQ(refusal<VariableGetResponse>("Variable.Get", variable, root_), "");  // it is gone
}

TEST_F(RunAccessTest, AnOperatorExtendsARunForItsOwner) {
    map_users();
    auto job = with_init(batch_job("j", 1));
    job.mutable_task_groups(0)->set_max_run_duration(kHour);
    ASSERT_EQ(submit(job, alice_, "KEY=secret"), "");
    const auto first = members("j");
    report(first, "running");
    job.mutable_task_groups(0)->set_max_run_duration(2 * kHour);
    ASSERT_EQ(submit(job, root_), "");
    EXPECT_EQ(members("j", 1), first);
    EXPECT_EQ(stored_job().task_groups(0).tasks(0).user(), "2001:2001");
    EXPECT_EQ(stored_job().task_groups(0).max_run_duration(), 2 * kHour);
    EXPECT_EQ(run("j").submitter(), "alice");

    (*job.mutable_task_groups(0)->mutable_tasks(0)->mutable_env())["RATE"] = "2";
    EXPECT_THAT(submit(job, root_), HasSubstr("without its Unix user and private environment"));
    job.mutable_task_groups(0)->mutable_tasks(0)->set_user("2001:2001");  // as `job inspect` shows it
    EXPECT_THAT(submit(job, bob_, "", true), HasSubstr("Only its owner and operators"));
    ASSERT_EQ(submit(job, root_, "", true), "");
    EXPECT_EQ(stored_job().task_groups(0).tasks(0).user(), "");
    EXPECT_FALSE(stored_job().has_private_environment());
}

TEST_F(RunAccessTest, ATeammatesStartRepeatsOnlyUnfinishedIndexesWithTheirEnvironment) {
    auto array = with_init(batch_job("j", 2));
    array.mutable_task_groups(0)->set_max_concurrent(2);
    ASSERT_EQ(submit(array, alice_, "KEY=secret"), "");
    const auto first = members("j");
    report({{0, first.at(0)}}, "complete");
    ASSERT_EQ(control("cancel", bob_), "");
    report({{1, first.at(1)}}, "complete");
    auto started = stored_job();
    started.set_stop(false);
    started.clear_private_environment();  // the HTTP API does not show it
    ASSERT_EQ(submit(started, bob_), "");
    const auto again = members("j", stored_job().version());
    ASSERT_EQ(again.size(), 1u);
    EXPECT_EQ(environment(again.at(1)), "KEY=secret");
    EXPECT_EQ(run("j").submitter(), "alice");
}

TEST_F(RunAccessTest, ATeammateCannotGiveARunAnotherEnvironment) {
    const auto job = with_init(batch_job("j", 1));
    ASSERT_EQ(submit(job, alice_, "KEY=secret"), "");
    EXPECT_THAT(submit(job, bob_, "KEY=other"), HasSubstr(R"(belongs to "alice")"));
    EXPECT_EQ(environment(members("j").at(0)), "KEY=secret");
    report(members("j"), "complete");
    EXPECT_EQ(submit(job, bob_, "KEY=other"), "") << "the ID of a run that has ended is free";
}

// Fills every field that can name the run, or ask for more of it.
void aim_at_run(google::protobuf::Message& request, const std::map<std::string, std::string>& values) {
    using Field = google::protobuf::FieldDescriptor;
    const auto& reflection = *request.GetReflection();
    for (int at = 0; at < request.GetDescriptor()->field_count(); ++at) {
        const auto* field = request.GetDescriptor()->field(at);
        const auto& name = field->name();
        if (field->is_repeated()) continue;
        if (field->cpp_type() == Field::CPPTYPE_STRING && values.contains(name))
            reflection.SetString(&request, field, values.at(name));
        if (name == "query" || name == "write")
            aim_at_run(*reflection.MutableMessage(&request, field), values);
        if (field->cpp_type() == Field::CPPTYPE_BOOL &&
            (name == "diffs" || name == "diff" || name == "resources"))
            reflection.SetBool(&request, field, true);
    }
}

std::vector<const google::protobuf::MethodDescriptor*> methods_for_users() {
    std::vector<const google::protobuf::MethodDescriptor*> methods;
    for (const auto& name : list_dir("proto/cluster").value()) {
        const auto* file =
            google::protobuf::DescriptorPool::generated_pool()->FindFileByName("proto/cluster/" + name);
        for (int service = 0; file != nullptr && service < file->service_count(); ++service)
            for (int at = 0; at < file->service(service)->method_count(); ++at)
                methods.push_back(file->service(service)->method(at));
    }
    std::erase_if(methods,
                  [](const auto* one) { return one->options().GetExtension(policy).right() == "server"; });
    return methods;
}

TEST_F(RunAccessTest, NoMethodShowsATeammateAScriptOrLetsThemChangeARun) {
    static constexpr std::string_view kScript = "private-script";
    map_users();
    PutPolicyRequest reads_nodes;
    reads_nodes.mutable_policy()->set_name("bob");
    reads_nodes.mutable_policy()->set_rules(
        R"(namespace "default" { policy = "write" } node { policy = "read" })");
    ASSERT_EQ(refusal<WriteMeta>("Access.PutPolicy", reads_nodes, root_), "");
    JobRegisterRequest registration;
    auto& job = *registration.mutable_job() = with_init(batch_job("j", 1));
    (*job.mutable_task_groups(0)->mutable_tasks(0)->mutable_config()->mutable_fields())["command"]
        .set_string_value(std::string(kScript));
    registration.mutable_submission()->set_source(std::string(kScript));
    registration.mutable_submission()->set_format("hcl2");
    ASSERT_EQ(refusal<JobRegisterResponse>("Job.Register", registration, alice_), "");
    const auto alloc_id = members("j").at(0);
    report(members("j"), "running");

    // Returns the methods whose responses contain the script.
    const auto revealing_methods = [&](const std::string& secret, bool only_reads) {
        std::set<std::string> found;
        for (const auto* method : methods_for_users()) {
            if (only_reads && method->input_type()->FindFieldByName("query") == nullptr) continue;
            const std::shared_ptr<google::protobuf::Message> request(
                google::protobuf::MessageFactory::generated_factory()
                    ->GetPrototype(method->input_type())
                    ->New());
            aim_at_run(*request, {{"auth_token", secret},
                                  {"job_id", "j"},
                                  {"alloc_id", alloc_id},
                                  {"node_id", node_.id()},
                                  {"action", "cancel"},
                                  {"text", "private"},
                                  {"context", "all"}});
            if (auto* plan = dynamic_cast<JobPlanRequest*>(request.get()))
                *plan->mutable_job() = batch_job("j", 1);
            const auto bytes = std::make_shared<std::string>();
            const auto cancel = std::make_shared<ports::CancelToken>();
            server_->port().call(
                *method, request,
                [bytes](auto response) { *bytes = response ? (*response)->SerializeAsString() : ""; },
                cancel);
            advance(kMillisecond);
            cancel->cancel();
            if (bytes->contains(kScript)) found.insert(method->service()->name() + "." + method->name());
        }
        return found;
    };
    const auto for_owner = revealing_methods(alice_, true);
    for (const char* name : {"Job.Get", "Job.Submission", "Job.Versions", "Alloc.Get", "Event.List"})
        EXPECT_TRUE(for_owner.contains(name)) << name;
    const uint64_t before = stored_job().modify_index();
    EXPECT_EQ(revealing_methods(bob_, false), std::set<std::string>());
    EXPECT_EQ(stored_job().modify_index(), before);
    EXPECT_EQ(members("j").size(), 1U);
    EXPECT_EQ(members("j").at(0), alloc_id);

    ListRequest filtered;
    filtered.mutable_query()->set_filter(R"(TaskGroups.Tasks.Config.command matches "^private")");
    EXPECT_EQ(call<JobListResponse>("Job.List", filtered, alice_).value().jobs_size(), 1);
    EXPECT_EQ(call<JobListResponse>("Job.List", filtered, bob_).value().jobs_size(), 0);

    // The routes that a node answers ask this.
    for (const auto& right :
         {"read-fs", "read-logs|read-fs", "alloc-exec", "alloc-lifecycle", "submit-job|gc-allocation"}) {
        JudgeRequest request;
        request.set_right(right);
        request.set_alloc_id(alloc_id);
        EXPECT_THAT(refusal<JudgeResponse>("Access.Judge", request, bob_),
                    HasSubstr(R"(belongs to "alice")"));
        EXPECT_EQ(call<JudgeResponse>("Access.Judge", request, alice_).value().other_person(), "");
        EXPECT_EQ(call<JudgeResponse>("Access.Judge", request, root_).value().other_person(),
                  "Bootstrap Token");
    }
}

TEST_F(RunAccessTest, APartitionGivesNodesPriorityAndLimits) {
    PutNamespaceRequest ns;
    ns.mutable_namespace_()->set_name("default");
    auto& runs = *ns.mutable_namespace_()->mutable_runs();
    runs.set_max_time_limit(kHour);
    auto& debug = *runs.add_partitions();
    debug.set_name("debug");
    debug.set_priority(70);
    debug.add_nodes("elsewhere");
    debug.set_max_time_limit(2 * kHour);
    EXPECT_THAT(refusal<WriteMeta>("Namespaces.Put", ns, root_), HasSubstr("the namespace's is only 1h"));
    debug.set_max_time_limit(kMinute);
    ASSERT_EQ(refusal<WriteMeta>("Namespaces.Put", ns, root_), "");

    NodeSizesRequest sizes;
    auto& job = *sizes.mutable_job() = batch_job("j", 1);
    job.clear_priority();
    EXPECT_EQ(call<NodeSizesResponse>("Runs.NodeSizes", sizes, bob_).value().sizes(0).nodes(), 1);
    job.set_partition("typo");
    EXPECT_THAT(submit(job, alice_), HasSubstr(R"(no partition "typo"; it has: [debug])"));
    job.set_partition("debug");
    EXPECT_THAT(call<NodeSizesResponse>("Runs.NodeSizes", sizes, bob_).value().unmet(),
                HasSubstr("elsewhere"));
    ASSERT_EQ(submit(job, alice_), "");
    EXPECT_TRUE(members("j").empty());
    EXPECT_EQ(run("j").priority(), 70);
    EXPECT_EQ(run("j").time_limit(), kMinute);

    debug.set_nodes(0, node_.name());
    ASSERT_EQ(refusal<WriteMeta>("Namespaces.Put", ns, root_), "");
    ASSERT_EQ(submit(job, root_), "");
    EXPECT_EQ(stored_job().version(), 0U) << "a changed partition does not move a job";
    job.mutable_task_groups(0)->set_max_run_duration(2 * kMinute);
    EXPECT_THAT(submit(job, alice_), HasSubstr(R"(partition "debug" allows at most 1m)"));

    ASSERT_EQ(submit(job, root_), "") << "an operator extends it";
    job.set_priority(60);
    EXPECT_EQ(submit(job, alice_), "");
    auto other_work = job;
    (*other_work.mutable_meta())["input"] = "another";
    EXPECT_THAT(submit(other_work, alice_), HasSubstr("allows at most 1m"));
    job.mutable_task_groups(0)->set_max_run_duration(2 * kHour);
    EXPECT_THAT(submit(job, root_), HasSubstr(R"(namespace "default" allows at most 1h)"));
}

TEST_F(RunAccessTest, AJobCanWaitInSeveralPartitions) {
    PutNamespaceRequest ns;
    ns.mutable_namespace_()->set_name("default");
    const auto add = [&](const char* name, const std::string& node) -> model::Partition& {
        auto& partition = *ns.mutable_namespace_()->mutable_runs()->add_partitions();
        partition.set_name(name);
        partition.add_nodes(node);
        return partition;
    };
    add("full", "elsewhere");
    add("short", node_.name()).set_max_time_limit(kMinute);
    add("urgent", "elsewhere").set_priority(90);
    ASSERT_EQ(refusal<WriteMeta>("Namespaces.Put", ns, root_), "");

    auto job = batch_job("j", 1);
    job.set_partition("urgent,short");
    EXPECT_THAT(submit(job, alice_), HasSubstr("the same pool and priority"));
    job.set_partition("full,short");
    ASSERT_EQ(submit(job, alice_), "");
    EXPECT_EQ(members("j").size(), 1U);
    EXPECT_EQ(run("j").time_limit(), kMinute);
}

TEST_F(RunAccessTest, ATokenThatCannotListNodesLearnsTheirDevices) {
    NodeRegisterRequest request;
    auto& cards = *node_.mutable_node_resources()->add_devices();
    cards.set_vendor("nvidia");
    cards.set_type("gpu");
    cards.set_name("T4");
    cards.add_instances()->set_id("GPU-0");
    (*cards.mutable_attributes())["memory"].set_int_(16000);
    (*cards.mutable_attributes())["serial"].set_int_(7);
    *request.mutable_node() = node_;
    ask<NodeHeartbeatResponse>(server_->port(), "Node.Register", request);

    NodeSizesRequest sizes;
    *sizes.mutable_job() = batch_job("j", 1);
    const auto offer = call<NodeSizesResponse>("Runs.NodeSizes", sizes, bob_).value();
    EXPECT_THAT(offer.device_types(), ::testing::ElementsAre("gpu"));
    ASSERT_EQ(offer.devices_size(), 1);
    EXPECT_EQ(offer.devices(0).name(), "T4");
    EXPECT_EQ(offer.devices(0).instances_size(), 0);
    EXPECT_EQ(offer.devices(0).attributes().size(), 1U);
}

TEST_F(RunAccessTest, AnIndexRequeuesOnlyItselfHoweverItEnds) {
    ASSERT_EQ(submit(batch_job("j", 2), alice_), "");
    ASSERT_EQ(submit(batch_job("other", 1), alice_), "");
    const auto first = members("j");
    report(first, "running");
    const auto own = identity(first.at(1));
    EXPECT_THAT(control("requeue", identity(members("other").at(0))), HasSubstr("denied"));
    EXPECT_THAT(control("cancel", own), HasSubstr("denied"));
    EXPECT_EQ(control("requeue", own), "");
    EXPECT_EQ(control("requeue", own), "");
    report(first, "failed");
    const auto after = run("j");
    EXPECT_EQ(after.indexes(1).attempts(), 2);
    EXPECT_EQ(after.indexes(1).status(), "running");
    EXPECT_EQ(after.indexes(0).alloc_id(), first.at(0));
}

TEST_F(RunAccessTest, ARecordKeepsItsNumberAndWhoStoppedIt) {
    auto array = batch_job("array", 3);
    array.mutable_task_groups(0)->set_max_concurrent(1);
    ASSERT_EQ(submit(array, alice_), "");
    ASSERT_EQ(submit(batch_job("j", 1), alice_), "");
    RunControlRequest cancel;
    cancel.set_job_id("4");
    cancel.set_action("cancel");
    cancel.set_only_own(true);
    EXPECT_THAT(refusal<RunControlResponse>("Runs.Control", cancel, bob_),
                HasSubstr(R"("j" belongs to "alice")"));
    JobDeregisterRequest purge;
    purge.set_job_id("j");
    purge.set_purge(true);
    ASSERT_EQ(refusal<JobDeregisterResponse>("Job.Deregister", purge, bob_), "");
    EXPECT_EQ(run("4").stopped_by(), "bob");
    ASSERT_EQ(submit(batch_job("j", 1), alice_), "");
    EXPECT_EQ(run("j").number(), 5u);
}

TEST_F(RunAccessTest, GangMemberEntersOnlyItsOwnGang) {
    map_users();
    ASSERT_EQ(submit(gang("j"), alice_), "");
    ASSERT_EQ(submit(gang("other"), bob_), "");
    const auto own = identity(members("j").at(0));
    EXPECT_TRUE(may_exec(own, members("j").at(1)));
    EXPECT_FALSE(may_exec(own, members("other").at(1)));
}

TEST_F(RunAccessTest, StoppingGangMemberCannotEnterTheNextVersion) {
    auto job = gang("j");
    ASSERT_EQ(submit(job, alice_), "");
    const auto old = members("j");
    report(old, "running");
    const auto own = identity(old.at(0));
    (*job.mutable_task_groups(0)->mutable_tasks(0)->mutable_env())["RATE"] = "2";
    ASSERT_EQ(submit(job, bob_), "");
    EXPECT_TRUE(may_exec(own, old.at(1)));
    EXPECT_FALSE(may_exec(own, members("j", 1).at(1)));
}

TEST_F(RunAccessTest, GangMemberCannotEnterAnotherUsersVersion) {
    map_users();
    ASSERT_EQ(submit(gang("j"), alice_), "");
    const auto alices = members("j");
    report(alices, "running");
    const auto alices_identity = identity(alices.at(0));
    ASSERT_EQ(submit(gang("j"), root_, "", true), "");
    const auto operators = members("j", 1);
    report(operators, "running");
    const auto operators_identity = identity(operators.at(0));
    EXPECT_TRUE(may_exec(operators_identity, operators.at(1)));
    EXPECT_FALSE(may_exec(operators_identity, alices.at(1)));
    EXPECT_FALSE(may_exec(alices_identity, operators.at(1)));
}

}  // namespace
}  // namespace drover::server
