// SPDX-License-Identifier: Apache-2.0
#include "adopt/logs.h"

#include <sys/file.h>
#include <sys/wait.h>

#include <algorithm>

#include "adopt/process.h"
#include "base/clock.h"
#include "base/directory.h"
#include "base/launch.h"
#include "base/sys/proc.h"
#include "cgroup/cgroup.h"

namespace drover::migrate {
namespace {

constexpr int64_t kEndOfOutputNs = 10 * kSecond;
// docker_logger never closes the FIFOs, so half a second of silence has to count as the end.
constexpr int kQuietChecks = 50, kCheckMs = 10;

Result<Directory::Entry> find_nomad_fifo(const AdoptedTask& task, const LogFifo& fifo) {
    DROVER_TRY(const auto dir, Directory::open(task.alloc_dir()));
    DROVER_TRY(auto entry, dir.find(nomad_fifo_path(task.name(), fifo.stream())));
    if (!S_ISFIFO(entry.mode) || entry.inode != fifo.inode())
        return make_error(Code::NotFound, "{} has been replaced", entry.path);
    return entry;
}

Result<UniqueFd> open_nomad_fifo(const AdoptedTask& task, const LogFifo& fifo) {
    DROVER_TRY(const auto entry, find_nomad_fifo(task, fifo));
    UniqueFd fd(::open(entry.proc_path().c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
    if (!fd) return Error::from_errno("open " + entry.path);
    return fd;
}

// Uses tee(2), which consumes nothing, and returns 0 only for an empty pipe without writers.
bool at_end_of_file(int fifo) {
    int ends[2];
    if (::pipe2(ends, O_CLOEXEC) != 0) return false;
    const UniqueFd read_end(ends[0]), write_end(ends[1]);
    return ::tee(fifo, write_end.get(), 1, SPLICE_F_NONBLOCK) == 0;
}

bool is_drained(int fifo) {
    int waiting = 0;
    return ::ioctl(fifo, FIONREAD, &waiting) != 0 || waiting == 0;
}

}  // namespace

std::string nomad_fifo_path(const std::string& task, const std::string& stream) {
    return fmt::format("alloc/logs/.{}.{}.fifo", task, stream);
}

Status start_log_relay(const AdoptedTask& task, const std::function<std::string(const char*)>& destination,
                       const std::string& cgroup_parent) {
    if (task.fifos().empty()) return {};
    std::vector<UniqueFd> files;
    files.emplace_back(::open(fmt::format("/proc/{}/fd", task.logmon().pid()).c_str(), O_RDONLY | O_CLOEXEC));
    if (!process_runs(task.logmon())) files.back().reset();
    for (const auto& fifo : task.fifos()) {
        const auto path = destination(fifo.stream().c_str());
        UniqueFd to(::open(path.c_str(), O_WRONLY | O_NONBLOCK | O_CLOEXEC));
        if (!to) return Error::from_errno("open " + path);
        // The relay inherits the lock.
        if (::flock(to.get(), LOCK_EX | LOCK_NB) != 0)
            return errno == EWOULDBLOCK ? Status() : Error::from_errno("lock " + path);
        DROVER_TRY(auto from, open_nomad_fifo(task, fifo));
        files.push_back(std::move(from));
        files.push_back(std::move(to));
    }
    DROVER_TRY(const auto helper, adopt_helper_path(".."));
    Launch relay;
    relay.argv = {helper, "relay"};
    relay.work_dir = "/";
    relay.join = Join::IfPossible;
    if (const auto group = cgroup::Cgroup::create(cgroup_parent + "/relays"))
        relay.cgroup_files = group->join_files();
    relay.descriptors = {-1, -1, -1};
    for (const auto& file : files) relay.descriptors.push_back(file.get());
    DROVER_TRY(const auto child, launch(relay));
    int status = 0;
    TEMP_FAILURE_RETRY(::waitpid(child.pid, &status, 0));  // it detaches at once
    if (status != 0) return make_error(Code::Internal, "{} exited with wait status {}", helper, status);
    return {};
}

int64_t last_output_ns(const AdoptedTask& task) {
    int64_t last = 0;
    for (const auto& fifo : task.fifos())
        if (const auto entry = find_nomad_fifo(task, fifo)) last = std::max(last, entry->modified_ns);
    return last;
}

void await_end_of_output(const AdoptedTask& task) {
    std::vector<UniqueFd> fifos;
    for (const auto& fifo : task.fifos())
        if (auto fd = open_nomad_fifo(task, fifo)) fifos.push_back(std::move(*fd));
    const int64_t deadline = mono_now() + kEndOfOutputNs;
    int64_t written = 0;
    for (int quiet = 0; quiet < kQuietChecks && mono_now() < deadline; sys::nap_ms(kCheckMs)) {
        if (std::ranges::all_of(fifos, at_end_of_file, &UniqueFd::get)) return;
        const int64_t before = std::exchange(written, last_output_ns(task));
        quiet = written == before && std::ranges::all_of(fifos, is_drained, &UniqueFd::get) ? quiet + 1 : 0;
    }
}

Status remove_nomad_fifos(const AdoptedTask& task) {
    for (const auto& fifo : task.fifos()) {
        if (!find_nomad_fifo(task, fifo)) continue;
        DROVER_TRY(const auto dir, Directory::open(task.alloc_dir()));
        DROVER_CHECK(dir.remove(nomad_fifo_path(task.name(), fifo.stream())));
    }
    return {};
}

}  // namespace drover::migrate
