// SPDX-License-Identifier: Apache-2.0
// What the API is told of allocations, by the runners of a played agent.
#include "agent/node_service.h"

#include <future>

#include "agent/testing/test_agent.h"

namespace drover::agent {
namespace {

class NodeServiceTest : public AgentTest {
 protected:
    void run() {
        boot();
        give();
        ASSERT_TRUE(agent_->wait_status(alloc_.id(), "running"));
    }
    NodeService::Sources sources() const {
        NodeService::Sources out;
        out.registry = agent_->registry.get();
        out.alloc_root = dir_ + "/alloc";
        return out;
    }
    // All of the task's stdout, or why there is none.
    std::string logs() {
        NodeService service(sources());
        ports::LogRequest request;
        request.alloc_id = alloc_.id();
        request.task = "server";
        request.type = "stdout";
        request.origin = "start";
        auto stream = service.stream_logs(request);
        if (!stream) return fmt::format("{}: {}", stream.error().code() == Code::NotFound, stream.error().message());
        std::string text;
        while (auto frame = (*stream)->next({})) text += (*frame)->data();
        return text;
    }
    static constexpr const char* kNone = "true: log entry for task \"server\" and log type \"stdout\" not found";
};

TEST_F(NodeServiceTest, ATaskThatHasWrittenNothingHasAnEmptyLog) {
    run();
    EXPECT_EQ(logs(), "");
}

TEST_F(NodeServiceTest, NoLogWhereTheJobWantsNone) {
    alloc_.mutable_job()->mutable_task_groups(0)->mutable_tasks(0)->mutable_log_config()->set_disabled(true);
    run();
    EXPECT_EQ(logs(), kNone);
}

TEST_F(NodeServiceTest, NoLogWhereTheDriverKeepsTheOutputButWhatIsThereIsShown) {
    driver_->abilities.disable_log_collection = true;
    run();
    EXPECT_EQ(logs(), kNone);
    const auto path = AllocDir(dir_ + "/alloc", alloc_.id()).logs() + "/server.stdout";
    ASSERT_TRUE(write_file(path + ".0", "of before\n"));
    ASSERT_EQ(::symlink("server.stdout.0", path.c_str()), 0);
    EXPECT_EQ(logs(), "of before\n");
}

TEST_F(NodeServiceTest, ARestartWaitsWhileANewAgentTakesTheAllocationOver) {
    // Because one task is still to start, a new agent first builds the directories again, on its pool.
    add_task(alloc_, "last").mutable_lifecycle()->set_hook("poststop");
    run();
    std::promise<void> go;
    before_load_ = [this, held = go.get_future().share()] {
        for (int thread = 0; thread < 2; ++thread)
            boost::asio::post(agent_->deps().pool, [held] { held.wait(); });
    };
    boot();
    NodeService service(sources());
    auto answer = std::async(std::launch::async,
                             [&] { return service.restart_alloc(alloc_.id(), "server", false, "User"); });
    EXPECT_EQ(answer.wait_for(std::chrono::milliseconds(100)), std::future_status::timeout);
    go.set_value();
    const Status status = answer.get();
    ASSERT_TRUE(status) << status.error().message();
    EXPECT_TRUE(driver_->wait_until([&] { return driver_->started.size() == 2; }));
}

}  // namespace
}  // namespace drover::agent
