// SPDX-License-Identifier: Apache-2.0
// Retries a detector as its `client.fingerprint` block says.
#include <csignal>
#include <thread>

#include "base/clock.h"
#include "base/log.h"
#include "fingerprint/detector.h"

namespace drover::fingerprint {
namespace {

constexpr int64_t kDefaultRetryIntervalNs = 2 * kSecond;

// Returns false if the agent is asked to stop. It blocks these signals, and handles them only afterwards.
bool wait_for_retry(int64_t ns) {
    const int64_t end = mono_now() + ns;
    do {
        std::this_thread::sleep_for(std::chrono::milliseconds(50));
        sigset_t pending;
        ::sigpending(&pending);
        if (::sigismember(&pending, SIGINT) == 1 || ::sigismember(&pending, SIGTERM) == 1) return false;
    } while (mono_now() < end);
    return true;
}

}  // namespace

Status run_with_retries(const Detector& detector, const Input& input, model::Node& node) {
    auto found = detector.run(input, node);
    for (const auto& block : input.config.client().fingerprint()) {
        if (block.name() != detector.name) continue;
        const int64_t interval =
            block.retry_interval() > 0 ? block.retry_interval() : kDefaultRetryIntervalNs;
        for (int64_t retries = 0; !found && retries != block.retry_attempts(); ++retries) {
            log::warn("client.fingerprint_mgr", "a fingerprint failed; retrying",
                      {{"fingerprint", block.name()}, {"error", found.error().message()}});
            if (!wait_for_retry(interval)) break;
            found = detector.run(input, node);
        }
        if (!found && block.exit_on_failure())
            return make_error(Code::InvalidArgument, "fingerprint {:?} failed and has exit_on_failure: {}",
                              block.name(), found.error().message());
    }
    return found;
}

Status check_retry_blocks(const agentconfig::Client& client) {
    for (const auto& block : client.fingerprint()) {
        const std::string_view name = block.name();
        if (!name.starts_with("env_") || std::ranges::count(detectors(), name, &Detector::name) == 0)
            return make_error(
                Code::InvalidArgument,
                "client: fingerprint {:?}: expected env_aws, env_azure, env_digitalocean or env_gce", name);
        if (block.retry_attempts() < -1)
            return make_error(
                Code::InvalidArgument,
                "client: fingerprint {:?}: retry_attempts is {}, expected -1 (no limit) or more", name,
                block.retry_attempts());
    }
    return {};
}

}  // namespace drover::fingerprint
