// SPDX-License-Identifier: Apache-2.0
#include "cli/submit/interrupt_handler.h"

#include <unistd.h>

#include "cli/job/plain_error.h"
#include "cli/submit/run_watcher.h"

namespace drover::cli {
namespace {

constexpr std::chrono::milliseconds kInterruptPollInterval(50);

// A shell without job control starts background commands with SIGINT ignored.
bool is_ignored(int signal_number) {
    struct sigaction action {};
    return ::sigaction(signal_number, nullptr, &action) != 0 || action.sa_handler == SIG_IGN;
}

void unblock(int signal_number) {
    sigset_t one;
    sigemptyset(&one);
    sigaddset(&one, signal_number);
    ::pthread_sigmask(SIG_UNBLOCK, &one, nullptr);
}

}  // namespace

InterruptHandler::Target InterruptHandler::run(const std::string& job_id) {
    return {job_id, [job_id](api::Client& client) { return cancel_submitted_run(client, job_id); },
            "Try: drover job cancel " + job_id};
}

InterruptHandler::InterruptHandler(const Streams& io, const api::Client& client, Target target,
                                   OnTermination on_termination)
    : io_(io), client_(attached_client(client)), target_(std::move(target)) {
    sigemptyset(&signals_);
    if (!is_ignored(SIGINT)) sigaddset(&signals_, SIGINT);
    if (on_termination == OnTermination::Cancel && !is_ignored(SIGTERM)) sigaddset(&signals_, SIGTERM);
    ::pthread_sigmask(SIG_BLOCK, &signals_, nullptr);
    thread_ = std::thread([this, registered = registered_.get_future()]() mutable { handle(registered); });
}

InterruptHandler::~InterruptHandler() {
    await_cancellation();
    stopped_ = true;
    thread_.join();
    ::pthread_sigmask(SIG_UNBLOCK, &signals_, nullptr);
    if (received_ != 0) static_cast<void>(::raise(received_));
}

void InterruptHandler::handle_closed_output() const {
    if (sigismember(&signals_, SIGTERM) == 1) ::kill(::getpid(), SIGTERM);
    await_cancellation();
}

bool InterruptHandler::has_pending_signal() const {
    sigset_t pending;
    const auto is_due = [&](int one) {
        return sigismember(&pending, one) == 1 && sigismember(&signals_, one) == 1;
    };
    return ::sigpending(&pending) == 0 && (is_due(SIGINT) || is_due(SIGTERM));
}

void InterruptHandler::await_cancellation() const {
    // handle() changes the phase before it takes the signal, so one of the two tests sees it.
    while ((has_pending_signal() && phase_ != Phase::Cancelled) || phase_ == Phase::Cancelling)
        std::this_thread::sleep_for(kInterruptPollInterval);
}

void InterruptHandler::handle(std::future<bool>& registered) {
    for (; !has_pending_signal(); std::this_thread::sleep_for(kInterruptPollInterval))
        if (stopped_) return;
    phase_ = Phase::Cancelling;
    ::sigwait(&signals_, &received_);
    unblock(SIGINT);  // SIGTERM stays blocked, because timeout(1) sends it twice
    print_run_note(io_,
                   fmt::format("Cancelling {}{}", target_.name,
                               received_ == SIGINT ? "; press Ctrl-C again to leave without waiting" : ""));
    if (const auto sent = registered.get() ? target_.cancel(client_) : Status(); !sent) {
        print_run_note(io_,
                       fmt::format("It was not cancelled: {}. {}",
                                   plain_error(sent.error(), "submit-job").message(), target_.advice),
                       &sent.error());
        unblock(received_);
        static_cast<void>(::raise(received_));
    }
    phase_ = Phase::Cancelled;
    // Only this thread can receive the second signal.
    while (!stopped_) std::this_thread::sleep_for(kInterruptPollInterval);
}

}  // namespace drover::cli
