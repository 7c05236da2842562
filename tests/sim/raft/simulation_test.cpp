// SPDX-License-Identifier: Apache-2.0
// Runs thousands of seeded fault simulations. A failure prints its seed.
//
//   RAFT_SEED=17 build/release/tests/sim/raft/raft_sim_test                    traces one seed
//   RAFT_SEED=1 RAFT_SEEDS=1000000 build/release/tests/sim/raft/raft_sim_test  runs many
#include <unistd.h>

#include <csignal>

#include <gtest/gtest.h>

#include "tests/sim/raft/cluster.h"
#include "tests/sim/raft/simulation.h"

namespace drover::sim {
namespace {

uint64_t number(const char* name, uint64_t otherwise) {
    const char* text = std::getenv(name);
    return text ? std::strtoull(text, nullptr, 10) : otherwise;
}

// Prints the current seed if an assertion, a segfault or the CPU limit ends the process.
uint64_t running = 0;
void print_seed(int signal) {
    std::signal(signal, SIG_DFL);
    char text[64];
    const int size =
        std::snprintf(text, sizeof text, "seed %llu\n", static_cast<unsigned long long>(running));
    (void)!::write(2, text, static_cast<size_t>(size));
    (void)std::raise(signal);
}

// Three servers on a network without delays.
class Trio : public ::testing::Test {
 protected:
    void SetUp() override {
        for (const char* id : {"a", "b", "c"}) {
            auto& server = cluster_.add({.id = id, .random = [](uint32_t) { return 0U; }});
            server.disk.entries = {
                server::raft::RaftCore::first_entry({{"a", "", true}, {"b", "", true}, {"c", "", true}})};
            server.disk.state.term = 1;
            server.start();
        }
        for (int i = 0; i < 10; ++i) of("a").core().tick();
        settle();
        of("a").flush = false;
    }
    Server& of(const char* id) { return *cluster_.servers().at(id); }
    void settle() {
        do {
            for (auto& message : std::exchange(wire_, {})) cluster_.receive(std::move(message));
            for (const auto& [id, server] : cluster_.servers())
                while (server->up() && server->work()) cluster_.check(*server);
        } while (!wire_.empty());
    }
    void run(int ticks) {  // advances the clock of server "a" only
        for (; ticks > 0; --ticks) {
            of("a").core().tick();
            settle();
        }
    }
    uint64_t write() {
        const uint64_t index = of("a").core().propose("x").value();
        settle();
        return index;
    }

    std::vector<server::raft::Message> wire_;
    Cluster cluster_{[this](server::raft::Message message) { wire_.push_back(std::move(message)); }};
};

TEST_F(Trio, BatchesEntriesForAFollowerOutsideTheMajority) {
    const uint64_t before = of("c").core().log().last_index();
    for (uint64_t i = 1; i < 8; ++i) EXPECT_EQ(write(), before + i);
    EXPECT_EQ(of("a").core().commit(), before + 7);
    EXPECT_EQ(of("c").core().log().last_index(), before);
    write();
    EXPECT_EQ(of("c").core().log().last_index(), before + 8);
}

TEST_F(Trio, OneWriteWaitsForAFlushWhenTheFastestFollowerFails) {
    of("b").crash();
    const uint64_t waits = write();
    EXPECT_LT(of("a").core().commit(), waits);
    ASSERT_TRUE(of("a").core().needs_flush());
    of("a").flush = true;
    settle();
    EXPECT_EQ(of("a").core().commit(), waits);
    of("a").flush = false;
    const uint64_t next = write();
    EXPECT_EQ(of("a").core().commit(), next);
}

TEST_F(Trio, ARecoveringServerDoesNotCompleteAMajority) {
    Disk copy = of("b").disk;
    copy.state.recovering = true;
    of("a").flush = true;
    of("c").crash();
    const uint64_t acknowledged = write();
    cluster_.roll_back(of("b"), copy);
    of("b").start();
    write();
    run(30);
    EXPECT_EQ(of("a").core().commit(), acknowledged);
    EXPECT_NE(of("a").core().role(), server::raft::Role::Leader);
    EXPECT_TRUE(of("b").core().recovering());
    of("c").start();
    run(30);
    EXPECT_FALSE(of("b").disk.state.recovering);
    EXPECT_GT(of("b").machine().index, acknowledged);
}

TEST_F(Trio, ServersThatAreAllRecoveringElectUnanimously) {
    const uint64_t index = write();
    for (const auto& [id, server] : cluster_.servers()) {
        server->crash();
        server->disk.state.recovering = true;
        server->start();
    }
    run(30);
    for (const auto& [id, server] : cluster_.servers()) {
        EXPECT_FALSE(server->core().recovering()) << id;
        EXPECT_GT(server->machine().index, index) << id;
    }
}

TEST_F(Trio, ARecoveringServerDoesNotCommitAChangeToTwoVoters) {
    of("a").flush = true;
    of("b").crash();
    of("b").disk.state.recovering = true;
    of("b").start();
    const uint64_t index = of("a").core().change_members({{"a", "", true}, {"b", "", true}}).value();
    run(60);
    EXPECT_LT(of("a").core().commit(), index);
}

// A follower that runs an older drover and had its disk rolled back can reject entries that it acknowledged
// earlier.
TEST_F(Trio, ALeaderStepsDownIfItsMajorityRejectsAcknowledgedEntries) {
    const uint64_t index = write();
    auto& leader = of("a").core();
    for (int i = 0; i < 30; ++i) {
        leader.step({"b", "a", leader.term(), server::raft::AppendReply{false, index, 1, 1, 0}});
        leader.tick();
    }
    EXPECT_NE(leader.role(), server::raft::Role::Leader);
}

// The random simulation reaches this case in about one of 40,000 seeds.
TEST(RaftFollower, KeepsEntriesThatOvertakeTheLastSnapshotChunk) {
    using namespace server::raft;
    const Members members{{"a", "", true}, {"b", "", true}};
    RaftCore core({.id = "b", .random = [](uint32_t) { return 0U; }},
                  {{1, {}, 0}, {}, {RaftCore::first_entry(members)}});
    core.step({"a", "b", 1, InstallSnapshot{{2, 1, members}, 0, "state", true}});
    ASSERT_TRUE(core.ready().chunk);
    AppendEntries late;
    late.prev_index = late.prev_term = 1;
    for (const uint64_t index : {2U, 3U})
        late.entries.push_back({index, 1, LogEntry::Kind::Noop, nullptr, {}});
    core.step({"a", "b", 1, std::move(late)});
    core.advance();
    const Ready todo = core.ready();
    EXPECT_EQ(std::get<AppendReply>(todo.messages.at(0).body).index, 3U);
    EXPECT_FALSE(todo.install);
    EXPECT_EQ(todo.entries.size(), 2U);
}

TEST(RaftSimulation, InvariantsHoldUnderRandomFaults) {
    const uint64_t first = number("RAFT_SEED", 1);
    const uint64_t count = number("RAFT_SEEDS", std::getenv("RAFT_SEED") ? 1 : 2000);
    for (const int signal : {SIGABRT, SIGSEGV, SIGXCPU}) std::signal(signal, print_seed);
    Outcome all;
    for (uint64_t seed = first; seed < first + count; ++seed) {
        running = seed;
        try {
            const Outcome one = simulate(seed, count == 1);
            all.committed += one.committed;
            all.reads += one.reads;
            all.crashes += one.crashes;
            all.snapshots += one.snapshots;
            all.changes += one.changes;
            all.transfers += one.transfers;
            all.losses += one.losses;
            all.rollbacks += one.rollbacks;
        } catch (const std::exception& violation) {
            ADD_FAILURE() << "seed " << seed << ": " << violation.what()
                          << "\nagain, step by step: RAFT_SEED=" << seed << " "
                          << ::testing::internal::GetArgvs()[0];
            return;
        }
    }
    fmt::print(
        "{} seeds: {} entries committed, {} reads, {} crashes, {} snapshots installed, {} changes of "
        "members, {} transfers, {} servers lost, {} rolled back\n",
        count, all.committed, all.reads, all.crashes, all.snapshots, all.changes, all.transfers, all.losses,
        all.rollbacks);
    if (count < 100) return;
    // Check that the runs actually exercised commits, reads and faults.
    EXPECT_GT(all.committed, count * 50);
    EXPECT_GT(all.reads, count * 5);
    EXPECT_GT(all.crashes, count * 5);
    EXPECT_GT(all.snapshots, count / 10);
    EXPECT_GT(all.changes, count);
    EXPECT_GT(all.transfers, count / 10);
    EXPECT_GT(all.losses, count / 10);
    EXPECT_GT(all.rollbacks, count / 2);
}

}  // namespace
}  // namespace drover::sim
