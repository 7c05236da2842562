// SPDX-License-Identifier: Apache-2.0
// Fetches artifacts for the `artifacts` hook of every task on the node. Thread-safe and non-blocking.
//
//   parse the source -> download (shared, cached) -> unpack in a sandbox -> move into the allocation
//
// A restarted agent resumes partial downloads and skips the artifacts that are already in place.
#pragma once
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <vector>

#include "agent/allocdir/alloc_dir.h"
#include "base/result.h"
#include "http/retry.h"

namespace boost::asio {
class thread_pool;
}
namespace drover::agentconfig {
class Client;
}

namespace drover::agent {

class BucketAuth;
class Downloads;
class UserPool;

// An artifact block after variable interpolation.
struct Artifact {
    std::string source;
    std::map<std::string, std::string> options, headers;
    std::string mode;  // "any", "file", "dir"
    std::string path;  // destination within the allocation directory; see path_in_alloc()
    bool insecure = false;
    bool chown = false;
    std::string name;  // used in error messages
};

struct TaskArtifacts {
    std::string alloc_dir;  // <alloc_dir>/<alloc id>
    Owner owner;            // the task's user
    std::vector<Artifact> artifacts;
    std::set<size_t> placed;       // indexes of the artifacts that are already in place
    int64_t since_ns = INT64_MAX;  // unix time at which the task became eligible to start
    std::string job_namespace;
    bool restricted = false;          // the isolation level, which limits the reachable addresses
    uint64_t bytes_max = UINT64_MAX;  // of each file or bucket prefix
    http::RetryPolicy retry = {};     // the cause given to on_retry begins with the file's name

    // Called on any thread while the fetch runs.
    std::function<void(size_t)> on_placed;
    std::function<void(const std::string&)> on_progress;  // "app.tar.gz: 45 of 100 MB"
};

class ArtifactFetch {
 public:
    virtual ~ArtifactFetch() = default;
    virtual void cancel() = 0;  // the `done` callback given to Artifacts::fetch() is still called
    // Cancels the fetch, and removes in the background what it kept for another attempt.
    virtual void discard() = 0;
};

class Artifacts {
 public:
    // `program` is the path of drover-confined. `client` and `users` must outlive this object.
    Artifacts(const agentconfig::Client& client, UserPool& users, std::string program,
              const std::string& boot_id);
    ~Artifacts();  // cancels running fetches

    // Starts fetching a task's artifacts, and calls `done` once, on any thread. If one artifact fails, the
    // others are cancelled. `previous` is the task's last fetch, if any, whose progress is reused.
    std::shared_ptr<ArtifactFetch> fetch(TaskArtifacts wanted, std::function<void(Status)> done,
                                         const ArtifactFetch* previous = nullptr);

 private:
    friend class TaskFetch;
    const agentconfig::Client& client_;
    UserPool& users_;
    const std::string program_, staging_root_;
    const std::map<std::string, std::string> environment_;  // environment variables for fetches
    const std::unique_ptr<BucketAuth> buckets_;
    const std::unique_ptr<boost::asio::thread_pool> pool_;
    // Unpacks archives. Limited to one thread per core, so that when many tasks unpack at once, the first
    // ones finish and start early.
    const std::unique_ptr<boost::asio::thread_pool> unpacking_;
    const std::unique_ptr<Downloads> downloads_;
    std::mutex mutex_;
    std::vector<std::weak_ptr<ArtifactFetch>> active_;
};

}  // namespace drover::agent
