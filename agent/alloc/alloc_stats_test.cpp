// SPDX-License-Identifier: Apache-2.0
// The figures of an allocation whose drivers do not all have some. Method: as in alloc_registry_test.cpp.
#include <future>

#include "agent/testing/test_agent.h"

namespace drover::agent {
namespace {

// Of the task "quiet" it keeps the stream open and says nothing, as plugins without statistics do.
class QuietDriver : public FakeDriver {
 public:
    std::unique_ptr<OpenCall> stream_stats(const std::string& id, int64_t interval_ns,
                                           std::function<void(sdk::TaskStats)> sample, Done<void> done) override {
        struct Silence : OpenCall {
            void cancel() override {}
        };
        {
            std::lock_guard lock(mutex);
            if (tasks.at(id).config.name == "quiet") return std::make_unique<Silence>();
        }
        return FakeDriver::stream_stats(id, interval_ns, std::move(sample), std::move(done));
    }
};

class AllocStatsTest : public RunningAgentTest {
 protected:
    AllocStatsTest() {
        driver_ = std::make_shared<QuietDriver>();
        add_task(alloc_, "quiet");
    }
};

TEST_F(AllocStatsTest, ATaskWithoutStatisticsWithholdsNoOthers) {
    ASSERT_TRUE(agent_->wait(alloc_.id(), [](const model::Allocation& update) {
        return update.task_states_size() == 2 && std::ranges::all_of(update.task_states(), [](const auto& task) {
            return task.second.state() == "running";
        });
    }));
    const auto runner = agent_->registry->find(alloc_.id());
    struct Answer {
        std::promise<Result<AllocRunner::Samples>> samples;
        std::promise<bool> at_once;
    };
    for (const bool known : {false, true}) {
        const auto answer = std::make_shared<Answer>();
        run_on(runner->strand(), [runner, answer] {
            const auto came = std::make_shared<bool>(false);
            runner->stats("", [answer, came](auto samples) {
                *came = true;
                answer->samples.set_value(std::move(samples));
            });
            answer->at_once.set_value(*came);
        });
        auto samples = answer->samples.get_future();
        ASSERT_EQ(samples.wait_for(std::chrono::seconds(60)), std::future_status::ready);
        const auto got = samples.get();
        ASSERT_TRUE(got);
        EXPECT_TRUE(got->contains("server"));
        EXPECT_FALSE(got->contains("quiet"));
        EXPECT_EQ(answer->at_once.get_future().get(), known);  // nobody waits for it a second time
    }
}

}  // namespace
}  // namespace drover::agent
