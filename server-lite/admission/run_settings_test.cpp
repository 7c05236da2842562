// SPDX-License-Identifier: Apache-2.0
#include "server-lite/admission/run_settings.h"

#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include "base/clock.h"
#include "server-lite/runs/runs.h"
#include "server-lite/state/feature_level.h"

namespace drover::server::admission {
namespace {

using ::testing::IsSubstring;

template <class Message>
Message from_text(const std::string& text) {
    Message out;
    EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(text, &out)) << text;
    return out;
}

std::string message_of(const Status& status) {
    return status ? "" : status.error().message();
}

class RunSettings : public ::testing::Test {
 protected:
    void SetUp() override {
        auto features = std::make_shared<cmd::FeatureLevel>();
        features->set_level(level_of(Feature::Runs));
        state_.features = features;
        configure(R"(users { key: "alice" value: "2001:2001" } users { key: "bob" value: "bob" })");
    }
    void configure(const std::string& runs) {
        state_.namespaces.put(std::make_shared<const model::Namespace>(
            from_text<model::Namespace>("name: 'team' runs {" + runs + "}")));
    }
    static model::Job job_with(const std::string& task, const std::string& group = "") {
        return from_text<model::Job>(fmt::format(
            "id: 'j' namespace: 'team' type: 'batch' task_groups {{ name: 'g' {} tasks {{ name: 't' {} }} }}",
            group, task));
    }
    static Caller token(const std::string& name, bool management = false) {
        auto row = std::make_shared<model::ACLToken>();
        row->set_name(name);
        return {.token = row, .rights = acl::Permissions(management)};
    }
    // Stores an allocation of the job, and returns its workload identity.
    Caller workload_of(const model::Job& job) {
        model::Allocation alloc;
        alloc.set_id("alloc-of-" + job.id());
        alloc.set_namespace_(job.namespace_());
        alloc.set_job_id(job.id());
        alloc.set_task_group("g");
        state_.allocs.put(std::make_shared<const AllocRecord>(
            packed_alloc(alloc), std::make_shared<const model::Job>(job), false));
        Caller caller;
        caller.workload = std::make_shared<const Workload>(Workload{.alloc_id = alloc.id()});
        return caller;
    }
    // Returns the refusal, or else the task's user.
    std::string submit(const Caller& caller, model::Job job) {
        apply_run_settings(state_, caller, job);
        const auto allowed = check_run_settings(state_, caller, job);
        stored_ = job;
        return allowed ? job.task_groups(0).tasks(0).user() : allowed.error().message();
    }

    State state_;
    model::Job stored_;
};

TEST_F(RunSettings, InvalidSettingsAreRefused) {
    for (const auto& [text, problem] : std::vector<std::pair<std::string, std::string>>{
             {"volumes { path: '/a' }", "no name"},
             {"volumes { name: 'a' }", "absolute path"},
             {"volumes { name: 'a' path: '/' }", "absolute path"},
             {"volumes { name: 'a' path: '/a/../etc' }", "absolute path"},
             {"volumes { name: 'a' path: '/local/a' }", "their own /local"},
             {"volumes { name: 'a' path: '/a' } volumes { name: 'b' path: '/a' }", "repeats"},
             {"max_time_limit: -1", "positive"},
             {"default_time_limit: 2 max_time_limit: 1", "is only"},
             {"users { key: '' value: 'a' }", "empty token name"},
             {"users { key: 'a' value: '' }", "expected a user name"},
             {"users { key: 'a' value: '${meta.user}' }", "expected a user name"},
             {"users { key: 'a' value: 'a:staff' }", "expected a user name"}})
        EXPECT_PRED_FORMAT2(IsSubstring, problem,
                            message_of(validate_run_settings(from_text<model::NamespaceRuns>(text))));
    EXPECT_TRUE(validate_run_settings(state_.namespaces.get("team")->runs()));
}

TEST_F(RunSettings, OnlyListedVolumesAreShared) {
    configure(
        "volumes { name: 'home' path: '/home' } volumes { name: 'data' path: '/data' read_only: true }");
    const auto shared = [&](const std::string& request, const std::string& ns = "team") {
        return is_shared_volume(state_, ns, from_text<model::VolumeRequest>(request));
    };
    EXPECT_TRUE(shared("source: 'home'"));
    EXPECT_TRUE(shared("source: 'data' read_only: true"));
    EXPECT_FALSE(shared("source: 'data'"));
    EXPECT_FALSE(shared("name: 'home' source: 'etc'"));
    EXPECT_FALSE(shared("source: 'home' per_alloc: true"));
    EXPECT_FALSE(shared("source: 'home'", "default"));
}

TEST_F(RunSettings, TheMaximumIsTheDefaultAndBindsEveryone) {
    configure(fmt::format("max_time_limit: {}", kHour));
    EXPECT_EQ(submit(token("root", true), job_with("")), "");
    EXPECT_EQ(stored_.task_groups(0).max_run_duration(), kHour);
    EXPECT_PRED_FORMAT2(
        IsSubstring, "at most 1h",
        submit(token("root", true), job_with("", fmt::format("max_run_duration: {}", kHour + 1))));
    auto service = job_with("");
    service.set_type("service");
    EXPECT_EQ(submit(token("alice"), service), "");
    EXPECT_FALSE(stored_.task_groups(0).has_max_run_duration());
}

TEST_F(RunSettings, TasksRunAsTheTokensUser) {
    EXPECT_EQ(submit(token("bob"), job_with("driver: 'exec'")), "bob");
    EXPECT_EQ(submit(token("bob"), job_with("user: 'bob'")), "bob");
    EXPECT_EQ(submit(token("root", true), job_with("user: 'daemon'")), "daemon");
    for (const bool management : {false, true})
        EXPECT_PRED_FORMAT2(IsSubstring, "tasks run as \"bob\"",
                            submit(token("bob", management), job_with("user: 'daemon'")));
    EXPECT_PRED_FORMAT2(IsSubstring, "no Unix user", submit(token("carol"), job_with("")));
    EXPECT_PRED_FORMAT2(IsSubstring, "no Unix user", submit(Caller(), job_with("")));
}

TEST_F(RunSettings, DriverOptionsCannotChangeTheUser) {
    EXPECT_PRED_FORMAT2(IsSubstring, "UID:GID", submit(token("bob"), job_with("driver: 'oci'")));
    EXPECT_EQ(submit(token("alice"), job_with("driver: 'docker'")), "2001:2001");
    EXPECT_EQ(stored_.task_groups(0)
                  .tasks(0)
                  .config()
                  .fields()
                  .at("security_opt")
                  .list_value()
                  .values(0)
                  .string_value(),
              "no-new-privileges");
    EXPECT_EQ(submit(token("alice"), stored_), "2001:2001");
    for (const auto& [key, value] : std::vector<std::pair<std::string, std::string>>{
             {"group_add", "list_value { values { string_value: '2002' } }"},
             {"cap_add", "string_value: '${NOMAD_META_caps}'"},
             {"privileged", "bool_value: true"},
             {"security_opt", "list_value {}"},
             {"security_opt", "list_value { values { string_value: 'no-new-privileges=false' } }"}})
        EXPECT_PRED_FORMAT2(
            IsSubstring, "through config." + key,
            submit(token("alice"),
                   job_with(fmt::format("driver: 'oci' config {{ fields {{ key: '{}' value {{ {} }} }} }}",
                                        key, value))));
}

TEST_F(RunSettings, LoginsWithOneNameAreDifferentOwners) {
    auto features = std::make_shared<cmd::FeatureLevel>();
    features->set_level(level_of(Feature::RunOwners));
    state_.features = features;
    configure(R"(users { key: "people" value: "team" } users { key: "robot" value: "team" })");
    const auto login = [](const std::string& subject) {
        auto row = std::make_shared<model::ACLToken>();
        row->set_name("people");
        row->set_login_identity("sso/" + subject);
        return Caller{.token = row, .rights = acl::Permissions(false)};
    };
    auto job = job_with("");
    ASSERT_TRUE(assign_owner(state_, login("alice"), {}, job));
    EXPECT_TRUE(has_run_access(state_, login("alice"), job));
    EXPECT_FALSE(has_run_access(state_, login("bob"), job));
    EXPECT_FALSE(has_run_access(state_, token("people"), job));
    EXPECT_TRUE(has_run_access(state_, token("robot"), job)) << "the operator gave both names one Unix user";
    EXPECT_TRUE(owns(person_of(state_, workload_of(job)), job));
    job.clear_owner_identity();  // as stored by 0.4.0
    EXPECT_TRUE(has_run_access(state_, login("bob"), job));
}

TEST_F(RunSettings, AWorkloadActsAsItsSubmitter) {
    auto job = job_with("user: 'bob'");
    job.set_submitter("bob");
    const auto bobs = workload_of(job);
    EXPECT_EQ(submit(bobs, job_with("")), "bob");
    job = job_with("user: 'daemon'");
    job.set_id("of-the-operator");
    job.set_submitter("root");
    const auto operators = workload_of(job);
    EXPECT_PRED_FORMAT2(IsSubstring, "no Unix user", submit(operators, job_with("")));

    const auto may_exec = [&](const Caller& caller, const Caller& in) {
        return check_exec_user(state_, caller, *state_.alloc(in.workload->alloc_id)).has_value();
    };
    EXPECT_TRUE(may_exec(token("bob"), bobs));
    EXPECT_TRUE(may_exec(token("root", true), bobs));
    EXPECT_TRUE(may_exec(operators, operators));
    EXPECT_FALSE(may_exec(token("alice"), bobs));
    EXPECT_FALSE(may_exec(operators, bobs));
    EXPECT_FALSE(may_exec(bobs, operators));
}

}  // namespace
}  // namespace drover::server::admission
