// SPDX-License-Identifier: Apache-2.0
#include "agent/artifacts/downloads.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>

#include "agent/common/strand.h"
#include "base/clock.h"
#include "base/contain.h"
#include "base/files.h"
#include "base/hex.h"
#include "base/log.h"
#include "base/strings.h"
#include "crypto/digest.h"
#include "http/download.h"
#include "net/tenants.h"

namespace drover::agent {
namespace {

constexpr int64_t kProgressIntervalNs = kSecond;
constexpr uint64_t kShareOfDisk = 10;  // the cache may use a tenth of the available disk space

std::string version_path(const std::string& path) {
    return path + ".version";
}

void evict(const Directory& cache, const std::string& key) {
    static_cast<void>(cache.remove(version_path(key)));
    static_cast<void>(cache.remove(key));
}

}  // namespace

struct Downloads::Transfer {
    std::string key;
    Download wanted;
    std::unique_ptr<http::Canceller> canceller = std::make_unique<http::Canceller>();
    std::map<uint64_t, Waiter> waiters;
    int64_t reported_ns = 0;
};

struct Downloads::Version {
    const Directory& cache;
    std::string path, boot_id;
    http::ContentVersion content;
    bool complete = false;

    static Version load(const Directory& cache, const std::string& file, const std::string& boot_id) {
        Version out{.cache = cache, .path = version_path(file), .boot_id = boot_id};
        const auto lines = split(cache.read(out.path, 64 << 10).value_or(""), '\n');
        // Ignore a version file from before the last reboot. Downloads are never fsynced, so their data may
        // be lost.
        if (lines.size() < 3 || lines[0] != boot_id) return out;
        out.complete = lines[1] == "complete";
        out.content.validator = lines[2];
        if (lines.size() < 5) return out;  // written by an earlier release
        out.content.weak_tag = lines[3];
        out.content.size = parse_uint(lines[4]).value_or(0);
        if (lines.size() > 5) out.content.location = parse_uint(lines[5]).value_or(0);
        return out;
    }
    // Returns whether the download completed at or after `unix_ns`. A file that completed after the task
    // began waiting for it needs no revalidation.
    bool came_after(int64_t unix_ns) const {
        const auto entry = cache.find(path);
        return entry && entry->modified_ns >= unix_ns;
    }
    void save() const {
        const auto lines = fmt::format("{}\n{}\n{}\n{}\n{}\n{}\n", boot_id, complete ? "complete" : "partial",
                                       content.validator, content.weak_tag, content.size, content.location);
        const auto saved = cache.write(path, lines, {});
        if (saved) return;
        log::warn("client.artifacts", saved.error().message());
        static_cast<void>(cache.remove(path));  // it describes other content
    }
};

Downloads::Downloads(std::string dir, std::string boot_id, boost::asio::thread_pool& pool,
                     const std::string& shared_bridge)
    : dir_(std::move(dir)), boot_id_(std::move(boot_id)), shared_bridge_(shared_bridge), pool_(pool) {}

Downloads::~Downloads() = default;

const http::Client& Downloads::client(bool insecure, bool restricted, const std::string& ca_file) {
    http::ClientOptions options{.tls = {.ca_file = ca_file, .skip_verify = insecure},
                                .proxy = http::ProxyOptions::from_environment()};
    if (restricted)
        options.check_address = [bridge = shared_bridge_](const auto& ip) {
            return net::check_tenant_destination(ip, bridge);
        };
    const std::lock_guard lock(mutex_);
    return clients_.try_emplace({insecure, restricted, ca_file}, std::move(options)).first->second;
}

void Downloads::stop() {
    std::lock_guard lock(mutex_);
    stopped_ = true;
    for (const auto& [key, transfer] : transfers_) transfer->canceller->cancel();
}

uint64_t Downloads::get(Download wanted, Progress progress, Done done) {
    const std::string sum = wanted.checksum ? wanted.checksum->text() : std::string();
    // The cache key says whether TLS was verified. Verified downloads need a prefix too, because earlier
    // drover versions cached unverified files under the unprefixed key.
    const std::string trust = wanted.insecure ? "insecure\n" : "verified\n";
    const std::string form = wanted.decode ? "decoded\n" : "";
    const std::string reach = wanted.restricted ? "restricted\n" : "";  // other tasks may fetch from loopback
    const std::string key = hex(crypto::sha256(reach + trust + form + wanted.identity + '\0' + sum));
    Waiter waiter{std::move(progress), std::move(done), std::exchange(wanted.retry.on_retry, nullptr)};
    std::lock_guard lock(mutex_);
    const uint64_t number = ++last_number_;
    auto& transfer = transfers_[key];
    if (!transfer) {
        transfer = std::make_shared<Transfer>();
        transfer->key = key;
        transfer->wanted = std::move(wanted);
        if (stopped_) transfer->canceller->cancel();
        run_on(pool_, [this, transfer] { run(transfer); });
    }
    transfer->waiters.emplace(number, std::move(waiter));
    return number;
}

void Downloads::cancel(uint64_t number) {
    Waiter waiter;
    {
        std::lock_guard lock(mutex_);
        for (const auto& [key, transfer] : transfers_) {
            const auto found = transfer->waiters.find(number);
            if (found == transfer->waiters.end()) continue;
            waiter = std::move(found->second);
            transfer->waiters.erase(found);
            if (transfer->waiters.empty()) transfer->canceller->cancel();
            break;
        }
    }
    if (waiter.done) waiter.done(make_error(Code::Cancelled, "cancelled"));
}

void Downloads::run(const std::shared_ptr<Transfer>& transfer) {
    for (;;) {
        const Result<File> result = contain("a download", [&] { return fetch(*transfer); });
        std::map<uint64_t, Waiter> waiters;
        {
            std::lock_guard lock(mutex_);
            // A new request joined after the download was cancelled, so start again.
            if (!result && transfer->canceller->cancelled() && !stopped_ && !transfer->waiters.empty()) {
                transfer->canceller = std::make_unique<http::Canceller>();
                continue;
            }
            waiters.swap(transfer->waiters);
            transfers_.erase(transfer->key);
        }
        for (const auto& [number, waiter] : waiters) waiter.done(result);
        return;
    }
}

Result<Downloads::File> Downloads::fetch(Transfer& transfer) {
    DROVER_CHECK(make_dirs(dir_, 0700));  // trusted path: in the agent's state directory
    DROVER_TRY(const auto cache, Directory::open(dir_ + "/"));
    Version version = Version::load(cache, transfer.key, boot_id_);
    DROVER_TRY(UniqueFd file, cache.exists(transfer.key) ? cache.open_file(transfer.key, O_RDWR)
                                                         : cache.create(transfer.key, {}));
    const auto& checksum = transfer.wanted.checksum;
    const bool has_bytes = ::lseek(file.get(), 0, SEEK_END) > 0;
    const Requester requester = requester_for(transfer);
    bool good = version.complete ? checksum || version.came_after(transfer.wanted.wanted_since_ns)
                                 : checksum && has_bytes && check_file(file.get(), *checksum).has_value();
    if (!good && version.complete) {
        DROVER_TRY(good, requester.is_unchanged(transfer.wanted.request, version.content));
    }
    if (!good) {
        // Download into a new file, since other tasks may still be reading the old one.
        if (version.complete) {
            DROVER_CHECK(cache.remove(version.path));  // it must never describe the new, empty file
            DROVER_CHECK(cache.remove(transfer.key));
            DROVER_TRY(file, cache.create(transfer.key, {}));
            version.complete = false;
            version.content = {};
        }
        DROVER_CHECK(resume(transfer, requester, file, version));
    }
    return finish(transfer, std::move(file), version);
}

Result<Downloads::File> Downloads::finish(Transfer& transfer, UniqueFd file, Version& version) {
    if (!version.complete && transfer.wanted.checksum) {
        if (auto right = check_file(file.get(), *transfer.wanted.checksum); !right) {
            evict(version.cache, transfer.key);
            return std::move(right).error();
        }
    }
    if (!version.complete) {
        version.complete = true;
        version.save();
        trim_cache(version.cache);
    }
    // Mark the file as recently used, since the cache evicts the least recently used files first.
    ::futimens(file.get(), nullptr);
    return std::make_shared<const UniqueFd>(std::move(file));
}

Requester Downloads::requester_for(Transfer& transfer) {
    http::RetryPolicy policy = transfer.wanted.retry;
    policy.deadline = mono_now() + transfer.wanted.timeout_ns;
    policy.on_retry = [this, &transfer](const Error& cause, int64_t delay_ns) {
        for (const Waiter& waiter : waiters_of(transfer))
            if (waiter.on_retry) waiter.on_retry(cause, delay_ns);
    };
    return {client(transfer.wanted.insecure, transfer.wanted.restricted, transfer.wanted.ca_file),
            *transfer.canceller, std::move(policy)};
}

Status Downloads::resume(Transfer& transfer, const Requester& requester, const UniqueFd& file,
                         Version& version) {
    auto saved = version.content;
    const auto save_changes = [&] {
        if (version.content != saved) version.save();
        saved = version.content;
    };
    http::DownloadOptions options{.bytes_max = transfer.wanted.bytes_max, .decode = transfer.wanted.decode};
    options.progress = [&](uint64_t received, uint64_t total) {
        save_changes();
        report_progress(transfer, received, total);
    };
    Status status = requester.download(transfer.wanted.request, file.get(), version.content, options);
    if (!status) save_changes();
    return status;
}

// Returns a copy, so that callbacks run without the lock.
std::vector<Downloads::Waiter> Downloads::waiters_of(const Transfer& transfer) {
    std::vector<Waiter> waiters;
    std::lock_guard lock(mutex_);
    for (const auto& [number, waiter] : transfer.waiters) waiters.push_back(waiter);
    return waiters;
}

void Downloads::report_progress(Transfer& transfer, uint64_t received, uint64_t total) {
    if (mono_now() - transfer.reported_ns < kProgressIntervalNs) return;
    transfer.reported_ns = mono_now();
    for (const Waiter& waiter : waiters_of(transfer))
        if (waiter.progress) waiter.progress(received, total);
}

// Evicts the least recently used files until the cache is within its limit.
void Downloads::trim_cache(const Directory& cache) {
    struct CachedFile {
        int64_t used_ns;
        uint64_t bytes;
        std::string name;
    };
    std::vector<CachedFile> all;
    uint64_t bytes = 0;
    std::lock_guard lock(mutex_);
    for (const auto& name : cache.list().value_or(std::vector<std::string>())) {
        struct stat st {};
        if (name.find(".version") != name.npos) continue;
        const auto entry = cache.find(name);
        if (!entry || ::fstat(entry->fd.get(), &st) != 0) continue;
        all.push_back({st.st_mtim.tv_sec * kSecond + st.st_mtim.tv_nsec,
                       static_cast<uint64_t>(st.st_blocks) * 512, name});
        bytes += all.back().bytes;
    }
    struct statvfs disk {};
    if (::fstatvfs(cache.self().fd.get(), &disk) != 0) return;
    const uint64_t limit = (disk.f_bavail * disk.f_frsize + bytes) / kShareOfDisk;
    std::ranges::sort(all, {}, &CachedFile::used_ns);
    for (const CachedFile& file : all) {
        if (bytes <= limit) return;
        if (transfers_.contains(file.name)) continue;
        evict(cache, file.name);
        bytes -= file.bytes;
    }
}

}  // namespace drover::agent
