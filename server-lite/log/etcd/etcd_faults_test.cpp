// SPDX-License-Identifier: Apache-2.0
// Tests EtcdLog against an etcd that is paused, killed, full, restored, or rejects our certificate.
#include <gtest/gtest.h>

#include <fstream>

#include "http/testing/authority.h"
#include "server-lite/testing/etcd_fixture.h"

namespace drover::server::etcd {
namespace {

using raft::LogDir;
using raft::propose;
using EtcdFaults = EtcdTest;

EtcdLogOptions at(const EtcdProcess& etcd) {
    EtcdLogOptions options;
    options.client.endpoints = {etcd.endpoint()};
    return options;
}

EtcdLogOptions without_retries(EtcdLogOptions options = EtcdEngine::options("")) {
    options.connect_timeout_ns = 0;
    return options;
}

bool has(const std::string& text, const std::string& part) {
    return text.find(part) != std::string::npos;
}

TEST_F(EtcdFaults, AKilledEtcdLosesNothingAndDoesNothingTwice) {
    EtcdProcess etcd;
    Writer writer("cluster", at(etcd)), reader("cluster", at(etcd));
    writer.start();
    reader.start();
    std::atomic<bool> over{false};
    std::atomic<int> open{0}, written{0};
    std::mutex mutex;
    std::vector<std::string> acknowledged;
    std::thread proposes([&] {
        for (int i = 0; !over; ++i) {
            while (open > 20) std::this_thread::yield();
            ++open;
            auto& log = writer.leads() ? *writer.log : *reader.log;
            log.propose(std::to_string(i), 0, [&, i](const Result<uint64_t>& index) {
                --open;
                if (!index) return;
                ++written;
                const std::lock_guard lock(mutex);
                acknowledged.push_back(std::to_string(i));
            });
        }
    });
    for (int round = 0; round < 4; ++round) {
        const int before = written;
        EXPECT_TRUE(eventually([&] { return written > before + 100; }));
        etcd.kill();
        etcd.start();
    }
    const int before = written;
    EXPECT_TRUE(eventually([&] { return written > before; }));
    over = true;
    proposes.join();
    ASSERT_TRUE(eventually([&] { return open == 0; }));
    for (auto* server : {&writer, &reader})
        ASSERT_TRUE(eventually([&] { return read_index(*server->log).has_value(); }));
    for (auto* server : {&writer, &reader}) {
        auto commands = server->commands();
        std::sort(commands.begin(), commands.end());
        EXPECT_EQ(std::unique(commands.begin(), commands.end()), commands.end()) << "written twice";
        for (const auto& command : acknowledged)
            EXPECT_TRUE(std::binary_search(commands.begin(), commands.end(), command)) << command;
    }
    // A new leader's empty entry, or a write whose outcome was unknown, can follow the first server's
    // barrier.
    EXPECT_TRUE(eventually([&] { return writer.machine.read() == reader.machine.read(); }))
        << writer.machine.read().size() << " and " << reader.machine.read().size() << " entries";
}

TEST_F(EtcdFaults, WithoutEtcdNobodyLeadsAndTheStateCanBeRead) {
    EtcdProcess etcd;
    Writer writer("cluster", at(etcd));
    writer.start();
    ASSERT_TRUE(eventually([&] { return writer.leads(); }));
    ASSERT_TRUE(propose(*writer.log, "a"));
    etcd.signal(SIGSTOP);
    EXPECT_EQ(propose(*writer.log, "b").error().code(), Code::Cancelled) << "the write may still commit";
    EXPECT_FALSE(writer.leads());
    EXPECT_FALSE(writer.log->standing().leader);
    EXPECT_EQ(propose(*writer.log, "c").error().code(), Code::Unavailable);
    EXPECT_EQ(read_index(*writer.log).error().code(), Code::Unavailable);
    EXPECT_EQ(writer.commands(), std::vector<std::string>{"a"});
    Writer other("cluster", without_retries(at(etcd)));
    EXPECT_TRUE(has(other.error, etcd.endpoint())) << other.error;
    etcd.signal(SIGCONT);
    ASSERT_TRUE(eventually([&] { return writer.leads(); }));
    ASSERT_TRUE(propose(*writer.log, "d"));
    const auto commands = writer.commands();
    EXPECT_EQ(commands.back(), "d");
    EXPECT_EQ(std::count(commands.begin(), commands.end(), "c"), 0);
}

TEST_F(EtcdFaults, AFullEtcdRejectsWritesUntilSpaceIsFreed) {
    EtcdProcess etcd({"--quota-backend-bytes=20000000"});
    Writer writer("cluster", at(etcd));
    writer.start();
    ASSERT_TRUE(eventually([&] { return writer.leads(); }));
    ASSERT_TRUE(propose(*writer.log, "a"));
    auto somebody = Client::open(at(etcd).client);  // another etcd user, who fills it up
    ASSERT_TRUE(somebody);
    for (int i = 0;; ++i) {
        rpc::TxnRequest txn;
        put(txn, fmt::format("files/{}", i), std::string(900'000, 'x'));
        if (!(*somebody)->call(txn)) break;
        ASSERT_LT(i, 1000);
    }
    const auto result = propose(*writer.log, "b");
    ASSERT_FALSE(result);
    EXPECT_EQ(result.error().code(), Code::ResourceExhausted) << result.error().message();
    EXPECT_TRUE(has(result.error().message(), "until etcd has free space")) << result.error().message();
    etcd.control({"del", "--prefix", "files/"});
    // Follow the recovery steps in docs/operating/etcd.md.
    const auto status = etcd.control({"get", "x", "-w", "fields"});
    const auto revision = status.find("\"Revision\" : ");
    ASSERT_NE(revision, std::string::npos) << status;
    etcd.control({"compact", "--physical", std::to_string(std::stoll(status.substr(revision + 13)))});
    etcd.control({"defrag"});
    etcd.control({"alarm", "disarm"});
    ASSERT_TRUE(eventually(
        [&] { return propose(*writer.log, "c").has_value(); }));  // it may have lost leadership meanwhile
    EXPECT_EQ(writer.commands(), (std::vector<std::string>{"a", "c"}));
}

TEST_F(EtcdFaults, RunningServersAdoptARestoredEtcd) {
    EtcdProcess etcd;
    Writer writer("cluster", at(etcd)), reader("cluster", at(etcd));
    writer.start();
    ASSERT_TRUE(eventually([&] { return writer.leads(); }));
    reader.start();
    for (int i = 0; i < 30; ++i) ASSERT_TRUE(propose(*writer.log, std::to_string(i)));
    const auto backup = join_path(etcd.dir.path, "backup");
    etcd.control({"snapshot", "save", backup});
    const auto saved = writer.commands();
    ASSERT_TRUE(propose(*writer.log, "lost"));
    etcd.restore(backup);
    ASSERT_TRUE(eventually(
        [&] { return (writer.leads() || reader.leads()) && !has(writer.commands().back(), "lost"); }));
    ASSERT_TRUE(
        eventually([&] { return propose(*(writer.leads() ? writer : reader).log, "new").has_value(); }));
    for (auto* server : {&writer, &reader})
        ASSERT_TRUE(eventually([&] { return read_index(*server->log).has_value(); }));
    const auto now = writer.commands();
    EXPECT_EQ(reader.commands(), now);
    ASSERT_GT(now.size(), saved.size());
    EXPECT_TRUE(std::equal(saved.begin(), saved.end(), now.begin()));
    EXPECT_EQ(std::count(now.begin(), now.end(), "lost"), 0);
    EXPECT_EQ(now.back(), "new");
}

TEST_F(EtcdFaults, ALaggingServerCatchesUpFromTheSnapshot) {
    const LogDir prefix;
    Writer writer(prefix.path), late(prefix.path);
    writer.start();
    ASSERT_TRUE(eventually([&] { return writer.leads(); }));
    for (int i = 0; i < 100; ++i) ASSERT_TRUE(propose(*writer.log, std::to_string(i)));
    ASSERT_TRUE(eventually([&] { return writer.log->standing().snapshot_index > 50; }));
    late.start();
    ASSERT_TRUE(eventually([&] { return read_index(*late.log).has_value(); }));
    EXPECT_EQ(late.machine.read(), writer.machine.read());
}

TEST_F(EtcdFaults, AServerBelongsToOneCluster) {
    const LogDir one, two;
    Writer a(one.path), b(two.path);
    const auto of_a = [&](const std::string& prefix) {
        auto options = without_retries();
        options.dir = a.dir.path;
        return Writer(prefix, std::move(options)).error;
    };
    EXPECT_TRUE(has(of_a(two.path), "belongs to another cluster")) << of_a(two.path);
    EXPECT_EQ(of_a(one.path), "");
    EtcdEngine::etcd().control({"del", "--prefix", one.path});
    EXPECT_TRUE(has(of_a(one.path), "restore etcd from its backup")) << of_a(one.path);

    // A second server with a copy of the data directory is detected, and only one of the two continues.
    b.start();
    ASSERT_TRUE(eventually([&] { return b.leads(); }));
    auto options = EtcdEngine::options("");
    options.dir = b.dir.path;
    Writer copy(two.path, options);
    copy.start();
    const auto found_out = [](Writer& server) {
        const auto read = read_index(*server.log);
        return !read && has(read.error().message(), "has the same ID as this one");
    };
    ASSERT_TRUE(eventually([&] { return found_out(b) || found_out(copy); }));
    auto& other = found_out(b) ? copy : b;
    ASSERT_TRUE(eventually([&] { return other.leads(); }));
    EXPECT_TRUE(propose(*other.log, "x"));
}

TEST_F(EtcdFaults, MigratesALocalStateToAnEmptyEtcd) {
    const LogDir prefix;
    auto options = without_retries();
    options.id = "11111111-1111-1111-1111-111111111111";
    options.index = 3;
    options.term = 7;
    const std::vector<std::string> before = {"", "a", "b"};
    Writer moved(prefix.path, options, before), other(prefix.path);
    EXPECT_EQ(other.machine.read(), before);
    moved.start();
    ASSERT_TRUE(eventually([&] { return moved.terms.term != 0; }));
    EXPECT_EQ(moved.terms.term, 8u);
    EXPECT_EQ(*propose(*moved.log, "c"), 5u);
    EXPECT_EQ(moved.log->standing().id, options.id);
    // A repeated migration, as after a crash, changes nothing. A different server with its own state is
    // rejected.
    EXPECT_EQ(Writer(prefix.path, options, before).commands(), moved.commands());
    options.id = "22222222-2222-2222-2222-222222222222";
    EXPECT_TRUE(has(Writer(prefix.path, options, before).error, "another cluster"));
}

TEST_F(EtcdFaults, NeverSkipsUnreadableData) {
    const LogDir prefix;
    auto& etcd = EtcdEngine::etcd();
    Writer writer(prefix.path), reader(prefix.path);
    writer.start();
    ASSERT_TRUE(eventually([&] { return writer.leads(); }));
    ASSERT_TRUE(propose(*writer.log, "a"));
    reader.start();
    ASSERT_TRUE(read_index(*reader.log));
    etcd.control({"put", prefix.path + "/log/0000000000000003", "garbage"});
    ASSERT_TRUE(eventually(
        [&] { return has(read_index(*reader.log).error().message(), "is not a drover log record"); }));
    EXPECT_EQ(reader.commands(), std::vector<std::string>{"a"});
    etcd.control({"put", prefix.path + "/snapshot", "garbage"});
    EXPECT_TRUE(has(Writer(prefix.path).error, "is not a drover snapshot"));
}

TEST_F(EtcdFaults, RequiresTrustedCertificates) {
    const LogDir files;
    const http::testing::Authority authority, unknown("Somebody");
    const auto write = [&](const std::string& name, const std::string& text) {
        EXPECT_TRUE(write_file(join_path(files.path, name), text));
        return join_path(files.path, name);
    };
    const auto server = authority.issue({"127.0.0.1"}), client = authority.issue({"server"});
    const auto stranger = unknown.issue({"server"});
    const auto ca = write("ca.pem", authority.pem());
    EtcdProcess etcd({"--cert-file=" + write("server.pem", server.pem),
                      "--key-file=" + write("server.key", server.key_pem), "--client-cert-auth",
                      "--trusted-ca-file=" + ca},
                     "https");
    auto options = at(etcd);
    options.client.ca_file = ca;
    options.client.cert_file = write("client.pem", client.pem);
    options.client.key_file = write("client.key", client.key_pem);
    Writer good("cluster", options);
    ASSERT_EQ(good.error, "");
    good.start();
    ASSERT_TRUE(eventually([&] { return good.leads(); }));

    const auto refused = [&](const std::function<void(ConnectionOptions&)>& change) {
        auto other = without_retries(options);
        change(other.client);
        return Writer("cluster", other).error;
    };
    const auto of_unknown = refused([&](auto& o) { o.ca_file = write("unknown.pem", unknown.pem()); });
    EXPECT_TRUE(has(of_unknown, etcd.endpoint()) && has(of_unknown, "certificate verify failed"))
        << of_unknown;
    for (const auto& error : {refused([&](auto& o) { o.cert_file = o.key_file = ""; }), refused([&](auto& o) {
                                  o.cert_file = write("stranger.pem", stranger.pem);
                                  o.key_file = write("stranger.key", stranger.key_pem);
                              }),
                              refused([&](auto& o) {
                                  o = {{"http" + etcd.endpoint().substr(5)}, "", "", ""};
                              })})
        EXPECT_TRUE(has(error, "it may require https or a trusted client certificate")) << error;
    EXPECT_TRUE(
        has(refused([&](auto& o) { o.key_file = ""; }), "cert_file and key_file must be set together"));
    EXPECT_TRUE(has(refused([&](auto& o) { o.ca_file = "/nowhere/ca.pem"; }), "/nowhere/ca.pem"));
    EXPECT_TRUE(
        has(refused([&](auto& o) { o.endpoints = {"127.0.0.1:2379"}; }), "expected http://host:port"));
    EXPECT_TRUE(has(refused([&](auto& o) { o.endpoints = {"http" + etcd.endpoint().substr(5)}; }),
                    "no endpoint uses them"));
}

}  // namespace
}  // namespace drover::server::etcd
