// SPDX-License-Identifier: Apache-2.0
#include "agent/trials/write_trial.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>

#include "base/fd.h"
#include "base/result.h"

namespace drover::agent {
namespace {

// Returns the errno, or 0.
int write_temporary_file(const std::string& directory) {
    // trusted path: configured
    const UniqueFd file(::open(directory.c_str(), O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600));
    return file && ::write(file.get(), "", 1) == 1 && ::fdatasync(file.get()) == 0 ? 0 : errno;
}

}  // namespace

std::string try_writing(const std::vector<std::string>& directories) {
    for (const auto& directory : directories) {
        // Other errors are those of a full disk, of the process, or of a file system without O_TMPFILE.
        const int error = write_temporary_file(directory);
        if (error == EROFS || error == EIO || error == EUCLEAN || error == EPERM)
            return Error::from_errno(directory, error).message();
    }
    return "";
}

}  // namespace drover::agent
