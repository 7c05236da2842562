// SPDX-License-Identifier: Apache-2.0
#include "drivers/microvm/config.h"

#include <algorithm>
#include <charconv>
#include <cmath>

#include "drivers/microvm/channel.h"
#include "drivers/microvm/system.h"
#include "drover/resolv_conf.h"
#include "drover/users.h"

namespace drover::microvm {
namespace {

constexpr int64_t kDiskMbMin = 16, kDiskMbMax = 256 << 10;
constexpr int64_t kVcpusMax = 32;  // Firecracker's limit

template <class... Args>
Error invalid(fmt::format_string<Args...> format, Args&&... args) {
    return make_error(Code::InvalidArgument, format, std::forward<Args>(args)...);
}

// Parses "local/nginx.conf:/etc/nginx/nginx.conf:ro". The source is relative to the task's directory.
Result<BindMount> parse_volume(const std::string& text) {
    const auto parts = split_text(text, ':');
    const bool has_mode = parts.size() == 3 && (parts[2] == "ro" || parts[2] == "rw");
    if ((parts.size() != 2 && !has_mode) || !parts[1].starts_with('/'))
        return invalid("volumes: expected SOURCE:/TARGET[:ro], found {:?}", text);
    std::string source = parts[0];
    if (source.starts_with("./")) source.erase(0, 2);
    const bool shared = source.starts_with("../");
    if (shared) source.erase(0, 3);
    const auto names = split_text(source, '/');
    const bool copied = shared ? names[0] == "alloc" : names[0] == "local" || names[0] == "secrets";
    if (!copied || std::ranges::count(names, "..") > 0)
        return invalid(
            "volumes: a VM cannot mount the host's files; expected a source in local, secrets or "
            "../alloc, found {:?}",
            parts[0]);
    return BindMount{"/" + source, parts[1], has_mode && parts[2] == "ro"};
}

// Counts the CPUs in a list such as "0,2-4".
int64_t count_cpus(const std::string& list) {
    int64_t count = 0;
    for (const std::string& range : split_text(list, ',')) {
        int first = 0, last = 0;
        const char* end = range.data() + range.size();
        const auto parsed = std::from_chars(range.data(), end, first);
        if (parsed.ec != std::errc()) continue;
        if (parsed.ptr == end || std::from_chars(parsed.ptr + 1, end, last).ec != std::errc()) last = first;
        count += last - first + 1;
    }
    return count;
}

Result<std::vector<std::string>> command_of(const VmConfig& config, const sdk::ContainerImage& image) {
    std::vector<std::string> words = config.entrypoint.empty() ? image.entrypoint : config.entrypoint;
    if (words.size() == 1 && words[0].empty()) words.clear();
    if (!config.command.empty()) words.push_back(config.command);
    // The image's arguments are meant for its own entrypoint.
    const bool overridden = !config.command.empty() || !config.args.empty() || !config.entrypoint.empty();
    const auto& args = overridden ? config.args : image.cmd;
    words.insert(words.end(), args.begin(), args.end());
    if (words.empty()) return invalid("command: required, because the image has no command to run");
    return words;
}

void set_network_files(const sdk::TaskConfig& task, Workload& workload) {
    std::string hosts = "127.0.0.1\tlocalhost\n::1\tlocalhost ip6-localhost ip6-loopback\n";
    const auto& network = task.network_isolation;
    const sdk::HostsConfig given = network && network->hosts ? *network->hosts : sdk::HostsConfig();
    constexpr size_t kShortIdChars = 8, kHostnameCharsMax = 64;
    workload.hostname = given.hostname.empty() ? task.alloc_id.substr(0, kShortIdChars)
                                               : given.hostname.substr(0, kHostnameCharsMax);
    hosts += fmt::format("{}\t{}\n", given.address.empty() ? "127.0.1.1" : given.address, workload.hostname);
    workload.files = {
        {"/etc/hostname", workload.hostname + "\n"},
        {"/etc/hosts", hosts},
        {"/etc/resolv.conf",
         sdk::resolv_conf(task.dns.value_or(sdk::DnsConfig()), sdk::Loopback::Own).value_or("")}};
}

}  // namespace

const sdk::Schema<PluginConfig>& plugin_schema() {
    static const auto schema = sdk::Schema<PluginConfig>()
                                   .optional("kernel", &PluginConfig::kernel)
                                   .optional("backend", &PluginConfig::backend)
                                   .optional("accelerator", &PluginConfig::accelerator)
                                   .optional("boot_timeout", &PluginConfig::boot_timeout)
                                   .optional("image_paths", &PluginConfig::image_paths)
                                   .optional("state_dir", &PluginConfig::state_dir);
    return schema;
}

Result<PluginConfig> decode_plugin_config(std::string_view msgpack) {
    DROVER_TRY(PluginConfig config, plugin_schema().decode(msgpack));
    if (!config.backend.empty() && config.backend != kFirecracker && config.backend != kQemu)
        return invalid(R"(backend: expected "firecracker" or "qemu", found {:?})", config.backend);
    if (config.accelerator != "kvm" && !config.emulated())
        return invalid(R"(accelerator: expected "kvm" or "tcg", found {:?})", config.accelerator);
    if (config.emulated() && config.backend == kFirecracker)
        return invalid(R"(accelerator = "tcg" needs backend = "qemu"; Firecracker cannot emulate a CPU)");
    if (!config.kernel.empty() && !config.kernel.starts_with('/'))
        return invalid("kernel: expected an absolute path, found {:?}", config.kernel);
    for (const std::string& path : config.image_paths)
        if (!path.starts_with('/')) return invalid("image_paths: expected absolute paths, found {:?}", path);
    if (!config.boot_timeout) config.boot_timeout = std::chrono::seconds(config.emulated() ? 300 : 30);
    if (config.boot_timeout->count() <= 0 || *config.boot_timeout > std::chrono::hours(1))
        return invalid("boot_timeout: expected more than 0 and at most 1h");
    return config;
}

const sdk::Schema<VmConfig>& task_schema() {
    static const auto schema = sdk::Schema<VmConfig>()
                                   .optional("image", &VmConfig::image)
                                   .optional("rootfs", &VmConfig::rootfs)
                                   .optional("kernel", &VmConfig::kernel)
                                   .optional("entrypoint", &VmConfig::entrypoint)
                                   .optional("command", &VmConfig::command)
                                   .optional("args", &VmConfig::args)
                                   .optional("work_dir", &VmConfig::work_dir)
                                   .optional("volumes", &VmConfig::volumes)
                                   .optional("disk_size", &VmConfig::disk_size_mb);
    return schema;
}

Result<VmConfig> decode_task_config(const sdk::TaskConfig& task) {
    DROVER_TRY(VmConfig config, task_schema().decode(task.msgpack_driver_config));
    if (config.image.empty() == config.rootfs.empty())
        return invalid("expected either image or rootfs, found {}",
                       config.image.empty() ? "neither" : "both");
    if (!config.rootfs.empty() && config.command.empty() && config.entrypoint.empty())
        return invalid("command: required with rootfs");
    if (config.disk_size_mb < kDiskMbMin || config.disk_size_mb > kDiskMbMax)
        return invalid("disk_size: expected {} to {} MB, found {}", kDiskMbMin, kDiskMbMax,
                       config.disk_size_mb);
    for (const std::string& volume : config.volumes) DROVER_CHECK(parse_volume(volume));

    const sdk::Resources& resources = task.resources;
    if (resources.memory_max_mb < 0) return invalid("memory_max = -1: a VM needs a memory limit");
    if (const int64_t mb = std::max(resources.memory_mb, resources.memory_max_mb); mb < kMemoryMbMin)
        return invalid("memory: a VM needs at least {} MB, found {}", kMemoryMbMin, mb);
    if (!task.mounts.empty()) return invalid("volume_mount: a VM cannot mount the host's directories");
    if (!task.devices.empty() || !task.cdi_devices.empty())
        return invalid("device: a VM cannot use the host's devices");
    const bool has_network =
        task.network_isolation && task.network_isolation->mode == sdk::NetworkMode::Group;
    if (!has_network && (!resources.ports.empty() || task.isolation == Isolation::Restricted))
        return invalid(R"(a VM cannot use the host's network; set the group's network mode to "bridge")");
    return config;
}

Result<std::string> find_allowed_file(std::string_view key, const std::string& path,
                                      const PluginConfig& plugin) {
    // The error is the same for all paths elsewhere, so that it does not reveal which files the host has.
    if (const auto file = resolve_path(path); file && path.starts_with('/'))
        for (const std::string& allowed : plugin.image_paths) {
            const auto dir = resolve_path(allowed);
            struct stat info {};
            if (!dir || !file->starts_with(*dir == "/" ? "/" : *dir + "/") ||
                ::stat(file->c_str(), &info) != 0 || !S_ISREG(info.st_mode))
                continue;
            if (key == "rootfs" && (info.st_mode & S_IROTH) == 0)
                return make_error(
                    Code::PermissionDenied,
                    "rootfs: {} must be readable by all users, because the VM has a user of its own", path);
            return *file;
        }
    return make_error(Code::PermissionDenied,
                      "{}: expected a file below the image_paths of the agent's microvm plugin, found {:?}",
                      key, path);
}

void set_size(const sdk::Resources& resources, double core_mhz, Machine& machine) {
    machine.memory_mb = std::max(resources.memory_mb, resources.memory_max_mb);
    int64_t vcpus = count_cpus(resources.linux_resources.cpuset_cpus);
    if (vcpus == 0 && core_mhz > 0)
        vcpus = static_cast<int64_t>(std::ceil(static_cast<double>(resources.cpu_mhz) / core_mhz));
    machine.vcpus = std::clamp<int64_t>(vcpus, 1, kVcpusMax);
}

int64_t overhead_mb(const Machine& machine) {
    const int64_t fixed = machine.backend == kFirecracker ? 48 : machine.emulated ? 128 : 80;
    return fixed + machine.memory_mb / 128;  // page tables grow with the guest
}

Result<Workload> make_workload(const sdk::TaskConfig& task, const VmConfig& config,
                               const sdk::ContainerImage& image) {
    Workload workload;
    DROVER_TRY(workload.command, command_of(config, image));
    workload.user = task.user.empty() ? image.user : task.user;
    workload.work_dir = config.work_dir.empty() ? image.working_dir : config.work_dir;
    if (!workload.work_dir.starts_with('/')) workload.work_dir.insert(0, "/");
    workload.alloc_dir = task.alloc_dir;
    workload.task_name = task.name;
    workload.disk_bytes = config.disk_size_mb * kMiB;
    if (task.account)
        workload.accounts = {{"/etc/passwd", sdk::with_passwd_entry("", *task.account)},
                             {"/etc/group", sdk::with_group_entries("", *task.account)}};
    for (const std::string& volume : config.volumes) {
        DROVER_TRY(workload.mounts.emplace_back(), parse_volume(volume));
    }
    set_network_files(task, workload);

    sdk::StringMap env{{"HOSTNAME", workload.hostname},
                       {"PATH", "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"}};
    for (const std::string& entry : image.env)
        if (const size_t equals = entry.find('='); equals != std::string::npos && equals > 0)
            env[entry.substr(0, equals)] = entry.substr(equals + 1);
    for (const auto& [name, value] : task.env) env[name] = value;
    for (const auto& [name, value] : env) workload.env.push_back(name + "=" + value);

    for (const auto& words :
         {workload.command, workload.env, config.volumes, {workload.user, workload.work_dir}})
        for (const std::string& word : words)
            if (word.size() >= kWordBytesMax)
                return invalid("{:?}...: expected an argument or variable of less than {} bytes, found {}",
                               word.substr(0, std::min<size_t>(word.find('='), 40)), kWordBytesMax,
                               word.size());
    return workload;
}

}  // namespace drover::microvm
