// SPDX-License-Identifier: Apache-2.0
#include "drivers/images/resolve.h"

#include <algorithm>

#include "drivers/images/limits.h"

namespace drover::drivers::images {
namespace {

// Searches the indexes depth first.
Status find_manifest(Resolved& out, http::Headers& failure) {
    std::vector<std::string> pending{out.registries.front()->source().image.version()};
    for (size_t count = 0; !pending.empty(); ++count) {
        if (count == kManifestRequestsMax)
            return make_error(Code::ResourceExhausted, "found no image in the first {} nested indexes",
                              count);
        DROVER_TRY(const std::string text, out.registries.front()->get_manifest(pending.back(), failure));
        pending.pop_back();
        if (count == 0) out.digest = sha256_hex(text);
        const auto entries = parse_index(text);
        if (!entries) {
            out.manifest_digest = sha256_hex(text);
            DROVER_TRY(out.manifest, parse_manifest(text));
            return {};
        }
        for (auto entry = entries->rbegin(); entry != entries->rend(); ++entry)
            pending.push_back("sha256:" + *entry);
    }
    return make_error(Code::FailedPrecondition, "the image is not available for this node's platform, {}",
                      node_platform());
}

Status resolve_at(Resolved& out, const std::string& known_digest, http::Headers& failure) {
    DROVER_CHECK(out.registries.front()->connect(failure));
    if (!known_digest.empty()) {
        DROVER_TRY(out.digest, out.registries.front()->head_manifest(failure));
        if (out.digest == known_digest) return {};
    }
    return find_manifest(out, failure);
}

// The last error is the registry's, and the others are its mirrors'.
Error combine_source_errors(const std::vector<Error>& errors) {
    const bool transient =
        std::ranges::any_of(errors, [](const Error& error) { return error.retry() == Retry::Yes; });
    Code code = errors.back().code();
    std::string message = errors.back().message();
    for (size_t index = 0; index + 1 < errors.size(); ++index) {
        message += "; mirror: " + errors[index].message();
        // While one source may recover, a mirror's refusal is not final.
        if (!transient && errors[index].code() == Code::Unauthenticated) code = Code::Unauthenticated;
    }
    return {code, message, Retry{transient}};
}

}  // namespace

Result<Resolved> resolve_image(const std::vector<Source>& sources, const FindCredentials& credentials,
                               const std::string& known_digest, Transfer& transfer) {
    http::RetryPolicy policy{.attempts_max = kManifestAttemptsMax};
    if (!known_digest.empty()) policy.retry_after_max_ns = kRefreshRetryAfterMaxNs;
    for (http::Retrier retrier = transfer.retrier(policy);;) {
        std::vector<Error> errors;
        http::Headers transient_failure;
        for (const Source& source : sources) {
            Resolved out;
            for (const Source& each : sources)
                out.registries.insert(&each == &source ? out.registries.begin() : out.registries.end(),
                                      std::make_unique<Registry>(each, credentials, transfer));
            http::Headers failure;
            Status found = resolve_at(out, known_digest, failure);
            if (found) return out;
            if (found.error().retry() == Retry::Yes) transient_failure = std::move(failure);
            errors.push_back(std::move(found).error());
        }
        DROVER_CHECK(retrier.wait(combine_source_errors(errors), transient_failure));
    }
}

}  // namespace drover::drivers::images
