// SPDX-License-Identifier: Apache-2.0
// Reports the problems that only this server knows about: its certificates and its backups. Thread-safe.
#pragma once
#include "rpc/certificate_watch.h"
#include "rpc/cluster_tls.h"
#include "server-lite/backup/schedule.h"
#include "server-lite/replica/replica.h"
#include "server-lite/telemetry/server_metrics.h"

namespace drover::server {

class ServerReporter {
 public:
    ServerReporter(const Replica& replica, const ServerMetrics& metrics)
        : replica_(replica),
          metrics_(metrics),
          certificates_(replica.options.tls ? replica.options.tls->identity() : nullptr) {}

    model::ServerReport report() {
        model::ServerReport out;
        *out.mutable_certificates() = certificates_.expiring(replica_.runtime.unix_now());
        if (const auto last = metrics_.last_backup(); backup_overdue(replica_, last))
            out.set_backup_overdue_since(last);
        return out;
    }

 private:
    const Replica& replica_;
    const ServerMetrics& metrics_;
    ports::CertificateWatch certificates_;
};

}  // namespace drover::server
