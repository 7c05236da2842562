// SPDX-License-Identifier: Apache-2.0
// What a server may rely on, whichever engine keeps its log (raft/consensus.h). Each test runs with every
// engine that it applies to.
//
// To add an engine: write a struct like those below, and add it to each list of engines that applies.
//   open(dir, threshold, machine)  opens the log in `dir`, of a cluster of one that this server is a member
//   of or
//                                  becomes one with start(); a snapshot every `threshold` entries. Leadership
//                                  may begin some time after start().
//   kStored                        whether it keeps anything in `dir`
//   lose(log), regain(log)         the server ceases to lead while it goes on, and leads again; both return
//   when
//                                  the leader was told. Only for FailoverEngines.
// What takes several servers (members, transfer, a snapshot for one that fell behind) is for tests of the
// engines that can have several; leader/term_test.cpp shows that a server goes on after each.
#include <gtest/gtest.h>
#include <sys/mount.h>
#include <sys/wait.h>
#include <unistd.h>

#include <random>
#include <thread>

#include "base/clock.h"
#include "server-lite/log/raft_io/raft_log.h"
#include "server-lite/testing/etcd_fixture.h"
#include "server-lite/testing/faulty_log.h"
#include "server-lite/testing/log_fixture.h"

namespace drover::server::raft {
namespace {

struct Raft {
    static constexpr bool kStored = true;
    static Result<std::unique_ptr<Consensus>> open(const std::string& dir, uint64_t threshold,
                                                   StateMachine& machine) {
        RaftLogOptions options;
        options.dir = dir;
        options.snapshot_threshold = threshold;
        DROVER_TRY(auto log, RaftLog::open(std::move(options), system_runtime(), nullptr, machine));
        return std::unique_ptr<Consensus>(std::move(log));
    }
};

// The same one without a disk; it loses its leadership.
struct Shaky {
    static constexpr bool kStored = false;
    static Result<std::unique_ptr<Consensus>> open(const std::string&, uint64_t, StateMachine& machine) {
        DROVER_TRY(auto log, RaftLog::open({}, system_runtime(), nullptr, machine));
        return std::unique_ptr<Consensus>(std::make_unique<FaultyLog>(std::move(log)));
    }
    static void lose(Consensus& log) { static_cast<FaultyLog&>(log).lose(); }
    static void regain(Consensus& log) { static_cast<FaultyLog&>(log).regain(); }
};

using Engines = ::testing::Types<Raft, Shaky, etcd::EtcdEngine>;

template <class Engine>
class Conformance : public ::testing::Test {
 protected:
    void SetUp() override { ASSERT_NO_FATAL_FAILURE(open()); }
    void open(uint64_t threshold = 8192) {
        machine = std::make_unique<RecordingFsm>();
        auto opened = Engine::open(dir.path, threshold, *machine);
        ASSERT_TRUE(opened) << opened.error().message();
        log = std::move(*opened);
        log->start("127.0.0.1:4647", terms);
        ASSERT_TRUE(eventually([&] { return terms.term != 0; }));
    }
    void close() {
        log->stop();
        log.reset();
    }
    // Commands, without the engine's own entries.
    std::vector<std::string> commands() const {
        auto out = machine->read();
        std::erase(out, "");
        return out;
    }

    LogDir dir;
    std::unique_ptr<RecordingFsm> machine;
    Terms terms;
    std::unique_ptr<Consensus> log;  // ends first
};
TYPED_TEST_SUITE(Conformance, Engines);

// The log survives a restart.
using DurableEngines = ::testing::Types<Raft, etcd::EtcdEngine>;
template <class Engine>
class DurableConformance : public Conformance<Engine> {};
TYPED_TEST_SUITE(DurableConformance, DurableEngines);

// A single server can lose its leadership.
using FailoverEngines = ::testing::Types<Shaky, etcd::EtcdEngine>;
template <class Engine>
class FailoverConformance : public Conformance<Engine> {};
TYPED_TEST_SUITE(FailoverConformance, FailoverEngines);

// The log is on the server's own disk. etcd/etcd_faults_test.cpp covers a full etcd.
using LocalDiskEngines = ::testing::Types<Raft>;
template <class Engine>
class LocalDiskConformance : public Conformance<Engine> {};
TYPED_TEST_SUITE(LocalDiskConformance, LocalDiskEngines);

TYPED_TEST(Conformance, AppliesEachProposalOnceAndTellsWhere) {
    constexpr int kThreads = 4, kEach = 500;
    std::atomic<int> answers{0};
    std::vector<std::thread> threads;
    for (int t = 0; t < kThreads; ++t)
        threads.emplace_back([&, t] {
            for (int i = 0; i < kEach; ++i) {
                const auto command = fmt::format("{}-{}", t, i);
                this->log->propose(command, 0, [&, command](const Result<uint64_t>& index) {
                    ++answers;
                    ASSERT_TRUE(index) << index.error().message();
                    EXPECT_EQ(this->machine->read().at(*index - 1), command)
                        << "not applied yet, or elsewhere";
                });
            }
        });
    for (auto& thread : threads) thread.join();
    ASSERT_TRUE(propose(*this->log, "last"));
    EXPECT_EQ(answers, kThreads * kEach) << "those that were proposed before have been answered";
    auto commands = this->commands();
    std::sort(commands.begin(), commands.end());
    EXPECT_EQ(std::unique(commands.begin(), commands.end()), commands.end());
    EXPECT_EQ(commands.size(), kThreads * kEach + 1u);
    const auto standing = this->log->standing();
    EXPECT_EQ(standing.applied_index, this->machine->read().size());
    EXPECT_EQ(standing.last_index, standing.applied_index);
}

TYPED_TEST(Conformance, AnswersWhatApplyAnswered) {
    ASSERT_TRUE(propose(*this->log, "a"));
    auto refused = propose(*this->log, "refuse");
    ASSERT_FALSE(refused);
    EXPECT_EQ(refused.error().message(), "refused");
    EXPECT_TRUE(propose(*this->log, "b"));
}

TYPED_TEST(Conformance, AnswersEverythingOnceWhenItStops) {
    constexpr int kCount = 3000;
    std::vector<std::atomic<int>> answers(kCount);
    std::atomic<int> written{0}, refused{0};
    std::promise<void> ten_written;
    std::thread proposes([&] {
        for (int i = 0; i < kCount; ++i)
            this->log->propose(std::to_string(i), 0, [&, i](const Result<uint64_t>& index) {
                ++answers[static_cast<size_t>(i)];
                if (index) {
                    if (++written == 10) ten_written.set_value();
                    return;
                }
                EXPECT_EQ(index.error().code(), Code::Cancelled) << index.error().message();
                ++refused;
            });
    });
    ten_written.get_future().wait();
    this->log->stop();
    proposes.join();
    EXPECT_EQ(this->terms.term, 0u) << "who stops does not lead";
    for (const auto& count : answers) ASSERT_EQ(count, 1);
    EXPECT_EQ(written + refused, kCount);
    EXPECT_GE(this->commands().size(), static_cast<size_t>(written));
    this->log->stop();  // once more does nothing
    EXPECT_EQ(propose(*this->log, "late").error().code(), Code::Cancelled);
}

TYPED_TEST(Conformance, KnowsWhoLeads) {
    const auto standing = this->log->standing();
    EXPECT_EQ(standing.role, Role::Leader);
    EXPECT_EQ(standing.term, this->terms.term);
    ASSERT_TRUE(standing.leader);
    EXPECT_EQ(*standing.leader, (Peer{standing.id, "127.0.0.1:4647", true}));
    EXPECT_EQ(this->log->peers(), std::vector<Peer>{*standing.leader});
    EXPECT_TRUE(propose(*this->log, "a", standing.term));
    EXPECT_EQ(propose(*this->log, "a", standing.term + 1).error().code(), Code::Unavailable);
    std::promise<Result<uint64_t>> read;
    this->log->barrier([&](Result<uint64_t> index) { read.set_value(std::move(index)); });
    EXPECT_EQ(*read.get_future().get(), this->machine->read().size());
}

TYPED_TEST(DurableConformance, ComesBackWithTheSameIdentityInALaterTerm) {
    const auto id = this->log->standing().id;
    for (int i = 0; i < 3; ++i) {
        this->close();
        ASSERT_NO_FATAL_FAILURE(this->open());  // Terms sees that they grow
        EXPECT_EQ(this->log->standing().id, id);
    }
}

TYPED_TEST(FailoverConformance, GetsNothingIntoTheLogForALeaderOfThePast) {
    for (int round = 0; round < 100; ++round) {
        const uint64_t term = this->terms.term;
        std::atomic<int> open{0};
        std::atomic<bool> over{false};
        std::thread proposes([&] {
            while (!over) {
                if (open == 1000) {  // a slow log refuses more than it can keep
                    std::this_thread::yield();
                    continue;
                }
                ++open;
                this->log->propose("old", term, [&](const Result<uint64_t>& index) {
                    EXPECT_TRUE(index || index.error().code() == Code::Cancelled ||
                                index.error().code() == Code::Unavailable);
                    --open;
                });
            }
        });
        TypeParam::lose(*this->log);
        EXPECT_EQ(this->log->standing().role, Role::Follower);
        EXPECT_EQ(propose(*this->log, "nobody").error().code(), Code::Unavailable);
        TypeParam::regain(*this->log);
        const auto first = propose(*this->log, "new");
        ASSERT_TRUE(first);
        over = true;
        proposes.join();
        ASSERT_TRUE(eventually([&] { return open == 0; }));  // each is answered
        const auto values = this->machine->read();
        EXPECT_EQ(std::count(values.begin() + static_cast<int64_t>(*first), values.end(), "old"), 0);
        EXPECT_EQ(std::count(values.begin(), values.end(), "nobody"), 0);
    }
}

TYPED_TEST(Conformance, StopsAtAnEntryThatThisServerCannotRead) {
    std::promise<void> last;
    std::atomic<int> after{0};
    ASSERT_TRUE(propose(*this->log, "a"));
    this->log->propose("unreadable", 0, [](const Result<uint64_t>& index) { EXPECT_FALSE(index); });
    for (int i = 0; i < 100; ++i)
        this->log->propose("after", 0, [&](const Result<uint64_t>& index) {
            EXPECT_FALSE(index);
            if (++after == 100) last.set_value();
        });
    last.get_future().wait();
    EXPECT_EQ(this->commands(), std::vector<std::string>{"a"});
    EXPECT_EQ(this->log->standing().applied_index, this->machine->read().size());
    ASSERT_TRUE(eventually([&] { return this->terms.term == 0; }));  // others lead better
    EXPECT_FALSE(propose(*this->log, "b"));
    if (!TypeParam::kStored) return;
    this->close();
    this->machine = std::make_unique<RecordingFsm>();
    const auto again = TypeParam::open(this->dir.path, 8192, *this->machine);
    ASSERT_FALSE(again);
    EXPECT_NE(again.error().message().find("nobody can read this"), std::string::npos);
}

// Writes "1", "2", ... until killed; each acknowledged number goes into the pipe.
template <class Engine>
[[noreturn]] void write_until_killed(const std::string& dir, int pipe, uint64_t threshold) {
    RecordingFsm machine;
    Terms terms;
    auto log = Engine::open(dir, threshold, machine);
    if (!log) ::_exit(3);
    (*log)->start("", terms);
    while (terms.term == 0) std::this_thread::yield();
    auto known = machine.read();
    std::erase(known, "");
    std::atomic<int> in_flight{0};
    for (uint64_t next = known.size() + 1;; ++next) {
        while (in_flight.load() > 20) std::this_thread::yield();
        ++in_flight;
        (*log)->propose(std::to_string(next), 0, [&, next](const Result<uint64_t>& index) {
            if (!index) ::_exit(4);
            if (::write(pipe, &next, sizeof next) != sizeof next) ::_exit(5);
            --in_flight;
        });
    }
}

TYPED_TEST(DurableConformance, LosesNothingThatWasAcknowledgedWhenKilledAnywhere) {
    this->close();
    const int seed = ::testing::UnitTest::GetInstance()->random_seed();
    SCOPED_TRACE(fmt::format("--gtest_random_seed={}", seed));
    std::mt19937 random(static_cast<unsigned>(seed));
    uint64_t acknowledged = 0;
    // More rounds where opening the log takes most of one.
    for (int round = 0; round < 15 || (acknowledged <= 100 && round < 200); ++round) {
        int pipe[2];
        ASSERT_EQ(::pipe(pipe), 0);
        const pid_t pid = ::fork();
        ASSERT_GE(pid, 0);
        if (pid == 0) {
            ::close(pipe[0]);
            write_until_killed<TypeParam>(this->dir.path, pipe[1],
                                          40);  // snapshots and truncation all the time
        }
        ::close(pipe[1]);
        const int64_t end = mono_now() + static_cast<int64_t>(random() % 60) * kMillisecond;
        uint64_t number = 0, last = 0;
        // At least one acknowledgement, then some more until its time has come.
        while (::read(pipe[0], &number, sizeof number) == sizeof number) {
            last = std::max(last, number);
            if (mono_now() > end) break;
        }
        ::kill(pid, SIGKILL);
        int status = 0;
        ::waitpid(pid, &status, 0);
        while (::read(pipe[0], &number, sizeof number) == sizeof number) last = std::max(last, number);
        ::close(pipe[0]);
        ASSERT_TRUE(WIFSIGNALED(status)) << "the child ended by itself: " << WEXITSTATUS(status);
        acknowledged = std::max(acknowledged, last);

        ASSERT_NO_FATAL_FAILURE(this->open(40));
        const auto commands = this->commands();
        ASSERT_GE(commands.size(), acknowledged);
        for (size_t i = 0; i < commands.size(); ++i) ASSERT_EQ(commands[i], std::to_string(i + 1));
        EXPECT_EQ(this->log->standing().applied_index, this->machine->read().size());
        this->close();
    }
    EXPECT_GT(acknowledged, 100u);
}

TYPED_TEST(LocalDiskConformance, GoesOnWhenThereIsRoomAgain) {
    if (::geteuid() != 0) GTEST_SKIP() << "mounting a small tmpfs needs root";
    this->close();
    const auto& path = this->dir.path;
    if (::mount("tmpfs", path.c_str(), "tmpfs", 0, "size=400k") != 0) GTEST_SKIP() << "no mounts here";
    this->terms.last = 0;  // it is another log
    this->open();
    EXPECT_TRUE(write_file(path + "/ballast", std::string(150'000, 'b')));
    Result<uint64_t> result = uint64_t{0};
    for (int i = 0; i < 1000 && result; ++i) result = propose(*this->log, std::string(5000, 'x'));
    EXPECT_FALSE(result);
    if (!result) {
        EXPECT_EQ(result.error().code(), Code::Internal)
            << "no fault of who asked: " << result.error().message();
        EXPECT_NE(result.error().message().find(path), std::string::npos) << result.error().message();
    }
    const auto stored = this->machine->read().size();
    EXPECT_EQ(::unlink((path + "/ballast").c_str()), 0);
    auto again = propose(*this->log, "y");
    EXPECT_TRUE(again) << again.error().message();
    this->close();
    this->open();
    EXPECT_EQ(this->commands().back(), "y");
    EXPECT_GT(this->machine->read().size(), stored);
    this->close();
    ::umount2(path.c_str(), MNT_DETACH);
}

TYPED_TEST(LocalDiskConformance, NamesADiskThatIsReadOnlyAndOpensWhenItIsNotAnyMore) {
    if (::geteuid() != 0) GTEST_SKIP() << "mounting needs root";
    ASSERT_TRUE(propose(*this->log, "a"));
    this->close();
    const auto& path = this->dir.path;
    if (::mount(path.c_str(), path.c_str(), nullptr, MS_BIND, nullptr) != 0) GTEST_SKIP() << "no mounts here";
    EXPECT_EQ(::mount(nullptr, path.c_str(), nullptr, MS_REMOUNT | MS_BIND | MS_RDONLY, nullptr), 0);
    RecordingFsm machine;
    const auto refused = TypeParam::open(path, 8192, machine);
    EXPECT_FALSE(refused);
    if (!refused)
        EXPECT_NE(refused.error().message().find(path), std::string::npos) << refused.error().message();
    ::umount2(path.c_str(), MNT_DETACH);
    ASSERT_NO_FATAL_FAILURE(this->open());
    EXPECT_EQ(this->commands(), std::vector<std::string>{"a"});
}

}  // namespace
}  // namespace drover::server::raft
