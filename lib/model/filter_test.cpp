// SPDX-License-Identifier: Apache-2.0
#include "model/filter.h"

#include <gtest/gtest.h>

#include "base/strings.h"
#include "proto/model/model.pb.h"

namespace drover::model {
namespace {

model::Job job() {
    model::Job job;
    job.set_id("web-1");
    job.set_type("service");
    job.set_status("running");
    job.set_priority(50);
    job.set_version(3);
    job.add_datacenters("dc1");
    job.add_datacenters("dc2");
    (*job.mutable_meta())["owner"] = "me";
    (*job.mutable_meta())["cost.center"] = "7";
    job.mutable_periodic()->set_spec("@daily");
    auto& task = *job.add_task_groups()->add_tasks();
    task.set_driver("docker");
    auto& config = *task.mutable_config()->mutable_fields();
    config["image"].set_string_value("redis:7");
    config["ports"].mutable_list_value()->add_values()->set_string_value("db");
    return job;
}

model::JobListStub stub() {
    model::JobListStub job;
    job.set_id("web-1");
    job.set_periodic(true);
    job.set_type("service");
    job.set_status("running");
    job.set_priority(50);
    job.set_stop(false);
    job.add_datacenters("dc1");
    job.add_datacenters("dc2");
    (*job.mutable_meta())["owner"] = "me";
    (*job.mutable_job_summary()->mutable_summary())["g"].set_running(0);
    return job;
}

// As in the server, the first view is the full job and the second its list stub.
Result<bool> matches(std::string_view text) {
    static const Filter::View kViews[] = {{model::Job::descriptor(), ""},
                                          {model::JobListStub::descriptor(), ""}};
    DROVER_TRY(auto filter, Filter::parse(text, kViews));
    return filter.matches([](size_t view) -> std::shared_ptr<const google::protobuf::Message> {
        if (view == 0) return std::make_shared<model::Job>(job());
        return std::make_shared<model::JobListStub>(stub());
    });
}

TEST(Filter, EvaluatesExpressions) {
    struct Case {
        const char* text;
        bool matches;
    };
    for (const auto& c :
         {Case{"", true}, Case{"Type == service", true}, Case{"Type != \"service\"", false},
          Case{"Type == \"service\" and Status != \"dead\"", true},
          Case{"Type == batch or Priority == 50", true}, Case{"not (Stop == true)", true},
          Case{"ID contains \"web\"", true}, Case{"ID not contains \"web\"", false},
          Case{"ID matches \"^web-[0-9]+$\"", true}, Case{"ID not matches `^web`", false},
          Case{"\"dc2\" in Datacenters", true}, Case{"dc9 in Datacenters", false},
          Case{"dc9 not in Datacenters", true}, Case{"Meta.owner == me", true},
          Case{"Meta[\"owner\"] == you", false}, Case{"Meta.none == x", false},
          Case{"\"owner\" in Meta", true}, Case{"ParentID is empty", true},
          Case{"Datacenters is not empty", true}, Case{"Multiregion is empty", true},
          Case{"JobSummary.Summary.g.Running == 0", true},
          Case{"Type == batch and Status == running or ID == web-1", true},
          // These fields exist in the full job, but not in its list stub.
          Case{"Version == 3", true}, Case{"Meta[\"cost.center\"] == \"7\"", true},
          Case{"TaskGroups.Tasks.Driver == docker", true},
          Case{"TaskGroups.Tasks.Config.image matches \"^redis\"", true},
          Case{"db in TaskGroups.Tasks.Config.ports", true},
          Case{"TaskGroups.Tasks.Config.none is empty", true}, Case{"Periodic.Spec == \"@daily\"", true},
          Case{"Periodic is not empty", true}, Case{"ParameterizedJob is empty", true},
          // These fields exist in this form only in the job's list stub.
          Case{"Periodic == true", true}, Case{"JobSummary is not empty", true}}) {
        auto result = matches(c.text);
        ASSERT_TRUE(result) << c.text << ": " << result.error().message();
        EXPECT_EQ(*result, c.matches) << c.text;
    }
}

TEST(Filter, ReportsSyntaxErrors) {
    for (const char* text : {"Type ==", "== x", "Type == \"x", "(Type == x", "Type ? x", "Type == x Status",
                             "Type matches \"(\"", "not", "x in", "Type is full"}) {
        auto result = matches(text);
        ASSERT_FALSE(result) << text;
        EXPECT_TRUE(result.error().message().starts_with("failed to read filter expression: "))
            << result.error().message();
    }
    EXPECT_FALSE(matches(std::string(10'000, '(')));
}

// Unknown fields are detected from the message type, so the filter fails even if there are no items.
TEST(Filter, AFieldThatDoesNotExistIsAnError) {
    for (const auto& [text, part] : {std::pair{"Type == service or Nonsense == 1", "no field \"Nonsense\""},
                                     {"Staus == running", "did you mean \"Status\"?"},
                                     {"TaskGroups.Tasks.Nonsense is empty", "\"TaskGroups.Tasks.Nonsense\""},
                                     {"Type.Name == x", "\"Type\" has no fields"},
                                     {"Version == new", "\"Version\" is a number, not \"new\""},
                                     {"Stop == maybe", "\"Stop\" is true or false, not \"maybe\""},
                                     {"TaskGroups == x", "\"TaskGroups\" is an object"}}) {
        auto result = matches(text);
        ASSERT_FALSE(result) << text;
        EXPECT_NE(result.error().message().find(part), std::string::npos) << result.error().message();
    }
    static const Filter::View kNode[] = {{model::Node::descriptor(), ""}};
    EXPECT_FALSE(Filter::parse("SecretID matches \"^a\"", kNode));
}

std::string any_of_many(const std::string& term, int count) {
    return join(std::vector<std::string>(count, term), " or ");
}

TEST(Filter, AllPatternsShareOneBudget) {
    EXPECT_TRUE(matches(any_of_many("ID matches `^web-[0-9]{1,5}$`", 100)).value());
    EXPECT_FALSE(matches(R"(ID matches `\pL{30}`)").value());
    for (const auto& [text, limit] :
         {std::pair(any_of_many(R"(ID matches `\pL{30}`)", 30), "limit of 500000 instructions"),
          std::pair(any_of_many(R"(ID matches `\pL{300}`)", 1), "limit of 2 MiB"),
          std::pair(any_of_many("ID matches a", 101), "more than 100 regular expressions")}) {
        const auto result = matches(text);
        ASSERT_FALSE(result.has_value()) << limit;
        EXPECT_NE(result.error().message().find(limit), std::string::npos) << result.error().message();
    }
}

TEST(Filter, AllItemsShareOneBudget) {
    const Filter::View views[] = {{model::Job::descriptor(), ""}};
    auto filter = Filter::parse("not (ID == x)", views, 0).value();
    const auto item = [stored = std::make_shared<model::Job>(job())](size_t) { return stored; };
    EXPECT_TRUE(filter.matches(item));
    for (int i = 0; i < 1000; ++i) filter.matches(item);
    EXPECT_FALSE(filter.matches(item));
    ASSERT_FALSE(filter.status());
    EXPECT_TRUE(
        filter.status().error().message().starts_with("the filter exceeds the limit of 0s of CPU time"));
}

TEST(Filter, BuildsAViewOncePerItem) {
    const Filter::View views[] = {{model::Job::descriptor(), ""}};
    auto filter = Filter::parse(any_of_many("ID==x", 7000), views, INT64_MAX).value();
    int built = 0;
    for (int i = 0; i < 2; ++i)
        EXPECT_FALSE(filter.matches([&](size_t) { return ++built, std::make_shared<model::Job>(); }));
    EXPECT_EQ(built, 2);
}

}  // namespace
}  // namespace drover::model
