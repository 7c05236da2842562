// SPDX-License-Identifier: Apache-2.0
// Placement on a node with eight chips in a ring, each with two cores.
#include <gtest/gtest.h>

#include <random>

#include "base/strings.h"
#include "server-lite/scheduler/hardware/fit.h"
#include "server-lite/scheduler/hardware/hardware_offer.h"

namespace drover::server {
namespace {

constexpr int kRingChips = 8;

class ChipRing : public ::testing::Test {
 protected:
    ChipRing() {
        for (const char* name : {"chip", "core"}) {
            auto& group = *node_.mutable_node_resources()->add_devices();
            group.set_vendor("acme");
            group.set_type("npu");
            group.set_name(name);
            group.set_plugin("ring");
            group.set_device_class("accelerator");
        }
        for (int i = 0; i < kRingChips; ++i) {
            auto& chip = *chips().add_instances();
            chip.set_id(std::to_string(i));
            chip.set_healthy(true);
            (*chip.mutable_locality()->mutable_links())[std::to_string((i + 1) % kRingChips)] = 1;
            for (const char* suffix : {"a", "b"}) {
                auto& core = *cores().add_instances();
                core.set_id(chip.id() + suffix);
                core.set_healthy(true);
                core.set_parent(chip.id());
            }
        }
    }

    model::NodeDeviceResource& chips() { return *node_.mutable_node_resources()->mutable_devices(0); }
    model::NodeDeviceResource& cores() { return *node_.mutable_node_resources()->mutable_devices(1); }
    void list_sets(const std::string& sets) {
        chips().clear_valid_sets();
        for (const auto& set : split(sets, ' ')) {
            auto& listed = *chips().mutable_valid_sets()->add_listed();
            for (const char id : set) listed.add_values(std::string(1, id));
        }
    }

    // Allocates devices of the model, and returns their IDs, or "" if they do not fit.
    std::string take(const std::string& name, uint64_t count, const std::string& ns = "team") {
        model::TaskGroup group;
        auto& wanted = *group.add_tasks()->mutable_resources()->add_devices();
        wanted.set_name(name == "npu" ? name : "acme/npu/" + name);
        wanted.set_count(count);
        auto request = HardwareRequest::of(group);
        request.tenant = {ns, true};
        const auto hardware = hardware_of(node_);
        const auto offer = offer_hardware(request, hardware, usage_);
        if (!offer) return "";
        auto& alloc = held_.emplace_back();
        alloc.set_namespace_(ns);
        alloc.set_isolation("baseline");
        offer->put(request, hardware, usage_, *alloc.mutable_allocated_resources());
        EXPECT_EQ(refusal(alloc), "");
        add_usage(usage_, alloc);
        return fmt::to_string(fmt::join(ids_of(alloc), ","));
    }
    void give_back(size_t index) {
        subtract_usage(usage_, held_.at(index));
        held_.erase(held_.begin() + static_cast<ptrdiff_t>(index));
    }
    // Returns the plan applier's verdict on one more allocation.
    std::string refusal(const model::Allocation& alloc) const {
        NodeUsage placed;
        add_usage(placed, alloc);
        return exhausted(node_, usage_, placed);
    }
    static std::vector<std::string> ids_of(const model::Allocation& alloc) {
        const auto& ids = alloc.allocated_resources().tasks().at("").devices(0).device_ids();
        return {ids.begin(), ids.end()};
    }

    // Returns the bits of the cores that a chip or core stands for.
    static unsigned core_bits(const std::string& id) {
        return (id.size() == 1 ? 3U : id[1] == 'a' ? 1U : 2U) << (2U * static_cast<unsigned>(id[0] - '0'));
    }
    // Lists the valid sets of chips as bits of cores, by trying every arc of the ring, or from `listed`.
    static std::vector<unsigned> valid_chip_sets(const std::string& listed, size_t count) {
        std::vector<unsigned> sets;
        auto texts = listed.empty() ? std::vector<std::string>() : split(listed, ' ');
        for (size_t start = 0; listed.empty() && start < kRingChips; ++start)
            texts.push_back(std::string("0123456701234567").substr(start, count));
        for (const auto& text : texts) {
            if (text.size() != count) continue;
            unsigned& bits = sets.emplace_back();
            for (const char chip : text) bits |= core_bits(std::string(1, chip));
        }
        return sets;
    }
    void run_random_requests(unsigned seed, const std::string& listed);

    model::Node node_;
    NodeUsage usage_;
    std::vector<model::Allocation> held_;
};

TEST_F(ChipRing, AChipAndItsCoresExcludeEachOther) {
    EXPECT_EQ(take("core", 1), "0a");
    const auto core = held_[0];
    EXPECT_EQ(take("chip", 8), "");
    EXPECT_EQ(take("chip", 7), "1,2,3,4,5,6,7");
    EXPECT_EQ(take("core", 2), "");
    give_back(0);
    EXPECT_EQ(take("chip", 1), "0");
    EXPECT_EQ(refusal(core), "device oversubscribed");
}

TEST_F(ChipRing, ARequestForTheTypeMeansWholeChips) {
    EXPECT_EQ(take("npu", 9), "");
    EXPECT_EQ(take("core", 1), "0a");
    EXPECT_EQ(take("npu", 7), "1,2,3,4,5,6,7");
    EXPECT_EQ(take("npu", 1), "");
}

TEST_F(ChipRing, CoresFillAChipBeforeTheyTakeAnother) {
    EXPECT_EQ(take("core", 1), "0a");
    EXPECT_EQ(take("core", 2), "1a,1b");
    EXPECT_EQ(take("core", 3), "0b,2a,2b");
}

TEST_F(ChipRing, ABrokenCoreTakesItsChipOutButNotItsSibling) {
    cores().mutable_instances(0)->set_healthy(false);
    chips().mutable_instances(1)->set_healthy(false);
    EXPECT_EQ(take("chip", 6), "2,3,4,5,6,7");
    EXPECT_EQ(take("core", 1), "0b");
    EXPECT_EQ(take("core", 1), "");
}

TEST_F(ChipRing, ARequestWaitsForConnectedChips) {
    chips().mutable_valid_sets()->set_connected(true);
    for (int i = 0; i < kRingChips; ++i) EXPECT_EQ(take("chip", 1), std::to_string(i));
    give_back(3);
    give_back(1);
    EXPECT_EQ(take("chip", 2), "");
    give_back(1);
    EXPECT_EQ(take("chip", 3), "1,2,3");
}

TEST_F(ChipRing, ListedSetsAreKeptWhole) {
    list_sets("0 1 2 3 4 5 6 7 0123 4567 01234567 089");
    EXPECT_EQ(take("chip", 3), "");
    EXPECT_EQ(take("chip", 4), "0,1,2,3");
    EXPECT_EQ(take("chip", 1), "4");
    give_back(0);
    EXPECT_EQ(take("chip", 1), "5");
    EXPECT_EQ(ValidSets(chips(), 0).describe(), "sets of 1, 4 or 8");
}

TEST_F(ChipRing, AResettingDeviceIsTakenLast) {
    chips().mutable_instances(0)->set_state("resetting");
    cores().mutable_instances(2)->set_state("resetting");
    EXPECT_EQ(take("chip", 6), "2,3,4,5,6,7");
    EXPECT_EQ(take("chip", 2), "0,1");
}

TEST_F(ChipRing, ADeviceStaysTakenUnderANewName) {
    EXPECT_EQ(take("chip", 1), "0");
    chips().set_name("chip2");
    EXPECT_EQ(take("chip2", 8), "");
    EXPECT_EQ(take("core", 15), "");
    EXPECT_EQ(take("chip2", 7), "1,2,3,4,5,6,7");
}

TEST_F(ChipRing, ADeviceThatAReleasedServerAllocatedStaysTakenUnderANewName) {
    node_.mutable_node_resources()->mutable_devices()->RemoveLast();
    chips().clear_plugin();
    chips().clear_device_class();
    EXPECT_EQ(take("chip", 1), "0");
    chips().set_plugin("ring");
    chips().set_name("chip2");
    EXPECT_EQ(take("chip2", 8), "");
    EXPECT_EQ(take("chip2", 7), "1,2,3,4,5,6,7");
}

TEST_F(ChipRing, TwoBlocksGetSetsThatFitTogether) {
    list_sets("01 12 34 45 03 14 25 012 345");
    model::TaskGroup group;
    for (const uint64_t count : {2, 3}) {
        auto& wanted = *group.add_tasks()->mutable_resources()->add_devices();
        wanted.set_name("acme/npu/chip");
        wanted.set_count(count);
    }
    EXPECT_TRUE(offer_hardware(HardwareRequest::of(group), hardware_of(node_), usage_));
}

TEST_F(ChipRing, AChipStaysTakenWhileATaskHoldsAPartThatItNoLongerHas) {
    EXPECT_EQ(take("core", 1), "0a");
    cores().mutable_instances(0)->set_id("0c");
    EXPECT_EQ(take("chip", 7), "1,2,3,4,5,6,7");
    EXPECT_EQ(take("chip", 1) + take("core", 1), "");
}

TEST_F(ChipRing, TeamsShareADeviceOnlyIfItsPluginAllowsIt) {
    chips().mutable_sharing()->set_replicas(4);
    EXPECT_EQ(take("chip", 8, "red"), "0,1,2,3,4,5,6,7");
    EXPECT_EQ(take("chip", 1, "blue"), "");
    chips().set_device_class("other");
    EXPECT_EQ(take("chip", 1, "blue"), "");
    chips().mutable_sharing()->set_between_namespaces(true);
    EXPECT_EQ(take("chip", 1, "blue"), "0");
    chips().mutable_sharing()->set_between_namespaces(false);
    chips().clear_device_class();  // as from a released plugin
    EXPECT_EQ(take("chip", 1, "blue"), "0");
}

void ChipRing::run_random_requests(unsigned seed, const std::string& listed) {
    std::minstd_rand random(seed);
    for (int step = 0; step < 40; ++step) {
        SCOPED_TRACE(fmt::format("seed {}, step {}", seed, step));
        if (!held_.empty() && random() % 3 == 0) give_back(random() % held_.size());
        unsigned used = 0;
        for (const auto& alloc : held_)
            for (const auto& id : ids_of(alloc)) used |= core_bits(id);
        const bool wants_cores = random() % 3 == 0;
        const size_t count = 1 + random() % 4;
        auto free_sets = valid_chip_sets(listed, count);
        std::erase_if(free_sets, [&](unsigned bits) { return (bits & used) != 0; });
        const bool fits = wants_cores ? 2 * kRingChips - std::popcount(used) >= static_cast<int>(count)
                                      : !free_sets.empty();
        ASSERT_EQ(!take(wants_cores ? "core" : "chip", count).empty(), fits);
        if (!fits) continue;
        unsigned taken = 0;
        for (const auto& id : ids_of(held_.back())) taken |= core_bits(id);
        ASSERT_EQ(taken & used, 0U);
        ASSERT_TRUE(wants_cores || std::ranges::count(free_sets, taken) > 0);
    }
}

TEST_F(ChipRing, RandomRequestsGetAValidFreeSetWheneverThereIsOne) {
    for (unsigned seed = 1; seed <= 60 && !HasFailure(); ++seed) {
        const std::string listed = seed % 2 == 0 ? "" : "0 1 2 3 4 5 6 7 01 23 45 67 0123 2345 4567 135";
        list_sets(listed);
        if (listed.empty()) {
            chips().clear_valid_sets();
            chips().mutable_valid_sets()->set_connected(true);
        }
        run_random_requests(seed, listed);
        while (!held_.empty()) give_back(0);
    }
}

}  // namespace
}  // namespace drover::server
