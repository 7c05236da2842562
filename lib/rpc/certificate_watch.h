// SPDX-License-Identifier: Apache-2.0
// Lists an agent's expiring certificates for its reports to the leader. Thread-safe.
#pragma once
#include <mutex>

#include "proto/model/agent_report.pb.h"
#include "tls/expiry.h"

namespace drover::ports {

using ExpiringCertificates = google::protobuf::RepeatedPtrField<model::ExpiringCertificate>;

class CertificateWatch {
 public:
    // `identity` is null for an agent without TLS.
    explicit CertificateWatch(std::shared_ptr<const tls::Identity> identity)
        : identity_(std::move(identity)) {}

    // Parses the certificates again only after they were reloaded.
    ExpiringCertificates expiring(int64_t now);

 private:
    const std::shared_ptr<const tls::Identity> identity_;
    std::mutex mutex_;
    std::shared_ptr<const tls::Identity::Pems> parsed_;
    std::vector<tls::Expiry> expiries_;
};

}  // namespace drover::ports
