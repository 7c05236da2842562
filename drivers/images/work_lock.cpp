// SPDX-License-Identifier: Apache-2.0
#include "drivers/images/work_lock.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>

#include "base/files.h"

namespace drover::drivers::images {

WorkLock::~WorkLock() {
    if (state_ == State::Owned) ::unlink(path_.c_str());
}

Result<WorkLock::State> WorkLock::try_lock() {
    if (state_ == State::Finished)
        file_.reset(::open(path_.c_str(), O_RDWR | O_CREAT | O_APPEND | O_CLOEXEC, 0600));
    if (!file_) return Error::from_errno("open " + path_);
    const bool locked = ::flock(file_.get(), LOCK_EX | LOCK_NB) == 0;
    struct stat info {};
    if ((!locked && errno != EWOULDBLOCK) || ::fstat(file_.get(), &info) != 0)
        return Error::from_errno("lock " + path_);
    state_ = info.st_nlink == 0 ? State::Finished : locked ? State::Owned : State::Busy;
    if (state_ == State::Owned) set_note("");  // a dead owner may have left one
    return state_;
}

void WorkLock::set_note(std::string_view text) const {
    if (::ftruncate(file_.get(), 0) == 0) static_cast<void>(write_all(file_.get(), text));
}

std::string WorkLock::note() const {
    char text[16 << 10];
    const ssize_t size = ::pread(file_.get(), text, sizeof text, 0);
    return {text, size > 0 ? static_cast<size_t>(size) : 0};
}

}  // namespace drover::drivers::images
