// SPDX-License-Identifier: Apache-2.0
// Reads and checks the flags of `drover submit`.
#include "cli/submit/run_spec.h"

#include <pwd.h>
#include <re2/re2.h>
#include <sys/stat.h>
#include <unistd.h>
#include <cstdlib>
#include <filesystem>

#include "base/bytes.h"
#include "base/number_list.h"
#include "base/strings.h"
#include "base/uuid.h"
#include "cli/framework/day_duration.h"
#include "cli/framework/own_task.h"
#include "cli/framework/verb_flags.h"
#include "cli/submit/workspace.h"
#include "model/partitions.h"

namespace drover::cli {
namespace {

constexpr size_t kRunNameBytesMax = 64;
constexpr int64_t kFlagCountMax = 1'000'000;
constexpr int64_t kDefaultMemoryMb = 1024;
constexpr int64_t kDefaultMemoryPerGpuMb = 8192;

Error invalid_flag(std::string_view flag, std::string_view value, std::string_view expected) {
    return make_error(Code::InvalidArgument, "-{} is {:?}, expected {}", flag, value, expected);
}

// Returns 0 if the flag is absent.
Result<int64_t> count_flag(const Invocation& in, std::string_view flag, int64_t least) {
    const int64_t count = in.number(flag);
    if (!in.given(flag) || (count >= least && count <= kFlagCountMax)) return count;
    return invalid_flag(flag, in.text(flag), fmt::format("a number from {} to {}", least, kFlagCountMax));
}

Result<int64_t> memory_flag(const Invocation& in, std::string_view flag, int64_t default_mb) {
    if (!in.given(flag)) return default_mb;
    const int64_t size_mb = parse_size_mb(in.text(flag));
    if (size_mb == 0) return invalid_flag(flag, in.text(flag), "a size such as 512M or 32G");
    return size_mb;
}

// Parses Slurm's formats: M, M:S, H:M:S, D-H, D-H:M and D-H:M:S. Returns 0 for anything else.
int64_t parse_slurm_time(std::string_view text) {
    constexpr std::array<int64_t, 4> kUnitSeconds = {86'400, 3600, 60, 1};
    const size_t dash = text.find('-');
    const bool has_days = dash != std::string_view::npos;
    auto fields = split(text.substr(has_days ? dash + 1 : 0), ':');
    if (fields.size() > 3) return 0;
    size_t unit = has_days ? 0 : fields.size() == 3 ? 1 : 2;
    if (has_days) fields.emplace(fields.begin(), text.substr(0, dash));
    int64_t seconds = 0;
    for (const auto& field : fields) {
        const auto count = parse_uint(field);
        if (!count || *count > INT32_MAX) return 0;
        seconds += static_cast<int64_t>(*count) * kUnitSeconds.at(unit++);
    }
    return seconds > INT64_MAX / kSecond ? 0 : seconds * kSecond;
}

// Refuses a pattern that would stay in the file's name, where all runs or indexes would share it.
Status check_output_patterns(const std::string& path) {
    for (size_t at = path.find('%'); at < path.size() - 1 && !path.empty(); at = path.find('%', at + 1))
        if (std::isalnum(static_cast<unsigned char>(path[at + 1])) != 0 &&
            std::string_view("jAax").find(path[at + 1]) == std::string_view::npos)
            return invalid_flag("output", path, "only the patterns %j, %A, %a and %x");
    return {};
}

Status read_gpu_flags(const Invocation& in, RunSpec& spec) {
    const auto wanted = in.given("gpus") ? in.text("gpus") : "0";
    const size_t colon = wanted.rfind(':');
    spec.gpus = parse_int(wanted.substr(colon + 1)).value_or(-1);
    if (spec.gpus < 0 || spec.gpus > kFlagCountMax || (colon != std::string::npos && in.given("gpu-model")))
        return invalid_flag(
            "gpus", wanted,
            fmt::format("a number from 0 to {}, or without -gpu-model a pair such as h100:2", kFlagCountMax));
    DROVER_TRY(spec.gpu_memory_mb, memory_flag(in, "gpu-memory", 0));
    if (parse_uint(in.text("gpu-memory")))
        return invalid_flag("gpu-memory", in.text("gpu-memory"), "a size with a unit, such as 40G");
    spec.gpu_model = to_lower(colon == std::string::npos ? in.text("gpu-model") : wanted.substr(0, colon));
    if (spec.gpu_model.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789 .+_-") != std::string::npos)
        return invalid_flag("gpu-model", spec.gpu_model, "words of a model's name, such as H100");
    if (spec.gpus > 0 || (spec.gpu_model.empty() && spec.gpu_memory_mb == 0)) return {};
    return Error(Code::InvalidArgument, "-gpu-model and -gpu-memory need -gpus");
}

Status read_device_flags(const Invocation& in, RunSpec& spec) {
    for (const auto& wanted : in.list("device")) {
        const size_t colon = wanted.rfind(':');
        const auto name = wanted.substr(0, colon);
        const int64_t count =
            colon == std::string::npos ? 1 : parse_int(wanted.substr(colon + 1)).value_or(0);
        if (name.empty() || count < 1 || count > kFlagCountMax)
            return invalid_flag(
                "device", wanted,
                "a type, vendor/type or vendor/type/model and a positive count, such as neuron:2");
        // As in --gres, a word of the model's name can follow the type.
        const size_t model = name.find('/') != std::string::npos ? std::string::npos : name.find(':');
        spec.devices.push_back(
            {name.substr(0, model), model == std::string::npos ? "" : name.substr(model + 1), count});
    }
    return {};
}

Status read_resource_flags(const Invocation& in, RunSpec& spec) {
    DROVER_CHECK(read_gpu_flags(in, spec));
    DROVER_CHECK(read_device_flags(in, spec));
    DROVER_TRY(spec.cores, count_flag(in, "cpus", 1));
    DROVER_TRY(spec.nodes, count_flag(in, "nodes", 1));
    DROVER_TRY(spec.retries, count_flag(in, "retries", 0));
    DROVER_TRY(spec.priority, count_flag(in, "priority", 1));
    DROVER_TRY(spec.memory_mb, memory_flag(in, "memory", default_memory_mb({}, spec.gpus, 1)));
    DROVER_TRY(spec.disk_mb, memory_flag(in, "disk", 0));
    if (!in.given("time")) return {};
    spec.time_limit_ns = parse_time_limit(in.text("time"));
    if (spec.time_limit_ns <= 0)
        return invalid_flag("time", in.text("time"), "a duration such as 90m, 48h, 2d or 1-12:00:00");
    return {};
}

Status read_array_flag(const std::string& text, RunSpec& spec) {
    if (text.find_first_of("-,") != std::string::npos && set_array_values(text, spec)) return {};
    const auto parts = split(text, '%');
    spec.array_size = parse_int(parts[0]).value_or(0);
    spec.array_limit = parse_int(parts.back()).value_or(0);
    if (parts.size() > 2 || spec.array_size < 1 || spec.array_limit < 1)
        return invalid_flag(
            "array", text,
            "a count such as 100, or 100%8 to run at most 8 at once, or values such as 1-9:2,20");
    spec.array_limit = std::min(spec.array_limit, spec.array_size);
    return {};
}

Status read_signal_flag(const std::string& text, RunSpec& spec) {
    const bool only_command = text.starts_with("B:");
    if (only_command) spec.init.set_warn("command");
    const auto parts = split(text.substr(only_command ? 2 : 0), '@');
    spec.warning_before_ns = parse_duration(parts.back()).value_or(0);
    if (parts.size() != 2 || parts[0].empty() || spec.warning_before_ns <= 0)
        return invalid_flag("signal", text, "a signal and a duration, such as USR1@5m");
    spec.warning_signal = to_upper(parts[0]);
    if (!spec.warning_signal.starts_with("SIG")) spec.warning_signal.insert(0, "SIG");
    return {};
}

Status read_placement_flags(const Invocation& in, RunSpec& spec) {
    spec.pool = in.text("pool");
    spec.whole_nodes = in.on("exclusive");
    if (in.given("pool") && in.given("partition"))
        return Error(Code::InvalidArgument, "-pool and -partition cannot be combined: remove one of them");
    for (const auto& text : in.list("constraint")) {
        RunSpec::Constraint one;
        if (!RE2::FullMatch(text, R"(((?:attr|meta|node)\.[\w./-]+) *(!=|<=|>=|=|<|>) *([^=].*))",
                            &one.attribute, &one.operand, &one.value))
            return invalid_flag("constraint", text,
                                "a comparison such as meta.rack=r1 or attr.cpu.numcores>=64");
        spec.constraints.push_back(std::move(one));
    }
    for (const auto& names : in.list("exclude"))
        for (const auto& name : split(names, ','))
            spec.constraints.push_back({"node.unique.name", "!=", name});
    spec.completion = in.text("completion");
    if (in.given("completion") &&
        (spec.nodes == 0 || (spec.completion != "all" && spec.completion != "leader")))
        return invalid_flag("completion", spec.completion, "all or leader, with -nodes");
    spec.required_topology = in.text("topology");
    if (in.given("topology") &&
        (spec.nodes == 0 ||
         !RE2::FullMatch(spec.required_topology, R"((attr|meta)\.[\w./-]+|node\.(datacenter|class|pool))")))
        return invalid_flag("topology", spec.required_topology,
                            "a node attribute such as meta.rack or attr.gpu.nvlink_domain, with -nodes");
    if (in.given("port") && (in.number("port") < 1 || in.number("port") > UINT16_MAX || in.given("array")))
        return invalid_flag("port", in.text("port"), "a number from 1 to 65535, without -array");
    spec.forwarded_port = static_cast<uint16_t>(in.number("port"));
    return {};
}

Status read_after_flags(const Invocation& in, RunSpec& spec) {
    for (const auto& text : in.list("after")) {
        std::string id = text, outcome = "success";
        for (const std::string known : {"success", "failure", "any"})
            if (text.starts_with(known + ":")) {
                outcome = known;
                id = text.substr(known.size() + 1);
            }
        if (id.empty()) return invalid_flag("after", text, "a run's ID");
        auto& dependency = spec.dependencies.emplace_back();
        dependency.set_job_id(id);
        dependency.set_after(outcome);
    }
    return {};
}

Status read_env_flags(const Invocation& in, RunSpec& spec) {
    const auto is_name_character = [](unsigned char c) { return std::isalnum(c) != 0 || c == '_'; };
    for (const auto& text : in.list("env")) {
        const auto name = text.substr(0, text.find('='));
        if (name.empty() || std::isdigit(static_cast<unsigned char>(name[0])) != 0 ||
            !std::ranges::all_of(name, is_name_character))
            return invalid_flag("env", text, "NAME=VALUE or NAME");
        const char* value = name == text ? std::getenv(name.c_str()) : text.c_str() + name.size() + 1;
        if (value == nullptr)
            return make_error(Code::InvalidArgument,
                              "-env {0} copies a variable that is not set: use -env {0}=VALUE", name);
        DROVER_CHECK(check_utf8("-env " + name, value));
        spec.env[name] = value;
    }
    return {};
}

Status check_flag_conflicts(const Invocation& in) {
    const auto used = [&](std::string_view flag) {
        return flag == "detach" || flag == "requeue" ? in.on(flag) : in.given(flag);
    };
    if (used("array") && used("nodes"))
        return Error(Code::InvalidArgument,
                     "-array and -nodes cannot be combined: submit one run for each trial");
    for (const std::string_view flag :
         {"array", "completion", "detach", "output", "requeue", "retries", "signal"})
        if (in.on("tty") && used(flag))
            return make_error(Code::InvalidArgument, "-tty and -{} cannot be combined: remove one of them",
                              flag);
    return {};
}

bool is_run_name_character(unsigned char c) {
    return std::isalnum(c) != 0 || c == '-' || c == '_' || c == '.';
}

// Names the run after its script, or else after its program.
std::string default_run_name(const std::vector<std::string>& command) {
    const auto script = std::ranges::find_if(command, has_script_extension);
    auto name = std::filesystem::path(script == command.end() ? command[0] : *script).stem().string();
    std::erase_if(name, std::not_fn(is_run_name_character));
    name.erase(0, name.find_first_not_of("-."));
    return name.empty() ? "run" : name.substr(0, kRunNameBytesMax);
}

}  // namespace

// Parses a duration that may begin with days, as in 1d12h, or has one of Slurm's formats. Returns 0 on error.
int64_t parse_time_limit(const std::string& text) {
    if (text.find_first_not_of("0123456789:-") == std::string::npos) return parse_slurm_time(text);
    return parse_duration_with_days(text);
}

std::string local_login_name() {
    for (const char* name : {"USER", "LOGNAME"})
        if (const char* value = std::getenv(name); value != nullptr && *value != '\0')
            return valid_utf8(value);
    const passwd* account = ::getpwuid(::getuid());
    return account ? valid_utf8(account->pw_name) : "nobody";
}

std::string new_run_id(std::string name) {
    constexpr size_t kDigits = 10;
    const auto uuid = new_uuid();
    std::erase_if(name, std::not_fn(is_run_name_character));
    name.erase(0, name.find_first_not_of('-'));
    return fmt::format("{}-{}", name.empty() ? "run" : name.substr(0, kRunNameBytesMax),
                       uuid.substr(uuid.size() - kDigits));
}

std::string own_umask() {
    const mode_t mask = ::umask(0077);
    ::umask(mask);
    return fmt::format("{:03o}", mask);
}

int64_t default_memory_mb(const model::Partition& limits, int64_t gpus, int64_t cpus) {
    if (gpus > 0 && limits.default_memory_per_gpu() > 0) return gpus * limits.default_memory_per_gpu();
    if (limits.default_memory_per_cpu() > 0)
        return std::max<int64_t>(1, cpus) * limits.default_memory_per_cpu();
    return gpus > 0 ? gpus * kDefaultMemoryPerGpuMb : std::max<int64_t>(1, cpus) * kDefaultMemoryMb;
}

void choose_partition(const model::Namespace& ns, std::string name, RunSpec& spec) {
    if (name.empty()) name = ns.runs().default_partition();
    const auto partition = model::find_partition(ns, name);
    spec.partition = partition ? name : "";
    spec.pool = partition ? model::pool_of(ns, partition) : name;
}

void add_dependency(model::JobDependency dependency, RunSpec& spec) {
    const auto same = std::ranges::find_if(spec.dependencies, [&](const model::JobDependency& one) {
        return one.job_id() == dependency.job_id() && one.has_index() == dependency.has_index() &&
               one.index() == dependency.index();
    });
    if (same == spec.dependencies.end())
        spec.dependencies.push_back(std::move(dependency));
    else if (dependency.after() != "any")
        *same = std::move(dependency);
}

// All units are binary, like the MB of a job file.
int64_t parse_size_mb(std::string_view text) {
    auto size = to_lower(text);
    const bool has_unit = size.find_first_of("kmgt") != std::string::npos;
    for (const char suffix : {'b', 'i'})
        if (has_unit && size.ends_with(suffix)) size.pop_back();
    return static_cast<int64_t>(parse_bytes(size + (has_unit ? "i" : "mi")).value_or(0) >> 20);
}

bool set_array_values(std::string_view text, RunSpec& spec) {
    const size_t percent = text.find('%');
    const auto values = parse_number_list(text.substr(0, percent));
    if (!values) return false;
    spec.array_values = format_number_list(*values);
    spec.array_limit = spec.array_size = std::ssize(*values);
    if (percent != std::string_view::npos)
        spec.array_limit = std::min(spec.array_size, parse_int(text.substr(percent + 1)).value_or(0));
    return spec.array_limit > 0;
}

std::map<std::string, std::string> environment_to_copy() {
    auto env = own_environment();
    if (env.contains("SLURM_JOB_ID"))
        std::erase_if(env, [](const auto& entry) { return entry.first.starts_with("SLURM"); });
    if (env.contains("NOMAD_UNIX_ADDR")) env.erase("NOMAD_TOKEN");  // the enclosing task's identity
    env.erase("HOSTNAME");
    return env;
}

std::vector<Flag> run_spec_flags() {
    return {
        {"after", kList,
         "Start after this run has succeeded. With any:RUN, start however it ends; with failure:RUN, only if "
         "it "
         "does not succeed."},
        {"array", kText,
         "Run the command N times, or with N%M at most M at once. NOMAD_ALLOC_INDEX counts from 0. In place "
         "of N, a list such as 1-9:2,20 gives the values of DROVER_ARRAY_VALUE."},
        {"completion", kText,
         "With -nodes, wait for 'all' ranks, or end with the 'leader'. Default: leader, or all with Slurm's "
         "defaults."},
        {"constraint", kList, "Use only nodes that match a comparison, such as meta.rack=r1."},
        {"defaults", kText,
         "The value 'slurm' copies your environment, stops with SIGTERM and 30 seconds, counts every rank, "
         "numbers the "
         "GPUs from 0, and makes the root read-only; 'drover' does not. Default: the namespace's."},
        {"disk", kText,
         "The size of the run's own files on each node, such as 20G. Default: the namespace's, or 300M."},
        {"exclude", kList, "Avoid the nodes with these comma-separated names."},
        {"exclusive", kBool,
         "Take whole nodes: all the cores and GPUs that services leave, and by default all such memory."},
        {"partition", kText, "One of the namespace's partitions. Default: the namespace's."},
        {"pool", kText, "The node pool. Default: the namespace's."},
        {"port", kInt,
         "Assign a port, which the command finds in PORT, and forward this local port to it while attached."},
        {"cpus", kInt,
         "The CPU cores to reserve on each node. Default: the namespace's for each GPU, or a share of the "
         "unreserved cores."},
        {"detach", kBool, "Print the run's ID and return."},
        {"device", kList,
         "Devices on each node, as NAME:COUNT. The name is a type, vendor/type or vendor/type/model, as in "
         "neuron:2."},
        {"env", kList, "Set a variable with NAME=VALUE, or copy it from this shell with NAME."},
        {"gpu-memory", kText, "The least memory of each GPU, such as 40G."},
        {"gpu-model", kText, "Words that the GPU's model name must contain, such as H100."},
        {"gpus", kText, "The number of GPUs on each node, optionally after a model, as in h100:2."},
        {"image", kText, "Run the command in this container image, without the image's entrypoint."},
        {"memory", kText,
         "The memory on each node, such as 32G. Default: the namespace's, or 8G for each GPU, or 1G without "
         "one."},
        {"name", kText, "The first part of the run's ID. Default: the name of the script or program."},
        {"nodes", kInt, "Run the command on this many nodes at once."},
        {"output", kText,
         "Also append the output to this file in a shared volume. %j and %A stand for the run's ID, "
         "%x for its name, and %a for the index or array value."},
        {"priority", kInt, "The priority in the queue. Default: the server's, usually 50."},
        {"requeue", kBool,
         "Run the command again if it is preempted or its node fails, and let it requeue itself."},
        {"retries", kInt, "How many times to retry the command if it fails.", "0"},
        {"signal", kText,
         "Signal all processes before a stop: USR1@5m sends SIGUSR1 five minutes before the time limit. "
         "B:USR1@5m signals only the command. Before a preemption, nodes wait at most 30 seconds by "
         "default."},
        {"time", kText, "The time limit, such as 90m, 2d or 1-12:00:00. Default: the namespace's."},
        {"topology", kText,
         "With -nodes, wait for nodes that have the same value of this attribute, such as meta.rack or "
         "attr.gpu.nvlink_domain."},
        {"tty", kBool, "Connect the command, such as a shell, to this terminal."},
    };
}

Result<RunSpec> read_run_spec(const Invocation& in) {
    DROVER_CHECK(check_flag_conflicts(in));
    RunSpec spec;
    spec.command = in.args;
    if (spec.command[0].empty()) return Error(Code::InvalidArgument, "the command is an empty string");
    for (const auto& word : spec.command) DROVER_CHECK(check_utf8("the argument", word));
    for (const char* flag : {"after", "exclude", "partition", "pool", "image", "output", "signal"})
        for (const auto& value : in.list(flag)) DROVER_CHECK(check_utf8(fmt::format("-{}", flag), value));
    spec.name = in.given("name") ? in.text("name") : default_run_name(spec.command);
    if (spec.name.empty() || spec.name.size() > kRunNameBytesMax || spec.name.starts_with('-') ||
        !std::ranges::all_of(spec.name, is_run_name_character))
        return invalid_flag(
            "name", spec.name,
            fmt::format("at most {} letters, digits, dots, dashes and underscores", kRunNameBytesMax));
    spec.id = new_run_id(spec.name);
    spec.image = in.text("image");
    if (in.given("image") && spec.image.empty()) return invalid_flag("image", "", "the name of an image");
    spec.output = in.text("output");
    DROVER_CHECK(check_output_patterns(spec.output));
    spec.login = local_login_name();
    spec.session = spec.tty = in.on("tty");
    spec.requeue = in.on("requeue");
    DROVER_CHECK(read_resource_flags(in, spec));
    if (in.given("array")) DROVER_CHECK(read_array_flag(in.text("array"), spec));
    if (in.given("signal")) DROVER_CHECK(read_signal_flag(in.text("signal"), spec));
    DROVER_CHECK(read_placement_flags(in, spec));
    if (in.given("defaults") && in.text("defaults") != "slurm" && in.text("defaults") != "drover")
        return invalid_flag("defaults", in.text("defaults"), "drover or slurm");
    DROVER_CHECK(read_after_flags(in, spec));
    DROVER_CHECK(read_env_flags(in, spec));
    if (const char* terminal = std::getenv("TERM"); spec.tty && terminal != nullptr)
        spec.env.try_emplace("TERM", valid_utf8(terminal));
    return spec;
}

}  // namespace drover::cli
