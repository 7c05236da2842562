// SPDX-License-Identifier: Apache-2.0
#include "agent/task/hooks/init_setup.h"

#include "agent/allocdir/task_files.h"
#include "base/clock.h"
#include "base/file_pattern.h"
#include "base/files.h"
#include "drover/signals.h"
#include "proto/agent/config.pb.h"
#include "proto/model/model.pb.h"

namespace drover::agent {
namespace {

// These select the user's cluster and token, so that a run can submit further runs.
bool is_cli_setting(std::string_view name) {
    return std::ranges::count(
               std::to_array<std::string_view>({"ADDR", "CACERT", "CAPATH", "CLIENT_CERT", "CLIENT_KEY",
                                                "HTTP_AUTH", "SKIP_VERIFY", "TLS_SERVER_NAME", "TOKEN"}),
               name.substr(name.find('_') + 1)) > 0;
}

std::map<char, std::string> file_pattern_values(const TaskContext& context) {
    auto env = context.env.env;
    return {{'A', env["DROVER_RUN_NUMBER"]},
            {'a', env.contains("DROVER_ARRAY_VALUE") ? env["DROVER_ARRAY_VALUE"] : "0"},
            {'j', env["DROVER_INDEX_NUMBER"]},
            {'N', context.node->name()},
            {'x', context.alloc->job().name()}};
}

Result<init::Entries> init_settings(const TaskContext& context) {
    const auto& task = *context.task;
    const auto& block = task.init();
    DROVER_TRY(const int kill_signal,
               sdk::parse_signal(task.kill_signal().empty() ? "SIGINT" : task.kill_signal()));
    init::Entries settings = {
        {"kill_signal", std::to_string(kill_signal)},
        {"kill_timeout_ms",
         std::to_string(std::min(task.kill_timeout(), context.client->max_kill_timeout()) / kMillisecond)},
        {"umask", block.umask()}};
    if (block.steps() && context.alloc->gang().rank() > 0) return settings;
    if (!block.session().empty())
        settings["session"] = context.alloc->gang().rank() > 0 ? "idle" : block.session();
    const auto values = file_pattern_values(context);
    settings["input"] = expand_file_pattern(block.input(), values);
    settings["output"] = expand_file_pattern(block.output(), values);
    settings["error"] = expand_file_pattern(block.error(), values);
    settings["warn"] = block.warn().empty() ? "all" : block.warn();
    settings["warning_signal"] =
        std::to_string(sdk::parse_signal(context.group->warning().signal()).value_or(0));
    if (block.steps()) settings["memory_kills_fail"] = "1";
    if (block.append()) settings["append"] = "1";
    if (!block.output().empty() || !task.log_config().output().empty()) settings["explain"] = "1";
    return settings;
}

// Returns drover's installation directory as the task sees it. An image lacks the libraries of the CLI.
std::string mount_programs(TaskContext& context, const std::string& libexec_dir) {
    std::string prefix = libexec_dir.substr(0, libexec_dir.rfind("/libexec/drover"));
    if (!context.has_own_root()) return prefix;
    auto& mounts = context.config.mounts;
    const auto add = [&](const std::string& source, const std::string& target, bool read_only) {
        if (path_exists(source))  // trusted path: drover's own, or checked by the driver
            mounts.push_back({.task_path = target,
                              .host_path = source,
                              .read_only = read_only,
                              .propagation_mode = "",
                              .selinux_label = "",
                              .request_name = ""});
    };
    add(libexec_dir + "/drover-init", "/.drover/libexec/drover/drover-init", true);
    if (context.has_image_users()) return "/.drover";
    for (const std::string path : {"/bin/drover", "/lib/drover", "/libexec/drover/slurm"})
        add(prefix + path, "/.drover" + path, true);
    // In a writable root, the init creates it, which leaves /var writable too.
    if (context.task->config().fields().contains("readonly_rootfs") &&
        std::ranges::none_of(mounts, [](const auto& one) { return starts_with("/var/tmp", one.task_path); }))
        add(context.dir.task(context.task->name()) + "/tmp", "/var/tmp", false);
    return "/.drover";
}

Result<model::MapValue> config_under_init(model::MapValue config, const std::string& program) {
    auto& fields = *config.mutable_fields();
    if (fields.contains("args") && !fields["args"].has_list_value())
        return Error(Code::InvalidArgument, "config.args must be written as a list");
    model::ListValue args;
    args.add_values()->set_string_value("run");
    *args.add_values() = fields["command"];
    args.MergeFrom(fields["args"].list_value());
    *fields["args"].mutable_list_value() = std::move(args);
    fields["command"].set_string_value(program);
    return config;
}

}  // namespace

init::Entries usable_variables(init::Entries copied, const TaskContext& context) {
    std::erase_if(copied, [&](const auto& entry) {
        const std::string& name = entry.first;
        if (name.starts_with("NOMAD_") || name.starts_with("DROVER_"))
            return !is_cli_setting(name) || context.config.env.contains(name);
        return context.task->env().contains(name) || context.devices.env.contains(name) ||
               name.ends_with("_VISIBLE_DEVICES") || name.starts_with("CUDA_MPS_") ||
               name == "GPU_DEVICE_ORDINAL" ||
               ((name == "USER" || name == "LOGNAME" || name.ends_with("_TOKEN")) &&
                context.config.env.contains(name));
    });
    return copied;
}

Status install_init(TaskContext& context, const std::string& libexec_dir,
                    std::string_view private_environment) {
    const auto prefix = mount_programs(context, libexec_dir),
               program = prefix + "/libexec/drover/drover-init";
    DROVER_TRY(auto config, config_under_init(context.task->config(), program));
    context.driver_config = std::make_shared<const model::MapValue>(std::move(config));
    context.set_env("DROVER_INIT", program);
    // The driver and the container runtime run as root, and never see these.
    auto env = usable_variables(init::decode_entries(private_environment), context);
    if (!context.has_image_users())
        env["PATH"] =
            fmt::format("{}{}:{}/bin", context.task->init().steps() ? prefix + "/libexec/drover/slurm:" : "",
                        env.contains("PATH") ? env["PATH"] : context.config.env["PATH"], prefix);
    if (context.task->init().steps() &&
        context.alloc->earlier_attempts() > 0)  // scripts test whether it is set
        env["SLURM_RESTART_COUNT"] = std::to_string(context.alloc->earlier_attempts());
    DROVER_TRY(const auto settings, init_settings(context));
    DROVER_CHECK(write_init_file(context, init::kEnvironmentFile, init::encode_entries(env)));
    return write_init_file(context, init::kSettingsFile, init::encode_entries(settings));
}

std::string read_init_file(const TaskContext& context, const char* name) {
    constexpr uint64_t kBytesMax = 64u << 10;
    const auto dir = Directory::open(context.dir.path());
    return dir ? dir->read(fmt::format("{}/secrets/{}", context.task->name(), name), kBytesMax).value_or("")
               : "";
}

Status write_init_file(const TaskContext& context, const char* name, std::string_view text) {
    return write_secret(context.dir.path(), context.task->name(), join_path("secrets", name), text);
}

}  // namespace drover::agent
