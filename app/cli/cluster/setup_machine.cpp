// SPDX-License-Identifier: Apache-2.0
#include "cli/cluster/setup_machine.h"

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>

#include "agent/common/failpoint.h"
#include "base/files.h"
#include "base/uuid.h"
#include "cli/cluster/setup_remote.h"

namespace drover::cli {
namespace {

Status check_holds_only(const std::string& directory, const std::vector<std::string_view>& allowed) {
    if (!path_exists(directory)) return {};
    DROVER_TRY(const auto names, list_dir(directory));
    for (const auto& name : names) {
        const bool temporary = name.starts_with('.') && name.ends_with(".drover");
        if (!temporary && name != "lost+found" && std::ranges::count(allowed, name) == 0)
            return make_error(
                Code::FailedPrecondition,
                "the data directory is in use ({} exists): set another data_dir, or drain the node if it "
                "runs tasks, stop its agent and move the directory aside",
                join_path(directory, name));
    }
    return {};
}

}  // namespace

Result<std::unique_ptr<MachineSetup>> MachineSetup::open(const std::string& config_dir,
                                                         MachineSettings settings) {
    std::unique_ptr<MachineSetup> machine(new MachineSetup);
    DROVER_TRY(machine->directory_, ConfigDirectory::read(config_dir));
    machine->settings_ = std::move(settings);
    machine->settings_.log_to_file = !runs_under_systemd(machine->directory_);
    machine->config_ = machine->directory_.merged();
    DROVER_CHECK(machine->create_directory(machine->directory_.path, 0755));
    DROVER_CHECK(machine->create_directory(machine->config_.data_dir(), 0711).context("data_dir"));
    DROVER_CHECK(machine->lock());
    machine->committed_ = path_exists(machine->cluster_file());
    if (machine->committed_) {
        // Read again, because the previous holder of the lock may have written the file.
        DROVER_TRY(machine->directory_, ConfigDirectory::read(config_dir));
        DROVER_TRY(machine->config_, machine->directory_.effective());
        DROVER_CHECK(machine->check_committed());
    }
    return machine;
}

MachineSetup::~MachineSetup() {
    for (auto path = created_.rbegin(); path != created_.rend(); ++path) std::remove(path->c_str());
}

Status MachineSetup::create_directory(const std::string& path, mode_t mode) {
    if (!path.starts_with('/'))
        return make_error(Code::InvalidArgument, "{:?} is not an absolute path", path);
    if (!path_exists(path)) {
        const auto parent = (std::filesystem::path(path) / "").parent_path().parent_path();
        DROVER_CHECK(create_directory(parent, 0755));
        DROVER_CHECK(make_dirs(path, mode));
        created_.push_back(path);
    }
    if (::access(path.c_str(), W_OK) == 0) return {};
    const auto error = Error::from_errno("cannot write to " + path);
    return Error(error.code(), error.message() + (::geteuid() == 0 ? "" : "; run this command as root"));
}

Status MachineSetup::lock() {
    const auto& path = config_.data_dir();
    DROVER_TRY(data_, Directory::open(path + "/"));
    lock_ = UniqueFd(::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    if (!lock_) return Error::from_errno("open " + path);
    return retry_while_unavailable([&]() -> Status {
        if (::flock(lock_.get(), LOCK_EX | LOCK_NB) == 0) return {};
        if (errno != EWOULDBLOCK) return Error::from_errno("lock " + path);
        return make_error(Code::Unavailable, "another `drover cluster` command is using {}: wait for it",
                          path);
    });
}

Status MachineSetup::check_committed() const {
    if (!daemon::uses_enrolled_certificate(config_) || !data_->exists(daemon::kAgentCertificateFile))
        return make_error(
            Code::FailedPrecondition,
            "{} exists, but this machine has no certificate from a cluster: remove the file to set "
            "the machine up again",
            cluster_file());
    if (settings_.server != config_.server().enabled() || (settings_.client && !config_.client().enabled()))
        return make_error(
            Code::FailedPrecondition,
            "this machine is already set up as a {}: to change its role, drain the node if it runs tasks "
            "(`drover node drain -enable NODE`), stop the agent, and remove {} and {}{}",
            config_.server().enabled() ? "server" : "client", cluster_file(), config_.data_dir(),
            config_.server().enabled()
                ? ".\nWarning: on the only server, this deletes the cluster with its jobs, variables and "
                  "tokens. To keep them, first add two servers with `drover cluster join`"
                : "");
    if (!settings_.advertise.empty() &&
        std::ranges::count(daemon::certificate_hosts(config_), settings_.advertise) == 0)
        return make_error(Code::FailedPrecondition,
                          "this machine already advertises {}: edit {} to change that",
                          config_.advertise().http(), cluster_file());
    return {};
}

Profile MachineSetup::profile(const std::string& token) const {
    return {"https://" + daemon::local_http_address(config_), config_.tls().ca_file(),
            fmt::format("{}.{}.nomad", settings_.server ? "server" : "client", config_.region()), token};
}

Status MachineSetup::check_vacant() const {
    const auto& path = config_.data_dir();
    DROVER_CHECK(check_holds_only(
        path, {"client", "server", daemon::kCredentialsDir, "plugins", "host_volume_plugins"}));
    DROVER_CHECK(check_holds_only(join_path(path, "server"), {}));
    DROVER_CHECK(
        check_holds_only(join_path(path, daemon::kCredentialsDir), {"agent.pem", "ca.pem", "servers"}));
    if (config_.server().data_dir() != path) DROVER_CHECK(check_holds_only(config_.server().data_dir(), {}));
    return check_holds_only(daemon::client_state_dir(config_),
                            {daemon::kMachineIdFile, daemon::kMachineSecretFile});
}

Status MachineSetup::plan(const std::string& region, const std::string& detected_address) {
    settings_.detected = detected_address;
    cluster::EnrollResponse placeholder;
    placeholder.set_region(region);
    placeholder.add_servers()->set_rpc("server.invalid");
    DROVER_TRY(const auto text, render(placeholder));
    DROVER_TRY(config_, directory_.effective(text));
    return service().check();
}

Result<std::string> MachineSetup::render(const cluster::EnrollResponse& cluster) const {
    return render_cluster_config(directory_.merged(), settings_, cluster);
}

// Follows no link in the data directory, which may already belong to the unprivileged user.
Result<Directory> MachineSetup::open_state_directory() const {
    const auto& own = config_.client().state_dir();
    return own.empty() ? data_->subdir("client") : Directory::open(own + "/");
}

Status MachineSetup::create_identity() {
    DROVER_CHECK(create_directory(daemon::client_state_dir(config_), 0700));
    DROVER_TRY(const auto state, open_state_directory());
    for (const auto name : {daemon::kMachineIdFile, daemon::kMachineSecretFile}) {
        if (state.exists(name)) continue;
        DROVER_CHECK(state.write(name, new_uuid(), {}));
        created_.push_back(join_path(state.path(), name));
    }
    agent::failpoint("setup_identity");
    DROVER_CHECK(daemon::sync_directory(state));
    return daemon::sync_directory(*data_);
}

Result<Owner> MachineSetup::transfer_ownership() {
    DROVER_TRY(const auto user, service().ensure_user());
    DROVER_TRY(const auto credentials, data_->ensure_dir(daemon::kCredentialsDir, {0711}));
    DROVER_TRY(const auto state, open_state_directory());
    for (const auto name : {daemon::kMachineIdFile, daemon::kMachineSecretFile}) {
        DROVER_TRY(const auto file, state.find(name));
        DROVER_CHECK(file.set_owner(user));
    }
    if (const auto& path = config_.server().data_dir(); settings_.server && !path.empty()) {
        DROVER_CHECK(create_directory(path, 0700));
        DROVER_TRY(const auto separate, Directory::open(path + "/"));
        DROVER_CHECK(separate.self().set_owner(user));
    }
    if (const auto mount_point = data_->find("server")) DROVER_CHECK(mount_point->set_owner(user));
    for (const auto* directory : {&credentials, &state, &data()})
        DROVER_CHECK(directory->self().set_owner(user));
    keep();
    DROVER_CHECK(daemon::sync_directory(*data_));
    return user;
}

Status MachineSetup::commit(const daemon::IssuedCredentials& credentials) {
    agent::failpoint("setup_enrolled");
    DROVER_TRY(const auto text, render(credentials.response));
    DROVER_TRY(const auto user, transfer_ownership());
    DROVER_CHECK(daemon::store_credentials(config_.data_dir(), credentials));
    // The drop-in comes first, or an enabled unit could start a server as root.
    DROVER_CHECK(service().install());
    agent::failpoint("setup_stored");
    DROVER_TRY(const auto directory, Directory::open(directory_.path + "/"));
    // A server's file holds the gossip key.
    const mode_t mode = !settings_.server ? 0644 : user.uid == ::geteuid() ? 0600 : 0640;
    DROVER_CHECK(directory.write("cluster.hcl", text, {mode, Owner{::geteuid(), user.gid}}));
    committed_ = true;
    agent::failpoint("setup_committed");
    return daemon::sync_directory(directory);
}

}  // namespace drover::cli
