// SPDX-License-Identifier: Apache-2.0
// One plugin process of `plugin run`, and blocking calls to it through the agent's RPC client. Output is
// printed while a call waits.
#pragma once
#include <future>
#include <memory>

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>

#include "agent/host/plugin_rpc.h"
#include "cli/plugin/run/transcript.h"

namespace drover::cli {

class PluginSession {
 public:
    struct Options {
        std::string binary;
        sdk::StringMap env;
        std::string fifo_prefix;            // a unique path prefix for the plugin's output
        bool gdb = false;                   // gives gdb the terminal, and disables timeouts
        std::function<bool()> interrupted;  // if it returns true, the current wait fails with Cancelled
    };
    PluginSession(Options options, Transcript& transcript);
    ~PluginSession();  // kills the process if it is still running

    Status start();
    // Shuts the plugin down and prints how it exited. With gdb, waits for the user to quit.
    void finish();

    agent::PluginRpc& rpc() { return *rpc_; }
    const agent::HostLimits& limits() const { return limits_; }
    void keep_open(std::unique_ptr<agent::OpenCall> call) { open_calls_.push_back(std::move(call)); }

    // Passes a callback to `send`, and waits for its first result.
    template <class T>
    Result<T> call(const std::function<void(agent::Done<T>)>& send) {
        const auto promise = std::make_shared<std::promise<Result<T>>>();
        auto future = promise->get_future();
        send([promise, set = std::make_shared<std::atomic_flag>()](Result<T> result) {
            if (!set->test_and_set()) promise->set_value(std::move(result));
        });
        DROVER_CHECK(
            wait([&] { return future.wait_for(std::chrono::seconds(0)) == std::future_status::ready; }));
        return future.get();
    }

 private:
    Status wait(const std::function<bool()>& condition);
    Status spawn(const std::string& out, const std::string& err);
    bool exited();

    const Options options_;
    Transcript& transcript_;
    agent::HostLimits limits_;
    boost::asio::io_context io_;
    boost::asio::executor_work_guard<boost::asio::io_context::executor_type> work_{io_.get_executor()};
    pid_t pid_ = 0;  // of the plugin or gdb; 0 once it has been reaped
    std::shared_ptr<agent::PluginRpc> rpc_;
    std::vector<std::unique_ptr<agent::OpenCall>> open_calls_;
};

}  // namespace drover::cli
