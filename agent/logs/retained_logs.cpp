// SPDX-License-Identifier: Apache-2.0
#include "agent/logs/retained_logs.h"

#include <fcntl.h>
#include <sys/sendfile.h>

#include <algorithm>

#include "base/clock.h"
#include "base/directory.h"
#include "base/files.h"
#include "base/strings.h"
#include "base/uuid.h"

namespace drover::agent {
namespace {

constexpr const char* kHoldFile = "hold";  // contains the Unix time of the latest hold()
constexpr uint64_t kRetainedBlockBytes = 4096;
constexpr uint64_t kRetainedDirBytes = 3 * kRetainedBlockBytes;
constexpr size_t kRetainedFilesMax = 4096;  // of one allocation

std::string namespace_in(const std::string& directory_name) {
    return directory_name.substr(directory_name.rfind('.') + 1);
}

// Returns the names of the form TASK.stdout.N and TASK.stderr.N: first the newest file of each stream, then
// the second newest, and so on.
Result<std::vector<std::string>> newest_log_files(const Directory& logs) {
    DROVER_TRY(const auto names, logs.list());
    std::map<std::string, std::map<uint64_t, std::string, std::greater<>>> streams;
    for (const auto& name : names) {
        const auto stream = name.substr(0, name.rfind('.'));
        if (stream == name || (!stream.ends_with(".stdout") && !stream.ends_with(".stderr"))) continue;
        if (const auto number = parse_uint(name.substr(stream.size() + 1))) streams[stream][*number] = name;
    }
    std::multimap<size_t, std::string> by_rank;
    for (const auto& [stream, files] : streams)
        for (size_t rank = 0; const auto& [number, name] : files) by_rank.emplace(rank++, name);
    std::vector<std::string> ordered;
    for (const auto& [rank, name] : by_rank)
        if (ordered.size() < kRetainedFilesMax) ordered.push_back(name);
    return ordered;
}

Status copy_log_file(const UniqueFd& from, off_t size, const Directory& to, const std::string& name) {
    DROVER_TRY(const auto copy, to.create(name, {.mode = 0600}));
    for (off_t offset = 0; offset < size;) {
        const ssize_t sent = ::sendfile(copy.get(), from.get(), &offset, static_cast<size_t>(size - offset));
        if (sent == 0) break;
        if (sent < 0 && errno != EINTR) return Error::from_errno("copy " + name);
    }
    if (size > 0 && ::fdatasync(copy.get()) != 0) return Error::from_errno("sync " + name);
    return {};
}

// Returns the space that the files take in `to`. Skips those that would exceed `bytes_max`.
Result<uint64_t> save_log_files(const Directory& logs, const Directory& to, uint64_t bytes_max) {
    uint64_t total = kRetainedDirBytes;
    DROVER_TRY(const auto names, newest_log_files(logs));
    for (const auto& name : names) {
        const auto file = logs.open_file(name, O_RDONLY);
        struct stat st {};
        if (!file || ::fstat(file->get(), &st) != 0) continue;  // a task has put something else there
        const auto bytes = std::max({static_cast<uint64_t>(st.st_size),
                                     static_cast<uint64_t>(st.st_blocks) * 512, kRetainedBlockBytes});
        if (total + bytes > bytes_max) continue;
        total += bytes;
        // A link fails if the allocation has a file system of its own.
        if (!logs.hard_link(name, to, name)) DROVER_CHECK(copy_log_file(*file, st.st_size, to, name));
    }
    return total;
}

}  // namespace

RetainedLogs::RetainedLogs(std::string alloc_root, RetentionLimits limits)
    : alloc_root_(std::move(alloc_root)), root_(alloc_root_ + "/.logs"), limits_(limits) {}

RetainedLogs::Indexes RetainedLogs::load() {
    const auto names = list_dir(root_).value_or(std::vector<std::string>());
    const int64_t held_until = parse_int(read_file(join_path(root_, kHoldFile)).value_or("")).value_or(0);
    Indexes known;
    const std::lock_guard lock(mutex_);
    for (const auto& name : names) {
        if (name == kHoldFile) continue;
        auto parts = split(name, '.');
        parts.resize(5);
        const auto index = parse_uint(parts[1]), seconds = parse_uint(parts[2]), bytes = parse_uint(parts[3]);
        if (!index || !seconds || !bytes || *seconds > INT64_MAX / kSecond || entries_.contains(parts[0])) {
            dropped_.push_back(name);  // an interrupted add()
            continue;
        }
        const auto ended = static_cast<int64_t>(*seconds);
        const Alloc alloc{parts[0], parts[4], *index, ended * kSecond, ended <= held_until};
        insert(alloc, name, *bytes);
        if (!alloc.held) known[alloc.id] = alloc.index;
    }
    return known;
}

Status RetainedLogs::add(const Alloc& alloc) {
    if (!enabled() || find(alloc.id)) return {};
    DROVER_TRY(const auto source, Directory::open(join_path(alloc_root_, alloc.id)));
    DROVER_TRY(const auto logs, source.subdir("alloc/logs"));
    DROVER_CHECK(make_dirs(root_, 0700));
    DROVER_TRY(const auto root, Directory::open(root_));
    const auto partial = "partial-" + new_uuid();
    const auto saved = [&]() -> Status {
        DROVER_TRY(const auto to, root.ensure_dir(partial + "/alloc/logs", {.mode = 0700}));
        DROVER_TRY(const uint64_t bytes, save_log_files(logs, to, limits_.bytes));
        const auto name = fmt::format("{}.{}.{}.{}.{}", alloc.id, alloc.index, alloc.ended_unix_ns / kSecond,
                                      bytes, alloc.namespace_name);
        DROVER_CHECK(root.rename(partial, root, name));
        const std::lock_guard lock(mutex_);
        insert(alloc, name, bytes);
        return {};
    }();
    if (!saved) static_cast<void>(root.remove_all(partial));
    return saved;
}

std::optional<std::string> RetainedLogs::find(const std::string& id) const {
    const std::lock_guard lock(mutex_);
    const auto found = entries_.find(id);
    return found == entries_.end() ? std::nullopt : std::optional(found->second.name);
}

Status RetainedLogs::hold() {
    {
        const std::lock_guard lock(mutex_);
        if (entries_.empty()) return {};
        for (auto& [id, entry] : entries_) entry.held = true;
    }
    return write_file_durable(join_path(root_, kHoldFile), std::to_string(unix_now() / kSecond));
}

void RetainedLogs::insert(const Alloc& alloc, const std::string& name, uint64_t bytes) {
    const int64_t ended = mono_now() - std::max<int64_t>(0, unix_now() - alloc.ended_unix_ns);
    const auto entry = entries_.emplace(alloc.id, Entry{name, ended, bytes, alloc.held}).first;
    auto& usage = namespaces_[namespace_in(name)];
    usage.by_age.emplace(ended, &entry->first);
    usage.bytes += bytes;
    bytes_ += bytes;
}

void RetainedLogs::erase(Entries::iterator entry) {
    const auto usage = namespaces_.find(namespace_in(entry->second.name));
    usage->second.by_age.erase({entry->second.ended_mono_ns, &entry->first});
    usage->second.bytes -= entry->second.bytes;
    if (usage->second.by_age.empty()) namespaces_.erase(usage);
    bytes_ -= entry->second.bytes;
    dropped_.push_back(std::move(entry->second.name));
    entries_.erase(entry);
}

// Takes from the largest namespace, so that one team's flood displaces only its own logs.
void RetainedLogs::evict(bool by_count) {
    const auto largest = std::ranges::max_element(namespaces_, {}, [by_count](const auto& one) -> uint64_t {
        return by_count ? one.second.by_age.size() : one.second.bytes;
    });
    erase(entries_.find(*largest->second.by_age.begin()->second));
}

void RetainedLogs::drop(const std::string& id) {
    const std::lock_guard lock(mutex_);
    if (const auto found = entries_.find(id); found != entries_.end()) erase(found);
}

void RetainedLogs::drop_all() {
    const std::lock_guard lock(mutex_);
    while (!entries_.empty()) erase(entries_.begin());
}

void RetainedLogs::drop_unlisted(const Indexes& listed) {
    const std::lock_guard lock(mutex_);
    auto other = listed.begin();
    for (auto next = entries_.begin(); next != entries_.end();) {
        const auto entry = next++;
        while (other != listed.end() && other->first < entry->first) ++other;
        if (other != listed.end() && other->first == entry->first)
            entry->second.held = false;
        else if (!entry->second.held)
            erase(entry);
    }
}

void RetainedLogs::enforce_limits(int64_t mono_now_ns) {
    const std::lock_guard lock(mutex_);
    std::vector<std::string> expired;
    for (const auto& [name, usage] : namespaces_)
        for (const auto& [ended, id] : usage.by_age) {
            if (mono_now_ns - ended < limits_.age_ns) break;
            expired.push_back(*id);
        }
    for (const auto& id : expired) erase(entries_.find(id));
    while (bytes_ > limits_.bytes || entries_.size() > limits_.count) evict(bytes_ <= limits_.bytes);
}

bool RetainedLogs::drop_one() {
    const std::lock_guard lock(mutex_);
    if (entries_.empty()) return false;
    evict(false);
    return true;
}

bool RetainedLogs::needs_sweep() const {
    const std::lock_guard lock(mutex_);
    return !dropped_.empty();
}

Status RetainedLogs::sweep() {
    std::vector<std::string> names;
    {
        const std::lock_guard lock(mutex_);
        names.swap(dropped_);
    }
    Status status;
    for (const auto& name : names)
        if (auto removed = remove_tree(join_path(root_, name)); !removed) status = std::move(removed);
    return status;
}

}  // namespace drover::agent
