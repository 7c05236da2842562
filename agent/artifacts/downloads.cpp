// SPDX-License-Identifier: Apache-2.0
#include "agent/artifacts/downloads.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>

#include "agent/common/strand.h"
#include "base/clock.h"
#include "base/files.h"
#include "base/log.h"
#include "base/strings.h"
#include "base/sys/proc.h"
#include "http/download.h"
#include "template/digest.h"

namespace drover::agent {
namespace {

constexpr int kTriesMax = 5;  // one after the other in which nothing came
constexpr int64_t kPauseMs = 1000;
constexpr int64_t kTellNs = kSecond;
constexpr int64_t kAskNs = 30 * kSecond;
constexpr uint64_t kShareOfDisk = 10;  // a tenth of what could be free is for files that nobody needs now

std::string version_path(const std::string& path) {
    return path + ".version";
}

void evict(const Directory& cache, const std::string& key) {
    static_cast<void>(cache.remove(version_path(key)));
    static_cast<void>(cache.remove(key));
}

}  // namespace

struct Downloads::Flight {
    std::string key;
    Download wanted;
    std::unique_ptr<http::Canceller> canceller = std::make_unique<http::Canceller>();
    std::map<uint64_t, Waiter> waiters;
    int64_t told_ns = 0;
};

struct Downloads::Version {
    const Directory& cache;
    std::string path, boot_id;
    std::string text;  // ETag or Last-Modified
    bool complete = false;

    static Version load(const Directory& cache, const std::string& file, const std::string& boot_id) {
        Version out{.cache = cache, .path = version_path(file), .boot_id = boot_id};
        const auto lines = split(cache.read(out.path, 64 << 10).value_or(""), '\n');
        // After a power-off nobody knows what of the file had reached the disk.
        if (lines.size() < 3 || lines[0] != boot_id) return out;
        out.complete = lines[1] == "complete";
        out.text = lines[2];
        return out;
    }
    // Who has waited for longer is as well served as by asking at once.
    bool came_after(int64_t unix_ns) const {
        const auto entry = cache.find(path);
        return entry && entry->modified_ns >= unix_ns;
    }
    void save() const {
        const auto lines = fmt::format("{}\n{}\n{}\n", boot_id, complete ? "complete" : "partial", text);
        const auto saved = cache.write(path, lines, {});
        if (!saved) log::warn("client.artifacts", saved.error().message());
    }
};

Downloads::Downloads(std::string dir, std::string boot_id, boost::asio::thread_pool& pool)
    : dir_(std::move(dir)),
      boot_id_(std::move(boot_id)),
      pool_(pool),
      client_({.proxy = http::ProxyOptions::from_environment()}),
      insecure_({.tls = {.skip_verify = true}, .proxy = http::ProxyOptions::from_environment()}) {}

Downloads::~Downloads() = default;

void Downloads::stop() {
    std::lock_guard lock(mutex_);
    stopped_ = true;
    for (const auto& [key, flight] : flights_) flight->canceller->cancel();
}

uint64_t Downloads::get(Download wanted, Progress progress, Done done) {
    const std::string sum = wanted.checksum ? wanted.checksum->text() : std::string();
    // Both have a prefix: a file that an earlier version cached without one may be unverified.
    const std::string trust = wanted.insecure ? "insecure\n" : "verified\n";
    const std::string key = templates::digest("sha256", trust + wanted.what + '\0' + sum);
    std::lock_guard lock(mutex_);
    const uint64_t number = ++last_number_;
    auto& flight = flights_[key];
    if (!flight) {
        flight = std::make_shared<Flight>();
        flight->key = key;
        flight->wanted = std::move(wanted);
        if (stopped_) flight->canceller->cancel();
        run_on(pool_, [this, flight] { run(flight); });
    }
    flight->waiters.emplace(number, Waiter{std::move(progress), std::move(done)});
    return number;
}

void Downloads::cancel(uint64_t number) {
    Waiter waiter;
    {
        std::lock_guard lock(mutex_);
        for (const auto& [key, flight] : flights_) {
            const auto found = flight->waiters.find(number);
            if (found == flight->waiters.end()) continue;
            waiter = std::move(found->second);
            flight->waiters.erase(found);
            if (flight->waiters.empty()) flight->canceller->cancel();
            break;
        }
    }
    if (waiter.done) waiter.done(make_error(Code::Cancelled, "given up"));
}

void Downloads::run(const std::shared_ptr<Flight>& flight) {
    for (;;) {
        const Result<File> result = fetch(*flight);
        std::map<uint64_t, Waiter> waiters;
        {
            std::lock_guard lock(mutex_);
            // Somebody came after the last one had gone.
            if (!result && flight->canceller->cancelled() && !stopped_ && !flight->waiters.empty()) {
                flight->canceller = std::make_unique<http::Canceller>();
                continue;
            }
            waiters.swap(flight->waiters);
            flights_.erase(flight->key);
        }
        for (const auto& [number, waiter] : waiters) waiter.done(result);
        return;
    }
}

Result<Downloads::File> Downloads::fetch(Flight& flight) {
    DROVER_CHECK(make_dirs(dir_, 0700));  // trusted path: in the agent's state directory
    DROVER_TRY(const auto cache, Directory::open(dir_ + "/"));
    Version version = Version::load(cache, flight.key, boot_id_);
    DROVER_TRY(UniqueFd file,
               cache.exists(flight.key) ? cache.open_file(flight.key, O_RDWR) : cache.create(flight.key, {}));
    const auto& checksum = flight.wanted.checksum;
    const bool has_bytes = ::lseek(file.get(), 0, SEEK_END) > 0;
    const bool good =
        version.complete
            ? checksum || version.came_after(flight.wanted.wanted_since_ns) || is_unchanged(flight, version)
            : checksum && has_bytes && check_file(file.get(), *checksum).has_value();
    if (!good) {
        if (version.complete) {  // others may still read it
            DROVER_CHECK(cache.remove(flight.key));
            DROVER_TRY(file, cache.create(flight.key, {}));
            version.complete = false;
            version.text.clear();
        }
        DROVER_CHECK(go_on(flight, file, version));
    }
    return finish(flight, std::move(file), version);
}

Result<Downloads::File> Downloads::finish(Flight& flight, UniqueFd file, Version& version) {
    if (!version.complete && flight.wanted.checksum) {
        if (auto right = check_file(file.get(), *flight.wanted.checksum); !right) {
            evict(version.cache, flight.key);
            return std::move(right).error();
        }
    }
    if (!version.complete) {
        version.complete = true;
        version.save();
        make_room(version.cache);
    }
    ::futimens(file.get(), nullptr);  // used now
    return std::make_shared<const UniqueFd>(std::move(file));
}

// Whether it is still what the server has.
bool Downloads::is_unchanged(Flight& flight, const Version& version) {
    if (version.text.empty()) return false;
    http::Request request = flight.wanted.request();
    request.canceller = flight.canceller.get();
    const bool tag = starts_with(version.text, "\"");
    request.headers.emplace_back(tag ? "If-None-Match" : "If-Modified-Since", version.text);
    const auto answer = client(flight.wanted.insecure).begin(std::move(request), mono_now() + kAskNs);
    return answer && (*answer)->status() == 304;
}

Status Downloads::go_on(Flight& flight, const UniqueFd& file, Version& version) {
    const int64_t deadline = mono_now() + flight.wanted.timeout_ns;
    for (int tries = 1;; ++tries) {
        std::string saved = version.text;
        http::DownloadOptions options{.bytes_max = flight.wanted.bytes_max, .deadline = deadline};
        options.progress = [&](uint64_t here, uint64_t total) {
            if (version.text != saved) version.save();
            saved = version.text;
            tries = 0;
            tell(flight, here, total);
        };
        http::Request request = flight.wanted.request();
        request.canceller = flight.canceller.get();
        Status got = http::download(client(flight.wanted.insecure), std::move(request), file.get(),
                                    version.text, options);
        if (got) return {};
        if (version.text != saved) version.save();
        if (got.error().retry() == Retry::No || tries >= kTriesMax || mono_now() > deadline) return got;
        for (int64_t ms = 0; ms < kPauseMs && !flight.canceller->cancelled(); ms += 50) sys::nap_ms(50);
    }
}

void Downloads::tell(Flight& flight, uint64_t here, uint64_t total) {
    if (mono_now() - flight.told_ns < kTellNs) return;
    flight.told_ns = mono_now();
    std::vector<Progress> told;
    {
        std::lock_guard lock(mutex_);
        for (const auto& [number, waiter] : flight.waiters) told.push_back(waiter.progress);
    }
    for (const auto& progress : told)
        if (progress) progress(here, total);
}

// Files that were not used for the longest time go first.
void Downloads::make_room(const Directory& cache) {
    struct Kept {
        int64_t used_ns;
        uint64_t bytes;
        std::string name;
    };
    std::vector<Kept> all;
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
    std::ranges::sort(all, {}, &Kept::used_ns);
    for (const Kept& file : all) {
        if (bytes <= limit) return;
        if (flights_.contains(file.name)) continue;
        evict(cache, file.name);
        bytes -= file.bytes;
    }
}

}  // namespace drover::agent
