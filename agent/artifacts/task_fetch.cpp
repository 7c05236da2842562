// SPDX-License-Identifier: Apache-2.0
#include "agent/artifacts/task_fetch.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>

#include "agent/artifacts/git.h"
#include "agent/artifacts/place.h"
#include "agent/common/strand.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/contain.h"
#include "base/escape.h"
#include "base/files.h"
#include "base/isolation_rules.h"
#include "base/strings.h"
#include "proto/agent/config.pb.h"

namespace drover::agent {
namespace {

constexpr size_t kConcurrentMax = 3;  // concurrent artifacts per task
constexpr uint64_t kSumsBytesMax = 4u << 20;
constexpr uint64_t kListBytesMax = 16u << 20;
constexpr size_t kObjectsMax = 100'000;
constexpr size_t kListingBytesMax = 128U << 20U;  // the keys and versions of all pages
constexpr int64_t kUnpackNs = kHour;
constexpr uint64_t kMegabyte = 1'000'000;

// Parses a size limit from the configuration, which was validated when the agent started.
uint64_t limit(const std::string& text) {
    return parse_bytes(text).value_or(0);
}
uint64_t file_limit(const agentconfig::Artifact& config) {
    const uint64_t found = limit(config.http_max_size());
    return found == 0 ? UINT64_MAX : found;
}

std::string progress_text(const std::string& name, uint64_t received, uint64_t total) {
    if (total == 0) return fmt::format("{}: {} MB", name, received / kMegabyte);
    return fmt::format("{}: {} of {} MB", name, received / kMegabyte, (total + kMegabyte - 1) / kMegabyte);
}

RequestFactory web_request(const std::string& url, const Artifact& artifact) {
    http::Request request{.url = url};
    request.headers.assign(artifact.headers.begin(), artifact.headers.end());
    return [request](http::Canceller&) { return request; };
}

RequestFactory object_request(const BucketAccess& access, const std::string& key) {
    return [access, key](http::Canceller& canceller) -> Result<http::Request> {
        DROVER_TRY(const auto credentials, access.credentials.current(canceller));
        return access.bucket->get(key, credentials);
    };
}

Result<ObjectPage> list_page(const Requester& requester, const BucketAccess& access,
                             const std::string& token) {
    const auto make_request = [&](http::Canceller& canceller) -> Result<http::Request> {
        DROVER_TRY(const auto credentials, access.credentials.current(canceller));
        return access.bucket->list(token, credentials);
    };
    DROVER_TRY(const std::string body, requester.read(make_request, kListBytesMax).context("list objects"));
    return access.bucket->parse_page(body).context("list objects");
}

Result<PrefixListing> list_prefix(const Requester& requester, const BucketAccess& access) {
    const size_t prefix_bytes = access.bucket->prefix().size();
    PrefixListing listing;
    size_t bytes = 0;
    const auto read_page = [&](const std::string& token) -> Result<std::string> {
        DROVER_TRY(const ObjectPage page, list_page(requester, access, token));
        for (const auto& [key, version] : page.objects) {
            if (ends_with(key, "/") || key.size() <= prefix_bytes) continue;
            const std::string path = "/" + key.substr(prefix_bytes);
            if (path.find("/../") != path.npos || ends_with(path, "/..") || path.find('\0') != path.npos)
                return make_error(Code::PermissionDenied, "object \"{}\" escapes the destination directory",
                                  visible(key));
            listing[path] = version;
            bytes += path.size() + version.size();
        }
        if (listing.size() > kObjectsMax)
            return make_error(Code::ResourceExhausted, "the folder has more than {} objects", kObjectsMax);
        if (bytes > kListingBytesMax)
            return make_error(Code::ResourceExhausted, "the folder's listing has more than {} bytes",
                              kListingBytesMax);
        return page.next;
    };
    DROVER_CHECK(cloud::for_each_page(read_page));
    return listing;
}

Error no_such_object(const Bucket& bucket) {
    return make_error(Code::NotFound, "no object or folder \"{}\" exists in the bucket",
                      visible(bucket.key()));
}

// Returns whether to undo a gzip Content-Encoding. S3 clients keep an object's stored bytes. Some servers
// label every .gz file that way, although its checksum covers the compressed bytes.
bool should_decode(const Artifact& artifact, const Source& source) {
    if (source.kind == Source::Kind::S3 || source.name.ends_with(".gz") || source.name.ends_with(".tgz"))
        return false;
    return std::ranges::none_of(
        artifact.headers, [](const auto& header) { return to_lower(header.first) == "accept-encoding"; });
}

// Returns the paths outside the staging directory that the operator lets git write.
std::vector<std::string> writable_paths(const agentconfig::Artifact& config) {
    if (config.disable_filesystem_isolation()) return {"/"};
    std::vector<std::string> paths;
    for (const std::string& entry : config.filesystem_isolation_extra_paths()) {  // KIND:MODE:PATH
        const size_t colon = entry.find(":/");
        if (colon != entry.npos && entry.find_first_of("wc") < colon)
            paths.push_back(entry.substr(colon + 1));
    }
    return paths;
}

}  // namespace

// ---- scheduling and cancellation

TaskFetch::TaskFetch(Artifacts& agent, TaskArtifacts wanted, std::function<void(Status)> done,
                     const TaskFetch* previous)
    : agent_(agent),
      wanted_(std::move(wanted)),
      prefixes_(previous != nullptr && previous->prefixes_->size() == wanted_.artifacts.size()
                    ? previous->prefixes_
                    : std::make_shared<std::vector<PrefixSlot>>(wanted_.artifacts.size())),
      done_(std::move(done)) {}

void TaskFetch::start_next() {
    std::function<void(Status)> done;
    Status status;
    {
        std::lock_guard lock(mutex_);
        while (!error_ && running_ < kConcurrentMax && next_ < wanted_.artifacts.size()) {
            const size_t number = next_++;
            if (wanted_.placed.contains(number)) continue;
            ++running_;
            run_on(*agent_.pool_, [self = shared_from_this(), number] { self->begin(number); });
        }
        if (running_ > 0) return;
        done = std::exchange(done_, nullptr);
        if (error_) status = *error_;
    }
    if (done) done(std::move(status));
}

void TaskFetch::end(size_t number, Status status) {
    if (status) wanted_.on_placed(number);
    bool first = false;
    {
        std::lock_guard lock(mutex_);
        --running_;
        first = !status && !error_;
        if (first) error_ = std::move(status).error().context(wanted_.artifacts[number].name);
    }
    if (first) abort_transfers();
    start_next();
}

void TaskFetch::cancel() {
    {
        std::lock_guard lock(mutex_);
        if (!error_) error_ = make_error(Code::Cancelled, "cancelled");
    }
    abort_transfers();
}

void TaskFetch::discard() {
    cancel();
    run_on(*agent_.pool_, [prefixes = prefixes_] {
        for (PrefixSlot& slot : *prefixes) {
            const std::lock_guard lock(slot.mutex);
            slot.staged.reset();
        }
    });
}

void TaskFetch::abort_transfers() {
    canceller_.cancel();
    std::set<uint64_t> downloads;
    {
        std::lock_guard lock(mutex_);
        downloads = downloads_;
    }
    for (const uint64_t download : downloads) agent_.downloads_->cancel(download);
}

// ---- one artifact

void TaskFetch::begin(size_t number) {
    const Artifact& artifact = wanted_.artifacts[number];
    const auto source =
        contain("an artifact", [&] { return parse_source(artifact.source, artifact.options); });
    if (!source) return end(number, source.error());
    Status begun;
    switch (source->kind) {
        case Source::Kind::Git:
            return end(number, contain("an artifact", [&] { return install_repository(artifact, *source); }));
        case Source::Kind::Http:
            begun = contain("an artifact", [&] { return begin_file(number, *source); });
            break;
        case Source::Kind::S3:
        case Source::Kind::Gcs:
            begun = contain("an artifact", [&] { return begin_object(number, *source); });
            break;
    }
    if (!begun) end(number, std::move(begun));
}

Status TaskFetch::begin_file(size_t number, const Source& source) {
    const Artifact& artifact = wanted_.artifacts[number];
    Download what{.identity = source.url};
    for (const auto& [name, value] : artifact.headers) what.identity += fmt::format("\n{}: {}", name, value);
    what.request = web_request(source.url, artifact);
    DROVER_TRY(what.checksum, checksum_of(artifact, source));
    download(number, source, std::move(what),
             [self = shared_from_this(), number, source](const Result<Downloads::File>& file) {
                 self->end_file(number, source, file);
             });
    return {};
}

Status TaskFetch::begin_object(size_t number, const Source& source) {
    const Artifact& artifact = wanted_.artifacts[number];
    DROVER_TRY(const BucketAccess access, open_bucket(artifact, source));
    const Bucket& bucket = *access.bucket;
    if (bucket.key() == bucket.prefix())
        return end(number, install_objects(number, source, access)), Status();
    Download what{.identity = fmt::format("object {} {}", bucket.get(bucket.key(), {}).url,
                                          access.credentials.principal)};
    what.request = object_request(access, bucket.key());
    what.ca_file = bucket.ca_file();
    DROVER_TRY(what.checksum, checksum_of(artifact, source));
    download(number, source, std::move(what),
             [self = shared_from_this(), number, source, access](const Result<Downloads::File>& file) {
                 // A cancelled task must not wait for a free download thread.
                 if (!file && file.error().code() == Code::Cancelled) return self->end(number, file.error());
                 run_on(*self->agent_.pool_, [self, number, source, access, file] {
                     self->end_object(number, source, access, file);
                 });
             });
    return {};
}

Result<bool> TaskFetch::is_folder(const Artifact& artifact, const Source& source, const BucketAccess& access,
                                  const Result<Downloads::File>& file) {
    // S3 returns 403 instead of 404 to callers who may not list the whole bucket.
    const auto may_be_missing = [](const Error& error) {
        return error.code() == Code::NotFound || error.code() == Code::PermissionDenied;
    };
    if (!file && (artifact.mode == "file" || !may_be_missing(file.error()))) return file.error();
    // Some servers, such as SeaweedFS, return an empty object for a folder's key.
    struct stat info {};
    if (file && (artifact.mode == "file" || ::fstat((*file)->get(), &info) != 0 || info.st_size > 0))
        return false;
    const auto page = list_page(
        requester(artifact, access.bucket.get(), source.name, mono_now() + timeout_for(source)), access, "");
    if (page && (!page->objects.empty() || !page->next.empty())) return true;
    if (!page && !may_be_missing(page.error())) return page.error();
    if (file) return false;
    if (file.error().code() == Code::PermissionDenied) return file.error();
    if (!page) return page.error();
    return Error(file.error()).context(no_such_object(*access.bucket).message());
}

void TaskFetch::end_object(size_t number, const Source& source, const BucketAccess& access,
                           const Result<Downloads::File>& file) {
    const auto folder =
        contain("an artifact", [&] { return is_folder(wanted_.artifacts[number], source, access, file); });
    if (!folder) return end(number, access.credentials.explain(folder.error()));
    if (*folder)
        return end(number, contain("an artifact", [&] { return install_objects(number, source, access); }));
    end_file(number, source, file);
}

void TaskFetch::end_file(size_t number, const Source& source, const Result<Downloads::File>& file) {
    if (!file) return end(number, file.error());
    run_on(*agent_.unpacking_, [self = shared_from_this(), number, source, file = *file] {
        self->end(number, contain("an artifact", [&] {
                      return self->install_file(self->wanted_.artifacts[number], source, *file);
                  }));
    });
}

void TaskFetch::download(size_t number, const Source& source, Download what, Downloads::Done done) {
    what.insecure = wanted_.artifacts[number].insecure;
    what.restricted = wanted_.restricted;
    what.decode = should_decode(wanted_.artifacts[number], source);
    what.bytes_max = std::min(file_limit(agent_.client_.artifact()), wanted_.bytes_max);
    what.timeout_ns = timeout_for(source);
    what.retry = retry_policy(source.name);
    const auto self = shared_from_this();
    const auto report_progress = [self, name = source.name](uint64_t received, uint64_t total) {
        self->wanted_.on_progress(progress_text(name, received, total));
    };
    what.wanted_since_ns = wanted_.since_ns;
    const uint64_t id = agent_.downloads_->get(std::move(what), report_progress, std::move(done));
    bool aborted = false;
    {
        std::lock_guard lock(mutex_);
        downloads_.insert(id);
        aborted = error_.has_value();
    }
    if (aborted) agent_.downloads_->cancel(id);
}

Result<std::optional<Checksum>> TaskFetch::checksum_of(const Artifact& artifact, const Source& source) {
    if (source.checksum.empty()) return std::optional<Checksum>();
    constexpr std::string_view kFile = "file:";
    if (!starts_with(source.checksum, kFile)) {
        DROVER_TRY(Checksum sum, parse_checksum(source.checksum));
        return std::optional(std::move(sum));
    }
    const std::string url = source.checksum.substr(kFile.size());
    DROVER_TRY(const std::string sums,
               read_checksum_file(artifact, url, mono_now() + timeout_for(source))
                   .context(fmt::format("checksum file \"{}\"", display_source(url))));
    DROVER_TRY(Checksum sum, find_checksum(sums, source.name));
    return std::optional(std::move(sum));
}

Result<std::string> TaskFetch::read_checksum_file(const Artifact& artifact, const std::string& url,
                                                  int64_t deadline) {
    DROVER_TRY(const Source source, parse_source(url, {}));
    if (source.kind == Source::Kind::Git)
        return make_error(Code::InvalidArgument, "found a Git repository, expected an HTTP, S3 or GCS URL");
    if (source.kind == Source::Kind::Http) {
        // A plain URL is used as it is: a checksum file has no options and no subdirectory.
        const bool plain = http::parse_url(url).has_value();
        return requester(artifact, nullptr, source.name, deadline)
            .read(web_request(plain ? url : source.url, artifact), kSumsBytesMax);
    }
    DROVER_TRY(const BucketAccess access, open_bucket(artifact, source));
    auto sums = requester(artifact, access.bucket.get(), source.name, deadline)
                    .read(object_request(access, access.bucket->key()), kSumsBytesMax);
    if (!sums) return access.credentials.explain(std::move(sums).error());
    return sums;
}

http::RetryPolicy TaskFetch::retry_policy(const std::string& name) const {
    http::RetryPolicy policy = wanted_.retry;
    if (policy.on_retry && !name.empty())
        policy.on_retry = [report = wanted_.retry.on_retry, name](const Error& cause, int64_t delay_ns) {
            report(Error(cause).context(visible(name)), delay_ns);
        };
    return policy;
}

Requester TaskFetch::requester(const Artifact& artifact, const Bucket* bucket, const std::string& name,
                               int64_t deadline) {
    http::RetryPolicy policy = retry_policy(name);
    policy.deadline = deadline;
    const std::string ca_file = bucket != nullptr ? bucket->ca_file() : "";
    return {agent_.downloads_->client(artifact.insecure, wanted_.restricted, ca_file), canceller_,
            std::move(policy)};
}

Result<BucketAccess> TaskFetch::open_bucket(const Artifact& artifact, const Source& source) {
    return agent_.buckets_->open(artifact, source, wanted_.job_namespace, canceller_,
                                 retry_policy("credentials"));
}

int64_t TaskFetch::timeout_for(const Source& source) const {
    const auto& config = agent_.client_.artifact();
    if (source.kind == Source::Kind::Http) return config.http_read_timeout();
    return source.kind == Source::Kind::Gcs ? config.gcs_timeout() : config.s3_timeout();
}

Result<Staging> TaskFetch::make_staging() const {
    return Staging::make(agent_.staging_root_, agent_.users_);
}

Sandbox TaskFetch::confined(const Staging& staging, int64_t timeout_ns) {
    Sandbox out{.program = agent_.program_, .dir = staging.dir(), .user = staging.user()};
    for (const auto& [name, value] : agent_.environment_) out.environment.push_back(name + "=" + value);
    out.timeout_ns = timeout_ns;
    out.canceller = &canceller_;
    return out;
}

Status TaskFetch::install_file(const Artifact& artifact, const Source& source, const UniqueFd& file) {
    DROVER_TRY(const Staging staging, make_staging());
    const std::string name = source.name.empty() ? "file" : source.name;
    if (source.format.empty()) {
        DROVER_CHECK(copy_to_new_file(file.get(), staging.directory(), name, {.mode = 0644}));
        if (!source.name.empty()) return put(artifact, staging.directory(), "");
        Artifact as_file = artifact;
        as_file.mode = "file";
        return put(as_file, staging.directory(), "")
            .context("the URL has no file name, so destination must name the file");
    }
    // trusted path: reopens an open descriptor, to get an independent file offset
    const UniqueFd archive(::open(fmt::format("/proc/self/fd/{}", file.get()).c_str(), O_RDONLY | O_CLOEXEC));
    if (!archive) return Error::from_errno("open the downloaded file");
    const auto& config = agent_.client_.artifact();
    const auto unpacked = run_confined(
        confined(staging, kUnpackNs),
        {"unpack", source.format, source.format == "raw" ? name.substr(0, name.rfind('.')) : name,
         fmt::format("{}", limit(config.decompression_size_limit())),
         fmt::format("{}", config.decompression_file_count_limit())},
        archive.get());
    if (!unpacked) return unpacked;
    return put(artifact, staging.directory(), source.folder);
}

Status TaskFetch::install_objects(size_t number, const Source& source, const BucketAccess& access) {
    const Artifact& artifact = wanted_.artifacts[number];
    PrefixSlot& slot = (*prefixes_)[number];
    const std::lock_guard lock(slot.mutex);
    if (Status staged = stage_objects(artifact, source, access, slot.staged); !staged) {
        // Keep nothing that has filled the disk or exceeded a limit.
        if (staged.error().code() == Code::ResourceExhausted && staged.error().retry() == Retry::No)
            slot.staged.reset();
        return access.credentials.explain(std::move(staged).error());
    }
    Status placed = put(artifact, slot.staged->directory(), source.folder);
    slot.staged.reset();  // even a failure may have moved files
    return placed;
}

Status TaskFetch::stage_objects(const Artifact& artifact, const Source& source, const BucketAccess& access,
                                std::optional<StagedPrefix>& staged) {
    const Bucket& bucket = *access.bucket;
    const int64_t deadline = mono_now() + timeout_for(source);
    DROVER_TRY(const PrefixListing listing,
               list_prefix(requester(artifact, &bucket, source.name, deadline), access));
    if (listing.empty()) return no_such_object(bucket);
    // Interpolation may give a restarted task another source.
    const std::string identity = bucket.get(bucket.prefix(), {}).url + " " + access.credentials.principal;
    if (!staged || staged->identity() != identity) {
        DROVER_TRY(Staging staging, make_staging());
        staged.emplace(std::move(staging), identity);
    }
    DROVER_CHECK(staged->remove_outdated(listing));
    const http::DownloadOptions options{
        .bytes_max = std::min(file_limit(agent_.client_.artifact()), wanted_.bytes_max),
        .decode = should_decode(artifact, source)};
    uint64_t bytes = 0;
    size_t count = 0;
    for (const auto& [path, version] : listing) {
        const std::string key = bucket.prefix() + path.substr(1);
        const auto download_object = [&](int file, http::ContentVersion& partial) {
            return requester(artifact, &bucket, key, deadline)
                .download(object_request(access, key), file, partial, options);
        };
        DROVER_TRY(const uint64_t size, staged->stage(path, version, download_object).context(visible(key)));
        bytes += size;
        if (bytes > wanted_.bytes_max)
            return make_error(Code::ResourceExhausted, "the folder has more than {} bytes",
                              wanted_.bytes_max);
        wanted_.on_progress(
            fmt::format("{}: {} of {} objects", visible(bucket.prefix()), ++count, listing.size()));
    }
    return {};
}

Status TaskFetch::install_repository(const Artifact& artifact, const Source& source) {
    if (wanted_.restricted)  // git makes its own connections from the host's network
        return Error(Code::PermissionDenied,
                     isolation_refusal("a git repository", Isolation::Restricted,
                                       "download an archive, or clone in a prestart task"));
    if (!source.checksum.empty())
        return make_error(Code::InvalidArgument,
                          "checksum is not supported for a Git repository; set ref to a commit instead");
    DROVER_TRY(const Staging staging, make_staging());
    const int64_t timeout = agent_.client_.artifact().git_timeout();
    Source repository = source;
    // In file mode, the URL's last segment names a file in the repository.
    if (artifact.mode == "file" && source.folder.empty()) {
        const size_t slash = source.url.rfind('/');
        repository.folder = source.name;
        repository.url = source.url.substr(0, slash);
    }
    Sandbox sandbox = confined(staging, timeout);
    sandbox.writable = writable_paths(agent_.client_.artifact());
    DROVER_TRY(const Directory cloned, clone_repository(repository, staging, sandbox, artifact.insecure));
    return put(artifact, cloned, repository.folder);
}

Status TaskFetch::put(const Artifact& artifact, const Directory& staged, const std::string& pattern) const {
    Placement to{.alloc_dir = wanted_.alloc_dir, .path = artifact.path};
    if (artifact.chown) to.owner = wanted_.owner;
    DROVER_TRY(const std::string path, match_path(staged, pattern));
    DROVER_TRY(auto entry, staged.find(path));
    if (!S_ISDIR(entry.mode)) {
        if (artifact.mode != "file") to.path += "/" + path.substr(path.rfind('/') + 1);
        return place_file(staged, path, to);
    }
    DROVER_TRY(const auto dir, Directory::from(std::move(entry)));
    if (artifact.mode != "file") return place_directory(dir, to);
    DROVER_TRY(const std::string name, only_file(dir));
    return place_file(dir, name, to);
}

}  // namespace drover::agent
