// SPDX-License-Identifier: Apache-2.0
// Tests how the request mix is learned, and the estimates based on it. The test node has four GPUs of
// 1000 MiB, and 4000 MHz. Placements are tested in tests/golden/scheduler/gpus_*.txt.
#include "server-lite/scheduler/hardware/fragmentation.h"

#include <gtest/gtest.h>

#include "server-lite/fsm/snapshot.h"
#include "server-lite/fsm/state_writer.h"

namespace drover::server {
namespace {

class StrandedGpus : public ::testing::Test {
 protected:
    StrandedGpus() {
        auto& gpus = *node_.mutable_node_resources()->add_devices();
        gpus.set_vendor("acme");
        gpus.set_type("gpu");
        gpus.set_name("x1");
        gpus.mutable_sharing()->set_memory_mb(1000);
        for (int i = 0; i < 4; ++i) gpus.add_instances()->set_id(std::to_string(i));
    }

    struct Sample {
        uint64_t count = 1;
        std::string memory = "", device = "gpu", pool = "default", status = "running";
    };

    // Stores an allocation of 500 MHz, or replaces it with one of a new job version.
    void put(const std::string& id, const Sample& sample) {
        const auto job = std::make_shared<model::Job>();
        job->set_id(id);
        job->set_node_pool(sample.pool);
        auto& group = *job->add_task_groups();
        group.set_name("g");
        auto& device = *group.add_tasks()->mutable_resources()->add_devices();
        device.set_name(sample.device);
        device.set_count(sample.count);
        device.set_memory(sample.memory);
        model::Allocation alloc;
        alloc.set_id(id);
        alloc.set_job_id(id);
        alloc.set_node_id("other");
        alloc.set_task_group("g");
        alloc.set_client_status(sample.status);
        auto& task = (*alloc.mutable_allocated_resources()->mutable_tasks())["t"];
        task.mutable_cpu()->set_cpu_shares(500);
        task.add_devices()->add_device_ids(id);
        Changes changes;
        StateWriter writer(state_, ++state_.index, 0, changes);
        writer.put_alloc(alloc, job);
        writer.finish();
    }

    double stranded(std::vector<int64_t> free_mb, int64_t free_cpu = 4000) const {
        for (auto& free : free_mb) free *= kDeviceParts / 1000;
        return Fragmentation(state_.request_mix, "default")
            .stranded(hardware_of(node_), free_mb, {.cpu = 4000}, {.cpu = 4000 - free_cpu});
    }
    int64_t samples(std::string_view pool) const { return Fragmentation(state_.request_mix, pool).samples(); }

    static constexpr double kError = 1e-6;
    model::Node node_;
    State state_;
};

TEST_F(StrandedGpus, CountsWhatEachRequestCannotUse) {
    put("share", {.memory = "500 MiB"});
    EXPECT_NEAR(stranded({1000, 500, 0, 0}), 0, kError);
    EXPECT_NEAR(stranded({1000, 500, 300, 0}), 0.3 * 2 / 3, kError);
    put("pair", {.count = 2});
    EXPECT_NEAR(stranded({1000, 500, 300, 0}), (0.3 + 1.8) / 2 * 2 / 3, kError);
    put("other model", {.device = "acme/gpu/x2"});
    EXPECT_NEAR(stranded({1000, 1000, 1000, 0}), 3.0 / 3 * 2 / 3, kError);
}

TEST_F(StrandedGpus, CountsGpusWithoutEnoughCpu) {
    const std::vector<int64_t> all(4, 1000);
    EXPECT_NEAR(stranded(all, 2000), 2.0 / 3, kError) << "without samples, each GPU needs a quarter";
    put("one", {});
    EXPECT_NEAR(stranded(all, 2000), 0, kError);
    EXPECT_NEAR(stranded(all, 500), 3.0 / 3, kError);
    EXPECT_NEAR(stranded(all, 0), 4, kError);
}

TEST_F(StrandedGpus, MixFollowsTheAllocations) {
    put("not a GPU", {.device = "acme/fpga"});
    put("oversized", {.device = "acme/gpu/" + std::string(2000, 'x')});
    put("a", {});
    EXPECT_EQ(samples("default"), 1);
    put("a", {.pool = "research"});
    EXPECT_EQ(samples("default"), 0);
    EXPECT_EQ(samples("research"), 1);
    EXPECT_EQ(samples("all"), 1);
    put("a", {.status = "complete"});
    EXPECT_TRUE(state_.request_mix.empty());
}

TEST_F(StrandedGpus, UsesOnlyTheMostCommonClasses) {
    for (uint64_t count = 1; count <= 100; ++count) put(std::to_string(count), {.count = count});
    for (const char* memory : {"800 MiB", "801 MiB", "802 MiB"}) put(memory, {.memory = memory});
    EXPECT_EQ(samples("default"), 3 + 63);
}

TEST_F(StrandedGpus, IsTheSameAfterASnapshotRestore) {
    put("share", {.memory = "500 MiB"});
    put("pair", {.count = 2});
    put("ended", {.count = 4});
    put("ended", {.count = 4, .status = "complete"});
    const double before = stranded({1000, 500, 300, 0}, 600);
    StateReader reader;
    ASSERT_TRUE(
        write_state(state_, [&](std::string_view record) { return reader.add(ParsedRecord(record)); }));
    state_ = reader.take();
    EXPECT_EQ(samples("default"), 2);
    EXPECT_EQ(stranded({1000, 500, 300, 0}, 600), before);
}

}  // namespace
}  // namespace drover::server
