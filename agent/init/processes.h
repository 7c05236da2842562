// SPDX-License-Identifier: Apache-2.0
// The task's processes, and what they have used.
#pragma once
#include <sys/types.h>
#include <sys/wait.h>

#include <cstdint>
#include <string>
#include <vector>

namespace drover::init {

std::string read_text(const std::string& path);  // empty if the file cannot be read
int64_t to_number(const std::string& text);      // 0 unless it begins with one

struct Process {
    pid_t pid = 0;
    std::string name;
};
std::vector<Process> task_processes();  // without this one
void signal_all(int signal);
// Returns true if the process does not catch, ignore, block or wait for the signal, although it could.
bool is_unprepared_for(pid_t pid, int signal);

inline int exit_code_of(int wait_status) {
    return WIFSIGNALED(wait_status) ? 128 + WTERMSIG(wait_status) : WEXITSTATUS(wait_status);
}

struct Usage {
    int64_t memory_bytes = 0, cpu_ns = 0, memory_kills = 0;
};
// Without a container, only processes that have ended count.
Usage measure();

}  // namespace drover::init
