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
#include "base/escape.h"
#include "base/files.h"
#include "base/isolation_rules.h"
#include "base/strings.h"
#include "http/download.h"
#include "http/service_error.h"
#include "proto/agent/config.pb.h"

namespace drover::agent {
namespace {

constexpr size_t kConcurrentMax = 3;  // concurrent artifacts per task
constexpr uint64_t kSumsBytesMax = 4u << 20;
constexpr uint64_t kListBytesMax = 16u << 20;
constexpr size_t kObjectsMax = 100'000;
constexpr int64_t kCallNs = kMinute;
constexpr int kRedirectsMax = 10;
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

http::Request web_request(const std::string& url, const Artifact& artifact) {
    http::Request request{.url = url, .redirects_max = kRedirectsMax};
    request.headers.assign(artifact.headers.begin(), artifact.headers.end());
    return request;
}

int64_t bucket_timeout(const agentconfig::Artifact& config, const Source& source) {
    return source.kind == Source::Kind::Gcs ? config.gcs_timeout() : config.s3_timeout();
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
    const auto source = parse_source(artifact.source, artifact.options);
    if (!source) return end(number, source.error());
    Status begun;
    switch (source->kind) {
        case Source::Kind::Git:
            return end(number, install_repository(artifact, *source));
        case Source::Kind::Http:
            begun = begin_file(number, *source);
            break;
        case Source::Kind::S3:
        case Source::Kind::Gcs:
            begun = begin_object(number, *source);
            break;
    }
    if (!begun) end(number, std::move(begun));
}

Status TaskFetch::begin_file(size_t number, const Source& source) {
    const Artifact& artifact = wanted_.artifacts[number];
    const auto& config = agent_.client_.artifact();
    Download what{.identity = source.url};
    for (const auto& [name, value] : artifact.headers) what.identity += fmt::format("\n{}: {}", name, value);
    what.request = [url = source.url, artifact](http::Canceller&) { return web_request(url, artifact); };
    what.bytes_max = std::min(file_limit(config), wanted_.bytes_max);
    what.timeout_ns = config.http_read_timeout();
    DROVER_TRY(what.checksum, checksum_of(artifact, source));
    download(number, source, std::move(what),
             [self = shared_from_this(), number, source](const Result<Downloads::File>& file) {
                 self->end_file(number, source, file);
             });
    return {};
}

Status TaskFetch::begin_object(size_t number, const Source& source) {
    const Artifact& artifact = wanted_.artifacts[number];
    DROVER_TRY(const BucketAccess access,
               agent_.buckets_->open(artifact, source, wanted_.job_namespace, canceller_));
    const Bucket& bucket = *access.bucket;
    if (bucket.key() == bucket.prefix())
        return end(number, install_objects(artifact, source, access)), Status();
    const auto& config = agent_.client_.artifact();
    Download what{.identity = fmt::format("object {} {}", bucket.get(bucket.key(), {}).url,
                                          access.credentials.principal)};
    what.request = [access](http::Canceller& canceller) -> Result<http::Request> {
        DROVER_TRY(const auto credentials, access.credentials.current(canceller));
        return access.bucket->get(access.bucket->key(), credentials);
    };
    what.bytes_max = std::min(file_limit(config), wanted_.bytes_max);
    what.timeout_ns = bucket_timeout(config, source);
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

Result<bool> TaskFetch::is_folder(const Artifact& artifact, const BucketAccess& access,
                                  const Result<Downloads::File>& file) {
    // S3 returns 403 instead of 404 to callers who may not list the bucket.
    const auto missing = [](const Error& error) {
        return error.code() == Code::NotFound || error.code() == Code::PermissionDenied;
    };
    if (artifact.mode == "file") return false;
    if (!file) return missing(file.error());
    // Some servers, such as SeaweedFS, return an empty object for a folder's key.
    struct stat info {};
    if (::fstat((*file)->get(), &info) != 0 || info.st_size > 0) return false;
    const auto page = list_page(artifact, access, "", kCallNs);
    if (!page && !missing(page.error())) return page.error();
    return page && !page->keys.empty();
}

void TaskFetch::end_object(size_t number, const Source& source, const BucketAccess& access,
                           const Result<Downloads::File>& file) {
    const Artifact& artifact = wanted_.artifacts[number];
    const auto folder = is_folder(artifact, access, file);
    if (!folder) return end(number, folder.error());
    if (*folder) return end(number, install_objects(artifact, source, access));
    if (!file) return end(number, access.credentials.explain(file.error()));
    end_file(number, source, file);
}

void TaskFetch::end_file(size_t number, const Source& source, const Result<Downloads::File>& file) {
    if (!file) return end(number, file.error());
    run_on(*agent_.unpacking_, [self = shared_from_this(), number, source, file = *file] {
        self->end(number, self->install_file(self->wanted_.artifacts[number], source, *file));
    });
}

void TaskFetch::download(size_t number, const Source& source, Download what, Downloads::Done done) {
    what.insecure = wanted_.artifacts[number].insecure;
    what.restricted = wanted_.restricted;
    what.decode = should_decode(wanted_.artifacts[number], source);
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
    http::Request request = web_request(source.checksum.substr(kFile.size()), artifact);
    request.canceller = &canceller_;
    DROVER_TRY(const auto response, agent_.downloads_->client(artifact.insecure, wanted_.restricted)
                                        .call(std::move(request), kCallNs, kSumsBytesMax)
                                        .context("checksum file"));
    if (response.status != 200)
        return Error(Code::Unavailable, fmt::format("checksum file: bad response code: {}", response.status),
                     Retry::Yes);
    DROVER_TRY(Checksum sum, find_checksum(response.body, source.name));
    return std::optional(std::move(sum));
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

Result<ObjectPage> TaskFetch::list_page(const Artifact& artifact, const BucketAccess& access,
                                        const std::string& token, int64_t timeout_ns) {
    DROVER_TRY(const auto credentials, access.credentials.current(canceller_));
    http::Request request = access.bucket->list(token, credentials);
    request.canceller = &canceller_;
    const auto& client = agent_.downloads_->client(artifact.insecure, wanted_.restricted);
    DROVER_TRY(const auto response, client.call(request, timeout_ns, kListBytesMax));
    if (response.status != 200) return access.credentials.explain(http::service_error(request, response));
    return access.bucket->parse_page(response.body).context("list objects");
}

Status TaskFetch::stage_object(const Artifact& artifact, const BucketAccess& access, const std::string& key,
                               const Directory& staged, const http::DownloadOptions& options) {
    const std::string inside = "/" + key.substr(access.bucket->prefix().size());
    if (inside.find("/../") != std::string::npos || ends_with(inside, "/..") ||
        inside.find('\0') != std::string::npos)
        return make_error(Code::PermissionDenied, "object \"{}\" leads out of the folder", visible(key));
    DROVER_CHECK(staged.ensure_dir(inside.substr(0, inside.rfind('/')), {.mode = 0755}));
    DROVER_TRY(const auto file, staged.create(inside, {.mode = 0644}));
    DROVER_TRY(const auto credentials, access.credentials.current(canceller_));
    http::Request request = access.bucket->get(key, credentials);
    request.canceller = &canceller_;
    http::ContentVersion version;
    return http::download(agent_.downloads_->client(artifact.insecure, wanted_.restricted),
                          std::move(request), file.get(), version, options)
        .context(visible(key));
}

Status TaskFetch::install_objects(const Artifact& artifact, const Source& source,
                                  const BucketAccess& access) {
    DROVER_TRY(const Staging staging, make_staging());
    const auto& config = agent_.client_.artifact();
    const Bucket& bucket = *access.bucket;
    const http::DownloadOptions options{.bytes_max = std::min(file_limit(config), wanted_.bytes_max),
                                        .deadline = mono_now() + bucket_timeout(config, source),
                                        .decode = should_decode(artifact, source)};
    size_t count = 0;
    const auto stage_page = [&](const std::string& token) -> Result<std::string> {
        const int64_t timeout = std::min(kCallNs, options.deadline - mono_now());
        DROVER_TRY(const ObjectPage page, list_page(artifact, access, token, timeout));
        for (const std::string& key : page.keys) {
            if (ends_with(key, "/") || key.size() <= bucket.prefix().size()) continue;
            if (++count > kObjectsMax)
                return make_error(Code::ResourceExhausted, "the folder has more than {} objects",
                                  kObjectsMax);
            DROVER_CHECK(stage_object(artifact, access, key, staging.directory(), options));
        }
        return page.next;
    };
    DROVER_CHECK(cloud::for_each_page(stage_page));
    if (count == 0)
        return make_error(Code::NotFound, "there is no object \"{}\", and none below it", bucket.key());
    return put(artifact, staging.directory(), source.folder);
}

Status TaskFetch::install_repository(const Artifact& artifact, const Source& source) {
    if (wanted_.restricted)  // git makes its own connections from the host's network
        return Error(Code::PermissionDenied,
                     isolation_refusal("a git repository", Isolation::Restricted,
                                       "download an archive, or clone in a prestart task"));
    if (!source.checksum.empty())
        return make_error(Code::InvalidArgument, "a repository has no checksum: name a commit in ref");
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
