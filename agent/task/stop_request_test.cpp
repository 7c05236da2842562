// SPDX-License-Identifier: Apache-2.0
// Pins the stored form of a stop request, which older and newer agents must read alike.
#include "agent/task/stop_request.h"

#include <gtest/gtest.h>

#include "agent/task/task_machine_life.h"

namespace drover::agent {
namespace {

std::string stored_flags(const client::TaskRecord& record) {
    return fmt::format("{}{}{}{}{}", record.kill() ? "kill " : "", record.interrupted() ? "interrupted " : "",
                       record.restart_requested() ? "restart " : "", record.restart_counts() ? "counts " : "",
                       record.await_turn() ? "turn " : "");
}

TEST(StopRequest, EachKindHasItsStoredFlags) {
    const std::vector<std::pair<StopRequest::Kind, std::string>> kinds = {
        {StopRequest::RestartAllAsFailure, "restart counts turn "},
        {StopRequest::Kill, "kill "},
        {StopRequest::Restart, "restart "},
        {StopRequest::RestartAll, "restart turn "},
        {StopRequest::RestartAsFailure, "restart counts "},
        {StopRequest::Shutdown, "interrupted restart "},
        {StopRequest::RunForShutdown, "interrupted "},
        {StopRequest::None, ""}};
    client::TaskRecord record;  // reused, since a request must replace the previous one
    for (const auto& [kind, flags] : kinds) {
        StopRequest(kind).store(record);
        EXPECT_EQ(stored_flags(record), flags);
        EXPECT_EQ(StopRequest::load(record).kind(), kind) << flags;
    }
}

TEST(StopRequest, AnOlderAgentsCombinationIsKeptUntilItIsReplaced) {
    Life life;
    life.run();
    life.stored.set_interrupted(true);  // a shutdown during a restart of all tasks
    life.stored.set_restart_requested(true);
    life.stored.set_await_turn(true);
    life.restart();
    EXPECT_EQ(life.machine->stop_request().kind(), StopRequest::Shutdown);
    EXPECT_TRUE(life.machine->stop_request().in_lifecycle_order());

    life.step(task_event::Recovered{});
    EXPECT_EQ(life.stored.phase(), client::STOPPING);
    EXPECT_EQ(stored_flags(life.stored), "interrupted restart turn ");
    life.step(task_event::Kill{});
    EXPECT_EQ(stored_flags(life.stored), "kill ");
}

}  // namespace
}  // namespace drover::agent
