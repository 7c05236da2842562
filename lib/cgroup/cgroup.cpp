// SPDX-License-Identifier: Apache-2.0
#include "cgroup/cgroup.h"

#include <dirent.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/stat.h>
#include <sys/sysinfo.h>
#include <unistd.h>

#include <algorithm>
#include <thread>

#include "base/clock.h"
#include "base/files.h"
#include "base/log.h"
#include "base/strings.h"
#include "cgroup/tree.h"

namespace drover::cgroup {
namespace {

// The hierarchies a v1 group of ours has; the others are only cleaned, since runc makes groups in all of
// them.
constexpr const char* kManaged[] = {"cpu", "cpuacct", "cpuset", "memory", "freezer", "pids"};

// "tasks" is a file in every v1 group.
Status check_path(const std::string& path) {
    if (path.empty() || path.size() > 1024 || path.front() == '/')
        return make_error(Code::InvalidArgument,
                          "cgroup path \"{}\": expected a relative path like \"drover/web\"", path);
    for (const std::string& part : split(path, '/')) {
        if (part.empty() || part == "." || part == ".." || part == "tasks" || part.size() > 255 ||
            part.find('\n') != std::string::npos || part.find('\0') != std::string::npos)
            return make_error(Code::InvalidArgument, "cgroup path \"{}\": the part \"{}\" is not allowed",
                              path, part);
    }
    return {};
}

Status check_overrides(const Overrides& overrides, const Layout& layout) {
    std::map<std::string, const std::pair<const std::string, std::string>*> seen;  // by the hierarchy's root
    for (const auto& entry : overrides) {
        DROVER_CHECK(check_path(entry.second));
        const std::string* root = layout.hierarchy(entry.first);
        if (!root)
            return make_error(Code::InvalidArgument, "cgroup controller \"{}\" is not mounted (mounted: {})",
                              entry.first, join(layout.controllers(), ", "));
        const auto [other, is_new] = seen.emplace(*root, &entry);
        if (!is_new && other->second->second != entry.second)
            return make_error(Code::InvalidArgument,
                              "cgroup controllers {} and {} share a hierarchy, found \"{}\" and \"{}\" for them",
                              other->second->first, entry.first, other->second->second, entry.second);
    }
    return {};
}

void collect_procs(const std::string& dir, int depth, std::vector<pid_t>* pids) {
    auto text = read_file(dir + "/cgroup.procs", 64u << 20);
    if (text)
        for (const std::string& line : split(*text, '\n'))
            if (auto pid = parse_int(line); pid && *pid > 0) pids->push_back(static_cast<pid_t>(*pid));
    if (depth < kDepthMax)
        for (const std::string& child : subgroups(dir)) collect_procs(child, depth + 1, pids);
}

uint64_t sum_oom_v1(const std::string& dir, int depth) {
    auto text = read_file(dir + "/memory.oom_control", 4096);
    uint64_t kills = text ? keyed(*text, "oom_kill") : 0;
    if (depth < kDepthMax)
        for (const std::string& child : subgroups(dir)) kills += sum_oom_v1(child, depth + 1);
    return kills;
}

std::optional<uint64_t> read_byte_count(const std::string& file) {
    return parse_uint(trim(read_file(file, 64).value_or("")));
}

// v1 does not count how often a limit caused a kill.
bool peaked_at_limit_v1(const std::string& dir, int depth) {
    constexpr uint64_t kChargeBytesMax = 2 << 20;  // the charge that failed is not part of the peak
    if (read_byte_count(dir + "/memory.max_usage_in_bytes").value_or(0) + kChargeBytesMax >=
        read_byte_count(dir + "/memory.limit_in_bytes").value_or(0))
        return true;
    return depth < kDepthMax && std::ranges::any_of(subgroups(dir), [depth](const std::string& child) {
               return peaked_at_limit_v1(child, depth + 1);
           });
}

// rmdir from the leaves up; the first errno that is neither success nor ENOENT.
int remove_group_tree(const std::string& dir, int depth) {
    if (::rmdir(dir.c_str()) == 0 || errno == ENOENT) return 0;
    int first = errno;
    if (depth >= kDepthMax) return first;
    for (const std::string& child : subgroups(dir))
        if (int failed = remove_group_tree(child, depth + 1)) first = failed;
    return ::rmdir(dir.c_str()) == 0 || errno == ENOENT ? 0 : errno;
}

// v2: a controller works in a group when its parent hands it down. Those the kernel lacks are left out;
// limits that need them then fail with the name of the file.
Status hand_down_controllers(const std::string& dir) {
    auto offered = read_file(dir + "/cgroup.controllers", 4096);
    if (!offered) return {};
    std::vector<std::string> names = split(trim(*offered), ' ');
    std::erase_if(names, [](const std::string& name) {
        return name != "cpu" && name != "cpuset" && name != "io" && name != "memory" && name != "pids";
    });
    if (names.empty()) return {};
    // Any group but the real root, the only one without a type, either has processes or hands down. For some
    // controllers the kernel would do it all the same, and then let no process into the groups below.
    auto procs = path_exists(dir + "/cgroup.type") ? read_file(dir + "/cgroup.procs", 64u << 20) : std::string();
    if (procs && !trim(*procs).empty())
        return Error::from_errno(
            fmt::format("cgroup {} has processes, so its child cgroups cannot have limits", dir), EBUSY);
    for (const std::string& name : names) static_cast<void>(set(dir + "/cgroup.subtree_control", "+" + name));
    return {};
}

std::string bytes_or_max(int64_t bytes) {
    return bytes < 0 ? "max" : std::to_string(bytes);
}

// Of the two schedulers that know weights on v1, bfq has v2's scale up to 1000, and cfq five times as much for the
// same. Nobody needs a group in this hierarchy for anything else, so it is made here.
Status apply_io_weight_v1(const Cgroup& group, uint64_t weight) {
    const std::string dir = group.dir("blkio");
    if (dir.empty())
        return make_error(Code::FailedPrecondition,
                          "cgroup {}: the blkio hierarchy is not mounted, io_weight cannot be set", group.path());
    DROVER_CHECK(make_dirs(dir, 0755));
    if (path_exists(dir + "/blkio.bfq.weight"))
        return set(dir + "/blkio.bfq.weight", std::to_string(std::clamp<uint64_t>(weight, 1, 1000)));
    if (path_exists(dir + "/blkio.weight"))
        return set(dir + "/blkio.weight", std::to_string(std::clamp<uint64_t>(weight * 5, 10, 1000)));
    return make_error(Code::FailedPrecondition,
                      "io_weight: this kernel has neither blkio.bfq.weight nor blkio.weight (looked in {})", dir);
}

Status apply_v1(const Cgroup& group, const Limits& limits) {
    auto put = [&](std::string_view controller, std::string_view file, std::string_view value) -> Status {
        std::string dir = group.dir(controller);
        if (dir.empty())
            return make_error(Code::FailedPrecondition,
                              "cgroup {}: the {} hierarchy is not mounted, {} cannot be set", group.path(),
                              controller, file);
        return set(join_path(dir, file), value);
    };
    if (limits.cpu_shares)
        DROVER_CHECK(put("cpu", "cpu.shares", std::to_string(std::max<uint64_t>(2, *limits.cpu_shares))));
    if (limits.cpu_period_us)
        DROVER_CHECK(put("cpu", "cpu.cfs_period_us", std::to_string(*limits.cpu_period_us)));
    if (limits.cpu_quota_us)
        DROVER_CHECK(put("cpu", "cpu.cfs_quota_us", std::to_string(*limits.cpu_quota_us)));
    if (!limits.cpuset_mems.empty()) DROVER_CHECK(put("cpuset", "cpuset.mems", limits.cpuset_mems));
    if (!limits.cpuset_cpus.empty()) DROVER_CHECK(put("cpuset", "cpuset.cpus", limits.cpuset_cpus));
    if (limits.memory_limit_bytes) {
        // memory+swap may never be below memory: open it first, narrow it last. Without swap accounting it is
        // not there.
        static_cast<void>(put("memory", "memory.memsw.limit_in_bytes", "-1"));
        DROVER_CHECK(put("memory", "memory.limit_in_bytes", std::to_string(*limits.memory_limit_bytes)));
    }
    if (limits.memory_soft_bytes)
        DROVER_CHECK(put("memory", "memory.soft_limit_in_bytes", std::to_string(*limits.memory_soft_bytes)));
    if (limits.memory_swap_bytes && limits.memory_limit_bytes && *limits.memory_limit_bytes >= 0) {
        int64_t both =
            *limits.memory_swap_bytes < 0 ? -1 : *limits.memory_limit_bytes + *limits.memory_swap_bytes;
        Status done = put("memory", "memory.memsw.limit_in_bytes", std::to_string(both));
        if (!done && done.error().code() != Code::NotFound) return done;
    }
    if (limits.memory_swappiness) {
        Status done = put("memory", "memory.swappiness", std::to_string(*limits.memory_swappiness));
        if (!done && done.error().code() != Code::NotFound) return done;
    }
    if (limits.pids_max) DROVER_CHECK(put("pids", "pids.max", std::to_string(*limits.pids_max)));
    if (limits.io_weight) DROVER_CHECK(apply_io_weight_v1(group, *limits.io_weight));
    return {};
}

// Disks whose scheduler is bfq go by io.bfq.weight, which is there once that is loaded. For all others
// io.weight counts, where the root's io.cost.qos says so.
Status apply_io_weight_v2(const std::string& root, const std::string& dir, uint64_t weight) {
    const Status bfq = set(dir + "/io.bfq.weight", std::to_string(std::clamp<uint64_t>(weight, 1, 1000)));
    const Status cost = set(dir + "/io.weight", std::to_string(std::clamp<uint64_t>(weight, 1, 10000)));
    for (const Status& done : {bfq, cost})
        if (!done && done.error().code() != Code::NotFound) return done;
    if (!bfq && !cost)
        return make_error(Code::FailedPrecondition,
                          "io_weight: this kernel has neither io.bfq.weight nor io.weight (looked in {})",
                          dir);
    const auto model = read_file(root + "/io.cost.qos", 1 << 20);
    if (!bfq && (!model || model->find("enable=1") == std::string::npos))
        log::warn("cgroup",
                  "io_weight has no effect: no disk uses the bfq scheduler or is enabled in io.cost.qos",
                  {{"cgroup", dir}});
    return {};
}

// Sets a limit of a controller that a host may lack.
Status set_optional_v2(const std::string& dir, std::string_view controller, std::string_view limit,
                       std::string_view value) {
    const auto file = fmt::format("{}/{}.{}", dir, controller, limit);
    Status done = set(file, value);
    if (done || done.error().code() != Code::NotFound || !path_exists(dir)) return done;
    return make_error(
        Code::FailedPrecondition,
        "the {} cgroup controller is not available, so {} cannot be set; run `drover doctor` on the node",
        controller, file);
}

Status apply_v2(const std::string& root, const std::string& dir, const Limits& limits) {
    if (limits.cpu_shares) {
        // As in systemd, v1's default of 1024 shares corresponds to v2's default weight of 100.
        const uint64_t weight = (std::min<uint64_t>(*limits.cpu_shares, 262144) * 100 + 512) / 1024;
        DROVER_CHECK(set(dir + "/cpu.weight", std::to_string(std::clamp<uint64_t>(weight, 1, 10000))));
    }
    if (limits.cpu_quota_us || limits.cpu_period_us) {
        int64_t quota = limits.cpu_quota_us.value_or(-1);
        DROVER_CHECK(set(dir + "/cpu.max",
                         fmt::format("{} {}", bytes_or_max(quota), limits.cpu_period_us.value_or(100000))));
    }
    if (!limits.cpuset_mems.empty()) DROVER_CHECK(set_optional_v2(dir, "cpuset", "mems", limits.cpuset_mems));
    if (!limits.cpuset_cpus.empty()) DROVER_CHECK(set_optional_v2(dir, "cpuset", "cpus", limits.cpuset_cpus));
    if (limits.memory_limit_bytes)
        DROVER_CHECK(set(dir + "/memory.max", bytes_or_max(*limits.memory_limit_bytes)));
    if (limits.memory_soft_bytes)
        DROVER_CHECK(
            set(dir + "/memory.low", std::to_string(std::max<int64_t>(0, *limits.memory_soft_bytes))));
    if (limits.memory_swap_bytes) {
        Status done = set(dir + "/memory.swap.max", bytes_or_max(*limits.memory_swap_bytes));
        if (!done && done.error().code() != Code::NotFound) return done;  // a kernel without swap accounting
    }
    if (limits.pids_max) DROVER_CHECK(set_optional_v2(dir, "pids", "max", std::to_string(*limits.pids_max)));
    if (limits.io_weight) DROVER_CHECK(apply_io_weight_v2(root, dir, *limits.io_weight));
    return {};
}

}  // namespace

Result<Cgroup> Cgroup::open(const std::string& path, const Layout& layout, const Overrides& overrides) {
    DROVER_CHECK(check_path(path));
    if (layout.version == Version::V1) DROVER_CHECK(check_overrides(overrides, layout));
    if (layout.version == Version::None)
        return make_error(Code::FailedPrecondition,
                          "no cgroup hierarchy is mounted (looked in /proc/self/mountinfo)");
    return Cgroup(path, layout, overrides);
}

std::optional<Error> refusal(const std::string& path) {
    auto made = Cgroup::create(path);
    int failed = made ? 0 : made.error().system_errno();
    if (made)  // or there already, and root's
        for (const std::string& file : made->join_files())
            if (::access(file.c_str(), W_OK) != 0) failed = errno;
    if (failed != EACCES && failed != EPERM && failed != EROFS && failed != EBUSY) return std::nullopt;
    return made ? Error::from_errno(path, failed) : std::move(made).error();
}

Result<Cgroup> Cgroup::create(const std::string& path, const Limits& limits, const Layout& layout,
                              const Overrides& overrides) {
    DROVER_TRY(Cgroup group, open(path, layout, overrides));
    if (layout.version == Version::V2) {
        std::string dir = layout.root2;
        for (const std::string& part : split(path, '/')) {
            DROVER_CHECK(hand_down_controllers(dir));
            dir = join_path(dir, part);
            if (::mkdir(dir.c_str(), 0755) != 0 && errno != EEXIST)
                return Error::from_errno(fmt::format("mkdir {}", dir));
        }
    } else {
        for (const char* controller : group.controllers(&limits)) {
            const std::string& root = *layout.hierarchy(controller);
            DROVER_CHECK(make_group_dir(root, group.path_below(root), controller));
        }
    }
    DROVER_CHECK(group.apply(limits));
    return group;
}

std::string Cgroup::dir(std::string_view controller) const {
    if (layout_->version == Version::V2) return join_path(layout_->root2, path_);
    const std::string* root = layout_->hierarchy(controller);
    return root ? join_path(*root, path_below(*root)) : std::string();
}

const std::string& Cgroup::path_below(const std::string& hierarchy_root) const {
    for (const auto& [controller, path] : overrides_)
        if (const std::string* root = layout_->hierarchy(controller); root && *root == hierarchy_root) return path;
    return path_;
}

// Two hierarchies are for their limits alone. Processes without such a limit stay in the innermost group that somebody
// made there for his: each more costs at its mkdir, join and rmdir, and cpuset's a walk of the kernel over all of them.
bool Cgroup::uses(std::string_view controller, const Limits* planned) const {
    const bool cpuset = controller == "cpuset";
    if (!cpuset && controller != "pids") return true;
    if (planned == nullptr) return path_exists(dir(controller));
    if (overrides_.find(std::string(controller)) != overrides_.end()) return true;
    if (cpuset ? !planned->cpuset_cpus.empty() || !planned->cpuset_mems.empty() : planned->pids_max.has_value())
        return true;
    const std::string& root = *layout_->hierarchy(controller);
    const std::string& path = path_below(root);
    const size_t slash = path.find_last_of('/');
    return path_exists(join_path(root, path.substr(0, slash)));
}

std::vector<const char*> Cgroup::controllers(const Limits* planned) const {
    std::vector<const char*> found;
    std::vector<std::string> seen;
    for (const char* controller : kManaged) {
        const std::string path = dir(controller);
        if (path.empty() || std::find(seen.begin(), seen.end(), path) != seen.end()) continue;
        if (!uses(controller, planned)) continue;
        seen.push_back(path);
        found.push_back(controller);
    }
    return found;
}

std::vector<std::string> Cgroup::dirs(const Limits* planned) const {
    if (layout_->version == Version::V2) return {dir("")};
    std::vector<std::string> found;
    for (const char* controller : controllers(planned)) found.push_back(dir(controller));
    return found;
}

std::vector<std::string> Cgroup::all_dirs() const {
    if (layout_->version == Version::V2) return {dir("")};
    std::vector<std::string> found;
    for (const auto& [name, root] : layout_->hierarchies) {
        std::string path = join_path(root, path_below(root));
        if (std::find(found.begin(), found.end(), path) == found.end()) found.push_back(path);
    }
    return found;
}

bool Cgroup::exists() const {
    for (const std::string& path : all_dirs())
        if (path_exists(path)) return true;
    return false;
}

Status Cgroup::apply(const Limits& limits) {
    return layout_->version == Version::V2 ? apply_v2(layout_->root2, dir(""), limits)
                                           : apply_v1(*this, limits);
}

Status Cgroup::attach(pid_t pid) {
    for (const std::string& path : dirs()) DROVER_CHECK(set(path + "/cgroup.procs", std::to_string(pid)));
    return {};
}

Result<std::vector<pid_t>> Cgroup::procs() const {
    std::vector<pid_t> pids;
    for (const std::string& path : dirs()) collect_procs(path, 0, &pids);
    std::sort(pids.begin(), pids.end());
    pids.erase(std::unique(pids.begin(), pids.end()), pids.end());
    return pids;
}

uint64_t Cgroup::oom_kills() const {
    if (layout_->version == Version::V1) return sum_oom_v1(dir("memory"), 0);
    auto events = read_file(dir("") + "/memory.events", 4096);
    return events ? keyed(*events, "oom_kill") : 0;
}

bool Cgroup::reached_memory_limit() const {
    if (layout_->version == Version::V1) return peaked_at_limit_v1(dir("memory"), 0);
    const auto events = read_file(dir("memory") + "/memory.events", 4096);
    return !events || keyed(*events, "oom") > 0;
}

// The kernel compares usage + score / 1000 * capacity, which this turns into usage - reservation + capacity.
int Cgroup::oom_score_for(uint64_t reserved_bytes) const {
    struct sysinfo machine {};
    ::sysinfo(&machine);
    uint64_t capacity = (machine.totalram + machine.totalswap) * machine.mem_unit;
    const char* file = layout_->version == Version::V1 ? "/memory.limit_in_bytes" : "/memory.max";
    for (std::string at = dir("memory"); at.starts_with('/'); at.resize(at.rfind('/')))
        capacity = std::min(capacity, read_byte_count(at + file).value_or(capacity));
    return 1000 - static_cast<int>(
                      std::clamp<uint64_t>(1000 * reserved_bytes / std::max<uint64_t>(capacity, 1), 1, 999));
}

Status Cgroup::freeze(bool frozen) {
    if (layout_->version == Version::V2) return set(dir("") + "/cgroup.freeze", frozen ? "1" : "0");
    if (freezer_dir().empty())
        return make_error(Code::FailedPrecondition, "cgroup {}: no freezer is mounted", path_);
    const std::string file = freezer_dir() + "/freezer.state";
    DROVER_CHECK(set(file, frozen ? "FROZEN" : "THAWED"));
    // Bounded: a process in an uninterruptible call can keep the group FREEZING; the caller's kill works all
    // the same.
    for (int i = 0; frozen && i < 50; ++i) {
        DROVER_TRY(std::string state, read_file(file, 64));
        if (trim(state) == "FROZEN") break;
        std::this_thread::sleep_for(std::chrono::milliseconds(2));
    }
    return {};
}

Status Cgroup::kill_tree(int64_t timeout_ns) {
    const int64_t deadline = mono_now() + timeout_ns;
    const pid_t self = ::getpid();
    for (int64_t nap_ms = 1;; nap_ms = std::min<int64_t>(nap_ms * 2, 32)) {
        DROVER_TRY(std::vector<pid_t> left, procs());
        std::erase(left, self);
        if (left.empty()) return {};
        if (layout_->version == Version::V2 && path_exists(dir("") + "/cgroup.kill")) {
            DROVER_CHECK(set(dir("") + "/cgroup.kill", "1"));
        } else {
            const bool frozen = freeze(true).has_value();  // without a freezer: repeat until nobody is left
            DROVER_TRY(std::vector<pid_t> all, procs());
            for (pid_t pid : all)
                if (pid != self) ::kill(pid, SIGKILL);
            if (frozen) DROVER_CHECK(freeze(false));
        }
        if (mono_now() > deadline)
            return make_error(Code::DeadlineExceeded,
                              "cgroup {}: timed out killing its processes ({} left, including PID {})", path_,
                              left.size(), left.front());
        std::this_thread::sleep_for(std::chrono::milliseconds(nap_ms));
    }
}

Status Cgroup::remove(int64_t timeout_ns) {
    const int64_t deadline = mono_now() + timeout_ns;
    for (int64_t nap_ms = 1;; nap_ms = std::min<int64_t>(nap_ms * 2, 64)) {
        int failed = 0;
        std::string where;
        for (const std::string& path : all_dirs()) {
            if (int number = remove_group_tree(path, 0)) {
                failed = number;
                where = path;
            }
        }
        if (failed == 0) return {};
        if (failed != EBUSY && failed != EINTR)
            return Error::from_errno(fmt::format("rmdir {}", where), failed);
        if (mono_now() > deadline)
            return make_error(Code::FailedPrecondition,
                              "rmdir {}: the cgroup is still in use (processes: {})", where,
                              procs().value_or(std::vector<pid_t>()).size());
        std::this_thread::sleep_for(std::chrono::milliseconds(nap_ms));
    }
}

std::vector<std::string> Cgroup::join_files(const Limits* planned) const {
    std::vector<std::string> files;
    // v1: "0" into `tasks` moves the one thread of the writer without the global lock that `cgroup.procs`
    // takes (14 ms).
    const char* name = layout_->version == Version::V2 ? "/cgroup.procs" : "/tasks";
    for (const std::string& path : dirs(planned)) files.push_back(path + name);
    return files;
}

std::string Cgroup::freezer_dir() const {
    return layout_->version == Version::V1 ? dir("freezer") : std::string();
}

std::string Cgroup::unified_dir() const {
    return layout_->version == Version::V2 ? dir("") : std::string();
}

std::vector<std::pair<std::string, std::string>> Cgroup::memory_limit_files(int64_t bytes) const {
    const std::string at = dir("memory"), limit = std::to_string(bytes);
    if (at.empty()) return {};
    if (layout_->version == Version::V2) return {{at + "/memory.max", limit}, {at + "/memory.swap.max", "0"}};
    return {{at + "/memory.limit_in_bytes", limit}, {at + "/memory.memsw.limit_in_bytes", limit}};
}

std::string Cgroup::oom_file() const {
    const std::string at = dir("memory");
    if (at.empty()) return {};
    return at + (layout_->version == Version::V2 ? "/memory.events" : "/memory.oom_control");
}

}  // namespace drover::cgroup
