// SPDX-License-Identifier: Apache-2.0
// Simulates many clients for tests/bench/cluster_scale.py. Each has its own ServerLink and connection,
// registers, sends heartbeats and keeps a blocking query for its allocations open. All are copies, with new
// IDs, of the node on standard input (a /v1/node response).
//
//   cluster_clients COUNT RPC_PORT < node.json
//
// Prints "ready" when all are registered, and runs until killed. The server must listen on all loopback
// addresses.
#include <iostream>
#include <thread>

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>

#include "agent/link/remote_cluster.h"
#include "agent/link/server_link.h"
#include "base/log.h"
#include "base/strings.h"
#include "base/uuid.h"
#include "model/json/json.h"
#include "model/status.h"

using namespace drover;

namespace {

constexpr uint64_t kClientsMax = 60'000;

class Client {
 public:
    // Each client dials a different loopback address to get its own connection, because gRPC shares one
    // connection among all channels to the same address.
    Client(uint64_t number, uint64_t port, const model::Node& like, boost::asio::io_context& io,
           const std::function<void()>& ready)
        : node_(std::make_shared<model::Node>(like)) {
        node_->set_id(new_uuid());
        node_->set_secret_id(new_uuid());
        node_->set_name(fmt::format("client-{}", number));
        const auto address = fmt::format("127.1.{}.{}:{}", number / 250, number % 250 + 1, port);
        auto cluster = agent::RemoteCluster::create({address});
        if (!cluster) abort_with(cluster.error().message(), __FILE__, __LINE__);
        cluster_ = std::move(*cluster);
        agent::ServerLink::Callbacks callbacks;
        callbacks.node = [node = node_] { return node; };
        callbacks.wanted = [](const auto&) { return std::vector<std::string>(); };
        callbacks.apply = [this, ready](const auto&, const auto&) {
            if (!std::exchange(known_, true)) ready();
        };
        callbacks.acknowledged = [](const auto&, const auto&) {};
        link_ = std::make_unique<agent::ServerLink>(io, *cluster_, std::move(callbacks),
                                                    agent::ServerLink::Timing());
        link_->start();
    }

 private:
    const std::shared_ptr<model::Node> node_;
    std::unique_ptr<agent::RemoteCluster> cluster_;
    std::unique_ptr<agent::ServerLink> link_;
    bool known_ = false;
};

}  // namespace

int main(int argc, char** argv) {
    const auto count = argc == 3 ? parse_uint(argv[1]) : std::nullopt;
    const auto port = argc == 3 ? parse_uint(argv[2]) : std::nullopt;
    if (!count || *count > kClientsMax || !port || *port > 65535) {
        fmt::print(stderr, "usage: cluster_clients COUNT RPC_PORT < node.json (at most {} clients)\n",
                   kClientsMax);
        return 2;
    }
    log::Options quiet;
    quiet.level = log::Level::Error;
    log::configure(quiet);
    const std::string text(std::istreambuf_iterator<char>(std::cin), {});
    model::Node node;
    if (const auto read = model::json::decode(text, node); !read) {
        fmt::print(stderr, "the node on standard input: {}\n", read.error().message());
        return 2;
    }
    boost::asio::io_context io;
    const auto work = boost::asio::make_work_guard(io);
    uint64_t known = 0;  // used only by the thread that runs `io`
    std::thread thread([&io] { io.run(); });
    std::vector<std::unique_ptr<Client>> clients;
    for (uint64_t i = 0; i < *count; ++i) {
        clients.push_back(std::make_unique<Client>(i, *port, node, io, [&known, &count] {
            if (++known == *count) std::cout << "ready" << std::endl;
        }));
        std::this_thread::sleep_for(std::chrono::milliseconds(1));  // machines do not all start at once
    }
    thread.join();
}
