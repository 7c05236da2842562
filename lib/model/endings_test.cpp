// SPDX-License-Identifier: Apache-2.0
#include "model/endings.h"

#include <gtest/gtest.h>

namespace drover::model {
namespace {

// Returns the final report of a client that sends no causes. Each exit has the code 0.
Allocation older_report(std::initializer_list<const char*> events) {
    Allocation report;
    report.set_client_status("complete");
    for (const char* type : events) (*report.mutable_task_states())["t"].add_events()->set_type(type);
    return report;
}

TEST(Endings, EveryDescriptionTranslatesBackToItsReason) {
    for (int number = STOP_NONE + 1; number <= StopReason_MAX; ++number) {
        const auto reason = static_cast<StopReason>(number);
        const bool evicts = reason == STOP_PREEMPTED || reason == STOP_QUOTA_RECLAIMED;
        EXPECT_EQ(translate_stop_reason(evicts ? "evict" : "stop", stop_description(reason, "id")), reason);
    }
}

TEST(Endings, AnOlderClientsExitSucceedsOnlyIfNobodyAskedForIt) {
    const auto finished = older_report({"Started", "Terminated"});
    EXPECT_EQ(reported_end_cause(finished, STOP_NONE), END_SUCCEEDED);
    EXPECT_EQ(reported_end_cause(finished, STOP_MIGRATING), END_SUCCEEDED);
    EXPECT_EQ(reported_end_cause(finished, STOP_PREEMPTED), END_STOPPED);
    for (const char* request : {"Killing", "Pausing", "Interrupted"})
        EXPECT_EQ(reported_end_cause(older_report({request, "Terminated", "Killed"}), STOP_NOT_NEEDED),
                  END_STOPPED)
            << request;
}

TEST(Endings, ContinuesTheRequeueCountOfAnOlderRecord) {
    RescheduleTracker tracker;
    tracker.set_last_reschedule("requeued after device failure 3");
    count_requeue_after_fault(tracker);
    EXPECT_EQ(fault_requeues(tracker), 4);
}

}  // namespace
}  // namespace drover::model
