// SPDX-License-Identifier: Apache-2.0
#include "agent/logs/stream_table.h"

#include <fcntl.h>
#include <unistd.h>

#include "agent/logs/log_stream.h"
#include "base/log.h"
#include "base/sys/logd_wire.h"

namespace drover::agent {

Status StreamTable::open(const std::string& path) {
    file_.reset(::open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600));
    if (!file_) return Error::from_errno(fmt::format("open {}", path));
    count_ = logd::stream_slots(file_.get());
    for (uint32_t key = 0; key < count_; ++key) {
        logd::StreamSlot found;
        const char* wrong = logd::read_stream(file_.get(), key, &found);
        const bool free = wrong && errno == ENOENT;
        if (!wrong) {
            LogStream stream = to_stream(found.view);
            if (slots_.try_emplace(stream.id, Slot{key, stream}).second) continue;
            wrong = "stream: duplicate ID";
        }
        if (!free) {
            log::warn("client.logd", "discarding an invalid log stream record",
                      {{"slot", key}, {"error", wrong}});
            DROVER_CHECK(clear(key));
        }
        free_.push_back(key);
    }
    return {};
}

Result<uint32_t> StreamTable::put(const LogStream& stream, const struct stat& fifo) {
    uint32_t key = 0;
    bool is_new = false;
    {
        std::lock_guard lock(mutex_);
        auto [slot, added] = slots_.try_emplace(stream.id);
        if (is_new = added; is_new) {
            if (free_.empty()) free_.push_back(count_++);
            slot->second.key = free_.back();
            free_.pop_back();
        }
        slot->second.stream = stream;
        key = slot->second.key;
    }
    // Not fsynced: a stream is of use during this boot only, its pipe ends with it.
    const std::string bytes = encode_stream(stream, fifo);
    const ssize_t n = ::pwrite(file_.get(), bytes.data(), bytes.size(), logd::stream_offset(key));
    if (n == static_cast<ssize_t>(bytes.size())) return key;
    const int failed = n < 0 ? errno : ENOSPC;
    if (is_new && clear(key)) release(stream.id);
    return Error::from_errno(fmt::format("record log stream {}", stream.id), failed);
}

Status StreamTable::clear(uint32_t key) {
    const logd::StreamHeader none{};
    if (::pwrite(file_.get(), &none, sizeof none, logd::stream_offset(key)) == sizeof none) return {};
    return Error::from_errno("clear a log stream's slot");
}

void StreamTable::release(const std::string& id) {
    std::lock_guard lock(mutex_);
    const auto slot = slots_.find(id);
    if (slot == slots_.end()) return;
    free_.push_back(slot->second.key);
    slots_.erase(slot);
}

std::optional<StreamTable::Slot> StreamTable::find(const std::string& id) const {
    std::lock_guard lock(mutex_);
    const auto slot = slots_.find(id);
    if (slot == slots_.end()) return std::nullopt;
    return slot->second;
}

std::optional<StreamTable::Slot> StreamTable::find(uint32_t key) const {
    std::lock_guard lock(mutex_);
    for (const auto& [id, slot] : slots_)
        if (slot.key == key) return slot;
    return std::nullopt;
}

std::vector<LogStream> StreamTable::all() const {
    std::lock_guard lock(mutex_);
    std::vector<LogStream> streams;
    for (const auto& [id, slot] : slots_) streams.push_back(slot.stream);
    return streams;
}

}  // namespace drover::agent
