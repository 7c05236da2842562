// SPDX-License-Identifier: Apache-2.0
// Test fixtures: a private etcd on free local ports, and EtcdLog as an engine for
// raft_io/conformance_test.cpp.
#pragma once
#include <signal.h>
#include <sys/wait.h>

#include <thread>

#include "base/files.h"
#include "base/launch.h"
#include "base/search_path.h"
#include "base/subprocess.h"
#include "server-lite/log/etcd/etcd_log.h"
#include "server-lite/testing/log_fixture.h"
#include "tests/support/ports.h"

namespace drover::server::etcd {

using test_support::eventually;

class EtcdProcess {
 public:
    explicit EtcdProcess(std::vector<std::string> arguments = {}, std::string scheme = "http")
        : arguments_(std::move(arguments)),
          scheme_(std::move(scheme)),
          port_(free_port()),
          peers_(free_port()) {
        start();
    }
    ~EtcdProcess() { kill(); }

    std::string endpoint() const { return fmt::format("{}://127.0.0.1:{}", scheme_, port_); }
    void start() {
        Launch what;
        const auto peers = fmt::format("http://127.0.0.1:{}", peers_);
        what.argv = {"etcd",
                     "--name=test",
                     "--data-dir=" + data(),
                     "--listen-client-urls=" + endpoint(),
                     "--advertise-client-urls=" + endpoint(),
                     "--listen-peer-urls=" + peers,
                     "--initial-advertise-peer-urls=" + peers,
                     "--initial-cluster=test=" + peers,
                     "--logger=zap",
                     "--log-outputs=" + log_file()};
        what.argv.insert(what.argv.end(), arguments_.begin(), arguments_.end());
        what.death_signal = SIGKILL;
        auto launched = launch(what);
        ASSERT_TRUE(launched) << launched.error().message() << " (tools/setup tests installs etcd)";
        pid_ = launched->pid;
    }
    // Sends SIGKILL. Acknowledged writes survive on disk.
    void kill() {
        if (pid_ <= 0) return;
        ::kill(pid_, SIGKILL);
        ::waitpid(pid_, nullptr, 0);
        pid_ = 0;
    }
    // Replaces etcd's data with the backup, and restarts it.
    void restore(const std::string& backup) {
        kill();
        EXPECT_TRUE(remove_tree(data()));
        const auto peers = fmt::format("http://127.0.0.1:{}", peers_);
        control({"snapshot", "restore", backup, "--data-dir=" + data(), "--name=test",
                 "--initial-cluster=test=" + peers, "--initial-advertise-peer-urls=" + peers});
        start();
    }
    void signal(int number) const {
        ::kill(pid_, number);
        // kill() returns before all threads have stopped.
        if (number == SIGSTOP) {
            EXPECT_EQ(::waitpid(pid_, nullptr, WUNTRACED), pid_);
        }
    }
    // Runs etcdctl and returns its output.
    std::string control(std::vector<std::string> arguments) const {
        static const std::vector<std::string> environment = {"ETCDCTL_API=3"};
        arguments.insert(arguments.begin(), {"/usr/bin/etcdctl", "--endpoints=" + endpoint()});
        auto done = run_command(arguments, {.timeout_ns = kMinute, .environment = &environment});
        EXPECT_TRUE(done) << done.error().message();
        if (!done) return "";
        EXPECT_EQ(done->exit_code, 0) << done->both();
        return done->both();
    }
    std::string data() const { return join_path(dir.path, "data"); }
    std::string log_file() const { return join_path(dir.path, "log"); }

    const raft::LogDir dir;

 private:
    const std::vector<std::string> arguments_;
    const std::string scheme_;
    const int port_, peers_;
    pid_t pid_ = 0;
};

// Skips the test if it is called from SetUp() and etcd is not installed.
inline void require_etcd() {
    if (!find_program("etcd") || !find_program("etcdctl"))
        GTEST_SKIP() << "etcd is not installed (run tools/setup tests)";
}

class EtcdTest : public ::testing::Test {
    void SetUp() override { require_etcd(); }
};

// All tests of a process share one etcd. Each test uses its own directory as its key prefix.
struct EtcdEngine {
    static constexpr bool kStored = true;
    static EtcdProcess& etcd() {
        static EtcdProcess process;
        return process;
    }
    // A child process finds its parent's etcd in this environment variable.
    static constexpr char kEndpointVariable[] = "DROVER_TEST_PARENT_ETCD";
    static EtcdLogOptions options(const std::string& dir) {
        EtcdLogOptions out;
        const char* inherited = std::getenv(kEndpointVariable);
        out.client.endpoints = {inherited ? inherited : etcd().endpoint()};
        out.prefix = out.dir = dir;
        return out;
    }
    static Result<std::unique_ptr<raft::Consensus>> open(const std::string& dir, uint64_t threshold,
                                                         raft::StateMachine& machine) {
        auto wanted = options(prefix = dir);
        // A threshold of 8192 or more in effect disables snapshots, because large ones would slow the test
        // down.
        wanted.snapshot_threshold = threshold < 8192 ? threshold : 1'000'000;
        DROVER_TRY(auto log, EtcdLog::open(std::move(wanted), system_runtime(), machine));
        return std::unique_ptr<raft::Consensus>(std::move(log));
    }
    // Takes leadership away by overwriting the leader key.
    static void lose(raft::Consensus& log) {
        rpc::TxnRequest txn;
        put(txn, prefix + "/leader", "");
        change(txn);
        ASSERT_TRUE(eventually([&] { return log.standing().role != raft::Role::Leader; }));
    }
    static void regain(raft::Consensus& log) {
        rpc::TxnRequest txn;
        remove(txn, prefix + "/leader", "");
        change(txn);
        ASSERT_TRUE(eventually([&] { return log.standing().role == raft::Role::Leader; }));
        std::promise<void> begun;  // set by a barrier callback, which runs after Leadership::begin()
        log.barrier([&](const Result<uint64_t>&) { begun.set_value(); });
        begun.get_future().wait();
    }
    static void change(const rpc::TxnRequest& txn) {
        auto client = Client::open(options("").client);
        ASSERT_TRUE(client && (*client)->call(txn));
    }
    static inline std::string prefix;  // key prefix of the last opened log
};

// A server that records the commands it applies. `terms` and `machine` must outlive `log`, which uses them.
struct Writer {
    explicit Writer(const std::string& prefix, EtcdLogOptions options = EtcdEngine::options(""),
                    std::vector<std::string> before = {}) {
        machine.values = std::move(before);
        options.prefix = prefix;
        if (options.dir.empty()) options.dir = dir.path;
        options.snapshot_threshold = 20;
        auto opened = EtcdLog::open(options, system_runtime(), machine);
        if (opened)
            log = std::move(*opened);
        else
            error = opened.error().message();
    }
    Writer& start() {
        if (!log) throw std::runtime_error(error);  // gtest reports the exception
        log->start("127.0.0.1:" + std::to_string(++port), terms);
        return *this;
    }
    bool leads() const { return log->standing().role == raft::Role::Leader; }
    std::vector<std::string> commands() const {
        auto out = machine.read();
        std::erase(out, "");
        return out;
    }

    const raft::LogDir dir;
    raft::RecordingFsm machine;
    raft::TermObserver terms;
    std::unique_ptr<EtcdLog> log;
    std::string error;  // the error message if the log could not be opened
    static inline std::atomic<int> port{1};
};

inline Result<uint64_t> read_index(EtcdLog& log) {
    std::promise<Result<uint64_t>> read;
    log.barrier([&](Result<uint64_t> index) { read.set_value(std::move(index)); });
    return read.get_future().get();
}

}  // namespace drover::server::etcd
