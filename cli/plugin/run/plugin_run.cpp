// SPDX-License-Identifier: Apache-2.0
// plugin run: runs one task of a job file on a driver plugin, without an agent.
#include <signal.h>
#include <unistd.h>

#include <filesystem>

#include "agent/host/plugin_setup.h"
#include "base/strings.h"
#include "cli/job/job_file.h"
#include "cli/plugin/plugin_check_config.h"
#include "cli/plugin/run/local_task.h"
#include "cli/plugin/run/plugin_session.h"
#include "cli/plugin/run/rpc_trace.h"
#include "fingerprint/fingerprint.h"
#include "model/canonicalize.h"
#include "model/validate.h"
#include "plugin-sdk/testing/bench.h"
#include "plugin-sdk/wire/driver_wire.h"
#include "proto/agent/config.pb.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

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
    explicit PluginRun(Invocation& in) : in_(in), transcript_(in.io), trace_(transcript_) {}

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
        model::JobSubmission submission;
        DROVER_CHECK(read_job_file(in_, in_.args[1], job_, submission));
        model::Job canonical = job_;
        model::canonicalize(canonical);
        DROVER_CHECK(model::validate(canonical));
        if (!in_.given("config")) return {};
        DROVER_TRY(const auto config, read_check_config(in_.text("config")));
        plugin_config_ = config.plugin;
        return {};
    }

    Status create_node() {
        DROVER_TRY(sandbox_, sdk::testing::Bench::create({}));
        auto env = sandbox_->launch_options().env;
        host_.state_dir = std::filesystem::path(env["DROVER_TASK_STATE_DIR"]).parent_path();
        host_.cgroup_parent = env["DROVER_CGROUP_PARENT"];
        if (host_.cgroup_parent.empty())
            transcript_.print("drover",
                              "Not applied: resource limits, because this user cannot create cgroups");
        plugin_env_ = agent::plugin_environment(host_, env, env["PLUGIN_UNIX_SOCKET_DIR"]);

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

    Result<sdk::ExitResult> run_session() {
        const bool gdb = in_.on("gdb");
        // A plugin at a breakpoint responds to nothing, so one signal must end all further waits.
        const auto interrupted = [gdb] { return gdb ? Interrupts::last_signal() != 0 : Interrupts::take(); };
        PluginSession plugin({binary_, plugin_env_, host_.state_dir + "/run", gdb, interrupted}, transcript_);
        auto exit = run_task(plugin);
        // After an interrupted call, the plugin may be hanging or still starting the task.
        const bool responsive =
            exit || !(agent::plugin_lost(exit.error()) || exit.error().code() == Code::Cancelled);
        if (live_task_ && responsive) {
            if (Status destroyed = destroy(plugin); !destroyed && exit) exit = std::move(destroyed).error();
        }
        plugin.finish();
        return exit;
    }

    Result<std::string> encode_plugin_config(const std::optional<agent::ConfigSchema>& schema) const {
        if (!plugin_config_) return schema ? schema->to_msgpack(model::MapValue(), nullptr) : std::string();
        if (!schema) return make_error(Code::InvalidArgument, "this plugin takes no configuration");
        sdk::wire::hclspecpb::Spec message;
        message.ParseFromString(schema->serialized());
        DROVER_TRY(const auto spec, sdk::wire::from_proto(message));
        return plugin_config_(spec);
    }

    // Starts and configures the plugin, and returns the driver's name.
    Result<std::string> start_driver(PluginSession& plugin) {
        DROVER_CHECK(plugin.start());
        auto& rpc = plugin.rpc();
        DROVER_TRY(const auto info, plugin.call<sdk::PluginInfo>(
                                        [&](auto done) { rpc.plugin_info(plugin.limits().call_ns, done); }));
        if (info.type != sdk::PluginType::Driver)
            return make_error(Code::InvalidArgument,
                              "{:?} is not a task driver; test it with `drover plugin check`", info.name);
        DROVER_TRY(const auto schema, plugin.call<std::optional<agent::ConfigSchema>>(
                                          [&](auto done) { rpc.config_schema(done); }));
        DROVER_TRY(const auto config, encode_plugin_config(schema).context("the plugin block of -config"));
        DROVER_CHECK(plugin.call<void>([&](auto done) {
            rpc.set_config(config, agent::agent_config(host_), sdk::wire::kApiVersion, done);
        }));
        // The RPC trace prints the messages of streams.
        plugin.keep_open(rpc.stdio([](auto) {}, [](auto) {}));
        DROVER_CHECK(plugin.call<void>([&](auto done) { rpc.driver_init(done); }));
        return info.name;
    }

    Status check_health(PluginSession& plugin) {
        const auto open = [&](agent::Done<sdk::Fingerprint> done) {
            plugin.keep_open(plugin.rpc().fingerprint(done, [done](Status ended) {
                done(ended ? Error(Code::Unknown, "the driver sent no fingerprint") : ended.error());
            }));
        };
        DROVER_TRY(const auto found, plugin.call<sdk::Fingerprint>(open));
        if (found.health == sdk::Health::Healthy) return {};
        return make_error(Code::FailedPrecondition, "the driver is not healthy: {}{}",
                          found.error.empty() ? found.description : found.error,
                          plugin_config_ ? "" : ". If it needs configuration, pass -config");
    }

    Status prepare(PluginSession& plugin, const std::string& driver) {
        DROVER_TRY(const auto index, select_task(job_, driver, in_.text("task")));
        if (const auto ignored = ignored_settings(job_, index); !ignored.empty())
            transcript_.print("drover", "Not applied: " + join(ignored, ", "));
        auto& rpc = plugin.rpc();
        DROVER_TRY(const auto schema,
                   plugin.call<agent::ConfigSchema>([&](auto done) { rpc.task_config_schema(done); }));
        DROVER_TRY(const auto capabilities,
                   plugin.call<sdk::Capabilities>([&](auto done) { rpc.capabilities(done); }));
        DROVER_CHECK(check_health(plugin));
        task_ = place_task(job_, index, node_, agent_.client(), capabilities);
        DROVER_CHECK(prepare_task(*task_));
        const auto variables = [&] { return agent::hcl_variables(task_->env); };
        DROVER_TRY(task_->config.msgpack_driver_config,
                   schema.to_msgpack(task_->task->config(), variables).context("the task's config block"));
        if (task_->logs_disabled()) return {};
        DROVER_CHECK(transcript_.follow(task_->config.stdout_path, "task stdout"));
        return transcript_.follow(task_->config.stderr_path, "task stderr");
    }

    Result<sdk::ExitResult> run_task(PluginSession& plugin) {
        DROVER_TRY(const auto driver, start_driver(plugin));
        DROVER_CHECK(prepare(plugin, driver));
        auto& rpc = plugin.rpc();
        const auto& config = task_->config;
        plugin.keep_open(rpc.task_events([](auto) {}, [](auto) {}));
        live_task_ = sdk::TaskHandle{.config = config};
        DROVER_TRY(const auto started,
                   plugin.call<sdk::StartedTask>([&](auto done) { rpc.start_task(config, done); }));
        live_task_ = started.handle;
        const auto stats = rpc.task_stats(
            config.id, kMinute, [](auto) {}, [](auto) {});
        const auto wait = [&] {
            std::unique_ptr<agent::OpenCall> call;
            return plugin.call<sdk::ExitResult>([&](auto done) { call = rpc.wait_task(config.id, done); });
        };
        if (auto exit = wait(); exit || exit.error().code() != Code::Cancelled) return exit;
        transcript_.print("drover", "Stopping the task. Press Ctrl-C again to kill it.");
        DROVER_CHECK(plugin.call<void>([&](auto done) {
            rpc.stop_task(config.id, task_->task->kill_timeout(), task_->task->kill_signal(), done);
        }));
        return wait();
    }

    Status destroy(PluginSession& plugin) {
        Status status =
            plugin.call<void>([&](auto done) { plugin.rpc().destroy_task(task_->config.id, true, done); });
        if (!status && status.error().code() != Code::NotFound) return status;
        live_task_.reset();
        return {};
    }

    // Only the driver can remove what it created outside the sandbox, such as a container.
    Status destroy_in_new_session() {
        Interrupts::take();
        PluginSession plugin({binary_, plugin_env_, host_.state_dir + "/cleanup", false, Interrupts::take},
                             transcript_);
        DROVER_CHECK(start_driver(plugin));
        (void)plugin.call<void>([&](auto done) { plugin.rpc().recover_task(*live_task_, done); });
        Status destroyed = destroy(plugin);
        plugin.finish();
        return destroyed;
    }

    Invocation& in_;
    std::optional<Interrupts> interrupts_;  // outlives the cleanup of the members below
    Transcript transcript_;
    RpcTrace trace_;
    // Owns a temporary directory and a cgroup, and kills any remaining processes.
    std::unique_ptr<sdk::testing::Bench> sandbox_;
    std::string binary_;
    model::Job job_;
    sdk::testing::ConfigSource plugin_config_;
    sdk::StringMap plugin_env_;
    agent::PluginHostOptions host_;
    agentconfig::AgentConfig agent_;
    std::shared_ptr<const model::Node> node_;
    std::optional<agent::TaskContext> task_;
    std::optional<sdk::TaskHandle> live_task_;  // set from StartTask until DestroyTask succeeds
};

int plugin_run(Invocation& in) {
    const auto exit = PluginRun(in).run();
    if (const int signal = Interrupts::last_signal()) return 128 + signal;
    if (!exit) return fail(in, "Error running the task: {}", exit.error().message());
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
         .synopsis = "Runs one task on a driver plugin without an agent",
         .usage = "[options] <binary> <path>",
         .description =
             "Starts the plugin and runs the task in the job file that uses its driver. Prints every "
             "RPC, the output of the plugin and the task, and the job's settings that are not applied. "
             "Ctrl-C stops the task, and a second Ctrl-C kills it. The task and its files are then "
             "removed. Exits with the task's exit code, with 1 after an error, or with 130 after Ctrl-C.",
         .general = General::None,
         .flags = std::move(flags),
         .args = {2, 2, "This command takes two arguments: <binary> <path>"},
         .run = plugin_run},
    };
}

}  // namespace drover::cli
