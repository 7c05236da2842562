// SPDX-License-Identifier: Apache-2.0
// The init program of a microVM. It is static and single-threaded, and trusts the host.
#pragma once
#include <poll.h>

#include <map>
#include <string>
#include <vector>

#include "drivers/microvm/channel.h"

namespace drover::microvm::guest {

inline constexpr char kTemporary[] = ".drover-incoming";  // a file that the host is sending

// Returns "what: <the text of errno>".
std::string errno_text(const std::string& what);
// Reports a failed setup to the host, or to the console if there is no channel yet, and ends the VM.
[[noreturn]] void fail(const std::string& reason);
inline void require(bool succeeded, const char* what) {
    if (!succeeded) fail(errno_text(what));
}

// Queues a frame for the host.
void send(Message type, uint32_t session, std::string_view payload = {});

// Blocks until the queue is empty.
void drain();

// boot.cpp
std::string read_text(const std::string& path);  // empty on errors
void make_dirs(const std::string& path);
void load_modules();
int open_channel();
void mount_root();
void bind_mount(std::string_view payload);

// network.cpp
void start_loopback();
void start_link(uint32_t mtu);
void add_address(const Prefix& address);
void add_route(const RouteInfo& route);

// files.cpp: handles FileBegin, FileData, FileEnd and Remove. Returns an error message, or an empty string.
std::string receive_file(const Frame& frame);

// results.cpp
void note_received(const std::string& path);
void note_removed(const std::string& path);  // by the host
void return_files();                         // sends what else has changed in /alloc/data

// The settings that the task shares with `exec` commands.
struct ProcessSettings {
    std::vector<std::string> env;
    std::string user, work_dir = "/";
};

struct Process {
    pid_t pid = -1;
    int input = -1, output[2] = {-1, -1};  // non-blocking
    // If it was not started:
    int32_t exit_code = 0;
    std::string error;
};
enum class Input { None, Pipe, Terminal };

// process.cpp
void add_accounts(std::string_view payload);
Process spawn(const std::vector<std::string>& command, const ProcessSettings& settings, Input input);

// Runs the task and the `exec` commands, and copies their input and output.
class Sessions {
 public:
    ProcessSettings settings;

    bool task_started() const { return task_pid_ > 0; }
    void handle(const Frame& frame);
    void reap();
    void add_poll_fds(std::vector<pollfd>& fds) const;
    // Copies what can be copied without blocking, and reports the sessions that have ended.
    void pump();

 private:
    struct Session {
        std::vector<std::string> command;
        Process process;
        bool terminal = false, input_ended = false;
        std::string input;
        size_t unacknowledged = 0;
        std::optional<ExitInfo> exit;
        size_t bytes_after_exit = 0;
    };

    void run(uint32_t id, Session& session, bool terminal);
    void remove(uint32_t id);
    static void write_input(uint32_t id, Session& session);
    static void read_output(uint32_t id, Session& session, int stream);

    std::map<uint32_t, Session> sessions_;
    pid_t task_pid_ = -1;
};

}  // namespace drover::microvm::guest
