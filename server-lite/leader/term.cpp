// SPDX-License-Identifier: Apache-2.0
#include "server-lite/leader/term.h"

#include "base/clock.h"
#include "base/log.h"

namespace drover::server {

// Checks this server's role in the consensus log as well as `ended_`, because leadership can be lost before
// end() is called.
bool Term::has_ended() const {
    if (ended_) return true;
    const auto standing = replica_.log().standing();
    return standing.role != raft::Role::Leader || standing.term != number_;
}

int64_t Term::steady_since() const {
    const int64_t awake = awake_.since();
    return awake == awake_at_election_ ? elected_at_ : awake;
}

bool Term::clock_is_settled() const {
    return awake_.step_age().value_or(kClockSettleNs) >= kClockSettleNs && !clock_in_doubt();
}

void Term::post(std::function<void()> work) {
    replica_.pool.post([self = shared_from_this(), work = std::move(work)] {
        if (!self->ended_) work();
    });
}

uint64_t Term::after(int64_t delay, std::function<void()> work) {
    return replica_.timers.schedule(replica_.runtime.mono_now() + delay,
                                    [weak = weak_from_this(), work = std::move(work)]() mutable {
                                        if (const auto self = weak.lock()) self->post(std::move(work));
                                    });
}

void Term::propose(cmd::Command command, raft::Consensus::Done done) {
    command.set_decided_on(restored_);
    replica_.propose(
        std::move(command),
        [self = shared_from_this(), done = std::move(done)](Result<uint64_t> index) {
            if (!index && self->has_ended())
                index = Error(Code::Cancelled, "this server is no longer the leader");
            done(std::move(index));
        },
        number_);
}

void Term::propose_quietly(cmd::Command command, std::string_view what) {
    propose(std::move(command), [what = std::string(what)](const Result<uint64_t>& index) {
        if (!index && index.error().code() != Code::Cancelled)
            log::error("server", "failed to " + what, {{"error", index.error().message()}});
    });
}

void Term::propose_with_retry(cmd::Command command, std::string_view what, std::function<void()> again) {
    propose(std::move(command), [this, what = std::string(what),
                                 again = std::move(again)](const Result<uint64_t>& index) {
        if (index || index.error().code() == Code::Cancelled) return;
        log::error("server", "failed to " + what + ", trying again", {{"error", index.error().message()}});
        after(kSecond, again);
    });
}

}  // namespace drover::server
