// SPDX-License-Identifier: Apache-2.0
// The registry against a table in memory that does what Node.UpdateServices says.
#include "agent/services/registry.h"

#include <gtest/gtest.h>

#include <condition_variable>
#include <mutex>
#include <thread>

#include "agent/services/resolved_service.h"
#include "proto/cluster/cluster.pb.h"

namespace drover::agent {
namespace {

class RegistryTest : public ::testing::Test {
 protected:
    RegistryTest() {
        registry = make();
        thread = std::thread([this] { io.run(); });
    }
    ~RegistryTest() override {
        work.reset();
        io.stop();
        thread.join();
    }

    std::shared_ptr<Registry> make() {
        return std::make_shared<Registry>(
            io, [this](const cluster::NodeUpdateServicesRequest& request, const Registry::Answer& answer) {
                cluster::NodeUpdateServicesResponse response;
                std::lock_guard lock(mutex);
                ++requests;
                const bool lost = !up;
                if (!lost || forgets_answers) {
                    if (request.all()) table.clear();
                    for (const auto& id : request.removed()) table.erase(id);
                    for (const auto& service : request.services()) table[service.id()] = service.address();
                }
                changed.notify_all();
                if (lost) return answer(make_error(Code::Unavailable, "no server reachable"));
                answer(response);
            });
    }
    void put(const std::string& id, const std::string& address) const {
        auto service = std::make_shared<ResolvedService>();
        service->row.set_id(id);
        service->row.set_address(address);
        registry->put(std::move(service), nullptr);
    }
    using Table = std::map<std::string, std::string>;
    bool becomes(const Table& wanted) {
        std::unique_lock lock(mutex);
        return changed.wait_for(lock, std::chrono::seconds(30), [&] { return table == wanted; });
    }
    // Whatever was on its way has arrived: the registry tells one thing after the other.
    void settle() {
        put("last", "");
        std::unique_lock lock(mutex);
        ASSERT_TRUE(
            changed.wait_for(lock, std::chrono::seconds(30), [&] { return table.erase("last") == 1; }));
    }

    std::mutex mutex;
    std::condition_variable changed;
    Table table;
    bool up = true, forgets_answers = false;
    int requests = 0;
    boost::asio::io_context io;
    boost::asio::executor_work_guard<boost::asio::io_context::executor_type> work = make_work_guard(io);
    std::shared_ptr<Registry> registry;
    std::thread thread;
};

TEST_F(RegistryTest, WhatIsOfferedStandsInTheTable) {
    put("a", "1");
    put("b", "1");
    registry->renew();
    EXPECT_TRUE(becomes({{"a", "1"}, {"b", "1"}}));
    put("a", "2");
    registry->remove("b");
    EXPECT_TRUE(becomes({{"a", "2"}}));
}

TEST_F(RegistryTest, AServerThatWasAwayHearsAllThatChangedMeanwhile) {
    registry->renew();
    put("a", "1");
    EXPECT_TRUE(becomes({{"a", "1"}}));
    {
        std::lock_guard lock(mutex);
        up = false;
        forgets_answers = true;  // the worst case: done, but nobody was told
    }
    put("b", "1");
    EXPECT_TRUE(becomes({{"a", "1"}, {"b", "1"}}));
    registry->remove("a");
    put("b", "2");
    {
        std::lock_guard lock(mutex);
        up = true;
    }
    EXPECT_TRUE(becomes({{"b", "2"}}));
}

TEST_F(RegistryTest, AServerThatHasLostTheNodeGetsTheWholeSet) {
    registry->renew();
    put("a", "1");
    put("b", "1");
    EXPECT_TRUE(becomes({{"a", "1"}, {"b", "1"}}));
    {
        std::lock_guard lock(mutex);
        table = {{"stale", "0"}};
    }
    registry->renew();
    EXPECT_TRUE(becomes({{"a", "1"}, {"b", "1"}}));
}

TEST_F(RegistryTest, ANewAgentRemovesWhatItDoesNotOfferOnceItKnowsWhatRuns) {
    {
        std::lock_guard lock(mutex);
        table = {{"renamed", "0"}, {"found", "0"}};
    }
    auto hold = registry->hold();
    registry->renew();
    settle();
    EXPECT_TRUE(becomes({{"renamed", "0"}, {"found", "0"}}));
    put("found", "0");
    hold.reset();
    EXPECT_TRUE(becomes({{"found", "0"}, {"last", ""}}));
}

TEST_F(RegistryTest, NothingNewIsNoReasonToCall) {
    registry->renew();
    put("a", "1");
    EXPECT_TRUE(becomes({{"a", "1"}}));
    settle();
    std::lock_guard lock(mutex);
    EXPECT_LE(requests, 3);
}

}  // namespace
}  // namespace drover::agent
