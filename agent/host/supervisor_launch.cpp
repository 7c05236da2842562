// SPDX-License-Identifier: Apache-2.0
// PluginSupervisor, first half: from a record or a file to a configured plugin. Every step that fails ends in
// lost().
#include <sys/stat.h>
#include <unistd.h>

#include <future>

#include "agent/common/strand.h"
#include "agent/host/installed_plugins.h"
#include "agent/host/plugin_setup.h"
#include "agent/host/plugin_supervisor.h"
#include "base/clock.h"
#include "base/files.h"
#include "base/log.h"
#include "base/process_exit.h"
#include "base/strings.h"
#include "base/sys/unix_socket.h"
#include "cgroup/services.h"
#include "model/json/json.h"
#include "plugin-sdk/wire/driver_wire.h"
#include "proto/model/model.pb.h"

namespace drover::agent {
namespace {

// Whether somebody listens on this socket, or on one below this directory.
bool listened_on(const std::string& dir, const std::string& name) {
    const std::string path = join_path(dir, name);
    struct stat st {};
    if (::lstat(path.c_str(), &st) != 0) return false;
    if (S_ISDIR(st.st_mode)) {
        const auto names = list_dir(path).value_or(std::vector<std::string>());
        return std::any_of(names.begin(), names.end(), [&](const auto& below) { return listened_on(path, below); });
    }
    if (!S_ISSOCK(st.st_mode)) return false;
    const UniqueFd place(::open(dir.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
    const UniqueFd fd(sys::connect_at(place.get(), name.c_str(), SOCK_NONBLOCK));
    return fd || errno == EAGAIN;
}

}  // namespace

std::string PluginSupervisor::config_hash(const Spec& spec) {
    std::string text = join(spec.args, "\x1f");
    if (spec.config) text += "\x1e" + model::json::encode_value(*spec.config);
    sdk::wire::basepb::NomadConfig agent;
    sdk::AgentConfig given = spec.agent;
    if (given.topology)  // speeds may be measured anew at each start of the agent
        for (auto& core : given.topology->cores) core.base_mhz = core.max_mhz = core.guess_mhz = 0;
    sdk::wire::to_proto(given, &agent);
    text += "\x1e" + agent.SerializeAsString();
    // What the SDK's plugins read from their environment is configuration too.
    for (const char* name : {"DROVER_TASK_STATE_DIR", "DROVER_CGROUP_PARENT"}) {
        const auto value = spec.env.find(name);
        if (value != spec.env.end()) text += "\x1e" + value->second;
    }
    for (const auto& [name, value] : spec.env)
        if (to_lower(name).ends_with("_proxy") || name.starts_with("SSL_CERT_"))
            text += fmt::format("\x1e{}={}", name, value);
    return hash_text(text);
}

void PluginSupervisor::begin() {
    if (stopping_) return;
    ++attempt_;
    auto boot = current_boot_id();
    if (!boot) return lost(boot.error().message());
    boot_id_ = *boot;
    auto record = read_record(record_path());
    if (record) return reattach(std::move(*record));
    if (record.error().code() != Code::NotFound) {
        log::warn(kDriverLog, "cannot read a plugin's record; relaunching the plugin",
                  {{"plugin", key_}, {"error", record.error().message()}});
    }
    launch();
}

PluginSupervisor::Snapshot PluginSupervisor::snapshot() {
    const auto promise = std::make_shared<std::promise<Snapshot>>();
    auto future = promise->get_future();
    run_on(strand_, [self = shared_from_this(), promise] {
        promise->set_value({self->spec_, self->settled_, self->fingerprint_error_});
    });
    return future.get();
}

void PluginSupervisor::replace_and_settle(Spec spec, Done<void> done) {
    run_on(strand_, [self = shared_from_this(), spec = std::move(spec), done = std::move(done)]() mutable {
        self->settled_ = false;
        self->fingerprint_error_.clear();
        self->replace_now(std::move(spec), std::move(done));
    });
}

// ---- reattach ----

// The recorded process, when it is beyond doubt the one we launched; without an rpc it is of no use to anybody.
Result<PluginSupervisor::Survivor> PluginSupervisor::find_survivor(const PluginRecord& record) {
    if (record.boot_id != boot_id_) return make_error(Code::NotFound, "it was started before the last boot");
    Survivor out;
    DROVER_TRY(out.pidfd, watch_process_exit(record.pid));
    // The pidfd first, then the comparison: the number cannot be given to another process between the two.
    DROVER_TRY(const uint64_t start_time, process_start_time(record.pid));
    if (start_time != record.start_time) return make_error(Code::NotFound, "PID {} was reused", record.pid);
    if (record.address.address.empty()) return out;
    auto rpc = PluginRpc::connect(record.address, limits_, io_);
    if (!rpc) {
        log::warn(kDriverLog, "a running plugin cannot be reached",
                  {{"plugin", key_}, {"pid", record.pid}, {"reason", rpc.error().message()}});
        return out;
    }
    if ((*rpc)->peer_pid() != record.peer_pid)
        return make_error(Code::FailedPrecondition, "its socket is served by PID {}, expected {}",
                          (*rpc)->peer_pid(), record.peer_pid);
    out.rpc = std::move(*rpc);
    return out;
}

void PluginSupervisor::reattach(PluginRecord record) {
    set_state(PluginState::Reattaching, "");
    if (!record.name.empty()) {  // whatever becomes of it: what it was called tells whose tasks wait for it
        std::lock_guard lock(status_mutex_);
        status_.name = record.name;
        status_.type = record.type;
    }
    auto survivor = find_survivor(record);
    if (!survivor) {
        log::info(kDriverLog, "plugin is no longer running; relaunching it",
                  {{"plugin", key_}, {"pid", record.pid}, {"reason", survivor.error().message()}});
        forget_process();
        return launch();
    }
    record_ = std::move(record);
    // Not to be reached; or the agent died in the middle of its launch: nobody has used it, it may have no config.
    if (!survivor->rpc) {
        const auto process = std::make_shared<PluginProcess>(strand_, log_name(), record_.pid,
                                                             std::move(survivor->pidfd), PluginProcess::Streams());
        process->served_by(record_.peer_pid);
        process->kill(record_.address.address.empty() ? PluginProcess::Reach::Group : PluginProcess::Reach::Process);
        forget_process();
        return launch();
    }
    PluginProcess::Streams streams;
    if (auto fifo = open_fifo_for_reading(spec_.dir + "/stdout")) streams.stdout_read = std::move(*fifo);
    if (auto fifo = open_fifo_for_reading(spec_.dir + "/stderr")) streams.stderr_read = std::move(*fifo);
    watch_process(record_.pid, std::move(survivor->pidfd), std::move(streams), false);
    process_->served_by(record_.peer_pid);
    {
        std::lock_guard lock(status_mutex_);
        status_.reattached = true;
    }
    rpc_ = std::move(survivor->rpc);

    std::string stale;
    if (spec_.file.empty())
        stale = "it is no longer installed or configured";
    else if (!runs_file_of(spec_))
        stale = "its executable has changed";
    else if (record_.config_hash != config_hash(spec_))
        stale = "its configuration has changed";
    else if (record_.type == "device")  // many send only what has changed since they told an agent that is gone
        stale = "device plugins are restarted to get a complete fingerprint";
    if (!stale.empty()) {
        log::info(kDriverLog, "shutting down the running plugin",
                  {{"plugin", key_}, {"pid", record_.pid}, {"reason", stale}});
        return shut_down([this] { launch(); });
    }
    rpc_->plugin_info(
        limits_.reattach_ns, bound([this](Result<sdk::PluginInfo> info) {
            if (!info)
                return lost(
                    fmt::format("did not respond after the agent's restart: {}", info.error().message()));
            if (info->name != record_.name)
                return lost(
                    fmt::format("reports the name \"{}\", expected \"{}\"", info->name, record_.name));
            if (auto accepted = accept_info(*info); !accepted)
                return lost(accepted.error().message(), Retry::No);
            log::info(kDriverLog, "reattached to plugin", {{"plugin", key_}, {"pid", record_.pid}});
            configured();  // SetConfig is never repeated on a live plugin
        }));
}

// ---- launch ----

void PluginSupervisor::launch() {
    if (stopping_) return;
    if (spec_.file.empty()) return ended();  // only here to end what ran
    ++attempt_;
    if (auto made = make_dirs(spec_.dir, 0700); !made) return lost(made.error().message());
    set_state(PluginState::Starting, status().reason);
    {
        std::lock_guard lock(status_mutex_);
        ++status_.launches;
        status_.reattached = false;
    }
    auto check = ChecksumCheck::of_pin(spec_.file);
    if (!check) return refuse_file(check.error());
    verify_checksum(std::make_shared<ChecksumCheck>(std::move(*check)));
}

void PluginSupervisor::verify_checksum(const std::shared_ptr<ChecksumCheck>& check) {
    const auto matched = check->step();
    if (!matched) return refuse_file(matched.error());
    if (*matched) return start_process();
    bound([this, check] { verify_checksum(check); })();
}

// Backs off instead of failing for good, so that no bundled driver of the same name takes over the tasks.
void PluginSupervisor::refuse_file(const Error& error) {
    lost(
        fmt::format("{} is not the file that was installed: {}. Run `drover plugin install` again, or add a "
                    "plugin block and remove {} to manage the file by hand",
                    spec_.file, error.message(), pin_path(spec_.file)));
}

void PluginSupervisor::start_process() {
    auto spawned = spawn();
    if (!spawned) return lost(spawned.error().message());
    for (const auto& warning : spawned->warnings) log::warn(kDriverLog, warning, {{"plugin", key_}});
    watch_process(spawned->pid, std::move(spawned->pidfd),
                  {std::move(spawned->stdout_read), std::move(spawned->stderr_read)}, true);
    after(attempt_timer_, limits_.launch_ns, [this] {
        lost(fmt::format("timeout while waiting for plugin to start: no handshake in {}",
                         format_duration(limits_.launch_ns)));
    });
}

// What is no longer installed or configured, and does not run any more.
void PluginSupervisor::ended() {
    remove_traces();
    set_state(PluginState::Stopped, "no longer installed or configured");
    if (!std::exchange(settled_, true)) host_.settled(*this);
    answer_replacement({});
}

// Sockets (and their directories) of instances that died before they could remove them. Not those of helpers, which
// inherit the place and outlive the plugin: drivers made with Nomad's executor have one for each task, and find it by
// its socket again.
bool PluginSupervisor::sweep_directory() {
    bool all = true;
    for (const auto& name : list_dir(spec_.dir).value_or(std::vector<std::string>())) {
        if (name == "record.json" || name == "stdout" || name == "stderr") continue;
        if (listened_on(spec_.dir, name)) {
            all = false;
        } else if (auto swept = remove_tree(join_path(spec_.dir, name)); !swept) {
            log::warn(kDriverLog, "cannot remove a plugin's leftover files",
                      {{"error", swept.error().message()}});
        }
    }
    return all;
}

Result<Spawned> PluginSupervisor::spawn() {
    sweep_directory();
    SpawnSpec spec;
    spec.file = spec_.file;
    spec.args = spec_.args;
    spec.env = spec_.env;
    spec.stdout_fifo = spec_.dir + "/stdout";
    spec.stderr_fifo = spec_.dir + "/stderr";
    if (!spec_.cgroup.empty()) {
        auto group = cgroup::make_service_group(spec_.cgroup);
        if (group)
            spec.cgroup_files = group->join_files();
        else
            log::warn(kDriverLog, "cannot create a plugin's cgroup; it runs in the agent's",
                      {{"plugin", key_}, {"error", group.error().message()}});
    }
    record_ = PluginRecord();
    record_.boot_id = boot_id_;
    record_.file = spec_.file;
    record_.config_hash = config_hash(spec_);
    DROVER_TRY(record_.file_id, identify_file(spec_.file));
    return spawn_plugin(spec, [this](pid_t pid) -> Status {
        record_.pid = pid;
        DROVER_TRY(record_.start_time, process_start_time(pid));
        return write_record(record_path(), record_);
    });
}

void PluginSupervisor::on_handshake(const std::string& line) {
    attempt_timer_.cancel();
    auto address = parse_handshake(line);
    if (!address) return lost(address.error().message());
    auto rpc = PluginRpc::connect(*address, limits_, io_);
    if (!rpc) return lost(rpc.error().message());
    record_.address = *address;
    record_.peer_pid = (*rpc)->peer_pid();
    process_->served_by(record_.peer_pid);
    connected(std::move(*rpc));
}

void PluginSupervisor::launch_call_failed(const Error& error, std::string_view call, Retry retry) {
    auto reason = call.empty() ? error.message() : fmt::format("{}: {}", call, error.message());
    if (!plugin_lost(error)) return lost(std::move(reason), retry);
    constexpr int64_t kExitWaitNs = kSecond;
    after(attempt_timer_, kExitWaitNs, [this, reason, retry] { lost(reason, retry); });
}

void PluginSupervisor::connected(std::shared_ptr<PluginRpc> rpc) {
    rpc_ = std::move(rpc);
    rpc_->plugin_info(limits_.call_ns, bound([this](Result<sdk::PluginInfo> info) {
                          if (!info) return launch_call_failed(info.error());
                          if (auto accepted = accept_info(*info); !accepted)
                              return lost(accepted.error().message(), Retry::No);
                          // Its name tells the next agent whose tasks wait. Not yet where it listens: without its
                          // config it is of no use, and SetConfig is never repeated on a live plugin.
                          PluginRecord unconfigured = record_;
                          unconfigured.address = {};
                          if (auto written = write_record(record_path(), unconfigured); !written)
                              return lost(written.error().message());
                          configure();
                      }));
}

// Type, name, versions; claims the driver's name.
Status PluginSupervisor::accept_info(const sdk::PluginInfo& info) {
    DROVER_TRY(const auto version, negotiate_api_version(info));
    const bool driver = info.type == sdk::PluginType::Driver;
    {
        std::lock_guard lock(status_mutex_);
        status_.name = info.name;
        status_.type = driver ? "driver" : "device";
        status_.version = info.version;
        status_.api_version = version;
    }
    record_.name = info.name;
    record_.type = driver ? "driver" : "device";
    record_.api_version = version;
    yields_ = true;  // if a claim fails
    if (driver) {
        DROVER_TRY(client_, host_.claim_driver(*this, info.name, info.version));
        devices_.reset();
    } else {
        DROVER_TRY(devices_, host_.claim_devices(*this, info.name, info.version));
        client_.reset();
    }
    yields_ = false;
    return {};
}

Result<std::string> PluginSupervisor::encode_config(const std::optional<ConfigSchema>& schema, const Spec& spec) {
    if (!schema) {
        if (spec.config && spec.config->fields_size() != 0)
            return make_error(Code::InvalidArgument, "the plugin block has a config, but the plugin takes none");
        return std::string();
    }
    auto encoded = schema->to_msgpack(spec.config ? *spec.config : model::MapValue(), nullptr, &spec.config_places);
    if (!encoded) return std::move(encoded).error().context(fmt::format("plugin \"{}\"", spec.key));
    return encoded;
}

void PluginSupervisor::configure() {
    rpc_->config_schema(bound([this](Result<std::optional<ConfigSchema>> schema) {
        if (!schema) return launch_call_failed(schema.error());
        auto encoded = encode_config(*schema, spec_);
        if (!encoded) return lost(encoded.error().message(), Retry::No);
        set_config(std::move(*encoded));
    }));
}

void PluginSupervisor::set_config(std::string msgpack) {
    rpc_->set_config(std::move(msgpack), spec_.agent, record_.api_version,
                     bound([this](Status configured_status) {
                         if (!configured_status) {  // a wrong value stays wrong; what it needs may still come
                             const auto& error = configured_status.error();
                             const bool invalid = error.code() == Code::InvalidArgument;
                             return launch_call_failed(error, "SetConfig", invalid ? Retry::No : Retry::Yes);
                         }
                         // From here on it can be taken over, and not before.
                         if (auto written = write_record(record_path(), record_); !written)
                             return lost(written.error().message());
                         configured();
                     }));
}

// Configured now, or by an earlier agent.
void PluginSupervisor::configured() {
    stdio_ = rpc_->stdio(
        [process = std::weak_ptr(process_), strand = strand_](const std::string& bytes) {
            run_on(strand, [process, bytes] {
                if (auto alive = process.lock()) alive->log_output(bytes);
            });
        },
        [](Status) {});  // a plugin need not have it
    if (record_.type != "driver") return devices_ready();
    rpc_->driver_init(bound([this](Status initialised) {
        if (!initialised) return launch_call_failed(initialised.error(), "init of plugin");
        rpc_->task_config_schema(bound([this](Result<ConfigSchema> schema) {
            if (!schema) return launch_call_failed(schema.error());
            rpc_->capabilities(
                bound([this, schema = std::move(*schema)](Result<sdk::Capabilities> capabilities) {
                    if (!capabilities) return launch_call_failed(capabilities.error());
                    driver_ready(schema, std::move(*capabilities));
                }));
        }));
    }));
}

void PluginSupervisor::driver_ready(ConfigSchema schema, sdk::Capabilities capabilities) {
    // Whoever attaches is offered all tasks, and what it does not know counts as lost. So a bundled plugin, which may
    // be up first, does not attach while the one that an operator has put in its place may still come.
    if (const auto rival = spec_.bundled ? host_.rival_of_bundled(record_.name) : std::nullopt) {
        constexpr int64_t kLookAgain = 50 * kMillisecond;
        give_way(*rival);
        return after(attempt_timer_, kLookAgain, [this, schema, capabilities] { driver_ready(schema, capabilities); });
    }
    if (rpc_->says_remote_tasks()) {
        log::warn(kDriverLog,
                  "ignoring the plugin's remote_tasks capability: "
                  "its tasks are treated as local, and are rescheduled if this node is lost",
                  {{"plugin", key_}});
    }
    open_fingerprint();
    open_task_events();
    healthy();
    client_->attach(rpc_, std::move(schema), std::move(capabilities), record_.file_id,
                    bound([this] { refresh_fingerprint(); }));
}

void PluginSupervisor::give_way(const PluginStatus& rival) {
    std::string reason =
        fmt::format("is waiting for {}, which may provide driver \"{}\"", rival.file, record_.name);
    if (!rival.reason.empty()) reason += ": " + rival.reason;
    answer_replacement(make_error(Code::FailedPrecondition, "{}", reason));
    if (status().reason != reason) set_state(PluginState::Starting, std::move(reason));
    // That may take long: nobody who waits for all plugins is to wait for this one.
    if (rival.state == PluginState::BackingOff && !std::exchange(settled_, true)) host_.settled(*this);
}

}  // namespace drover::agent
