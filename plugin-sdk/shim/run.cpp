// SPDX-License-Identifier: Apache-2.0
// One shim's life: its directory, the task, the end.
#include <signal.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/stat.h>

#include "base/sys/unix_socket.h"
#include "plugin-sdk/shim/failpoint.h"
#include "plugin-sdk/shim/shim.h"

namespace drover::shim {
namespace {

// One shim per task. The kernel lets go of a dead one's lock a moment after its sockets, hence the patience.
// The file is the plugin's to make and to remove: when it is not there (any more), this task is being cleaned
// away.
bool take_lock(Shim& shim) {
    shim.task_fd = ::openat(shim.dir_fd, kTaskFile, O_RDWR | O_CLOEXEC | O_NOFOLLOW);
    if (shim.task_fd < 0) return false;
    for (int i = 0; i < 400; ++i) {
        if (::flock(shim.task_fd, LOCK_EX | LOCK_NB) == 0) {
            struct stat st {};
            if (::fstat(shim.task_fd, &st) == 0 && st.st_nlink > 0) return true;
            errno = ENOENT;
            return false;
        }
        if (errno != EWOULDBLOCK && errno != EINTR) return false;
        sys::nap_ms(5);
    }
    errno = EBUSY;
    return false;
}

constexpr char kNoLock[] = "lock (is there another shim?)";

// What can fail before anything was started; nullptr when all is ready.
const char* prepare(Shim& shim, bool adopting, int* error_number) {
    *error_number = 0;
    failpoint("begun");
    if (!take_lock(shim)) return *error_number = errno, kNoLock;
    failpoint("locked");
    if (Record found; !adopting && read_record(shim, &found))
        return *error_number = EEXIST, "the task was started already";
    if (const char* wrong = load_spec(shim, error_number)) return wrong;
    if (!adopting)
        if (const char* wrong = load_words(shim, error_number)) return wrong;
    failpoint("spec_read");
    shim.listen_fd = sys::listen_at(shim.dir_fd, kSocketFile, 16);
    if (shim.listen_fd < 0) return *error_number = errno, "listen";
    failpoint("listening");
    const char* wrong = open_fifos(shim, error_number);
    // An adopter goes on without them: the task has its ends open, whatever became of the paths.
    if (wrong && !adopting) return wrong;
    failpoint("prepared");
    return nullptr;
}

}  // namespace

int run(Shim& shim, const char* dir, bool adopting, int pidfd) {
    shim.dir_fd = open_path(dir, O_RDONLY | O_DIRECTORY);
    if (shim.dir_fd < 0) {
        end_with(shim, Phase::StartFailed, "open the task directory", errno);
        send_status(shim);
        return 1;
    }
    sigset_t child;
    sigemptyset(&child);
    sigaddset(&child, SIGCHLD);
    sigaddset(&child, SIGTERM);
    shim.signal_fd = ::signalfd(-1, &child, SFD_CLOEXEC | SFD_NONBLOCK);
    ::prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0);
    shim.record.shim_pid = failpoint_shim = ::getpid();

    int error_number = 0;
    const char* wrong = prepare(shim, adopting, &error_number);
    if (wrong) {  // nothing was started or taken over, nothing is recorded: the caller is told
        end_with(shim, Phase::StartFailed, wrong, error_number);
        if (wrong != kNoLock) note(shim, wrong, error_number);  // without the lock the directory is not ours
        send_status(shim);
        return 1;
    }
    if (adopting) {
        adopt(shim, pidfd);
    } else if ((wrong = launch(shim, &error_number)) != nullptr) {
        end_with(shim, Phase::StartFailed, wrong, error_number);
    }
    drop_words(shim);
    if (shim.record.phase == Phase::Running) {
        send_status(shim);
        failpoint("told");
    }
    ::madvise(shim.spec.file, shim.spec.file_size, MADV_DONTNEED);  // it comes back from the page cache when needed
    loop(shim);
    failpoint("leaving");
    ::unlinkat(shim.dir_fd, kSocketFile, 0);
    return 0;
}

}  // namespace drover::shim
