// SPDX-License-Identifier: Apache-2.0
#include "agent/integrations/consul/relay.h"

#include <gtest/gtest.h>

#include <boost/asio/local/stream_protocol.hpp>
#include <boost/asio/read.hpp>
#include <boost/asio/write.hpp>

#include "base/uuid.h"
#include "tests/support/eventually.h"

namespace drover::agent {
namespace {

TEST(ConsulRelay, CopiesBothWaysAndForwardsAHalfClose) {
    namespace asio = boost::asio;
    using Unix = asio::local::stream_protocol;
    using boost::system::error_code;
    // The leading NUL makes these abstract socket addresses.
    const std::string task_address = '\0' + new_uuid(), consul_address = '\0' + new_uuid();
    asio::io_context io;
    Unix::acceptor for_task(io, task_address), for_consul(io, consul_address);
    const auto relay = relay_to_consul(asio::make_strand(io), UniqueFd(for_task.release()),
                                       [&] { return "unix://" + consul_address; });
    const auto run_until = [&](const bool& done) {
        return test_support::eventually([&] {
            io.poll();
            return done;
        });
    };
    Unix::socket task(io), consul(io);
    task.connect(task_address);
    bool accepted = false;
    for_consul.async_accept(consul, [&](error_code error) { accepted = !error; });
    ASSERT_TRUE(run_until(accepted));

    std::string sent;
    for (int i = 0; i < 100'000; ++i) sent += std::to_string(i);
    for (auto* from : {&task, &consul}) {
        std::string received;
        bool eof = false;
        asio::async_write(*from, asio::buffer(sent),
                          [&](error_code, size_t) { from->shutdown(Unix::socket::shutdown_send); });
        asio::async_read(from == &task ? consul : task, asio::dynamic_buffer(received),
                         [&](error_code error, size_t) { eof = error == asio::error::eof; });
        ASSERT_TRUE(run_until(eof));
        EXPECT_TRUE(received == sent);
    }
}

}  // namespace
}  // namespace drover::agent
