// SPDX-License-Identifier: Apache-2.0
#include "cli/agent/agent_main.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <atomic>
#include <csignal>
#include <thread>

#include <google/protobuf/util/message_differencer.h>

#include "agent/agent.h"
#include "agent/common/identity.h"
#include "agent/common/shutdown_limits.h"
#include "base/clock.h"
#include "base/files.h"
#include "base/host_port.h"
#include "base/log.h"
#include "base/strings.h"
#include "base/subprocess.h"
#include "base/sys/journal.h"
#include "base/systemd.h"
#include "base/version.h"
#include "cli/agent/agent_flags.h"
#include "cli/framework/help.h"
#include "daemon/agent_address.h"
#include "daemon/agent_config.h"
#include "daemon/agent_memory.h"
#include "daemon/agent_nomad_state.h"
#include "daemon/agent_process.h"
#include "daemon/agent_protection.h"
#include "daemon/dev_docker.h"
#include "daemon/syslog_writer.h"
#include "daemon/tasks_unit.h"
#include "jobspec/agent_config.h"
#include "migrate/node/journal.h"
#include "plugin-sdk/process/crash_handler.h"

namespace drover::cli {
namespace {

using agentconfig::AgentConfig;
using daemon::AgentFlags;
using daemon::AgentProcess;
using daemon::AgentSettings;

// On SIGHUP again: a log file that was renamed by a rotation is made anew.
Status configure_log(const AgentConfig& config, bool terminal, daemon::SyslogWriter& syslog) {
    if (const auto& file = config.log_file(); !file.empty()) {
        UniqueFd writable(::open(file.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600));
        if (!writable) return Error::from_errno(fmt::format("log_file {}", file));
    }
    log::Options options;
    log::parse_level(config.log_level(), &options.level);
    options.format = config.log_json() ? log::Format::Json : log::Format::Text;
    options.file = config.log_file();
    options.rotate_bytes = config.log_rotate_bytes();
    options.rotate_ns = config.log_rotate_duration();
    options.archives_max = config.log_rotate_max_files();
    options.colour = terminal && config.log_file().empty() && !config.log_json();
    options.fd = STDOUT_FILENO;
    if (!config.log_json()) options.indent = 4;  // below the headlines that start with "==>"
    options.include_location = config.log_include_location();
    log::configure(options);
    syslog.configure(config);
    return {};
}

std::string banner(const AgentSettings& settings, const std::string& node_id) {
    const AgentConfig& c = settings.config;
    std::vector<std::pair<std::string, std::string>> rows;
    std::string bind =
        fmt::format("HTTP: [{}]", join_host_port(split(c.addresses().http(), ' ')[0], c.ports().http()));
    std::string advertise = fmt::format("HTTP: {}", c.advertise().http());
    if (c.server().enabled()) {
        bind += fmt::format("; RPC: {}; Serf: {}", join_host_port(c.addresses().rpc(), c.ports().rpc()),
                            join_host_port(c.addresses().serf(), c.ports().serf()));
        advertise += fmt::format("; RPC: {}; Serf: {}", c.advertise().rpc(), c.advertise().serf());
    }
    rows.emplace_back("Advertise Addrs", advertise);
    rows.emplace_back("Bind Addrs", bind);
    rows.emplace_back("Client", c.client().enabled() ? "true" : "false");
    rows.emplace_back("Log Level", to_upper(c.log_level()));
    if (!node_id.empty()) rows.emplace_back("Node Id", node_id);
    rows.emplace_back("Region", fmt::format("{} (DC: {})", c.region(), c.datacenter()));
    rows.emplace_back("Server", c.server().enabled() ? "true" : "false");
    rows.emplace_back("Version", std::string(kVersion));
    std::string text;
    for (const auto& [key, value] : rows) text += fmt::format("{:>22}: {}\n", key, value);
    return text;
}

std::string first_steps(const AgentConfig& config, bool hides_log) {
    const auto address =
        fmt::format("{}://{}", config.tls().http() ? "https" : "http", config.advertise().http());
    const bool is_default = address == "http://127.0.0.1:4646";
    return fmt::format(
        "{}==> Containers may mount host paths here, which a cluster refuses by default\n"
        "==> The web UI is at {}/ui\n==> To run a web server, type in another terminal:\n\n{}"
        "    drover job init\n    drover job run example.nomad.hcl\n",
        hides_log ? "==> Only warnings and errors are shown; -log-level debug shows everything\n" : "",
        address, is_default ? "" : fmt::format("    export DROVER_ADDR={}\n", address));
}

// What a signal asks for, said and decided in one place.
bool leaves(const AgentConfig& config, int signal_number) {
    return (signal_number == SIGINT && config.leave_on_interrupt()) ||
           (signal_number == SIGTERM && config.leave_on_terminate());
}

// The blocks and keys that are others than at the start, and which a reload does not touch.
std::vector<std::string> need_restart(AgentConfig before, AgentConfig now) {
    for (AgentConfig* config : {&before, &now}) {
        config->clear_log_level();
        config->clear_log_file();
        config->clear_log_include_location();
        config->clear_enable_syslog();
        config->clear_syslog_facility();
        config->clear_plugin();
        config->clear_plugin_dir();
        config->clear_leave_on_interrupt();
        config->clear_leave_on_terminate();
        config->mutable_client()->clear_meta();
        config->mutable_tls()->clear_ca_file();
        config->mutable_tls()->clear_cert_file();
        config->mutable_tls()->clear_key_file();
    }
    std::vector<std::string> keys;
    const auto* reflection = before.GetReflection();
    for (int i = 0; i < before.GetDescriptor()->field_count(); ++i) {
        const auto* field = before.GetDescriptor()->field(i);
        AgentConfig one, other;
        reflection->SwapFields(&before, &one, {field});
        reflection->SwapFields(&now, &other, {field});
        if (!google::protobuf::util::MessageDifferencer::Equals(one, other)) keys.push_back(field->name());
    }
    return keys;
}

Status reload(AgentProcess& process, const AgentFlags& flags, const AgentConfig& layer, bool terminal,
              daemon::SyslogWriter& syslog, const std::vector<std::string>& unenforced_at_start,
              AgentConfig& current) {
    std::vector<std::string> files, unenforced;
    DROVER_TRY(auto fresh, daemon::read_config(flags, layer, files, unenforced));
    for (const auto& problem : unenforced)
        if (std::ranges::count(unenforced_at_start, problem) == 0)
            return Error(Code::InvalidArgument, problem);
    DROVER_CHECK(configure_log(fresh, terminal, syslog));
    DROVER_CHECK(process.reload(fresh, files));
    current.set_leave_on_interrupt(fresh.leave_on_interrupt());
    current.set_leave_on_terminate(fresh.leave_on_terminate());
    log::info("agent", "configuration reloaded", {{"files", join(files, ",")}});
    if (const auto keys = need_restart(current, fresh); !keys.empty())
        log::warn("agent", "some changes take effect only after a restart", {{"keys", join(keys, ",")}});
    return {};
}

// The directory of a -dev agent that was killed: its tasks, plugins and logd go on, and nobody would ever end them. An
// agent that uses it again finds them, and as its server, which begins with nothing, knows none of these allocations,
// they are ended.
bool take_over_dev_dir(AgentSettings& settings) {
    // Elsewhere they may be anybody's.
    if (const auto& client = settings.config.client(); !client.state_dir().empty() || !client.alloc_dir().empty())
        return false;
    for (const std::string& name : list_dir("/tmp").value_or(std::vector<std::string>())) {
        const std::string dir = "/tmp/" + name;
        struct stat st {};
        if (!starts_with(name, "drover-dev.") || ::lstat(dir.c_str(), &st) != 0 || !S_ISDIR(st.st_mode) ||
            st.st_uid != ::geteuid() || !path_exists(dir + "/client/state.db"))
            continue;
        auto lock = agent::lock_directory(dir + "/client");
        if (!lock || !path_exists(dir + "/client/state.db")) continue;  // its agent removes it just now
        settings.client_lock = std::make_shared<UniqueFd>(std::move(*lock));
        settings.data_dir = dir;
        return true;
    }
    return false;
}

Status make_dev_dir(AgentSettings& settings) {
    std::string path = "/tmp/drover-dev.XXXXXX";
    // Tasks of other users pass through.
    if (!::mkdtemp(path.data()) || ::chmod(path.c_str(), 0711) != 0)
        return Error::from_errno(fmt::format("create {}", path));
    settings.data_dir = path;
    DROVER_CHECK(make_dirs(path + "/client", 0700));
    DROVER_TRY(auto lock, agent::lock_directory(path + "/client"));
    settings.client_lock = std::make_shared<UniqueFd>(std::move(lock));
    return {};
}

// `systemctl stop` leaves the tasks running. When the machine goes down they end in order, or systemd would
// kill them.
bool machine_goes_down() {
    if (!systemd::runs_as_unit()) return false;
    const auto state = run_command({"/bin/systemctl", "is-system-running"}, {.timeout_ns = 5 * kSecond});
    return state && trim(state->output) == "stopping";
}

void extend_stop_timeout(const AgentConfig& config) {
    const int64_t needed_ns = agent::shutdown_limits(config.client().max_kill_timeout()).total_ns + kMinute;
    systemd::notify(fmt::format("EXTEND_TIMEOUT_USEC={}", needed_ns / kMicrosecond));
}

constexpr int64_t kSameNs = kSecond;  // sudo and the terminal may both pass one Ctrl-C on

// Ending what runs may take a minute; whoever asks again will not wait for it. Otherwise only work under way
// is waited for, and not for long: a CNI plugin or a large directory may take more time than the servers give
// a silent node before its tasks are replaced. The next agent goes on with it, as after a crash.
void stop_unless_again(AgentProcess& process, const sigset_t& waited, Streams& streams, agent::StopKind kind,
                       int exit_code) {
    const bool ends_tasks = kind != agent::StopKind::Orderly;
    constexpr int64_t kWorkNs = 3 * kSecond;
    const int64_t asked_at = mono_now();
    std::atomic<bool> stopped = false;
    std::thread stopper([&] {
        process.stop(kind);
        stopped = true;
        ::kill(::getpid(), SIGUSR1);
    });
    while (!stopped) {
        const int64_t left = ends_tasks ? kMinute : std::max<int64_t>(asked_at + kWorkNs - mono_now(), 0);
        const timespec time{left / kSecond, left % kSecond};
        const int again = ::sigtimedwait(&waited, nullptr, &time);
        if (!ends_tasks && !stopped && mono_now() >= asked_at + kWorkNs) {
            streams.line("==> Exiting with operations in progress; the agent resumes them when it restarts");
            ::_exit(exit_code);
        }
        if ((again != SIGINT && again != SIGTERM) || mono_now() < asked_at + kSameNs) continue;
        streams.line(
            "==> Caught another signal, exiting now. The agent resumes unfinished operations when it "
            "restarts");
        ::_exit(kExitError);
    }
    stopper.join();
}

}  // namespace

int run_agent(const std::vector<std::string>& args, Streams& streams) {
    AgentFlags flags;
    AgentConfig layer;
    auto fail = [&](const Error& error) {
        systemd::notify(fmt::format("STATUS={}", split(error.message(), '\n')[0]));
        streams.error_line(
            fmt::format("{}==> {}", sys::is_journal(STDERR_FILENO) ? "<3>" : "", error.message()));
        return kExitError;
    };
    if (auto parsed = parse_agent_flags(args, flags, layer); !parsed) {
        streams.error_line(parsed.error().message());
        streams.error_line("For additional help try 'drover agent -help'");
        return kExitError;
    }
    if (flags.help) {
        streams.out(command_help(agent_command(), help_layout(streams.out_is_terminal)));
        return kExitOk;
    }
    // Routine log lines would push the next step off a newcomer's screen.
    const bool guides_user = flags.dev && streams.out_is_terminal;
    const bool hides_log = guides_user && flags.config_paths.empty() && layer.log_level().empty();
    if (hides_log) layer.set_log_level("WARN");
    sdk::install_crash_handler("fatal error: the agent crashed with ");
    AgentSettings settings;
    const char* intro_token = std::getenv("NOMAD_CLIENT_INTRO_TOKEN");
    settings.intro_token = intro_token && *intro_token ? intro_token : flags.intro_token;
    settings.dev = flags.dev;
    std::vector<std::string> unenforced;
    auto config = daemon::read_config(flags, layer, settings.config_files, unenforced);
    settings.config_paths = flags.config_paths;
    if (!config) return fail(config.error());
    AgentConfig current = *config;
    settings.stop_tasks = flags.stop_tasks;
    if (flags.stop_tasks && !daemon::may_have_tasks(*config)) {
        streams.line("==> No tasks are running");
        return kExitOk;
    }
    if (flags.stop_tasks) extend_stop_timeout(*config);
    const auto unit_warnings =
        flags.stop_tasks ? std::vector<std::string>() : daemon::prepare_under_systemd(*config);
    if (!unit_warnings) return fail(unit_warnings.error());
    if (auto usable = daemon::check_no_nomad_state(*config); !usable) return fail(usable.error());
    const auto nomad_lock = migrate::admit_agent(*config);
    if (!nomad_lock) return fail(nomad_lock.error());
    settings.config = std::move(*config);
    settings.data_dir = settings.config.data_dir();
    daemon::SyslogWriter syslog;
    if (auto opened = configure_log(settings.config, streams.out_is_terminal, syslog); !opened)
        return fail(opened.error());
    for (const auto& warning : *unit_warnings) log::warn("agent", warning);
    if (auto allowed = daemon::check_protection(settings.config, flags.dev, unenforced); !allowed)
        return fail(allowed.error());
    if (const auto warning = daemon::unused_servers_warning(settings.config); !warning.empty())
        log::warn("agent", warning);
    if (auto idle = jobspec::idle_keys(settings.config, flags.dev); !idle.empty())
        log::warn("agent", "some configuration keys have no effect in this version",
                  {{"keys", join(idle, ",")}});
    if (flags.dev && settings.data_dir.empty()) {
        if (take_over_dev_dir(settings)) {
            streams.line(fmt::format("==> Reusing {} from an agent that was killed, and stopping its tasks",
                                     settings.data_dir));
        } else if (auto made = make_dev_dir(settings); !made) {
            return fail(made.error());
        }
        // Groups of its own, so that removing them at the end touches no other agent's.
        auto* client = settings.config.mutable_client();
        if (client->cgroup_parent() == "drover")
            client->set_cgroup_parent(settings.data_dir.substr(settings.data_dir.find_last_of('/') + 1));
    }
    if (::geteuid() != 0 && settings.config.client().enabled())
        streams.line(
            "==> WARNING: the client is not running as root: drivers that need it will not be healthy");
    streams.line(settings.config_files.empty()
                     ? "==> No configuration files loaded"
                     : fmt::format("==> Loaded configuration from {}", join(settings.config_files, ", ")));
    if (flags.dev)
        if (const auto notice = daemon::use_oci_without_daemon(settings.config); !notice.empty())
            streams.line("==> " + notice);
    streams.line("==> Starting drover agent...");

    // Every thread inherits the mask, so only sigwaitinfo below sees these. Children get a clean mask when
    // they are made.
    sigset_t waited;
    sigemptyset(&waited);
    for (int signal_number : {SIGINT, SIGTERM, SIGHUP, SIGUSR1, SIGPWR}) sigaddset(&waited, signal_number);
    ::pthread_sigmask(SIG_BLOCK, &waited, nullptr);
    std::signal(SIGPIPE, SIG_IGN);
    // Who reads the output may go first (| tee and Ctrl-C, a closed terminal): the agent must stop in order even then.
    streams.out = [](std::string_view text) {
        static_cast<void>(write_all(STDOUT_FILENO, text).has_value());
    };

    daemon::return_free_memory_in_background();
    AgentSettings shown = settings;
    auto started = AgentProcess::start(std::move(settings));
    if (!started) return fail(std::move(started).error().context("Error starting agent"));
    AgentProcess& process = **started;
    streams.out(fmt::format("==> drover agent configuration:\n\n{}\n", banner(shown, process.node_id())));
    streams.line("==> drover agent started! Log data will stream in below:\n");
    if (guides_user) streams.line(first_steps(shown.config, hides_log));
    systemd::notify("READY=1");
    if (flags.stop_tasks) ::kill(::getpid(), SIGPWR);

    for (;;) {
        const int signal_number = ::sigwaitinfo(&waited, nullptr);
        if (signal_number < 0) continue;
        if (signal_number == SIGUSR1) {  // by which Nomad is asked for its metrics
            log::info("agent", "metrics are at /v1/metrics");
            continue;
        }
        if (signal_number == SIGHUP) {
            systemd::notify("RELOADING=1");
            // A broken file must not take a running agent down: it goes on with what it has.
            if (auto done =
                    reload(process, flags, layer, streams.out_is_terminal, syslog, unenforced, current);
                !done)
                log::error("agent", "configuration not reloaded", {{"error", done.error().message()}});
            systemd::notify("READY=1");
            continue;
        }
        const bool ends_node = !flags.dev && (signal_number == SIGPWR || machine_goes_down());
        const bool graceful = flags.dev || signal_number == SIGPWR || leaves(current, signal_number);
        streams.line(fmt::format("==> Caught signal: {}", signal_number == SIGINT   ? "interrupt"
                                                          : signal_number == SIGPWR ? "power"
                                                                                    : "terminated"));
        if (!current.log_file().empty())
            log::info("agent", "stopping", {{"signal", ::strsignal(signal_number)}});
        if (graceful) streams.line("==> Gracefully shutting down agent...");
        if (ends_node) streams.line("==> Stopping the tasks, plugins and log collection of this node...");
        systemd::notify("STOPPING=1");
        if (ends_node) extend_stop_timeout(current);
        if (graceful && !flags.dev && signal_number != SIGPWR)
            process.leave([&, asked_at = mono_now()](int64_t ns) {
                const timespec time{ns / kSecond, ns % kSecond};
                const int again = ::sigtimedwait(&waited, nullptr, &time);
                return (again == SIGINT || again == SIGTERM) && mono_now() >= asked_at + kSameNs;
            });
        const int exit_code = graceful ? kExitOk : kExitError;
        const auto kind = flags.dev   ? agent::StopKind::Dev
                          : ends_node ? agent::StopKind::Node
                                      : agent::StopKind::Orderly;
        stop_unless_again(process, waited, streams, kind, exit_code);
        return exit_code;
    }
}

}  // namespace drover::cli
