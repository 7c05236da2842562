// SPDX-License-Identifier: Apache-2.0
// Sends lines to one metrics server, on a thread of its own so that a stalled server delays nothing else.
// Lines that cannot be sent are dropped, and the next batch reconnects.
#pragma once
#include <string>

#include "base/thread_pool.h"
#include "http/connection.h"

namespace drover::api {

class MetricsSink {
 public:
    enum class Transport { Datagram, Stream };
    // `address` is "host:port" or, for datagrams, "unix:///path".
    MetricsSink(std::string address, Transport transport);
    ~MetricsSink();

    void send(std::string lines);  // never blocks

 private:
    Status connect();
    Status write(std::string_view lines);

    const std::string address_;
    const Transport transport_;
    drover::http::Canceller canceller_;
    drover::http::Connection connection_;
    int64_t resolve_at_ = 0, quiet_until_ = 0;  // monotonic
    ThreadPool thread_;
};

}  // namespace drover::api
