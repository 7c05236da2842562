// SPDX-License-Identifier: Apache-2.0
// See validate.h: tasks and what is inside them.
#include <map>
#include <set>

#include <re2/re2.h>

#include "base/clock.h"
#include "base/strings.h"
#include "base/sys/logd_wire.h"
#include "model/csi.h"
#include "model/devices.h"
#include "model/image_tasks.h"
#include "model/log_output.h"
#include "model/run_schedule.h"
#include "model/status.h"
#include "model/validate_parts.h"
#include "proto/model/model.pb.h"
#include "template/template.h"

namespace drover::model {

namespace {

constexpr size_t kTaskNameBytesMax = logd::kNameBytesMax - std::string_view(".stdout").size();

// Whether a path that is relative to `levels` directories below the allocation's root leads out of the
// allocation.
bool escapes(std::string_view path, int levels) {
    int depth = levels;
    for (const auto& part : split(path, '/')) {
        if (part.empty() || part == ".") continue;
        depth += part == ".." ? -1 : 1;
        if (depth < 0) return true;
    }
    return false;
}

Findings check_device(const RequestedDevice& device) {
    Findings findings;
    if (device.name().empty())
        findings.add("a device has no name: expected type, vendor/type or vendor/type/name");
    if (device.has_count() && device.count() == 0) findings.add("count is 0, expected at least 1");
    for (int i = 0; i < device.constraints_size(); i++)
        findings.nest(fmt::format("Constraint {} validation failed", i + 1),
                      check_constraint(device.constraints(i), Level::Device));
    for (int i = 0; i < device.affinities_size(); i++)
        findings.nest(fmt::format("Affinity {} validation failed", i + 1),
                      check_affinity(device.affinities(i), Level::Device));
    if (!device.memory().empty() && !size_in_mib(device.memory()))
        findings.add("memory is \"{}\", expected a size with a unit, such as \"10 GiB\"", device.memory());
    constexpr int kOtherwiseMax = 4;
    if (device.otherwise_size() > kOtherwiseMax)
        findings.add("there are {} otherwise blocks, expected at most {}", device.otherwise_size(),
                     kOtherwiseMax);
    for (const auto& other : device.otherwise())
        if (other.otherwise().empty())
            findings.nest(fmt::format("otherwise \"{}\" failed validation", other.name()),
                          check_device(other));
        else
            findings.add("otherwise \"{}\" contains another otherwise block: list them one after the other",
                         other.name());
    return findings;
}

// Whether it can be parsed: what it comes to, only the node can tell.
void check_template_text(const Template& tmpl, Findings& findings) {
    templates::Options options;
    if (!tmpl.left_delim().empty()) options.open = tmpl.left_delim();
    if (!tmpl.right_delim().empty()) options.close = tmpl.right_delim();
    const auto parsed = templates::Template::parse(tmpl.embedded_tmpl(), options, templates::job_functions());
    if (parsed) return;
    // "template: :2: unclosed action"
    constexpr std::string_view kPlace = "template: :";
    const auto& text = parsed.error().message();
    findings.add("data{}", starts_with(text, kPlace) ? ", line " + text.substr(kPlace.size()) : ": " + text);
}

Findings check_template(const Template& tmpl) {
    Findings findings;
    if (tmpl.source_path().empty() && tmpl.embedded_tmpl().empty())
        findings.add("source and data are missing: set one of them");
    if (!tmpl.embedded_tmpl().empty()) check_template_text(tmpl, findings);
    if (tmpl.dest_path().empty())
        findings.add("destination is missing");
    else if (tmpl.dest_path().find("${") == std::string::npos && escapes(tmpl.dest_path(), 1))
        findings.add("destination \"{}\" escapes the allocation's directory", tmpl.dest_path());
    const auto& mode = tmpl.change_mode();
    if (!one_of(mode, {"noop", "restart", "signal", "script"}))
        findings.add("change_mode \"{}\" is unknown: expected noop, restart, signal or script", mode);
    if (mode == "signal" && tmpl.change_signal().empty())
        findings.add("change_mode \"signal\" needs a change_signal");
    if (mode == "signal" && tmpl.envvars())
        findings.add("a signal cannot update a task's environment: use change_mode \"restart\"");
    if (mode == "script" && !tmpl.has_change_script())
        findings.add("change_mode \"script\" needs a change_script block");
    if (mode == "script" && tmpl.has_change_script() && tmpl.change_script().command().empty())
        findings.add("change_script has no command");
    if (tmpl.splay() < 0) findings.add("splay is negative");
    static const RE2 kOctal("0?[0-7]{1,4}");
    if (!tmpl.perms().empty() && !RE2::FullMatch(tmpl.perms(), kOctal))
        findings.add("perms is \"{}\", expected an octal number such as \"644\"", tmpl.perms());
    if (tmpl.wait().has_min() && tmpl.wait().has_max() && tmpl.wait().min() > tmpl.wait().max())
        findings.add("wait: min {} is longer than max {}", format_duration(tmpl.wait().min()),
                     format_duration(tmpl.wait().max()));
    return findings;
}

Findings check_artifact(const TaskArtifact& artifact) {
    Findings findings;
    if (artifact.getter_source().empty()) findings.add("source is missing");
    if (!one_of(artifact.getter_mode(), {"any", "file", "dir"}))
        findings.add("mode \"{}\" is unknown: expected any, file or dir", artifact.getter_mode());
    if (artifact.relative_dest().find("${") == std::string::npos && escapes(artifact.relative_dest(), 1))
        findings.add("destination \"{}\" escapes the allocation's directory", artifact.relative_dest());
    auto checksum = artifact.getter_options().find("checksum");
    if (checksum == artifact.getter_options().end() || checksum->second.find("${") != std::string::npos)
        return findings;
    // The URL of a checksum file may hold credentials, so it is never quoted.
    if (starts_with(checksum->second, "file:")) {
        if (checksum->second == "file:") findings.add("checksum: the URL after \"file:\" is missing");
        return findings;
    }
    if (checksum->second.find("://") != std::string::npos) {
        findings.add("checksum is a URL: prefix it with \"file:\"");
        return findings;
    }
    auto parts = split(checksum->second, ':');
    if (parts.size() != 2) {
        findings.add("checksum is \"{}\", expected \"type:value\"", checksum->second);
        return findings;
    }
    const std::map<std::string, size_t> digits{{"md5", 32}, {"sha1", 40}, {"sha256", 64}, {"sha512", 128}};
    auto kind = digits.find(parts[0]);
    if (kind == digits.end())
        findings.add("checksum type \"{}\" is unknown: expected md5, sha1, sha256 or sha512", parts[0]);
    else if (parts[1].size() != kind->second)
        findings.add("the {} checksum \"{}\" has the wrong length", parts[0], parts[1]);
    return findings;
}

Findings check_vault(const Vault& vault) {
    Findings findings;
    if (!one_of(vault.change_mode(), {"noop", "restart", "signal"}))
        findings.add("change_mode \"{}\" is unknown: expected noop, restart or signal", vault.change_mode());
    if (vault.change_mode() == "signal" && vault.change_signal().empty())
        findings.add("change_mode \"signal\" needs a change_signal");
    for (const auto& policy : vault.policies())
        if (policy == "root") findings.add("no task may have the policy \"root\"");
    return findings;
}

Findings check_identity(const WorkloadIdentity& identity) {
    Findings findings;
    bool is_default = identity.name().empty() || identity.name() == "default";
    static const RE2 kName(R"([a-zA-Z0-9-_]{1,128})");
    if (!is_default && !RE2::FullMatch(identity.name(), kName))
        findings.add("name \"{}\": expected 1 to 128 letters, digits, \"-\" or \"_\"", identity.name());
    if (std::count(identity.audience().begin(), identity.audience().end(), "") > 0)
        findings.add("identity \"{}\" has an empty audience", identity.name());
    if (is_default && identity.ttl() != 0)
        findings.add("the default identity cannot have a ttl: remove it, or give the identity a name");
    if (identity.ttl() < 0) findings.add("ttl is negative");
    if (!one_of(identity.change_mode(), {"", "noop", "restart", "signal"}))
        findings.add("change_mode \"{}\" is unknown: expected noop, restart or signal",
                     identity.change_mode());
    if (identity.change_mode() == "signal" && identity.change_signal().empty())
        findings.add("change_mode \"signal\" needs a change_signal");
    if (!identity.filepath().empty() && !identity.file()) findings.add("filepath needs file = true");
    if (escapes(identity.filepath(), 1))
        findings.add("filepath \"{}\" escapes the allocation's directory", identity.filepath());
    return findings;
}

void check_names_inside(const Task& task, Findings& findings) {
    static const RE2 kSecretName(R"([a-zA-Z0-9_]+)");
    std::set<std::string> seen;
    for (const auto& secret : task.secrets()) {
        if (!RE2::FullMatch(secret.name(), kSecretName))
            findings.add("secret name \"{}\" must consist of letters, digits and underscores", secret.name());
        if (!seen.insert(secret.name()).second) findings.add("secret \"{}\" is defined twice", secret.name());
        if (secret.provider().empty()) findings.add("secret \"{}\" must have a provider", secret.name());
        if (secret.path().empty()) findings.add("secret \"{}\" must have a path", secret.name());
        bool builtin = secret.provider() == "nomad" || secret.provider() == "vault";
        if (builtin && !secret.env().empty())
            findings.add("secret \"{}\": env is only for plugin providers", secret.name());
        if (!builtin && !secret.config().fields().empty())
            findings.add("secret \"{}\": a plugin provider takes env, not config", secret.name());
    }
    seen.clear();
    for (const auto& action : task.actions()) {
        if (action.command().empty()) findings.add("action \"{}\": command cannot be empty", action.name());
        bool space = action.name().find_first_of(" \t\r\n") != std::string::npos;
        if (action.name().empty() || action.name().size() > 128 || space)
            findings.add("invalid action name \"{}\": expected 1 to 128 characters without white space",
                         action.name());
        if (!seen.insert(action.name()).second) findings.add("action \"{}\" is defined twice", action.name());
    }
    seen.clear();
    for (const auto& identity : task.identities())
        if (!seen.insert(identity.name()).second)
            findings.add("identity \"{}\" is defined twice", identity.name());
}

void check_files(const TaskGroup& group, const Task& task, Findings& findings) {
    for (int i = 0; i < task.artifacts_size(); i++)
        findings.nest(fmt::format("Artifact {} validation failed", i + 1), check_artifact(task.artifacts(i)));
    std::map<std::string, int> destinations;
    for (int i = 0; i < task.templates_size(); i++) {
        const auto& tmpl = task.templates(i);
        findings.nest(fmt::format("Template {} validation failed", i + 1), check_template(tmpl));
        auto [before, fresh] = destinations.emplace(tmpl.dest_path(), i + 1);
        if (!fresh) findings.add("templates {} and {} have the same destination", i + 1, before->second);
    }
    if (task.has_dispatch_payload()) {
        const auto& file = task.dispatch_payload().file();
        if (file.empty())
            findings.add("dispatch_payload: file is missing");
        else if (escapes(file, 0))
            findings.add("dispatch_payload: file \"{}\" escapes the task's directory", file);
    }
    for (int i = 0; i < task.volume_mounts_size(); i++) {
        const auto& mount = task.volume_mounts(i);
        if (mount.volume().empty())
            findings.add("volume_mount {}: volume is missing", i + 1);
        else if (!group.volumes().contains(mount.volume()))
            findings.add("volume_mount {}: the group has no volume \"{}\"", i + 1, mount.volume());
        if (!one_of(mount.propagation_mode(), {"", "private", "host-to-task", "bidirectional"}))
            findings.add(
                "volume_mount {}: propagation_mode \"{}\" is unknown: expected private, host-to-task or "
                "bidirectional",
                i + 1, mount.propagation_mode());
        if (!one_of(mount.selinux_label(), {"", "z", "Z"}))
            findings.add("volume_mount {}: selinux_label \"{}\" is unknown: expected z or Z", i + 1,
                         mount.selinux_label());
    }
}

// A path with variables is checked on the client, after interpolation.
void check_log_output(const TaskGroup& group, const Task& task, Findings& findings) {
    constexpr size_t kOutputBytesMax = 4000;
    const auto& output = task.log_config().output();
    if (output.size() > kOutputBytesMax)
        return findings.add("logs: output has {} bytes: at most {} are allowed", output.size(),
                            kOutputBytesMax);
    if (task.log_config().disabled())
        return findings.add("logs: output and disabled are both set: remove one");
    std::vector<OutputMount> mounts;
    bool has_variables = output.find("${") != std::string::npos;
    for (const auto& mount : task.volume_mounts()) {
        const auto volume = group.volumes().find(mount.volume());
        const bool read_only =
            mount.read_only() || (volume != group.volumes().end() && volume->second.read_only());
        mounts.push_back({mount.destination(), !read_only});
        has_variables |= mount.destination().find("${") != std::string::npos;
    }
    if (has_variables && std::ranges::any_of(mounts, &OutputMount::writable)) return;
    if (const auto place = place_log_output(output, mounts); !place)
        findings.add("logs: output is {:?}: {}", output, place.error().message());
}

void check_logs(const TaskGroup& group, const Task& task, Findings& findings) {
    const auto& logs = task.log_config();
    if (!logs.output().empty()) check_log_output(group, task, findings);
    if (logs.max_files() < 1) findings.add("logs: max_files is {}, expected at least 1", logs.max_files());
    if (logs.max_file_size_mb() < 1)
        findings.add("logs: max_file_size is {} MB, expected at least 1", logs.max_file_size_mb());
    int64_t disk = group.ephemeral_disk().size_mb();
    double use = static_cast<double>(logs.max_files()) * static_cast<double>(logs.max_file_size_mb());
    if (!logs.disabled() && disk > 0 && use >= static_cast<double>(disk))
        findings.add(
            "the logs may take {:.0f} MB, but the group's ephemeral_disk has {} MB: increase its size, or "
            "reduce max_files or max_file_size",
            use, disk);
}

void check_times(const Job& job, const TaskGroup& group, const Task& task, Findings& findings) {
    if (task.kill_timeout() < 0) findings.add("kill_timeout is negative");
    bool limited =
        job.type() == kJobTypeService && group.has_update() && group.update().progress_deadline() > 0;
    if (limited && task.kill_timeout() > group.update().progress_deadline())
        findings.add("kill_timeout {} is longer than the update's progress_deadline {}",
                     format_duration(task.kill_timeout()),
                     format_duration(group.update().progress_deadline()));
    if (task.shutdown_delay() < 0) findings.add("shutdown_delay is negative");
}

}  // namespace

Findings check_resources(const Resources& resources) {
    Findings findings;
    if (resources.cores() > 0 && resources.cpu() > 0)
        findings.add("cpu and cores are both set: set only one of them");
    if (resources.cores() < 0) findings.add("cores is {}, expected 0 or more", resources.cores());
    Findings minimum;
    if (resources.cores() <= 0 && resources.cpu() < 1)
        minimum.add("cpu is {} MHz, expected at least 1", resources.cpu());
    if (resources.memory_mb() < 10)
        minimum.add("memory is {} MB, expected at least 10", resources.memory_mb());
    findings.nest(minimum);
    for (int i = 0; i < resources.devices_size(); i++)
        findings.nest(fmt::format("device {} failed validation", i + 1), check_device(resources.devices(i)));
    int64_t max = resources.memory_max_mb();
    if (max < -1 || (max > 0 && max < resources.memory_mb()))
        findings.add("memory_max ({} MB) is less than memory ({} MB)", max, resources.memory_mb());
    if (resources.secrets_mb() < 0 || resources.secrets_mb() > resources.memory_mb())
        findings.add("secrets is {} MB, expected 0 to {} (the task's memory)", resources.secrets_mb(),
                     resources.memory_mb());
    if (resources.has_numa()) {
        const auto& affinity = resources.numa().affinity();
        if (!one_of(affinity, {"none", "prefer", "require"}))
            findings.add("numa affinity \"{}\" is unknown: expected none, prefer or require", affinity);
        if (affinity != "none" && resources.cores() <= 0)
            findings.add("numa affinity \"{}\" needs cores to be set", affinity);
        std::set<std::string> devices;
        for (const auto& device : resources.devices()) devices.insert(device.name());
        for (const auto& name : resources.numa().devices())
            if (!devices.contains(name))
                findings.add("numa names the device \"{}\", which the task does not request", name);
    }
    return findings;
}

Findings check_task(const Job& job, const TaskGroup& group, const Task& task) {
    Findings findings;
    if (task.name().empty()) findings.add("Missing task name");
    if (task.name().size() > kTaskNameBytesMax)
        findings.add(
            "the task's name has {} bytes, expected at most {}, because it is used in log file names",
            task.name().size(), kTaskNameBytesMax);
    if (task.name().find_first_of("/\\") != std::string::npos)
        findings.add("the task's name \"{}\" contains a slash, which is not allowed in a directory name",
                     task.name());
    else if (task.name().find('\0') != std::string::npos)
        findings.add("the task's name contains a null character");
    else if (task.name() == "." || task.name() == "..")
        findings.add("a task cannot be named \"{}\", which is not a valid directory name", task.name());
    if (task.name() == "alloc")
        findings.add("a task cannot be named \"alloc\", which is the name of the shared directory");
    if (task.driver().empty()) findings.add("Missing task driver");
    if (task.driver() == kOciDriver)
        for (const auto& option : docker_daemon_options(task.config()))
            findings.add("config: {} needs a Docker daemon; remove it, or use driver = \"docker\"", option);
    if (task.driver() == "microvm") findings.append(check_microvm_task(group, task));
    check_times(job, group, task, findings);
    findings.nest(check_resources(task.resources()));
    check_logs(group, task, findings);
    for (int i = 0; i < task.constraints_size(); i++)
        findings.nest(fmt::format("Constraint {} validation failed", i + 1),
                      check_constraint(task.constraints(i), Level::Task));
    if (job.type() == kJobTypeSystem && !task.affinities().empty())
        findings.add(
            "a system job runs on every feasible node: remove the affinity block, or use a constraint");
    for (int i = 0; job.type() != kJobTypeSystem && i < task.affinities_size(); i++)
        findings.nest(fmt::format("Affinity {} validation failed", i + 1),
                      check_affinity(task.affinities(i), Level::Task));
    check_files(group, task, findings);
    if (task.has_vault()) findings.nest("Vault validation failed", check_vault(task.vault()));
    if (task.has_identity()) findings.append(check_identity(task.identity()));
    for (const auto& identity : task.identities())
        findings.nest(fmt::format("Identity {} is invalid", identity.name()), check_identity(identity));
    if (task.has_lifecycle() && !one_of(task.lifecycle().hook(), {"prestart", "poststart", "poststop"})) {
        if (task.lifecycle().hook().empty())
            findings.add("lifecycle has no hook: expected prestart, poststart or poststop");
        else
            findings.add("lifecycle hook \"{}\" is unknown: expected prestart, poststart or poststop",
                         task.lifecycle().hook());
    }
    if (task.has_schedule())
        if (const auto hours = RunSchedule::of(task); !hours)
            findings.add("schedule: {}", hours.error().message());
    check_names_inside(task, findings);
    if (task.has_csi_plugin_config() &&
        !one_of(task.csi_plugin_config().type(), {"node", "controller", "monolith"}))
        findings.add("csi_plugin type \"{}\" is unknown: expected node, controller or monolith",
                     task.csi_plugin_config().type());
    if (task.has_csi_plugin_config())
        if (const auto named = check_csi_id("the id of csi_plugin", task.csi_plugin_config().id()); !named)
            findings.add("{}", named.error().message());
    return findings;
}

}  // namespace drover::model
