// SPDX-License-Identifier: Apache-2.0
#include "agent/integrations/common/fingerprinter.h"

#include "base/clock.h"
#include "base/log.h"

namespace drover::agent {
namespace {

constexpr auto kUnknownPause = std::chrono::seconds(3);
constexpr auto kKnownPause = std::chrono::minutes(1);

}  // namespace

IntegrationFingerprinter::IntegrationFingerprinter(boost::asio::io_context& io, Probe question,
                                                   Changed changed)
    : strand_(boost::asio::make_strand(io)),
      question_(std::move(question)),
      changed_(std::move(changed)),
      timer_(strand_) {}

IntegrationFingerprinter::Attributes IntegrationFingerprinter::attributes() const {
    const std::lock_guard lock(mutex_);
    return known_;
}

std::shared_ptr<IntegrationFingerprinter> IntegrationFingerprinter::start(boost::asio::io_context& io,
                                                                          Probe question, Changed changed) {
    std::shared_ptr<IntegrationFingerprinter> watch(
        new IntegrationFingerprinter(io, std::move(question), std::move(changed)));
    run_on(watch->strand_, [watch] { watch->ask(); });
    return watch;
}

void IntegrationFingerprinter::ask() {
    question_.client->call(strand_, {.path = question_.path},
                           [weak = weak_from_this()](const Result<http::Response>& answer) {
                               if (const auto self = weak.lock()) self->answered(answer);
                           });
}

void IntegrationFingerprinter::answered(const Result<http::Response>& answer) {
    auto attributes = answer ? question_.read(answer->body) : Result<Attributes>(answer.error());
    if (attributes && *attributes != known_) {
        {
            const std::lock_guard lock(mutex_);
            known_ = std::move(*attributes);
        }
        changed_();
    } else if (!attributes && answer && !std::exchange(told_, true)) {
        log::warn(question_.client->component(), question_.consequence,
                  {{"error", attributes.error().message()}});
    }
    timer_.expires_after(known_.empty() ? kUnknownPause : kKnownPause);
    timer_.async_wait([weak = weak_from_this()](const boost::system::error_code& aborted) {
        if (const auto self = weak.lock(); self && !aborted) self->ask();
    });
}

}  // namespace drover::agent
