// SPDX-License-Identifier: Apache-2.0
// The bounds of the HTTP surface, in one place. HttpOptions may lower or raise those that an operator can
// configure.
#pragma once
#include <cstddef>
#include <cstdint>

namespace drover::api {

constexpr size_t kHeaderBytesMax = 1u << 20;  // request line (with the command of an exec) and headers together
constexpr uint64_t kBodyBytesMax = 32u << 20;  // a job with its source
constexpr uint64_t kBodyFileBytesMax = 1ull << 40;  // of a body that goes to the disk: a saved state
constexpr size_t kLargeBodyBytes = 64U << 10U;      // from this size, a body counts for the two limits below
constexpr uint64_t kRequestBodiesBytesMax = 32U << 20U;
constexpr uint64_t kResponseBodiesBytesMax = 64U << 20U;
constexpr size_t kTunnelBodyBytesMax = 1U << 20U;  // of a request that is forwarded through a reverse tunnel
constexpr size_t kQueryParamsMax = 128;
constexpr size_t kPathBytesMax = 8u << 10;
constexpr int kConnectionsPerClientMax = 100;  // Nomad's http_max_conns_per_client
constexpr int kConnectionsMax = 4096;
constexpr size_t kRefusedConnectionsMax = 64;   // whose clients are being told why; more are only closed
constexpr int64_t kHandshakeTimeoutMs = 5'000;  // of TLS, from the first moment of a connection; Nomad's
constexpr int64_t kHeaderTimeoutMs = 30'000;  // from the first byte of a request (or idle keep-alive: below)
constexpr int64_t kIdleTimeoutMs = 120'000;
constexpr int64_t kTokenRecheckMs = 5'000;  // while a stream or session is open
constexpr int64_t kBodyTimeoutMs = 60'000;
constexpr int64_t kWriteTimeoutMs = 60'000;      // without a byte taken by the client
constexpr int64_t kBlockingWaitMaxMs = 300'000;  // ?wait= above this is clipped
constexpr int kIoThreads = 2;
constexpr int kBlockingThreadsMax = 8;    // disk, statistics, jobspec parsing
constexpr int kStreamThreadsMax = 128;    // one for each monitor, and each request while it is passed on
constexpr int kReadThreadsMax = 8;        // for the pieces of all files and followed logs
constexpr size_t kQueuedCallsMax = 1024;  // waiting for one of the above
constexpr size_t kAuditLinesMax = 16'384;  // that wait to be written
constexpr size_t kGzipBytesMin = 1024;    // smaller bodies are not worth it

static_assert(kPathBytesMax < kHeaderBytesMax);
static_assert(kConnectionsPerClientMax < kConnectionsMax);

}  // namespace drover::api
