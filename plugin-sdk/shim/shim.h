// SPDX-License-Identifier: Apache-2.0
// The shim's one state and its parts. One thread, no allocation, no exceptions, no assertion: whatever
// happens, the task goes on and its end is told truthfully. Parts: launch.cpp (from spec to running),
// adopt.cpp (taking over from a killed shim), loop.cpp (watch, answer, end), process.cpp (the one that is
// watched), tree.cpp (kill all), record.cpp (what is written where).
#pragma once
#include <sys/types.h>

#include <cstdint>

#include "base/sys/proc.h"
#include "base/sys/shim_wire.h"

namespace drover::shim {

// musl's open() makes a second system call for O_CLOEXEC, its openat() does not.
inline int open_path(const char* path, int flags) {
    return ::openat(AT_FDCWD, path, flags | O_CLOEXEC);
}

constexpr size_t kClientsMax = 16;
constexpr size_t kOomFilesMax = 8;

// The strings point into the mapped spec, which stays mapped: what is not touched costs no memory.
struct Spec {
    void* file = nullptr;  // all of kTaskFile
    size_t file_size = 0;
    SpecReader reader;
    const char* command = nullptr;
    const char* work_dir = "/";
    const char* stdin_path = "/dev/null";
    const char* stdout_path = "/dev/null";
    const char* stderr_path = "/dev/null";
    const char* cgroup2 = nullptr;
    const char* kill_freezer = nullptr;
    const char* kill_cgroup2 = nullptr;
    const char* pid_file = nullptr;
    const char* words_file = nullptr;
    const char* oom_files[kOomFilesMax] = {};
    size_t oom_files_count = 0;
    SpecReader words;  // what has the arguments and the environment: this spec, or that of words_file
    void* words_map = nullptr;    // of words_file, until the task runs
    uint32_t args = 0, envs = 0;  // in `words`
    uint32_t launch_ms = 60'000;
};

struct Client {
    int fd = -1;
    bool waiting = false;  // for the end of the task
    uint32_t id = 0;       // of the request it waits for
    uint32_t used = 0;
    char bytes[sizeof(FrameHeader) + sizeof(StopRequest) + 8];
};

struct Shim {
    int dir_fd = -1;
    int task_fd = -1;  // kTaskFile, locked
    int listen_fd = -1;
    int signal_fd = -1;
    int pidfd = -1;  // of the watched process; a container's profile may refuse them: has_exited() looks for
                     // itself then
    int fifo_fds[2] = {-1, -1};
    int status_fd = -1;     // where the start is told, and to whom it is a client afterwards: see kStarterId
    bool is_child = false;  // the watched process is ours to reap
    bool forgotten = false;
    bool over_memory = false;     // it had more than its limit when that was set, and is killed for it
    int64_t terminated_ns = 0;    // monotonic time of the last SIGTERM to the shim
    bool sent_kill = false;       // SIGKILL came from us, so it was not the OOM killer
    bool recorded = false;        // the exit record is written, and true for as long as the machine runs
    bool durable = false;         // and longer: it is on disk, or somebody was told of it and sees to that
    bool tree_killed = false;     // what the task left behind is gone too
    char own_oom_score[16] = {};  // what the task gets: as inherited, at least 0
    int64_t launch_deadline_ns = 0;
    int64_t stop_deadline_ns = 0;  // 0: none
    int stop_signal = 0;           // sent when it was set
    int64_t ended_ns = 0;      // when only the FIFOs were left
    int64_t next_try_ns = 0;  // to write the exit record again, or to get it to disk
    Record record = {};
    Spec spec;
    Client clients[kClientsMax];

    bool ended() const { return record.phase >= Phase::Exited; }
};

// record.cpp
bool read_record(const Shim& shim, Record* record);  // the newest
bool write_record(Shim& shim);  // not on disk yet: for sure only as long as the machine runs
void send_status(Shim& shim);   // to whoever started us
void note(Shim& shim, const char* what, int error_number);
void end_with(Shim& shim, Phase phase, const char* message,
              int error_number);  // fills record, writes nothing
void count_oom_kills(Shim& shim);

// launch.cpp
const char* load_spec(Shim& shim, int* error_number);
const char* load_words(Shim& shim, int* error_number);
void drop_words(Shim& shim);
const char* open_fifos(Shim& shim, int* error_number);
const char* launch(Shim& shim, int* error_number);
void launcher_done(Shim& shim, bool status_known, int wait_status);

// process.cpp: the watched one, which record.pid and record.start_ticks name
bool is_there(const Shim& shim);                 // a zombie is
bool has_exited(const Shim& shim);               // a zombie has
bool send_signal(const Shim& shim, int number);  // false with errno
void reap(Shim& shim, int options);              // if it is our child; `options` of waitid(2)

// adopt.cpp
void adopt(Shim& shim, int inherited_pidfd);
bool foreign_wait_status(Shim& shim, int* wait_status);

// loop.cpp
void loop(Shim& shim);

// run.cpp: in a process of its own, with clean signals (all blocked) and no files open but its sockets. `pidfd`: the
// plugin's of the task, for one that adopts; or -1.
int run(Shim& shim, const char* dir, bool adopting, int pidfd);

// tree.cpp
void kill_tree(Shim& shim);

// init.cpp: the program as PID 1 of a sandbox, with clean signals. Returns the exit code.
int run_init();

// wrappers.cpp: these return only on errors, with an exit code.
int exec_in_directory(const char* dir, bool search_it, char** command);
int exec_without_newer_calls(char** command);

}  // namespace drover::shim
