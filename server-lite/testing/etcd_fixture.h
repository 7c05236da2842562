// SPDX-License-Identifier: Apache-2.0
// For tests: an etcd of their own on free ports of this machine, and EtcdLog as one of the engines of
// raft_io/conformance_test.cpp.
#pragma once
#include <signal.h>
#include <sys/wait.h>

#include <thread>

#include "base/files.h"
#include "base/launch.h"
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
    // kill -9; what it has acknowledged is on its disk.
    void kill() {
        if (pid_ <= 0) return;
        ::kill(pid_, SIGKILL);
        ::waitpid(pid_, nullptr, 0);
        pid_ = 0;
    }
    // The backup takes the place of what there is.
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
        if (number == SIGSTOP) EXPECT_EQ(::waitpid(pid_, nullptr, WUNTRACED), pid_);
    }
    // etcdctl, as operators use it; its output.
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

// One for all tests of a process. Each has its own directory, and with it its own prefix.
struct EtcdEngine {
    static constexpr bool kStored = true;
    static EtcdProcess& etcd() {
        static EtcdProcess process;
        return process;
    }
    static EtcdLogOptions options(const std::string& dir) {
        EtcdLogOptions out;
        out.client.endpoints = {etcd().endpoint()};
        out.prefix = out.dir = dir;
        return out;
    }
    static Result<std::unique_ptr<raft::Consensus>> open(const std::string& dir, uint64_t threshold,
                                                         raft::StateMachine& machine) {
        auto wanted = options(prefix = dir);
        wanted.snapshot_threshold =
            threshold < 8192 ? threshold : 1'000'000;  // those of long diaries take long
        DROVER_TRY(auto log, EtcdLog::open(std::move(wanted), system_runtime(), machine));
        return std::unique_ptr<raft::Consensus>(std::move(log));
    }
    // Somebody else has the leadership for a while.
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
        std::promise<void> begun;  // on the thread that has told the leader
        log.barrier([&](const Result<uint64_t>&) { begun.set_value(); });
        begun.get_future().wait();
    }
    static void change(const rpc::TxnRequest& txn) {
        auto client = Client::open(options("").client);
        ASSERT_TRUE(client && (*client)->call(txn));
    }
    static inline std::string prefix;  // of the log that was opened last
};

// A server that keeps a diary. Its leadership and its machine outlive its log.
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
        if (!log) throw std::runtime_error(error);  // gtest shows it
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
    raft::Terms terms;
    std::unique_ptr<EtcdLog> log;
    std::string error;  // why there is none
    static inline std::atomic<int> port{1};
};

inline Result<uint64_t> read_index(EtcdLog& log) {
    std::promise<Result<uint64_t>> read;
    log.barrier([&](Result<uint64_t> index) { read.set_value(std::move(index)); });
    return read.get_future().get();
}

}  // namespace drover::server::etcd
