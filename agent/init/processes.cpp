// SPDX-License-Identifier: Apache-2.0
#include "agent/init/processes.h"

#include <dirent.h>
#include <fcntl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <csignal>
#include <cstdlib>
#include <map>

#include "base/fd.h"

namespace drover::init {
namespace {

// Reads a line "KEY VALUE" of a cgroup file.
int64_t keyed(const std::string& text, const std::string& key) {
    const size_t at = ("\n" + text).find("\n" + key + " ");
    return at == std::string::npos ? 0 : to_number(text.substr(at + key.size()));
}

Usage measure_cgroup() {
    const std::string root = "/sys/fs/cgroup/";
    if (const auto v2 = read_text(root + "memory.stat"); !v2.empty())
        return {keyed(v2, "anon") + keyed(v2, "shmem"),
                keyed(read_text(root + "cpu.stat"), "usage_usec") * 1000,
                keyed(read_text(root + "memory.events"), "oom_kill")};
    const auto v1 = read_text(root + "memory/memory.stat");
    return {keyed(v1, "total_rss") + keyed(v1, "total_shmem"),
            to_number(read_text(root + "cpuacct/cpuacct.usage")),
            keyed(read_text(root + "memory/memory.oom_control"), "oom_kill")};
}

}  // namespace

std::string read_text(const std::string& path) {
    const UniqueFd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));  // trusted path: opened as the task
    std::string text;
    std::array<char, 4096> buffer{};
    for (ssize_t size = 0; (size = ::read(file.get(), buffer.data(), buffer.size())) > 0;)
        text.append(buffer.data(), static_cast<size_t>(size));
    return text;
}

int64_t to_number(const std::string& text) {
    return std::strtoll(text.c_str(), nullptr, 10);
}

std::vector<Process> task_processes() {
    const pid_t self = ::getpid();
    std::multimap<int64_t, Process> children;  // by parent
    DIR* const proc = ::opendir("/proc");      // trusted path: constant
    if (proc == nullptr) return {};
    while (const dirent* entry = ::readdir(proc)) {
        const auto pid = static_cast<pid_t>(to_number(entry->d_name));
        if (pid <= 0 || pid == self) continue;
        const auto stat =
            read_text("/proc/" + std::to_string(pid) + "/stat");  // "PID (NAME) STATE PARENT ..."
        const size_t first = stat.find('(') + 1, last = stat.rfind(')');
        if (last == std::string::npos || last + 4 > stat.size()) continue;
        children.emplace(self == 1 ? 1 : to_number(stat.substr(last + 4)),
                         Process{pid, stat.substr(first, last - first)});
    }
    ::closedir(proc);
    std::vector<Process> found;
    for (size_t next = 0; next <= found.size(); ++next) {
        const pid_t parent = next == 0 ? self : found[next - 1].pid;
        while (const auto child = children.extract(parent)) found.push_back(child.mapped());
    }
    return found;
}

void signal_all(int signal) {
    if (::getpid() == 1)  // of the task's own PID namespace
        ::kill(-1, signal);
    else
        for (const auto& process : task_processes()) ::kill(process.pid, signal);
}

bool is_unprepared_for(pid_t pid, int signal) {
    if (signal <= 0 || signal == SIGKILL || signal == SIGSTOP || signal == SIGCONT) return false;
    const auto dir = "/proc/" + std::to_string(pid), status = read_text(dir + "/status");
    for (const std::string key : {"\nSigCgt:", "\nSigIgn:", "\nSigBlk:"}) {
        const size_t at = status.find(key);
        if (at == std::string::npos) return false;
        const uint64_t mask = std::strtoull(status.c_str() + at + key.size(), nullptr, 16);
        if (((mask >> (signal - 1)) & 1U) != 0) return false;
    }
    // During sigwait(), its signals do not show as blocked. Where the kernel hides the current system call,
    // a process with children is taken for a launcher.
    const auto call = read_text(dir + "/syscall");
    return call.empty() ? task_processes().size() > 1 : to_number(call) != SYS_rt_sigtimedwait;
}

Usage measure() {
    Usage usage = ::getpid() == 1 ? measure_cgroup() : Usage{};
    rusage ended{};
    ::getrusage(RUSAGE_CHILDREN, &ended);
    const auto ns = [](const timeval& time) { return (time.tv_sec * 1'000'000 + time.tv_usec) * 1000; };
    usage.memory_bytes = std::max<int64_t>(usage.memory_bytes, ended.ru_maxrss * 1024);
    usage.cpu_ns = std::max<int64_t>(usage.cpu_ns, ns(ended.ru_utime) + ns(ended.ru_stime));
    return usage;
}

}  // namespace drover::init
