// SPDX-License-Identifier: Apache-2.0
// Copies the agent's log to syslog. syslog(3) blocks while the daemon is stalled, so it runs on a thread of
// its own, behind a bounded queue. Lines that overflow the queue are dropped and counted.
#pragma once
#include <memory>
#include <thread>

namespace drover::agentconfig {
class AgentConfig;
}

namespace drover::daemon {

class SyslogWriter {
 public:
    ~SyslogWriter();  // waits up to a second for queued lines

    // Starts, stops or changes the copying, according to a validated configuration.
    void configure(const agentconfig::AgentConfig& config);

 private:
    struct Queue;
    void start();

    std::shared_ptr<Queue> queue_;  // shared with the thread, which is abandoned if it is blocked at exit
    std::thread thread_;
    int tap_ = 0;
};

}  // namespace drover::daemon
