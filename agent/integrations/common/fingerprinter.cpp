// SPDX-License-Identifier: Apache-2.0
#include "agent/integrations/common/fingerprinter.h"

#include "base/clock.h"
#include "base/log.h"

namespace drover::agent {
namespace {

constexpr auto kRetryInterval = std::chrono::seconds(3);
constexpr auto kRefreshInterval = std::chrono::minutes(1);

}  // namespace

IntegrationFingerprinter::IntegrationFingerprinter(boost::asio::io_context& io, Probe probe, Changed changed)
    : strand_(boost::asio::make_strand(io)),
      probe_(std::move(probe)),
      changed_(std::move(changed)),
      timer_(strand_) {}

IntegrationFingerprinter::Attributes IntegrationFingerprinter::attributes() const {
    const std::lock_guard lock(mutex_);
    return attributes_;
}

std::shared_ptr<IntegrationFingerprinter> IntegrationFingerprinter::start(boost::asio::io_context& io,
                                                                          Probe probe, Changed changed) {
    std::shared_ptr<IntegrationFingerprinter> watch(
        new IntegrationFingerprinter(io, std::move(probe), std::move(changed)));
    run_on(watch->strand_, [watch] { watch->poll(); });
    return watch;
}

void IntegrationFingerprinter::poll() {
    probe_.client->call(strand_, {.path = probe_.path},
                        [weak = weak_from_this()](const Result<http::Response>& response) {
                            if (const auto self = weak.lock()) self->on_response(response);
                        });
}

void IntegrationFingerprinter::on_response(const Result<http::Response>& response) {
    auto attributes = response ? probe_.read(response->body) : Result<Attributes>(response.error());
    if (attributes && *attributes != attributes_) {
        {
            const std::lock_guard lock(mutex_);
            attributes_ = std::move(*attributes);
        }
        changed_();
    } else if (!attributes && response && !std::exchange(warned_, true)) {
        log::warn(probe_.client->component(), probe_.consequence, {{"error", attributes.error().message()}});
    }
    timer_.expires_after(attributes_.empty() ? kRetryInterval : kRefreshInterval);
    timer_.async_wait([weak = weak_from_this()](const boost::system::error_code& aborted) {
        if (const auto self = weak.lock(); self && !aborted) self->poll();
    });
}

}  // namespace drover::agent
