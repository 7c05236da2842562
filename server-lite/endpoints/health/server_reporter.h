// SPDX-License-Identifier: Apache-2.0
// Reports what only this server knows: its certificates, backups, clock, disk, memory and link to the
// leader. Thread-safe.
#pragma once
#include "base/disk_space.h"
#include "rpc/certificate_watch.h"
#include "rpc/cluster_tls.h"
#include "server-lite/backup/schedule.h"
#include "server-lite/endpoints/health/leader_probe.h"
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
        out.set_time(replica_.runtime.unix_now());
        out.set_leader_unreachable(leader_probe_.poll());
        if (const auto& dir = replica_.options.data_dir; is_disk_full(dir)) out.set_full_disk(dir);
        const auto memory = replica_.options.memory.use();
        out.mutable_memory()->set_used(memory.used);
        out.mutable_memory()->set_limit(memory.limit);
        return out;
    }

 private:
    const Replica& replica_;
    const ServerMetrics& metrics_;
    ports::CertificateWatch certificates_;
    LeaderProbe leader_probe_{replica_};
};

}  // namespace drover::server
