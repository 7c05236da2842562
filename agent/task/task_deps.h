// SPDX-License-Identifier: Apache-2.0
// The services of the agent that task runners use. agent/wiring.cpp creates them.
#pragma once
#include <memory>
#include <string>
#include <vector>

#include "agent/host/driver.h"
#include "agent/task/hooks/hook.h"

namespace boost::asio {
class thread_pool;
}

namespace drover::agent {

class SharedCores;
class StartLimiter;
class Store;
class TaskReaper;
class Tokens;
class UserPool;

// Shared by all task runners, which it must outlive. Every member is thread-safe.
struct TaskDeps {
    std::vector<Hook> hooks;         // in order
    boost::asio::thread_pool& pool;  // for blocking work
    // For cleanup after an exit, which must not queue behind the starts of a thousand other tasks.
    boost::asio::thread_pool& end_pool;
    Store& store;
    UserPool& users;
    LogCollector& logs;
    ports::TaskSockets& sockets;
    std::shared_ptr<Tokens> tokens;
    std::shared_ptr<SharedCores> cores;
    std::shared_ptr<StartLimiter> start_limiter;
    std::shared_ptr<TaskReaper> reaper;
    DriverLookup driver;
    NodeSource node;
    const agentconfig::Client& client;
    std::string region, boot_id;
};

}  // namespace drover::agent
