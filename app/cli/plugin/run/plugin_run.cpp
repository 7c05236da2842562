// SPDX-License-Identifier: Apache-2.0
// plugin run: runs one task of a job file on a driver plugin, or watches a device plugin, without an agent.
#include <signal.h>
#include <string.h>
#include <unistd.h>

#include <filesystem>

#include "agent/host/config_schema.h"
#include "agent/host/plugin_setup.h"
#include "base/files.h"
#include "base/strings.h"
#include "cli/job/job_file.h"
#include "cli/plugin/plugin_check_config.h"
#include "cli/plugin/run/local_task.h"
#include "cli/plugin/run/transcript.h"
#include "fingerprint/fingerprint.h"
#include "model/canonicalize.h"
#include "model/validate.h"
#include "plugin-sdk/testing/bench.h"
#include "plugin-sdk/testing/device_calls.h"
#include "plugin-sdk/testing/exit_status.h"
#include "plugin-sdk/testing/streams.h"
#include "proto/agent/config.pb.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

using sdk::testing::HostStream;
using sdk::testing::PluginProcess;

constexpr int64_t kNoTimeoutNs = kHour * 24 * 365;

// Turns the signals that would end this process into requests to stop the task.
class Interrupts {
 public:
    explicit Interrupts(bool gdb) {
        signal_ = 0;
        pending_ = false;
        for (const int signal : {SIGINT, SIGTERM, SIGHUP, SIGPIPE}) {
            struct sigaction action {};
            action.sa_flags = SA_RESTART;
            action.sa_handler = [](int number) {
                // SIGPIPE repeats with each line of output.
                if (signal_.exchange(number) == 0 || number != SIGPIPE) pending_ = true;
            };
            if (gdb && signal == SIGINT) action.sa_handler = [](int) {};  // Ctrl-C is meant for gdb
            ::sigaction(signal, &action, &previous_[signal]);
        }
    }
    ~Interrupts() {
        for (const auto& [signal, action] : previous_) ::sigaction(signal, &action, nullptr);
    }
    static bool take() { return pending_.exchange(false); }
    static int last_signal() { return signal_; }

 private:
    static inline std::atomic<int> signal_;
    static inline std::atomic<bool> pending_;
    std::map<int, struct sigaction> previous_;
};

class PluginRun {
 public:
    explicit PluginRun(Invocation& in) : in_(in), transcript_(in.io) {}

    Result<sdk::ExitResult> run() {
        DROVER_CHECK(read_arguments());
        interrupts_.emplace(in_.on("gdb"));
        DROVER_CHECK(create_node());
        auto exit = run_session();
        if (live_task_) {
            transcript_.print("drover", "Starting the plugin again to destroy the task");
            if (Status destroyed = destroy_in_new_session(); !destroyed)
                in_.io.warn_line("The driver may have left resources behind: " + destroyed.error().message());
        }
        if (Status removed = task_ ? task_->dir.destroy() : Status(); !removed)
            in_.io.warn_line("Cannot remove the task's directory: " + removed.error().message());
        return exit;
    }

 private:
    Status read_arguments() {
        binary_ = in_.args[0].starts_with('/') ? in_.args[0] : "./" + in_.args[0];
        if (::access(binary_.c_str(), X_OK) != 0) return Error::from_errno(in_.args[0]);
        if (in_.given("config")) {
            DROVER_TRY(config_, read_check_config(in_.text("config")));
        }
        if (in_.args.size() == 1) return {};
        model::JobSubmission submission;
        DROVER_CHECK(read_job_file(in_, in_.args[1], job_, submission));
        model::Job canonical = job_;
        model::canonicalize(canonical);
        return model::validate(canonical);
    }

    Status create_node() {
        DROVER_TRY(sandbox_, sdk::testing::Bench::create({}));
        auto env = sandbox_->launch_options().env;
        host_.state_dir = std::filesystem::path(env["DROVER_TASK_STATE_DIR"]).parent_path();
        host_.cgroup_parent = env["DROVER_CGROUP_PARENT"];
        if (host_.cgroup_parent.empty())
            transcript_.print("drover",
                              "Not applied: resource limits, because this user cannot create cgroups");

        auto& client = *agent_.mutable_client();
        client.set_state_dir(host_.state_dir);
        client.set_alloc_dir(host_.state_dir + "/allocs");
        client.set_alloc_mounts_dir(host_.state_dir + "/alloc_mounts");
        client.set_cgroup_parent(host_.cgroup_parent);
        // The task's environment is printed, and the user's may contain credentials.
        for (const auto& [name, value] : env)
            if (name != "PATH" && name != "LANG") (*client.mutable_options())["env.denylist"] += name + ",";
        agent_.set_name("local");
        agent_.set_datacenter("dc1");
        DROVER_TRY(node_, fingerprint::node_from(agent_, host_.state_dir, fingerprint::Clouds::Skip));
        host_.topology = {node_, &node_->node_resources().processors().topology()};
        return {};
    }

    void print_exit(bool gdb, int status) {
        const int signal = sdk::testing::is_signal_status(status) ? status - 128 : 0;
        transcript_.print("drover", fmt::format("{} {}", gdb ? "gdb" : "The plugin",
                                                signal ? fmt::format("was killed by signal {} ({})", signal,
                                                                     ::strsignal(signal))
                                                       : fmt::format("exited with code {}", status)));
    }

    // `name` distinguishes the FIFOs of several launches.
    Result<std::unique_ptr<PluginProcess>> launch_plugin(const std::string& name, bool gdb) {
        auto options = sandbox_->launch_options();
        options.binary = binary_;
        options.args = config_.args;
        options.stderr_path = host_.state_dir + "/" + name + ".stderr";
        options.own_session = true;  // so that it can still stop the task after Ctrl-C
        options.gdb = gdb;
        options.start_timeout_ns = kNoTimeoutNs;
        options.call_timeout_ns = gdb ? kNoTimeoutNs : kMinute;
        options.on_death = [this, gdb](int status) { print_exit(gdb, status); };
        options.hooks.trace = [this](auto direction, const auto& text) {
            transcript_.print(direction, text);
        };
        options.hooks.interrupted = [this, gdb] {
            transcript_.poll();
            // A plugin at a breakpoint responds to nothing, so one signal must end all further waits.
            return gdb ? Interrupts::last_signal() != 0 : Interrupts::take();
        };
        DROVER_CHECK(transcript_.follow(options.stderr_path, "plugin stderr"));
        if (gdb) transcript_.print("drover", "Starting gdb. Set breakpoints, then enter \"run\".");
        DROVER_TRY(auto plugin, PluginProcess::launch(options).context(binary_));
        transcript_.print("plugin stdout", plugin->handshake());
        UniqueFd output = plugin->take_stdout();
        DROVER_CHECK(set_nonblocking(output.get()));
        transcript_.follow(std::move(output), "plugin stdout");
        return plugin;
    }

    void shut_down(PluginProcess& plugin, bool gdb) {
        if (!sdk::testing::Bench::lives(plugin.pid())) return plugin.kill();  // reports how it ended
        if (gdb) transcript_.print("drover", "The run is over. Enter \"quit\" to leave gdb.");
        const auto status = plugin.shutdown(gdb ? kNoTimeoutNs : 2 * kSecond);
        if (!status) transcript_.print("drover", "Killing the plugin, because it did not exit");
        if (status && !sdk::testing::is_signal_status(*status)) print_exit(gdb, *status);
    }

    Result<sdk::ExitResult> run_session() {
        DROVER_TRY(const auto plugin, launch_plugin("run", in_.on("gdb")));
        auto exit = run_plugin(*plugin);
        // After an interrupted call, the plugin may be hanging or still starting the task.
        if (live_task_ && (exit || sdk::testing::answered(exit.error()))) {
            if (Status destroyed = destroy(*plugin); !destroyed && exit) exit = std::move(destroyed).error();
        }
        shut_down(*plugin, in_.on("gdb"));
        return exit;
    }

    Status configure(PluginProcess& plugin) {
        DROVER_TRY(const auto schema, plugin.config_schema());
        if (config_.plugin && !schema)
            return make_error(Code::InvalidArgument,
                              "the plugin block of -config: this plugin takes no configuration");
        const auto encode = config_.plugin ? config_.plugin : empty_check_config();
        auto config = schema ? encode(*schema).context("the plugin block of -config") : std::string();
        return config ? plugin.set_config(*config, agent::agent_config(host_)) : std::move(config).error();
    }

    Result<sdk::ExitResult> run_plugin(PluginProcess& plugin) {
        DROVER_TRY(const auto info, plugin.info());
        const bool is_device = info.type == sdk::PluginType::Device;
        if (!is_device && in_.args.size() == 1)
            return make_error(Code::InvalidArgument, "{:?} is a task driver, so pass a job file after it",
                              info.name);
        DROVER_CHECK(configure(plugin));
        // Streams need only be open: the trace prints their messages.
        const auto stdio = open_stream(plugin.channel(), HostStream::Stdio);
        if (is_device) return watch_devices(plugin);
        DROVER_CHECK(plugin.init());
        return run_task(plugin, info.name);
    }

    // Returns why the fingerprints have ended.
    Error watch_devices(PluginProcess& plugin) {
        if (in_.args.size() > 1)
            transcript_.print("drover", "Not applied: the job, because this is a device plugin");
        sdk::testing::DeviceFingerprint fingerprints(plugin.channel(), 0);
        auto groups = fingerprints.next();
        if (groups) {
            transcript_.print("drover", "Showing fingerprints and statistics. Press Ctrl-C to stop.");
            const auto stats = open_device_stats(plugin.channel(), kSecond, 0);
            while (groups) groups = fingerprints.next();
        }
        if (groups.error().code() != Code::Ok) return std::move(groups).error().context("Fingerprint");
        return Error(Code::NotFound,
                     "the fingerprint stream has ended, which means that there are no devices");
    }

    Status check_health(const sdk::Fingerprint& found) const {
        if (found.health == sdk::Health::Healthy) return {};
        return make_error(Code::FailedPrecondition, "the driver is not healthy: {}{}",
                          found.error.empty() ? found.description : found.error,
                          config_.plugin ? "" : ". If it needs configuration, pass -config");
    }

    Status prepare(TaskIndex index, const sdk::HclSpec& spec, const sdk::Capabilities& capabilities) {
        DROVER_TRY(const auto schema,
                   agent::ConfigSchema::compile(spec).context("the schema of the driver's task config"));
        task_ = place_task(job_, index, node_, agent_.client(), capabilities);
        DROVER_CHECK(prepare_task(*task_));
        const auto variables = [&] { return agent::hcl_variables(task_->env); };
        DROVER_TRY(task_->config.msgpack_driver_config,
                   schema.to_msgpack(task_->task->config(), variables).context("the task's config block"));
        if (task_->logs_disabled()) return {};
        DROVER_CHECK(transcript_.follow(task_->config.stdout_path, "task stdout"));
        return transcript_.follow(task_->config.stderr_path, "task stderr");
    }

    Result<sdk::ExitResult> run_task(PluginProcess& plugin, const std::string& driver) {
        DROVER_TRY(const auto index, select_task(job_, driver, in_.text("task")));
        if (const auto ignored = ignored_settings(job_, index); !ignored.empty())
            transcript_.print("drover", "Not applied: " + join(ignored, ", "));
        DROVER_TRY(const auto spec, plugin.task_config_schema());
        DROVER_TRY(const auto capabilities, plugin.capabilities());
        const auto fingerprints = plugin.open_fingerprint(0);
        DROVER_TRY(const auto fingerprint, fingerprints->result().context("the driver sent no fingerprint"));
        DROVER_CHECK(check_health(fingerprint));
        DROVER_CHECK(prepare(index, spec, capabilities));
        const auto& config = task_->config;
        const auto events = open_stream(plugin.channel(), HostStream::TaskEvents);
        live_task_ = sdk::TaskHandle{.config = config};
        DROVER_TRY(const auto started, plugin.start_task(config));
        live_task_ = started.handle;
        const auto stats = plugin.open_task_stats(config.id, kMinute, 0);
        const auto wait = [&] { return plugin.begin_wait(config.id, 0)->result(); };
        if (auto exit = wait(); exit || exit.error().code() != Code::Cancelled) return exit;
        transcript_.print("drover", "Stopping the task. Press Ctrl-C again to kill it.");
        DROVER_CHECK(plugin.stop_task(config.id, task_->task->kill_timeout(), task_->task->kill_signal()));
        return wait();
    }

    Status destroy(PluginProcess& plugin) {
        Status status = plugin.destroy_task(task_->config.id, true);
        if (!status && status.error().code() != Code::NotFound) return status;
        live_task_.reset();
        return {};
    }

    // Only the driver can remove what it created outside the sandbox, such as a container.
    Status destroy_in_new_session() {
        Interrupts::take();
        DROVER_TRY(const auto plugin, launch_plugin("cleanup", false));
        DROVER_CHECK(configure(*plugin));
        DROVER_CHECK(plugin->init());
        (void)plugin->recover_task(*live_task_);
        Status destroyed = destroy(*plugin);
        shut_down(*plugin, false);
        return destroyed;
    }

    Invocation& in_;
    std::optional<Interrupts> interrupts_;  // outlives the cleanup of the members below
    Transcript transcript_;
    // Owns a temporary directory and a cgroup, and kills any remaining processes.
    std::unique_ptr<sdk::testing::Bench> sandbox_;
    std::string binary_;
    model::Job job_;
    sdk::testing::SuiteConfig config_;
    agent::PluginHostOptions host_;
    agentconfig::AgentConfig agent_;
    std::shared_ptr<const model::Node> node_;
    std::optional<agent::TaskContext> task_;
    std::optional<sdk::TaskHandle> live_task_;  // set from StartTask until DestroyTask succeeds
};

int plugin_run(Invocation& in) {
    const auto exit = PluginRun(in).run();
    if (const int signal = Interrupts::last_signal()) return 128 + signal;
    if (!exit)
        return fail(in, "Error running the {}: {}", in.args.size() > 1 ? "task" : "plugin", exit.error());
    if (!exit->error.empty()) return fail(in, "Error waiting for the task: {}", exit->error);
    const int code = exit->signal != 0 ? 128 + exit->signal : exit->exit_code;
    in.io.line(
        fmt::format("The task exited with code {}{}", code, exit->oom_killed ? " (out of memory)" : ""));
    return code >= 0 && code <= 255 ? code : kExitError;
}

}  // namespace

std::vector<Command> plugin_run_commands() {
    std::vector<Flag> flags = {
        {"config", FlagKind::Text,
         "An HCL file whose plugin block configures the plugin, as for plugin check."},
        {"task", FlagKind::Text, "The task to run, as TASK or GROUP/TASK, if several use the driver."},
        {"gdb", FlagKind::Bool, "Start the plugin under gdb, and disable timeouts."}};
    for (const Flag& flag : job_file_flags()) flags.push_back(flag);
    return {
        {.name = "plugin run",
         .synopsis = "Runs a driver or device plugin without an agent",
         .usage = "[options] <binary> [<path>]",
         .description =
             "Starts the plugin and runs the task in the job file that uses its driver. Prints every "
             "RPC, the output of the plugin and the task, and the job's settings that are not applied. "
             "Ctrl-C stops the task, and a second Ctrl-C kills it. The task and its files are then "
             "removed. Exits with the task's exit code, with 1 after an error, or with 130 after Ctrl-C. "
             "A device plugin needs no job file: its fingerprints and statistics are printed until Ctrl-C.",
         .general = General::None,
         .flags = std::move(flags),
         .args = {1, 2, "This command takes one or two arguments: <binary> [<path>]"},
         .run = plugin_run},
    };
}

}  // namespace drover::cli
