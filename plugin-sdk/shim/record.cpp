// SPDX-License-Identifier: Apache-2.0
// What the shim writes: a record before the command runs, another when it ended, a note when something went wrong.
#include <signal.h>

#include "plugin-sdk/shim/failpoint.h"
#include "plugin-sdk/shim/shim.h"

namespace drover::shim {
bool read_record(const Shim& shim, Record* record) {
    Records records = {};
    if (::pread(shim.task_fd, &records, sizeof records, 0) < 0) return false;
    const Record* newest = newest_record(records);
    if (newest) *record = *newest;
    return newest != nullptr;
}

// Who is killed between two lines leaves the whole record or the one before it: what fits into a page is written at
// once.
bool write_record(Shim& shim) {
    ++shim.record.number;
    seal_record(&shim.record);
    return ::pwrite(shim.task_fd, &shim.record, sizeof shim.record, record_offset(shim.record.number)) ==
           static_cast<ssize_t>(sizeof shim.record);
}

void send_status(Shim& shim) {
    const int fd = shim.status_fd;
    if (fd < 0) return;
    shim.status_fd = -1;
    seal_record(&shim.record);
    // A socket, empty so far: 512 bytes go in at once or the reader is gone (SIGPIPE is blocked).
    ssize_t n = ::write(fd, &shim.record, sizeof shim.record);
    static_cast<void>(n);
    if (shim.record.phase != Phase::Running) return void(::close(fd));
    // Whoever started the task wants to know its end as well: as if it had connected and asked to wait.
    Client& starter = shim.clients[0];
    if (starter.fd >= 0) ::close(starter.fd);
    starter = Client{};
    starter.fd = fd;
    starter.waiting = true;
    starter.id = kStarterId;
}

void note(Shim& shim, const char* what, int error_number) {
    int fd = ::openat(shim.dir_fd, kNoteFile, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (fd < 0) return;
    if (::lseek(fd, 0, SEEK_END) < 65536) {
        sys::Text<256> line;
        line.add(sys::unix_ns()).add(" shim ").add(::getpid()).add(": ").add(what);
        if (error_number) line.add(": ").add(::strerror(error_number));
        line.add("\n");
        ssize_t n = ::write(fd, line.c_str(), line.size());
        static_cast<void>(n);
    }
    ::close(fd);
}

void end_with(Shim& shim, Phase phase, const char* message, int error_number) {
    shim.record.phase = phase;
    shim.record.error_number = error_number;
    shim.record.finished_ns = sys::unix_ns();
    sys::Text<kMessageBytesMax> text;
    text.add(message);
    if (error_number) text.add(": ").add(::strerror(error_number));
    std::memcpy(shim.record.message, text.c_str(), text.size() + 1);
}

// v1's memory.oom_control and v2's memory.events both have a line "oom_kill N".
void count_oom_kills(Shim& shim) {
    // The process itself was the victim, or a shell or runtime in front of it reports its child's SIGKILL as 137.
    const bool killed = shim.record.signal == SIGKILL || shim.record.exit_code == 128 + SIGKILL;
    if (!killed || shim.sent_kill) return;
    uint64_t kills = shim.over_memory ? 1 : 0;
    for (size_t i = 0; i < shim.spec.oom_files_count; ++i) {
        char text[512];
        if (sys::read_small_at(AT_FDCWD, shim.spec.oom_files[i], text, sizeof text) <= 0) continue;
        for (const char* line = text; line; line = std::strchr(line, '\n')) {
            if (*line == '\n') ++line;
            if (std::strncmp(line, "oom_kill ", 9) == 0) kills += sys::leading_decimal<uint64_t>(line + 9);
        }
    }
    shim.record.oom_kills = static_cast<uint32_t>(kills);
    shim.record.oom_killed = kills > 0 ? 1 : 0;
}

}  // namespace drover::shim
