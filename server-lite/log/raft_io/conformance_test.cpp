// SPDX-License-Identifier: Apache-2.0
// Tests the Consensus contract (log/consensus.h) against every engine. To add an engine, write a struct with
// these members, and add it to each engine list that applies:
//
//   open(dir, threshold, machine)  opens a single-server log in `dir` that takes a snapshot every
//                                  `threshold` entries; leadership may begin some time after start()
//   kStored                        whether the log survives a restart
//   lose(log), regain(log)         end and restore leadership, and return after the callback has run;
//                                  only for FailoverEngines
//
// Each engine's own tests cover what takes several servers: membership, transfer and snapshot installation.
#include <fcntl.h>
#include <gtest/gtest.h>
#include <poll.h>
#include <sys/mount.h>
#include <sys/wait.h>
#include <unistd.h>

#include <random>
#include <thread>

#include "base/clock.h"
#include "base/launch.h"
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

// In-memory Raft that can lose its leadership.
struct FaultyRaft {
    static constexpr bool kStored = false;
    static Result<std::unique_ptr<Consensus>> open(const std::string&, uint64_t, StateMachine& machine) {
        DROVER_TRY(auto log, RaftLog::open({}, system_runtime(), nullptr, machine));
        return std::unique_ptr<Consensus>(std::make_unique<FaultyLog>(std::move(log)));
    }
    static void lose(Consensus& log) { static_cast<FaultyLog&>(log).lose(); }
    static void regain(Consensus& log) { static_cast<FaultyLog&>(log).regain(); }
};

using Engines = ::testing::Types<Raft, FaultyRaft, etcd::EtcdEngine>;

template <class Engine>
class Conformance : public ::testing::Test {
 protected:
    void SetUp() override {
        if (std::is_same_v<Engine, etcd::EtcdEngine>) etcd::require_etcd();
        if (IsSkipped()) return;
        ASSERT_NO_FATAL_FAILURE(open());
    }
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
    // Returns the applied commands, without the engine's own entries.
    std::vector<std::string> commands() const {
        auto out = machine->read();
        std::erase(out, "");
        return out;
    }

    LogDir dir;
    std::unique_ptr<RecordingFsm> machine;
    TermObserver terms;
    std::unique_ptr<Consensus> log;  // destroyed first
};
TYPED_TEST_SUITE(Conformance, Engines);

constexpr char kWriterDirVariable[] = "DROVER_TEST_WRITER_DIR";
constexpr int kWriterAckFd = 3;
constexpr uint64_t kWriterSnapshotThreshold = 40;  // low, so that kills also hit snapshots and compaction

[[noreturn]] void fail_writer(std::string_view reason) {
    fmt::print(stderr, "log writer: {}\n", reason);
    ::_exit(1);
}

// Proposes "1", "2", ... until killed, and reports each acknowledged number on kWriterAckFd.
template <class Engine>
[[noreturn]] void write_until_killed(const std::string& dir) {
    RecordingFsm machine;
    TermObserver terms;
    auto log = Engine::open(dir, kWriterSnapshotThreshold, machine);
    if (!log) fail_writer(log.error().message());
    (*log)->start("", terms);
    if (!eventually([&] { return terms.term != 0; })) fail_writer("not elected");
    auto known = machine.read();
    std::erase(known, "");
    std::atomic<int> in_flight{0};
    for (uint64_t next = known.size() + 1;; ++next) {
        while (in_flight.load() > 20) std::this_thread::yield();
        ++in_flight;
        (*log)->propose(std::to_string(next), 0, [&, next](const Result<uint64_t>& index) {
            if (!index) fail_writer(index.error().message());
            if (::write(kWriterAckFd, &next, sizeof next) != sizeof next) fail_writer("cannot write an ack");
            --in_flight;
        });
    }
}

// Runs write_until_killed() in a new instance of this program. After a plain fork(), the child could deadlock
// on a lock that one of gRPC's threads held.
template <class Engine>
Result<Launched> launch_writer(const std::string& dir, int ack_fd) {
    std::vector<std::string> environment = {fmt::format("{}={}", kWriterDirVariable, dir)};
    if constexpr (std::is_same_v<Engine, etcd::EtcdEngine>)
        environment.push_back(fmt::format("{}={}", Engine::kEndpointVariable, Engine::etcd().endpoint()));
    for (char** variable = environ; *variable; ++variable)
        if (!std::string_view(*variable).starts_with("GTEST_")) environment.emplace_back(*variable);
    const auto* suite = ::testing::UnitTest::GetInstance()->current_test_suite();
    Launch child;
    child.argv = {"/proc/self/exe", fmt::format("--gtest_filter={}.*", suite->name())};
    child.environment = &environment;
    child.descriptors = {-1, -1, STDERR_FILENO, ack_fd};
    child.death_signal = SIGKILL;
    return launch(child);
}

// Reads from `fd` the next command number that the writer process has acknowledged, and raises `highest` to
// it. Returns false if the writer has exited or hangs.
bool read_writer_ack(int fd, uint64_t& highest) {
    constexpr std::chrono::duration<int, std::milli> kDeadline = test_support::kEventuallyDeadline;
    pollfd readable{fd, POLLIN, 0};
    uint64_t number = 0;
    if (::poll(&readable, 1, kDeadline.count()) != 1 || ::read(fd, &number, sizeof number) != sizeof number)
        return false;
    highest = std::max(highest, number);
    return true;
}

// Engines whose log survives a restart.
using DurableEngines = ::testing::Types<Raft, etcd::EtcdEngine>;
template <class Engine>
class DurableConformance : public Conformance<Engine> {
 public:
    // The entry point of the child that launch_writer() starts.
    static void SetUpTestSuite() {
        if (const char* path = std::getenv(kWriterDirVariable)) write_until_killed<Engine>(path);
    }
};
TYPED_TEST_SUITE(DurableConformance, DurableEngines);

// Engines in which even a single server can lose its leadership.
using FailoverEngines = ::testing::Types<FaultyRaft, etcd::EtcdEngine>;
template <class Engine>
class FailoverConformance : public Conformance<Engine> {};
TYPED_TEST_SUITE(FailoverConformance, FailoverEngines);

// Engines that keep the log on the server's own disk. etcd/etcd_faults_test.cpp covers a full etcd.
using LocalDiskEngines = ::testing::Types<Raft>;
template <class Engine>
class LocalDiskConformance : public Conformance<Engine> {};
TYPED_TEST_SUITE(LocalDiskConformance, LocalDiskEngines);

TYPED_TEST(Conformance, AppliesEachProposalOnceAndReturnsItsIndex) {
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
    EXPECT_EQ(answers, kThreads * kEach) << "earlier proposals complete first";
    auto commands = this->commands();
    std::sort(commands.begin(), commands.end());
    EXPECT_EQ(std::unique(commands.begin(), commands.end()), commands.end());
    EXPECT_EQ(commands.size(), kThreads * kEach + 1u);
    const auto standing = this->log->standing();
    EXPECT_EQ(standing.applied_index, this->machine->read().size());
    EXPECT_EQ(standing.last_index, standing.applied_index);
}

TYPED_TEST(Conformance, ReturnsTheStateMachinesResult) {
    ASSERT_TRUE(propose(*this->log, "a"));
    auto refused = propose(*this->log, "refuse");
    ASSERT_FALSE(refused);
    EXPECT_EQ(refused.error().message(), "refused");
    EXPECT_TRUE(propose(*this->log, "b"));
}

TYPED_TEST(Conformance, CompletesEveryProposalOnceWhenItStops) {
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
    EXPECT_EQ(this->terms.term, 0u) << "a stopped server must not lead";
    for (const auto& count : answers) ASSERT_EQ(count, 1);
    EXPECT_EQ(written + refused, kCount);
    EXPECT_GE(this->commands().size(), static_cast<size_t>(written));
    this->log->stop();  // stop() is idempotent
    EXPECT_EQ(propose(*this->log, "late").error().code(), Code::Cancelled);
}

TYPED_TEST(Conformance, ReportsTheLeader) {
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
        ASSERT_NO_FATAL_FAILURE(this->open());  // TermObserver checks that terms increase
        EXPECT_EQ(this->log->standing().id, id);
    }
}

TYPED_TEST(FailoverConformance, RejectsProposalsFromAnEarlierTerm) {
    for (int round = 0; round < 100; ++round) {
        const uint64_t term = this->terms.term;
        std::atomic<int> open{0};
        std::atomic<bool> over{false};
        std::thread proposes([&] {
            while (!over) {
                if (open == 1000) {  // stay below the log's queue limit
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
        ASSERT_TRUE(eventually([&] { return open == 0; }));  // every proposal gets a response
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
    ASSERT_TRUE(eventually([&] { return this->terms.term == 0; }));  // the failed server steps down
    EXPECT_FALSE(propose(*this->log, "b"));
    if (!TypeParam::kStored) return;
    this->close();
    this->machine = std::make_unique<RecordingFsm>();
    const auto again = TypeParam::open(this->dir.path, 8192, *this->machine);
    ASSERT_FALSE(again);
    EXPECT_NE(again.error().message().find("nobody can read this"), std::string::npos);
}

TYPED_TEST(DurableConformance, LosesNothingThatWasAcknowledgedWhenKilledAnywhere) {
    this->close();
    const int seed = ::testing::UnitTest::GetInstance()->random_seed();
    SCOPED_TRACE(fmt::format("--gtest_random_seed={}", seed));
    std::mt19937 random(static_cast<unsigned>(seed));
    uint64_t acknowledged = 0;
    // Run extra rounds on a machine so slow that few writes complete.
    for (int round = 0; round < 15 || (acknowledged <= 100 && round < 200); ++round) {
        int pipe[2];
        ASSERT_EQ(::pipe2(pipe, O_CLOEXEC), 0);
        const UniqueFd acks(pipe[0]);
        const auto writer = launch_writer<TypeParam>(this->dir.path, pipe[1]);
        ::close(pipe[1]);
        ASSERT_TRUE(writer) << writer.error().message();
        const auto read_ack = [&] { return read_writer_ack(acks.get(), acknowledged); };
        bool writing = read_ack();
        const int64_t kill_at = mono_now() + static_cast<int64_t>(random() % 60) * kMillisecond;
        while (writing && mono_now() < kill_at) writing = read_ack();
        ::kill(writer->pid, SIGKILL);
        int status = 0;
        ::waitpid(writer->pid, &status, 0);
        ASSERT_TRUE(writing) << "the writer stalled or exited; wait status " << status;
        ASSERT_TRUE(WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL) << "wait status " << status;
        while (read_ack()) continue;

        ASSERT_NO_FATAL_FAILURE(this->open(kWriterSnapshotThreshold));
        const auto commands = this->commands();
        ASSERT_GE(commands.size(), acknowledged);
        for (size_t i = 0; i < commands.size(); ++i) ASSERT_EQ(commands[i], std::to_string(i + 1));
        EXPECT_EQ(this->log->standing().applied_index, this->machine->read().size());
        this->close();
    }
    EXPECT_GT(acknowledged, 100u);
}

TYPED_TEST(LocalDiskConformance, RecoversFromAFullDisk) {
    if (::geteuid() != 0) GTEST_SKIP() << "mounting a small tmpfs needs root";
    this->close();
    const auto& path = this->dir.path;
    if (::mount("tmpfs", path.c_str(), "tmpfs", 0, "size=400k") != 0) GTEST_SKIP() << "no mounts here";
    this->terms.last = 0;  // a new log numbers its terms from the start
    this->open();
    EXPECT_TRUE(write_file(path + "/ballast", std::string(150'000, 'b')));
    Result<uint64_t> result = uint64_t{0};
    for (int i = 0; i < 1000 && result; ++i) result = propose(*this->log, std::string(5000, 'x'));
    EXPECT_FALSE(result);
    if (!result) {
        EXPECT_EQ(result.error().code(), Code::Internal)
            << "not the caller's fault: " << result.error().message();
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

TYPED_TEST(LocalDiskConformance, ReportsAReadOnlyDiskAndOpensOnceItIsWritable) {
    if (::geteuid() != 0) GTEST_SKIP() << "mounting needs root";
    ASSERT_TRUE(propose(*this->log, "a"));
    this->close();
    const auto& path = this->dir.path;
    if (::mount(path.c_str(), path.c_str(), nullptr, MS_BIND, nullptr) != 0) GTEST_SKIP() << "no mounts here";
    EXPECT_EQ(::mount(nullptr, path.c_str(), nullptr, MS_REMOUNT | MS_BIND | MS_RDONLY, nullptr), 0);
    RecordingFsm machine;
    const auto refused = TypeParam::open(path, 8192, machine);
    EXPECT_FALSE(refused);
    if (!refused) {
        EXPECT_NE(refused.error().message().find(path), std::string::npos) << refused.error().message();
    }
    ::umount2(path.c_str(), MNT_DETACH);
    ASSERT_NO_FATAL_FAILURE(this->open());
    EXPECT_EQ(this->commands(), std::vector<std::string>{"a"});
}

}  // namespace
}  // namespace drover::server::raft
