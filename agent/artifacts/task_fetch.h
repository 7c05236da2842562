// SPDX-License-Identifier: Apache-2.0
// Fetches the artifacts of one task, a few at a time.
#pragma once
#include <mutex>
#include <optional>
#include <set>

#include "agent/artifacts/artifacts.h"
#include "agent/artifacts/bucket_auth.h"
#include "agent/artifacts/downloads.h"
#include "agent/artifacts/run_confined.h"
#include "agent/artifacts/source.h"
#include "agent/artifacts/staged_prefix.h"

namespace drover::agent {

class TaskFetch final : public ArtifactFetch, public std::enable_shared_from_this<TaskFetch> {
 public:
    // `previous` may be null.
    TaskFetch(Artifacts& agent, TaskArtifacts wanted, std::function<void(Status)> done,
              const TaskFetch* previous);

    void start_next();  // starts artifacts up to the concurrency limit
    void cancel() override;
    void discard() override;

 private:
    struct PrefixSlot {
        std::mutex mutex;  // held during the whole download, since a cancelled fetch may still be running
        std::optional<StagedPrefix> staged;
    };

    // These methods run on the thread pool. `number` is the artifact's index. Each fetch finishes with a call
    // to end(), whether it succeeds or fails.
    void begin(size_t number);
    Status begin_file(size_t number, const Source& source);
    Status begin_object(size_t number, const Source& source);
    void download(size_t number, const Source& source, Download what, Downloads::Done done);
    void end_file(size_t number, const Source& source, const Result<Downloads::File>& file);
    void end_object(size_t number, const Source& source, const BucketAccess& access,
                    const Result<Downloads::File>& file);
    // Decides from the result of downloading the source's key whether it names a folder instead. Returns an
    // error if it names neither a readable object nor a folder.
    Result<bool> is_folder(const Artifact& artifact, const Source& source, const BucketAccess& access,
                           const Result<Downloads::File>& file);
    Status install_file(const Artifact& artifact, const Source& source, const UniqueFd& file);
    Status install_objects(size_t number, const Source& source, const BucketAccess& access);
    Status stage_objects(const Artifact& artifact, const Source& source, const BucketAccess& access,
                         std::optional<StagedPrefix>& staged);
    Status install_repository(const Artifact& artifact, const Source& source);
    void end(size_t number, Status status);

    // Moves the file or directory in `staged` that matches `pattern` to the artifact's destination.
    Status put(const Artifact& artifact, const Directory& staged, const std::string& pattern) const;
    Result<std::optional<Checksum>> checksum_of(const Artifact& artifact, const Source& source);
    Result<std::string> read_checksum_file(const Artifact& artifact, const std::string& url,
                                           int64_t deadline);
    // `name` identifies the file or listing in the events of retries.
    http::RetryPolicy retry_policy(const std::string& name) const;
    // `bucket` is null for an HTTP source.
    Requester requester(const Artifact& artifact, const Bucket* bucket, const std::string& name,
                        int64_t deadline);
    Result<BucketAccess> open_bucket(const Artifact& artifact, const Source& source);
    int64_t timeout_for(const Source& source) const;
    Result<Staging> make_staging() const;
    Sandbox confined(const Staging& staging, int64_t timeout_ns);
    void abort_transfers();

    Artifacts& agent_;
    const TaskArtifacts wanted_;
    // One for each artifact, shared by all fetches of the task.
    const std::shared_ptr<std::vector<PrefixSlot>> prefixes_;
    http::Canceller canceller_;

    std::mutex mutex_;
    std::function<void(Status)> done_;
    std::set<uint64_t> downloads_;
    size_t next_ = 0, running_ = 0;
    std::optional<Error> error_;
};

}  // namespace drover::agent
