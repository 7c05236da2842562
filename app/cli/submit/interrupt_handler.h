// SPDX-License-Identifier: Apache-2.0
// Cancels a run at the first SIGINT. A second one ends the process at once.
#pragma once
#include <signal.h>

#include <atomic>
#include <future>
#include <string>
#include <thread>

#include "api/client/client.h"
#include "cli/framework/command.h"

namespace drover::cli {

class InterruptHandler {
 public:
    // Must be called before any other thread starts, so that they all inherit the blocked signal.
    InterruptHandler(const Streams& io, const api::Client& client, std::string job_id);
    // Raises the signal again if there was one, so that a calling script stops too.
    ~InterruptHandler();
    InterruptHandler(const InterruptHandler&) = delete;
    InterruptHandler& operator=(const InterruptHandler&) = delete;

    // Must be called once. A cancellation waits for it, so that it cannot overtake the registration.
    void set_registered(bool exists) { registered_.set_value(exists); }
    // If SIGINT has arrived, waits until the run has been cancelled. Thread-safe.
    void await_cancellation() const;

 private:
    enum class Phase { Listening, Cancelling, Cancelled };
    void handle(std::future<bool>& registered);

    const Streams& io_;
    api::Client client_;
    const std::string job_id_;
    sigset_t signals_{};
    std::promise<bool> registered_;
    std::atomic<bool> stopped_ = false;
    std::atomic<Phase> phase_ = Phase::Listening;
    std::thread thread_;
};

}  // namespace drover::cli
