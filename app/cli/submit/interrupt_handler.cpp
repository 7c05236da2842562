// SPDX-License-Identifier: Apache-2.0
#include "cli/submit/interrupt_handler.h"

#include "cli/job/plain_error.h"
#include "cli/submit/run_watcher.h"

namespace drover::cli {
namespace {

constexpr std::chrono::milliseconds kInterruptPollInterval(50);

bool is_interrupt_pending() {
    sigset_t pending;
    return ::sigpending(&pending) == 0 && sigismember(&pending, SIGINT) == 1;
}

}  // namespace

InterruptHandler::InterruptHandler(const Streams& io, const api::Client& client, std::string job_id)
    : io_(io), client_(attached_client(client)), job_id_(std::move(job_id)) {
    sigemptyset(&signals_);
    sigaddset(&signals_, SIGINT);
    struct sigaction action {};
    // A shell without job control starts background commands with SIGINT ignored.
    if (::sigaction(SIGINT, nullptr, &action) != 0 || action.sa_handler == SIG_IGN) return;
    ::pthread_sigmask(SIG_BLOCK, &signals_, nullptr);
    thread_ = std::thread([this, registered = registered_.get_future()]() mutable { handle(registered); });
}

InterruptHandler::~InterruptHandler() {
    if (!thread_.joinable()) return;
    await_cancellation();
    stopped_ = true;
    thread_.join();
    ::pthread_sigmask(SIG_UNBLOCK, &signals_, nullptr);
    if (phase_ != Phase::Listening) static_cast<void>(::raise(SIGINT));
}

void InterruptHandler::await_cancellation() const {
    // handle() changes the phase before it takes the signal, so one of the two tests sees it.
    while (is_interrupt_pending() || phase_ == Phase::Cancelling)
        std::this_thread::sleep_for(kInterruptPollInterval);
}

void InterruptHandler::handle(std::future<bool>& registered) {
    for (; !is_interrupt_pending(); std::this_thread::sleep_for(kInterruptPollInterval))
        if (stopped_) return;
    phase_ = Phase::Cancelling;
    int taken = 0;
    ::sigwait(&signals_, &taken);
    ::pthread_sigmask(SIG_UNBLOCK, &signals_, nullptr);
    print_run_note(io_, fmt::format("Cancelling {}; press Ctrl-C again to leave without waiting", job_id_));
    if (const auto sent = registered.get() ? cancel_submitted_run(client_, job_id_) : Status(); !sent) {
        print_run_note(io_,
                       fmt::format("The run was not cancelled: {}. Try: drover job cancel {}",
                                   plain_error(sent.error(), "submit-job").message(), job_id_),
                       &sent.error());
        static_cast<void>(::raise(SIGINT));
    }
    phase_ = Phase::Cancelled;
    // Only this thread can receive the second signal.
    while (!stopped_) std::this_thread::sleep_for(kInterruptPollInterval);
}

}  // namespace drover::cli
