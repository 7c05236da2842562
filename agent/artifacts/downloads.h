// SPDX-License-Identifier: Apache-2.0
// The node's download cache. Concurrent requests for a file share one download, and a restarted agent resumes
// it.
//
//   <dir>/<key>           the bytes downloaded so far
//   <dir>/<key>.version   boot ID, "complete" or "partial", and the ETag or Last-Modified value
//
// A cached file is reused if it has a checksum, if it arrived while the task was already waiting, or if the
// server reports it unchanged. Tasks receive copies, never the cached file.
#pragma once
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <tuple>
#include <vector>

#include <boost/asio/thread_pool.hpp>

#include "agent/artifacts/checksum.h"
#include "agent/artifacts/requester.h"
#include "base/directory.h"
#include "base/fd.h"
#include "http/client.h"

namespace drover::agent {

struct Download {
    std::string identity;  // everything that the content depends on: URL, headers and credentials
    RequestFactory request;
    bool decode = false;       // undoes a gzip Content-Encoding
    bool insecure = false;     // skips TLS certificate verification
    bool restricted = false;   // for a task at that isolation level
    std::string ca_file = {};  // replaces the system's CAs
    std::optional<Checksum> checksum;
    // A cached file that was downloaded after this unix time is used without revalidation.
    int64_t wanted_since_ns = INT64_MAX;
    uint64_t bytes_max = UINT64_MAX;
    int64_t timeout_ns = 0;        // covers all attempts
    http::RetryPolicy retry = {};  // on_retry is called for every request that shares the download
};

class Downloads {
 public:
    using File = std::shared_ptr<const UniqueFd>;  // shared, so read it with pread()
    using Done = std::function<void(Result<File>)>;
    using Progress = std::function<void(uint64_t received, uint64_t total)>;  // total is 0 if unknown

    // Downloads run on `pool`, which must outlive this object.
    Downloads(std::string dir, std::string boot_id, boost::asio::thread_pool& pool,
              const std::string& shared_bridge = "");
    ~Downloads();  // the thread pool must be joined before destruction
    void stop();   // cancels all downloads

    // Requests a file, and returns an ID to pass to cancel(). Both callbacks may run on any thread. `done` is
    // called exactly once.
    uint64_t get(Download wanted, Progress progress, Done done);
    // Completes the request with Cancelled, and aborts the download unless another request shares it.
    void cancel(uint64_t number);

    // Returns a client that lives as long as this object. Only the operator may choose `ca_file`.
    const http::Client& client(bool insecure, bool restricted, const std::string& ca_file);

 private:
    struct Waiter {
        Progress progress;
        Done done;
        decltype(http::RetryPolicy::on_retry) on_retry;
    };
    struct Transfer;
    struct Version;
    void run(const std::shared_ptr<Transfer>& transfer);
    Result<File> fetch(Transfer& transfer);
    Result<File> finish(Transfer& transfer, UniqueFd file, Version& version);
    Status resume(Transfer& transfer, const Requester& requester, const UniqueFd& file, Version& version);
    Requester requester_for(Transfer& transfer);
    std::vector<Waiter> waiters_of(const Transfer& transfer);
    void report_progress(Transfer& transfer, uint64_t received, uint64_t total);
    void trim_cache(const Directory& cache);

    const std::string dir_, boot_id_, shared_bridge_;
    boost::asio::thread_pool& pool_;
    std::mutex mutex_;
    std::map<std::tuple<bool, bool, std::string>, http::Client> clients_;  // by the arguments of client()
    std::map<std::string, std::shared_ptr<Transfer>> transfers_;           // by cache key
    uint64_t last_number_ = 0;
    bool stopped_ = false;
};

}  // namespace drover::agent
