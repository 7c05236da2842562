// SPDX-License-Identifier: Apache-2.0
// Tests that a record's scanned fields agree with protobuf's parser, and that no field is lost.
#include "server-lite/state/alloc_record.h"

#include <google/protobuf/util/message_differencer.h>
#include <gtest/gtest.h>

#include <random>
#include <thread>

#include "model/status.h"

namespace drover::server {
namespace {

model::Allocation with_every_part() {
    model::Allocation alloc;
    alloc.set_id("a");
    alloc.set_name("web.g[0]");
    alloc.set_namespace_("shop");
    alloc.set_job_id("web");
    alloc.set_node_id("n");
    alloc.set_eval_id("e");
    alloc.set_deployment_id("d");
    alloc.set_desired_status("stop");
    alloc.set_client_status("failed");
    alloc.set_create_index(1);
    alloc.set_modify_index(300);
    alloc.set_alloc_modify_index(uint64_t{1} << 40);
    alloc.set_create_time(-5);
    alloc.set_modify_time(1'800'000'000'000'000'000);
    alloc.mutable_deployment_status()->set_healthy(false);
    alloc.mutable_metrics()->set_nodes_evaluated(7);
    alloc.mutable_allocated_resources()->mutable_shared()->set_disk_mb(300);
    (*alloc.mutable_task_states())["t"].add_events()->set_type("Terminated");
    return alloc;
}

void expect_brief_of(const model::Allocation& a, const AllocBrief& b) {
    using Texts = std::vector<std::string_view>;
    EXPECT_TRUE(b.readable);
    EXPECT_EQ((Texts{b.id, b.name, b.ns, b.job_id, b.node_id, b.eval_id, b.deployment_id, b.client_status}),
              (Texts{a.id(), a.name(), a.namespace_(), a.job_id(), a.node_id(), a.eval_id(),
                     a.deployment_id(), a.client_status()}));
    EXPECT_EQ(std::tuple(b.create_index, b.modify_index, b.alloc_modify_index, b.create_time, b.modify_time),
              std::tuple(a.create_index(), a.modify_index(), a.alloc_modify_index(), a.create_time(),
                         a.modify_time()));
    EXPECT_EQ(b.client_terminal, model::client_terminal(a));
    EXPECT_EQ(b.server_terminal, model::server_terminal(a));
    EXPECT_EQ(b.has_task_states, !a.task_states().empty());
    EXPECT_EQ(b.healthy.has_value(), a.deployment_status().has_healthy());
    EXPECT_EQ(b.healthy.value_or(false), a.deployment_status().healthy());
}

TEST(AllocRecord, BriefMatchesTheParsedAllocation) {
    for (const auto& alloc : {with_every_part(), model::Allocation()})
        expect_brief_of(alloc, AllocRecord(packed_alloc(alloc), nullptr, false).brief);
}

TEST(AllocRecord, OmittedFieldsRoundTrip) {
    const auto alloc = with_every_part();
    const PackedAlloc packed(packed_alloc(alloc));
    for (const AllocFields parts : {AllocFields{0}, kAllocMetrics, kAllocResources, kAllocTasks,
                                    kAllocMetrics | kAllocTasks, ~AllocFields{0}}) {
        std::string rest;
        const auto some = packed.without(parts, &rest);
        EXPECT_EQ(some.has_metrics(), (parts & kAllocMetrics) == 0);
        EXPECT_EQ(some.has_allocated_resources(), (parts & kAllocResources) == 0);
        EXPECT_EQ(some.task_states().empty(), (parts & kAllocTasks) != 0);
        EXPECT_TRUE(google::protobuf::util::MessageDifferencer::Equals(
            PackedAlloc(packed_alloc(some, rest)).whole(), alloc));
    }
}

TEST(AllocRecord, ConcurrentReadersShareOneParsedObject) {
    for (int round = 0; round < 100; ++round) {
        const PackedAlloc packed(packed_alloc(with_every_part()));
        const model::Allocation* theirs = nullptr;
        std::thread other([&] { theirs = &*packed; });
        const auto* mine = &*packed;
        other.join();
        ASSERT_EQ(mine, theirs);
    }
}

TEST(AllocRecord, DamagedBytesAreReadAsTheParserReadsThem) {
    const auto good = packed_alloc(with_every_part());
    EXPECT_FALSE(AllocBrief(std::string_view(good).substr(0, good.size() - 1)).readable);
    const google::protobuf::LogSilencer quiet;  // suppresses invalid UTF-8 warnings
    std::mt19937 random(5);
    for (int i = 0; i < 5000; ++i) {
        auto bytes = good;
        bytes[random() % bytes.size()] = static_cast<char>(random());
        const AllocRecord record(bytes, nullptr, false);
        if (model::Allocation parsed; parsed.ParseFromString(bytes)) expect_brief_of(parsed, record.brief);
        (void)*record.alloc;
    }
}

}  // namespace
}  // namespace drover::server
