// SPDX-License-Identifier: Apache-2.0
// The probe is a script that prints a file, so a test can stage any result.
#include "agent/task/user_lookup_monitor.h"

#include <gtest/gtest.h>

#include <boost/asio/executor_work_guard.hpp>

#include "agent/common/reported_conditions.h"
#include "agent/probe/testing/scripted_probe.h"
#include "base/files.h"
#include "base/uuid.h"

namespace drover::agent {
namespace {

class FailingUserLookups : public testing::Test {
 protected:
    void SetUp() override {
        ASSERT_TRUE(make_dirs(dir_));
        ASSERT_TRUE(write_file(dir_ + "/probe", scripted_probe(fmt::format("cat {}/output", dir_)), 0700));
    }
    void TearDown() override {
        prober_.stop();
        EXPECT_TRUE(remove_tree(dir_));
    }

    void stage(const std::string& output) const { ASSERT_TRUE(write_file_durable(dir_ + "/output", output)); }
    void await_changes(int count) {
        const auto work = boost::asio::make_work_guard(io_);
        io_.restart();
        while (changes_ < count) io_.run_one();
    }
    std::set<std::string> subjects() const {
        return conditions_.subjects(model::ConditionKind::UserLookupFailing);
    }

    const std::string dir_ = "/tmp/drover-lookups-" + new_uuid();
    boost::asio::io_context io_;
    int changes_ = 0;
    ReportedConditions conditions_{[this] { ++changes_; }};
    Prober prober_{kMinute, dir_ + "/probe"};
    const std::shared_ptr<UserLookupMonitor> monitor_ =
        std::make_shared<UserLookupMonitor>(io_, prober_, conditions_, kMillisecond);
    const UserProbe carol_{{"users", "carol", "root"}, "carol"};
};

TEST_F(FailingUserLookups, AreRepeatedUntilTheUserIsFoundOrAbsent) {
    for (const char* answer :
         {R"({"carol": {"uid": 2001, "gid": 2001}})", R"({"root": {"error": "busy"}})"}) {
        changes_ = 0;
        stage(R"({"carol": {"error": "refused"}})");
        monitor_->record("${meta.user}", carol_, "no response");
        await_changes(2);  // the second is the repeated lookup's reason
        EXPECT_EQ(subjects(), std::set<std::string>{"${meta.user}"});
        stage(answer);
        await_changes(3);
        EXPECT_TRUE(subjects().empty());
    }
}

TEST_F(FailingUserLookups, OutlastTheSuccessOfAnotherUserWithTheSameSubject) {
    stage(R"({"carol": {"error": "refused"}})");
    monitor_->record("${meta.user}", carol_, "refused");
    monitor_->record("${meta.user}", {{"users", "nobody"}, "nobody"}, "");
    io_.poll();
    EXPECT_EQ(changes_, 1);
    EXPECT_EQ(subjects().size(), 1U);
}

}  // namespace
}  // namespace drover::agent
