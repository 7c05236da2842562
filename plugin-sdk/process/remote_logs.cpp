// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/process/remote_logs.h"

#include <fcntl.h>
#include <poll.h>

#include <cstring>

#include "base/clock.h"
#include "base/files.h"
#include "plugin-sdk/process/timers.h"

namespace drover::sdk::detail {

Result<bool> RemoteLogs::copy(const Paths& paths, const Read& read, int64_t duration_ns) {
    if (disabled_) return true;
    const int64_t deadline_ns = mono_now() + std::min(duration_ns, kHour);
    const std::unique_lock lock(copy_mutex_, steady_after(duration_ns));
    if (!lock) return false;
    if (!std::exchange(loaded_, true))
        if (const auto stored = read_file(offsets_file_, 4096); stored && stored->size() == sizeof offsets_)
            std::memcpy(offsets_.data(), stored->data(), sizeof offsets_);
    // The logs take turns, so that a busy one does not hold back the other.
    std::array<bool, 2> complete = {paths[0].empty(), paths[1].empty()};
    Status first_error;
    while (!disabled_ && !(complete[0] && complete[1])) {
        if (mono_now() >= deadline_ns) return false;
        for (size_t log = 0; log < complete.size(); ++log) {
            if (complete[log]) continue;
            const auto bytes = read(static_cast<RemoteLog>(log), offsets_[log]);
            const bool absent = !bytes && (bytes.error().code() == Code::Unimplemented ||
                                           bytes.error().code() == Code::NotFound);
            Status copied;
            if (bytes && !bytes->empty()) copied = write(log, paths[log], *bytes, deadline_ns);
            if (!bytes && !absent) copied = bytes.error();
            complete[log] = !bytes || bytes->empty() || !copied;
            if (first_error) first_error = copied;
        }
    }
    DROVER_CHECK(first_error);
    return true;
}

// Writes as much as the reader accepts until the deadline.
Status RemoteLogs::write(size_t log, const std::string& path, std::string_view bytes, int64_t deadline_ns) {
    UniqueFd& output = outputs_[log];
    if (!output)
        output.reset(::open(path.c_str(), O_WRONLY | O_APPEND | O_NONBLOCK | O_NOFOLLOW | O_CLOEXEC));
    if (!output) return Error::from_errno("open " + path);
    while (!bytes.empty()) {
        const ssize_t written = ::write(output.get(), bytes.data(), bytes.size());
        if (written >= 0) {
            bytes.remove_prefix(static_cast<size_t>(written));
            offsets_[log] += static_cast<uint64_t>(written);
            store_offsets();
        } else if (errno == EAGAIN || errno == EINTR) {
            const int64_t left_ns = deadline_ns - mono_now();
            if (left_ns <= 0) break;
            pollfd writable{.fd = output.get(), .events = POLLOUT, .revents = 0};
            ::poll(&writable, 1, static_cast<int>(left_ns / kMillisecond) + 1);
        } else {
            Error error = Error::from_errno("write " + path);
            output.reset();
            return error;
        }
    }
    return {};
}

// Overwrites the file in place, so that a crash never leaves it empty. A failure only repeats output later.
void RemoteLogs::store_offsets() {
    const std::lock_guard lock(file_mutex_);
    if (disabled_) return;
    const UniqueFd file(::open(offsets_file_.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600));
    if (file) static_cast<void>(!::write(file.get(), offsets_.data(), sizeof offsets_));
}

void RemoteLogs::erase() {
    {
        const std::lock_guard lock(file_mutex_);
        disabled_ = true;
        ::unlink(offsets_file_.c_str());
    }
    if (const std::unique_lock lock(copy_mutex_, std::try_to_lock); lock) outputs_ = {};
}

}  // namespace drover::sdk::detail
