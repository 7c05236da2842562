// SPDX-License-Identifier: Apache-2.0
// Cancels a run or a step at the first SIGINT, and for srun also at SIGTERM. A further SIGINT ends the
// process at once.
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
    enum class OnTermination { Detach, Cancel };  // at SIGTERM, or if the output's reader has gone

    struct Target {
        std::string name;
        std::function<Status(api::Client&)> cancel;
        std::string advice;  // if that fails
    };
    static Target run(const std::string& job_id);

    // Must be called before any other thread starts, so that they all inherit the blocked signals.
    InterruptHandler(const Streams& io, const api::Client& client, Target target,
                     OnTermination on_termination = OnTermination::Detach);
    // Raises the signal again if there was one, so that a calling script stops too.
    ~InterruptHandler();
    InterruptHandler(const InterruptHandler&) = delete;
    InterruptHandler& operator=(const InterruptHandler&) = delete;

    // Must be called once. A cancellation waits for it, so that it cannot overtake the registration.
    void set_registered(bool exists) { registered_.set_value(exists); }
    // Waits until the target has been cancelled, if that is due. Thread-safe.
    void handle_closed_output() const;

 private:
    enum class Phase { Listening, Cancelling, Cancelled };
    bool has_pending_signal() const;
    void await_cancellation() const;
    void handle(std::future<bool>& registered);

    const Streams& io_;
    api::Client client_;
    const Target target_;
    sigset_t signals_{};
    std::promise<bool> registered_;
    int received_ = 0;  // the signal that began the cancellation
    std::atomic<bool> stopped_ = false;
    std::atomic<Phase> phase_ = Phase::Listening;
    std::thread thread_;
};

}  // namespace drover::cli
