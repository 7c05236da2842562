// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/testing/bench.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/files.h"
#include "base/strings.h"
#include "base/sys/proc.h"
#include "base/uuid.h"
#include "cgroup/cgroup.h"
#include "plugin-sdk/testing/usage.h"

extern char** environ;

namespace drover::sdk::testing {
namespace {

constexpr int kPipeBytes = 1 << 20;  // what a task may print before it has to wait for us
constexpr size_t kLastWordsMax = 400;
constexpr off_t kStderrBytesMax = 64 << 10;  // per check

// What an agent's own environment gives to a plugin, without what other hosts may have put there for
// themselves.
StringMap inherited_environment() {
    StringMap out;
    for (char** entry = environ; *entry; ++entry) {
        const std::string_view text = *entry;
        const size_t equals = text.find('=');
        if (equals == std::string_view::npos || starts_with(text, "PLUGIN_") ||
            starts_with(text, "NOMAD_PLUGIN_"))
            continue;
        out.emplace(text.substr(0, equals), text.substr(equals + 1));
    }
    return out;
}

Status make_alloc_dir(const std::string& dir) {
    if (path_exists(dir)) return {};
    for (const char* sub : {"/alloc/data", "/alloc/logs", "/alloc/tmp", "/check/local", "/check/private",
                            "/check/secrets", "/check/tmp"}) {
        const std::string path = dir + sub;
        DROVER_CHECK(make_dirs(path, 0755));
        if (::chmod(path.c_str(), 0777) != 0) return Error::from_errno(path);
    }
    return {};
}

}  // namespace

Result<std::unique_ptr<Bench>> Bench::create(const SuiteOptions& options) {
    std::unique_ptr<Bench> bench(new Bench(options));
    char name[] = "/tmp/drover-check-XXXXXX";
    if (!::mkdtemp(name)) return Error::from_errno(name);
    bench->dir_ = name;
    // Tasks may run as other users: they get through to their own directory and see nothing else.
    if (::chmod(name, 0711) != 0) return Error::from_errno(name);
    bench->cgroup_ = "drover-check-" + short_id(new_uuid());
    if (cgroup::mounted().version == cgroup::Version::None || cgroup::refusal(bench->cgroup_)) bench->cgroup_.clear();
    DROVER_CHECK(make_alloc_dir(join_path(bench->dir_, kAllocDir)));
    for (const char* sub : {"/tasks", "/plugin"}) DROVER_CHECK(make_dirs(bench->dir_ + sub, 0700));
    ::prctl(PR_GET_CHILD_SUBREAPER, &bench->subreaper_before_);
    if (::prctl(PR_SET_CHILD_SUBREAPER, 1) != 0) return Error::from_errno("prctl(PR_SET_CHILD_SUBREAPER)");
    bench->before_ = descendants(::getpid());
    return bench;
}

Bench::~Bench() {
    if (plugin_) (void)forget_all();
    drop();
    tasks_.clear();
    // Whatever the plugin did not do: its tasks, and helpers that it forgot.
    if (auto group = cgroup::Cgroup::open(cgroup_); !cgroup_.empty() && group && group->exists()) {
        (void)group->kill_tree(5 * kSecond);
        (void)group->remove(5 * kSecond);
    }
    eventually([this] {
        const std::set<pid_t> left = processes();
        for (pid_t pid : left) ::kill(pid, SIGKILL);
        return left.empty();
    });
    ::prctl(PR_SET_CHILD_SUBREAPER, subreaper_before_);
    if (!dir_.empty()) (void)remove_tree(dir_);
}

LaunchOptions Bench::launch_options() {
    LaunchOptions out;
    out.binary = options_.binary;
    out.args = config_.args;
    out.env = inherited_environment();
    out.env["PLUGIN_MIN_PORT"] = "10000";
    out.env["PLUGIN_MAX_PORT"] = "25000";
    out.env["PLUGIN_UNIX_SOCKET_DIR"] = dir_ + "/plugin";
    out.env["DROVER_TASK_STATE_DIR"] = dir_ + "/tasks";
    out.env["DROVER_CGROUP_PARENT"] = cgroup_;
    out.stderr_path = dir_ + "/stderr";
    out.call_timeout_ns = options_.call_timeout_ns;
    out.on_death = [this](int status) { death_ = death_.value_or(status); };
    return out;
}

Result<std::unique_ptr<PluginProcess>> Bench::another() {
    return PluginProcess::launch(launch_options());
}

Status Bench::configure(PluginProcess& plugin, bool with_agent) {
    DROVER_TRY(auto schema, plugin.config_schema());
    std::string msgpack;
    if (schema && config_.plugin) {
        DROVER_TRY(msgpack, config_.plugin(*schema).context("the plugin's config block"));
    } else if (schema) {
        DROVER_TRY(msgpack, empty_config()(*schema));
    } else if (config_.plugin) {
        return make_error(Code::InvalidArgument, "a config block is given, but the plugin takes none");
    }
    AgentConfig agent{.port_min = 14000, .port_max = 14512, .topology = Topology{}};
    return plugin.set_config(msgpack, with_agent ? std::optional(agent) : std::nullopt);
}

ConfigSource Bench::empty_config() const {
    return options_.empty_config ? options_.empty_config : plain_config({});
}

Result<PluginProcess*> Bench::plugin() {
    if (plugin_ && sys::read_proc_stat(plugin_->pid()).state != 'Z') return plugin_.get();
    drop();
    DROVER_TRY(auto launched, another());
    DROVER_CHECK(configure(*launched, true).context("SetConfig"));
    plugin_ = std::move(launched);
    return plugin_.get();
}

Result<PluginProcess*> Bench::running() {
    if (!plugin_ || !lives(plugin_->pid())) return Error(Code::Unavailable, "the plugin is not running");
    return plugin_.get();
}

Result<PluginProcess*> Bench::relaunch_after_kill() {
    drop();
    return plugin();
}

void Bench::drop() {
    plugin_.reset();
}

std::unique_ptr<PluginProcess> Bench::take() {
    return std::move(plugin_);
}

std::optional<int> Bench::take_death() {
    if (plugin_ && !lives(plugin_->pid())) drop();
    return std::exchange(death_, std::nullopt);
}

std::string Bench::take_stderr() {
    const UniqueFd file(::open((dir_ + "/stderr").c_str(), O_RDONLY | O_CLOEXEC));
    const off_t end = file ? ::lseek(file.get(), 0, SEEK_END) : 0;
    const off_t taken = std::exchange(stderr_taken_, end);
    if (end <= taken) return "";
    const off_t begin = std::max(taken, end - kStderrBytesMax);
    std::string text(static_cast<size_t>(end - begin), '\0');
    text.resize(
        static_cast<size_t>(std::max<ssize_t>(0, ::pread(file.get(), text.data(), text.size(), begin))));
    return (begin > taken ? fmt::format("[{} bytes omitted]\n", begin - taken) : "") +
           valid_utf8(std::move(text));
}

Result<Bench::Pipe> Bench::make_pipe(const std::string& path) {
    Pipe out;
    out.path = path;
    if (::mkfifo(path.c_str(), 0600) != 0 || ::chmod(path.c_str(), 0666) != 0) return Error::from_errno(path);
    out.fd.reset(::open(path.c_str(), O_RDWR | O_NONBLOCK | O_CLOEXEC));
    if (!out.fd) return Error::from_errno(path);
    (void)::fcntl(out.fd.get(), F_SETPIPE_SZ, kPipeBytes);
    return out;
}

Result<TaskConfig> Bench::make_task(const SuiteTask& task, const std::string& alloc_id,
                                    const std::string& alloc_dir) {
    DROVER_TRY(PluginProcess * driver, plugin());
    DROVER_TRY(HclSpec schema, driver->task_config_schema());
    TaskConfig out;
    DROVER_TRY(out.msgpack_driver_config, task.config(schema).context("the task's config block"));
    const std::string suffix = short_id(new_uuid());
    out.alloc_id = alloc_id;
    out.id = fmt::format("{}/check/{}", out.alloc_id, suffix);
    out.name = "check";
    out.job_id = out.job_name = "drover-check";
    out.task_group_name = "check";
    out.namespace_name = "default";
    out.node_name = "check";
    out.resources.cpu_mhz = out.resources.linux_resources.cpu_shares = 100;
    out.resources.memory_mb = 256;
    out.resources.linux_resources.memory_limit_bytes = out.resources.memory_mb << 20;
    out.user = task.user;
    out.alloc_dir = join_path(dir_, alloc_dir);
    DROVER_CHECK(make_alloc_dir(out.alloc_dir));
    DROVER_TRY(const Capabilities capabilities, driver->capabilities());
    const bool own_root = has_own_root(capabilities);
    out.env = {{"PATH", "/usr/local/bin:/usr/bin:/bin"},
               {"NOMAD_TASK_NAME", out.name},
               {"NOMAD_ALLOC_DIR", own_root ? "/alloc" : out.shared_alloc_dir()},
               {"NOMAD_TASK_DIR", own_root ? "/local" : out.task_dir() + "/local"},
               {"NOMAD_SECRETS_DIR", own_root ? "/secrets" : out.task_dir() + "/secrets"}};
    if (!capabilities.self_contained && !cgroup_.empty() && cgroup::mounted().version == cgroup::Version::V2) {
        if (const auto group = cgroup::Cgroup::create(fmt::format("{}/{}.scope", cgroup_, suffix)))
            out.resources.linux_resources.cpuset_cgroup = group->unified_dir();
    }
    const std::string logs = fmt::format("{}/alloc/logs/.check.{}-{}", out.alloc_dir, suffix, ++tasks_made_);
    Pipes pipes;
    DROVER_TRY(pipes.out, make_pipe(logs + ".stdout.fifo"));
    DROVER_TRY(pipes.err, make_pipe(logs + ".stderr.fifo"));
    out.stdout_path = pipes.out.path;
    out.stderr_path = pipes.err.path;
    tasks_.emplace(out.id, std::move(pipes));
    return out;
}

Result<StartedTask> Bench::start(const SuiteTask& task) {
    DROVER_TRY(TaskConfig config, make_task(task));
    DROVER_TRY(PluginProcess * driver, plugin());
    return driver->start_task(config).context("StartTask");
}

Status Bench::forget(const std::string& task_id) {
    Status destroyed = plugin_ ? plugin_->destroy_task(task_id, true) : Status();
    // A driver may call it an error that a task is gone already.
    if (!destroyed && answered(destroyed.error()))
        if (auto known = plugin_->inspect_task(task_id); !known && answered(known.error())) destroyed = {};
    if (auto found = tasks_.find(task_id); found != tasks_.end()) {
        ::unlink(found->second.out.path.c_str());
        ::unlink(found->second.err.path.c_str());
        tasks_.erase(found);
    }
    return std::move(destroyed).context("DestroyTask with force");
}

Status Bench::forget_all() {
    Status all;
    while (!tasks_.empty()) {
        const std::string id = tasks_.begin()->first;
        if (Status one = forget(id); !one) {
            all = std::move(one);
            // One that hangs would hang for each task: the rest is killed by the cleaning up.
            if (all.error().code() == Code::DeadlineExceeded) drop();
        }
    }
    return all;
}

std::string Bench::printed(const std::string& task_id) {
    auto found = tasks_.find(task_id);
    if (found == tasks_.end()) return "";
    for (Pipe* pipe : {&found->second.out, &found->second.err}) {
        char bytes[4096];
        for (ssize_t n; (n = ::read(pipe->fd.get(), bytes, sizeof bytes)) > 0;)
            pipe->text.append(bytes, static_cast<size_t>(n));
    }
    return found->second.out.text;
}

std::string Bench::printed_to_stderr(const std::string& task_id) {
    printed(task_id);  // drains both FIFOs
    const auto found = tasks_.find(task_id);
    return found == tasks_.end() ? "" : found->second.err.text;
}

pid_t Bench::task_pid(const std::string& task_id) {
    if (!plugin_) return 0;
    auto status = plugin_->inspect_task(task_id);
    if (!status) return 0;
    auto pid = status->attributes.find("pid");
    return pid == status->attributes.end() ? 0 : static_cast<pid_t>(parse_int(pid->second).value_or(0));
}

bool Bench::lives(pid_t pid) {
    const sys::ProcStat stat = sys::read_proc_stat(pid);
    return stat.found && stat.state != 'Z' && stat.state != 'X';
}

bool Bench::has_controller(const std::string& controller) const {
    return !cgroup_.empty() && std::ranges::count(cgroup::mounted().controllers(), controller) > 0;
}

std::set<pid_t> Bench::processes() const {
    // Orphans come to us, dead ones too. Of our own children only the plugin is waited for elsewhere.
    const pid_t mine = plugin_ ? plugin_->pid() : 0;
    for (const std::string& entry : list_dir("/proc").value_or(std::vector<std::string>())) {
        const auto pid = static_cast<pid_t>(parse_int(entry).value_or(0));
        if (pid <= 0 || pid == mine || before_.count(pid)) continue;
        const sys::ProcStat stat = sys::read_proc_stat(pid);
        if (stat.found && stat.state == 'Z' && stat.parent == ::getpid()) ::waitpid(pid, nullptr, WNOHANG);
    }
    std::set<pid_t> out = descendants(::getpid());
    for (pid_t pid : before_) out.erase(pid);
    return out;
}

std::vector<std::string> Bench::left_behind() const {
    std::vector<std::string> out;
    for (const std::string& line : split(read_file("/proc/self/mountinfo").value_or(""), '\n'))
        if (auto parts = split(line, ' '); parts.size() > 4 && starts_with(parts[4], dir_))
            out.push_back("mount " + parts[4]);
    for (const std::string& entry : list_dir(dir_ + "/tasks").value_or(std::vector<std::string>()))
        if (entry[0] != '.') out.push_back("state of task " + entry);
    return out;
}

std::string Bench::last_words() const {
    const auto lines = split(trim(read_file(dir_ + "/stderr").value_or("")), '\n');
    // Log lines that tell of no trouble explain none.
    const auto calm = [](std::string_view line) {
        return std::ranges::any_of(
            std::initializer_list<std::string_view>{"trace", "debug", "info"},
            [&](auto level) { return line.find(fmt::format("\"@level\":\"{}\"", level)) != line.npos; });
    };
    const auto last = std::find_if_not(lines.rbegin(), lines.rend(), calm);
    return last == lines.rend() ? "" : last->substr(0, kLastWordsMax);
}

}  // namespace drover::sdk::testing
