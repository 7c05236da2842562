// SPDX-License-Identifier: Apache-2.0
// Tests how the feature level is raised, using a simulated older peer. tests/long/upgrade_test.py does so
// with a released binary.
#include "server-lite/fsm/apply.h"
#include "server-lite/fsm/snapshot.h"
#include "server-lite/state/feature_level.h"
#include "server-lite/testing/core_fixture.h"

namespace drover::server {
namespace {

class UpgradeWatcherTest : public CoreTest {
 protected:
    static State state_at(uint32_t level) {
        cmd::FeatureLevel features;
        features.set_level(level);
        State made;
        if (level > model::kBaseFeatureLevel) made.features = std::make_shared<cmd::FeatureLevel>(features);
        return made;
    }
    static std::vector<std::string> records_of(const State& saved) {
        std::vector<std::string> records;
        EXPECT_TRUE(write_state(saved, [&](std::string_view record) -> Status {
            records.emplace_back(record);
            return {};
        }));
        return records;
    }
    void start_beside_an_old_nonvoter() {
        start();
        log_->lose();
        core_->store.restore(std::make_shared<const State>());
        log_->set_extra_peers({{"old-server", "", false}});
        log_->regain();
        testing::advance(60 * kSecond);
    }
    Status restore(const State& saved) {
        const auto records = records_of(saved);
        for (const auto step : {cmd::Restore::BEGIN, cmd::Restore::RECORDS, cmd::Restore::END}) {
            cmd::Command command;
            auto& part = *command.mutable_restore();
            part.set_step(step);
            if (step == cmd::Restore::RECORDS) part.mutable_records()->Add(records.begin(), records.end());
            if (step == cmd::Restore::END) part.set_before(records.size());
            std::promise<Result<uint64_t>> applied;
            core_->replica.propose(command,
                                   [&](Result<uint64_t> index) { applied.set_value(std::move(index)); });
            if (auto index = testing::await(applied.get_future()); !index) return std::move(index).error();
        }
        return {};
    }
    uint32_t level() const { return state::feature_level(*core_->store.snapshot()); }
};

TEST_F(UpgradeWatcherTest, WaitsForEveryServer) {
    start_beside_an_old_nonvoter();
    EXPECT_FALSE(core_->store.snapshot()->features);
    log_->set_extra_peers({});
    testing::advance(2 * kSecond);
    EXPECT_EQ(level(), model::kFeatureLevel);
}

TEST_F(UpgradeWatcherTest, ARefusalNamesTheServersToUpgrade) {
    start_beside_an_old_nonvoter();
    const auto refused = restore(state_at(2));
    ASSERT_FALSE(refused);
    EXPECT_TRUE(refused.error().message().starts_with("this snapshot needs feature level 2: upgrade"));
    EXPECT_TRUE(refused.error().message().ends_with("(ID old-server)"));
    EXPECT_TRUE(restore(state_at(model::kBaseFeatureLevel)));
}

TEST_F(UpgradeWatcherTest, RestoringAnOldSnapshotKeepsTheLevel) {
    start();
    // Add a peer with an old version, so that the leader cannot raise the feature level. Otherwise the test
    // would not notice if the restore lowered the level.
    log_->set_extra_peers({{"old-server", "", false}});
    ASSERT_TRUE(restore(state_at(model::kBaseFeatureLevel)));
    EXPECT_EQ(level(), model::kFeatureLevel);
}

TEST_F(UpgradeWatcherTest, AConcurrentChangeDoesNotUndoARemoval) {
    start();
    cmd::Command command;
    command.mutable_feature_level()->set_level(model::kFeatureLevel);
    for (const char* id : {"a", "b", "c"}) command.mutable_feature_level()->add_servers()->set_id(id);
    put(std::move(command));
    for (const char* id : {"a", "b"})
        core_->term()->upgrades.forget(id, [](const Result<uint64_t>& index) { EXPECT_TRUE(index); });
    testing::run_until_idle();
    const auto current = core_->store.snapshot();
    ASSERT_EQ(state::known_servers(*current).size(), 1);
    EXPECT_EQ(state::known_servers(*current)[0].id(), "c");
}

TEST_F(UpgradeWatcherTest, SnapshotsStoreTheLevel) {
    StateReader reader;
    ASSERT_TRUE(reader.add(ParsedRecord(records_of(state_at(model::kFeatureLevel)).front())));
    EXPECT_EQ(state::feature_level(reader.take()), model::kFeatureLevel);
}

TEST_F(UpgradeWatcherTest, AServerRefusesAHigherLevel) {
    cmd::Command command;
    command.mutable_feature_level()->set_level(99);
    State fresh;
    Changes ignored;
    for (const auto& refused : {apply_command(fresh, 1, command, ignored),
                                StateReader().add(ParsedRecord(records_of(state_at(99)).front()))}) {
        ASSERT_FALSE(refused);
        EXPECT_EQ(refused.error().code(), Code::Unimplemented);
        EXPECT_TRUE(refused.error().message().starts_with("the state uses feature level 99"));
    }
}

}  // namespace
}  // namespace drover::server
