// SPDX-License-Identifier: Apache-2.0
// Tests a cluster of three logs in one process, over loopback gRPC. conformance_test.cpp covers a single
// server.
#include "server-lite/log/raft_io/raft_log.h"

#include <grpcpp/grpcpp.h>
#include <gtest/gtest.h>

#include <thread>

#include "base/log.h"
#include "proto/raft/peer.grpc.pb.h"
#include "server-lite/log/raft_io/wire.h"
#include "server-lite/testing/log_fixture.h"

namespace drover::server::raft {
namespace {

Result<uint64_t> result_of(const std::function<void(Consensus::Done)>& call) {
    std::promise<Result<uint64_t>> promise;
    call([&](Result<uint64_t> result) { promise.set_value(std::move(result)); });
    return promise.get_future().get();
}

struct Node {
    explicit Node(bool bootstraps = false) { options.dir = dir.path, options.bootstraps = bootstraps; }
    ~Node() { stop(); }

    void start() {
        machine = std::make_unique<RecordingFsm>();
        network = std::make_unique<GrpcNetwork>(std::make_shared<ports::ClusterTls>(), "global",
                                                [id = log_id] { return id; });
        ASSERT_NO_FATAL_FAILURE(listen());
        auto opened = RaftLog::open(options, system_runtime(), network.get(), *machine);
        ASSERT_TRUE(opened) << opened.error().message();
        log = std::move(*opened);
        log->start(address, terms);
    }
    void stop() {
        if (!log) return;
        log->stop();
        listener->Shutdown(std::chrono::system_clock::now());
        log.reset();
        listener.reset();
        network.reset();
    }
    void listen() {
        grpc::ServerBuilder builder;
        int port = 0;
        builder.AddListeningPort(address.empty() ? "127.0.0.1:0" : address, grpc::InsecureServerCredentials(),
                                 &port);
        builder.RegisterService(&network->service());
        listener = builder.BuildAndStart();
        ASSERT_TRUE(listener && port != 0);
        address = fmt::format("127.0.0.1:{}", port);
    }
    void reconnect() {
        listener->Shutdown(std::chrono::system_clock::now());
        listener.reset();
        listen();
    }
    Peer peer(bool voter = true) const { return {log->standing().id, address, voter}; }
    std::vector<std::string> commands() const {
        auto out = machine->read();
        std::erase(out, "");
        return out;
    }

    LogDir dir;
    RaftLogOptions options;
    std::string address, log_id;
    std::unique_ptr<RecordingFsm> machine;
    TermObserver terms;
    std::unique_ptr<GrpcNetwork> network;
    std::unique_ptr<grpc::Server> listener;
    std::unique_ptr<RaftLog> log;
};

struct ThreeServers : ::testing::Test {
    void start_all() {
        for (auto& node : nodes) ASSERT_NO_FATAL_FAILURE(node.start());
    }
    void bootstrap_log() {
        ASSERT_NO_FATAL_FAILURE(start_all());
        std::vector<Peer> peers;
        for (auto& node : nodes) peers.push_back(node.peer());
        for (auto& node : nodes)
            ASSERT_TRUE(result_of([&](auto done) { node.log->bootstrap(peers, std::move(done)); }));
    }
    Node& leader() {
        Node* found = nullptr;
        EXPECT_TRUE(eventually([&] {
            for (auto& node : nodes)
                if (node.log && node.terms.term != 0) found = &node;
            return found != nullptr;
        }));
        DROVER_ASSERT(found != nullptr);
        return *found;
    }
    // Retries at the current leader, as the RPC router does.
    void write(const std::string& command) {
        ASSERT_TRUE(eventually([&] { return propose(*leader().log, command).has_value(); }));
    }
    Node nodes[3];
};

TEST_F(ThreeServers, AServerWithAnotherLogTakesNoPart) {
    for (auto& node : nodes) node.log_id = &node == &nodes[2] ? "former" : "restored";
    ASSERT_NO_FATAL_FAILURE(bootstrap_log());
    for (int i = 0; i < 20; ++i) write("x");
    EXPECT_TRUE(nodes[2].commands().empty());
    nodes[2].stop();
    nodes[2].log_id = "";
    ASSERT_NO_FATAL_FAILURE(nodes[2].start());
    EXPECT_TRUE(eventually([&] { return nodes[2].commands().size() >= 20; }));
}

TEST_F(ThreeServers, ElectReplicateAndFailOver) {
    ASSERT_NO_FATAL_FAILURE(bootstrap_log());
    write("a");
    Node& first = leader();
    const auto term = first.terms.term.load();
    first.stop();
    write("b");
    Node& second = leader();
    EXPECT_GT(second.terms.term, term);
    ASSERT_NO_FATAL_FAILURE(first.start());
    write("c");
    for (auto& node : nodes) {
        ASSERT_TRUE(eventually([&] { return node.commands().size() == 3; }));
        EXPECT_EQ(node.commands(), (std::vector<std::string>{"a", "b", "c"}));
        ASSERT_TRUE(eventually([&] { return node.log->standing().leader == leader().peer(); }));
    }
    EXPECT_TRUE(result_of([&](auto done) { leader().log->barrier(std::move(done)); }));
}

TEST_F(ThreeServers, AreAllKilledAndLoseNothing) {
    ASSERT_NO_FATAL_FAILURE(bootstrap_log());
    for (int i = 0; i < 20; ++i) write(std::to_string(i));
    for (auto& node : nodes) node.stop();
    ASSERT_NO_FATAL_FAILURE(start_all());
    write("last");
    EXPECT_EQ(leader().commands().size(), 21u);
    EXPECT_EQ(leader().commands().back(), "last");
}

TEST_F(ThreeServers, TransferLeadership) {
    ASSERT_NO_FATAL_FAILURE(bootstrap_log());
    write("a");
    Node& first = leader();
    Node& next = &first == &nodes[0] ? nodes[1] : nodes[0];
    const auto id = next.log->standing().id;
    ASSERT_TRUE(eventually(
        [&] { return result_of([&](auto done) { first.log->transfer(id, std::move(done)); }).has_value(); }));
    ASSERT_TRUE(eventually([&] { return next.terms.term != 0; }));
    EXPECT_EQ(first.terms.term, 0u);
    write("b");
}

// Opens a single server's data from the first release, adds two servers, and stops the original one.
TEST_F(ThreeServers, GrowFromASingleServer) {
    {
        std::vector<std::string> commands;
        for (int i = 0; i < 100; ++i) commands.push_back(std::to_string(i));
        ASSERT_NO_FATAL_FAILURE(write_first_release(nodes[0].dir.path, commands, 90));
    }
    nodes[0].options.snapshot_threshold = 30;
    ASSERT_NO_FATAL_FAILURE(start_all());
    EXPECT_EQ(nodes[0].commands().size(), 100u) << "applied before it takes part";
    for (int i = 100; i < 200; ++i) write(std::to_string(i));
    for (const bool voter : {false, true})
        for (auto* node : {&nodes[1], &nodes[2]})
            ASSERT_TRUE(eventually([&] {
                return result_of(
                           [&](auto done) { nodes[0].log->set_peer(node->peer(voter), std::move(done)); })
                    .has_value();
            }));
    write("200");
    nodes[0].stop();
    write("201");
    const auto commands = leader().commands();
    ASSERT_EQ(commands.size(), 202u);
    for (size_t i = 0; i < commands.size(); ++i) EXPECT_EQ(commands[i], std::to_string(i));
    const auto id = nodes[0].log ? "" : leader().log->peers()[0].id;
    EXPECT_EQ(leader().log->peers().size(), 3u) << id;
}

TEST_F(ThreeServers, ReplaceADamagedSnapshotAndPromoteOnlyAServerThatReplicates) {
    Node &first = nodes[0], &second = nodes[1];
    ASSERT_NO_FATAL_FAILURE(write_first_release(first.dir.path, {"a", "b", "c"}, 3));
    ASSERT_NO_FATAL_FAILURE(start_all());
    write("d");
    auto bytes = *read_file(first.dir.path + "/snapshot");
    ++bytes[bytes.size() / 2];
    ASSERT_TRUE(write_file(first.dir.path + "/snapshot", bytes));
    const auto set_peer = [&, peer = second.peer()] {
        return result_of([&](auto done) { first.log->set_peer(peer, std::move(done)); });
    };
    second.stop();
    // The first call adds the server as a non-voter.
    ASSERT_TRUE(eventually([&] { return set_peer().has_value(); }));
    const auto promoted = set_peer();
    ASSERT_FALSE(promoted);
    ASSERT_EQ(promoted.error().code(), Code::Unavailable);
    ASSERT_NO_FATAL_FAILURE(second.start());
    ASSERT_TRUE(eventually([&] { return second.commands() == first.commands(); }));
    EXPECT_TRUE(eventually([&] { return set_peer().has_value(); }));
}

TEST(RaftWire, OlderVersionsReadTheVoteOfARecoveringServerAsARefusal) {
    raftwire::Envelope envelope;
    to_wire({"a", "b", 2, VoteReply{false, true}, 7}, envelope);
    EXPECT_FALSE(envelope.vote_reply().granted());
    const auto message = from_wire(envelope).value_or(Message{});
    EXPECT_TRUE(std::get<VoteReply>(message.body).granted);
    EXPECT_EQ(message.recovery, 7U);
}

TEST_F(ThreeServers, RemoveAPeerAndRejectInvalidChanges) {
    ASSERT_NO_FATAL_FAILURE(bootstrap_log());
    write("a");
    Node& first = leader();
    Node& gone = &first == &nodes[2] ? nodes[1] : nodes[2];
    const auto id = gone.log->standing().id;
    ASSERT_TRUE(result_of([&](auto done) { first.log->remove_peer(id, std::move(done)); }));
    EXPECT_EQ(first.log->peers().size(), 2u);
    auto again = result_of([&](auto done) { first.log->remove_peer(id, std::move(done)); });
    ASSERT_FALSE(again);
    EXPECT_EQ(again.error().code(), Code::NotFound);
    auto twice = result_of([&](auto done) { first.log->bootstrap({first.peer()}, std::move(done)); });
    ASSERT_FALSE(twice);
    EXPECT_EQ(twice.error().code(), Code::FailedPrecondition);
    gone.stop();
    write("b");
}

TEST_F(ThreeServers, SurviveBrokenConnections) {
    ASSERT_NO_FATAL_FAILURE(bootstrap_log());
    for (int i = 0; i < 30; ++i) {
        ASSERT_NO_FATAL_FAILURE(nodes[i % 3].reconnect());
        write(std::to_string(i));
    }
    write("last");
    for (auto& node : nodes) {
        ASSERT_TRUE(eventually([&] { return !node.commands().empty() && node.commands().back() == "last"; }));
        EXPECT_EQ(node.commands(), nodes[0].commands());
    }
    auto commands = nodes[0].commands();
    // Drop duplicates: a write is applied twice if it was retried after its response was lost.
    commands.erase(std::unique(commands.begin(), commands.end()), commands.end());
    EXPECT_EQ(commands.size(), 31u);
}

// Sends handcrafted messages on its own stream, like a peer.
struct FakePeer {
    explicit FakePeer(const std::string& address)
        : stub(raftwire::Peers::NewStub(grpc::CreateChannel(address, grpc::InsecureChannelCredentials()))),
          stream(stub->Send(&context, &sent)) {}
    void request_vote(const std::string& from, const std::string& to, uint64_t term) {
        raftwire::Envelope envelope;
        to_wire({from, to, term, RequestVote{1'000'000, term, false, true}}, envelope);
        envelope.set_from_address("127.0.0.1:1");
        EXPECT_TRUE(stream->Write(envelope));
    }
    grpc::ClientContext context;
    raftwire::Sent sent;
    std::unique_ptr<raftwire::Peers::Stub> stub;
    std::unique_ptr<grpc::ClientWriter<raftwire::Envelope>> stream;
};

TEST_F(ThreeServers, IgnoreDuplicateIdsAndImplausibleTerms) {
    std::mutex mutex;
    std::string lines;
    const int tap = log::add_tap(log::Level::Warn, [&](std::string_view line) {
        const std::lock_guard lock(mutex);
        lines += line;
    });
    const auto logged = [&](const std::string& text) {
        ASSERT_TRUE(eventually([&] {
            const std::lock_guard lock(mutex);
            return lines.find(text) != std::string::npos;
        }));
    };
    ASSERT_NO_FATAL_FAILURE(bootstrap_log());
    write("a");
    Node& first = leader();
    Node& other = &first == &nodes[0] ? nodes[1] : nodes[0];
    const auto term = first.terms.term.load();
    const auto id = first.log->standing().id;
    {
        FakePeer fake(first.address);
        fake.request_vote(id, id, term + 1);
        logged("it has this server's id");
        fake.request_vote(other.log->standing().id, id, term + 1);
        logged("has the same id");
        fake.request_vote("somebody", id, UINT64_MAX);
        logged("term 18446744073709551615 is implausibly");
        fake.request_vote("somebody", "who was here before", term + 1);
        raftwire::Envelope large;
        large.set_from(std::string(80u << 20, 'x'));
        fake.stream->Write(large);
        EXPECT_FALSE(fake.stream->Finish().ok());
    }
    write("b");
    EXPECT_EQ(first.terms.term, term) << "it leads on";
    log::remove_tap(tap);
}

}  // namespace
}  // namespace drover::server::raft
