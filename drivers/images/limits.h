// SPDX-License-Identifier: Apache-2.0
// Limits and intervals of the image store. docs/operating/images.md states most of them.
#pragma once
#include <cstddef>

#include "base/clock.h"

namespace drover::drivers::images {

constexpr size_t kLayersMax = 128;                    // Docker builds at most 125
constexpr uint64_t kDocumentBytesMax = 4u << 20;      // a manifest or an image configuration
constexpr uint64_t kDownloadBytesMax = 256ull << 30;  // per image
constexpr uint64_t kLayerBytesMax = 256ull << 30;     // unpacked
constexpr size_t kLayerEntriesMax = 4'000'000;
constexpr size_t kDeferredWhiteoutBytesMax = 16u << 20;
constexpr size_t kPathDepthMax = 256;
constexpr size_t kDerivedKindBytesMax = 128;
constexpr uint64_t kUnpackMemoryBytes = 1u << 30;

constexpr size_t kParallelDownloadsMax = 3;     // per pull
constexpr unsigned kParallelUnpackersMax = 16;  // likewise
constexpr size_t kManifestRequestsMax = 8;      // an image's manifest and the indexes above it
constexpr int kManifestAttemptsMax = 5;         // about three seconds
constexpr int kBlobAttemptsMax = 15;            // in a row without progress: about a minute
constexpr int kSourceRetriesMax = 2;            // before a blob is requested from the next source
constexpr int kDamagedAttemptsMax = 3;          // downloads that do not match their digests, per pull
constexpr int64_t kRefreshRetryAfterMaxNs = 5 * kSecond;  // the task can start from the cache instead
constexpr int64_t kRefreshTimeoutNs = 15 * kSecond;       // likewise, until the manifest has arrived

constexpr int64_t kPrefetchHoldNs = 15 * kMinute;
constexpr int64_t kResumeNs = 10 * kMinute;           // how long an interrupted pull's files are kept
constexpr int64_t kPinnedPullTimeoutNs = 24 * kHour;  // for `drover image pull` and `import`
constexpr int64_t kCollectIntervalNs = kMinute;
// Low disk space spares an image or a pull for this long after its last use, for a restarting task.
constexpr int64_t kRestartGraceNs = kMinute;

// An amount of free space: a share of the file system, capped for large ones.
struct FreeSpace {
    uint64_t percent, bytes_max;
};
constexpr FreeSpace kLowSpace{15, 20ull << 30};   // below this, unused images are deleted early
constexpr FreeSpace kReservedSpace{2, 1u << 30};  // below this, pulls fail

}  // namespace drover::drivers::images
