// SPDX-License-Identifier: Apache-2.0
// The commands `cluster init`, `cluster join` and `cluster connect`.
#include "api/client/server_pool.h"
#include "base/files.h"
#include "base/ip_address.h"
#include "base/isolation.h"
#include "base/strings.h"
#include "cli/cluster/setup_machine.h"
#include "cli/cluster/setup_remote.h"
#include "cli/framework/spec_file.h"
#include "cli/framework/verb_flags.h"
#include "tls/cluster_ca.h"
#include "tls/join_token.h"

namespace drover::cli {
namespace {

// Reads the token from the argument at `position`, standard input or -token-file. Returns "" if none is
// given.
Result<std::string> read_token_argument(const Invocation& in, size_t position) {
    constexpr uint64_t kTokenBytesMax = 16u << 10;
    const bool has_argument = in.args.size() > position;
    if (has_argument && in.given("token-file"))
        return Error(Code::InvalidArgument, "pass either a token or -token-file, not both");
    if (!has_argument && !in.given("token-file")) return std::string();
    if (has_argument && in.args[position] != "-") return std::string(trim(in.args[position]));
    DROVER_TRY(const auto text, read_input(in, has_argument ? "-" : in.text("token-file"), kTokenBytesMax));
    std::string token(trim(replace_all(text, "\xEF\xBB\xBF", "")));  // some editors add a byte order mark
    if (token.empty()) return Error(Code::InvalidArgument, "the input is empty: expected a token");
    return token;
}

Result<std::unique_ptr<MachineSetup>> open_machine(const Invocation& in, bool server) {
    MachineSettings settings;
    settings.server = server;
    settings.client = !server || in.on("client");
    const auto& host = settings.advertise = in.text("advertise");
    if (host == "0.0.0.0" || host == "::" || (host.find(':') != std::string::npos && !is_ipv6_address(host)))
        return make_error(Code::InvalidArgument,
                          "-advertise is {:?}: expected this machine's address without a port", host);
    return MachineSetup::open(in.text("config-dir"), std::move(settings));
}

// Only warns on failure, because the machine is set up by now.
void save_local_profile(const Invocation& in, const Profile& profile) {
    if (const auto saved = save_profile(profile); !saved)
        in.io.warn_line("Cannot save the CLI profile: " + saved.error().message());
}

// A profile for this machine's address is from its former cluster or role, unless the command is repeated.
void update_profile_after_join(const Invocation& in, const Profile& own, bool repeated) {
    if (!path_exists(profile_path())) return save_local_profile(in, own);
    if (repeated) return;
    if (const auto old = load_profile().value_or(std::nullopt); old && old->address == own.address)
        return save_local_profile(in, own);
    in.io.warn_line(
        fmt::format("The CLI profile {} is for another address, and was not changed.", profile_path()));
}

void warn_of_overriding_variables(const Invocation& in) {
    for (const char* prefix : {"DROVER_", "NOMAD_"})
        for (const char* suffix : {"ADDR", "TOKEN", "CACERT"})
            if (const char* value = std::getenv((std::string(prefix) + suffix).c_str()); value && *value)
                in.io.warn_line(fmt::format("{}{} is set, and overrides the CLI profile.", prefix, suffix));
}

Result<NewCluster> new_cluster_settings(const Invocation& in) {
    NewCluster settings{in.number("cert-ttl"), in.text("isolation")};
    DROVER_CHECK(tls::check_certificate_ttl(settings.certificate_ttl_ns).context("-cert-ttl"));
    if (in.given("isolation") && !parse_isolation(settings.isolation))
        return make_error(Code::InvalidArgument,
                          "-isolation is {:?}: expected privileged, baseline or restricted",
                          settings.isolation);
    return settings;
}

void warn_of_cluster_settings(const Invocation& in, bool repeated) {
    constexpr const char* kCommand = "drover operator scheduler set-config -default-isolation";
    if (repeated && in.given("cert-ttl"))
        in.io.warn_line("-cert-ttl applies only to a new cluster; see `drover cluster ca rotate -help`.");
    if (repeated && in.given("isolation"))
        in.io.warn_line(fmt::format("-isolation applies only to a new cluster; to change it, run `{} {}`.",
                                    kCommand, in.text("isolation")));
    if (!repeated && !in.given("isolation"))
        in.io.warn_line(
            fmt::format("Namespaces are privileged: any job can take over its node. Before teams share this "
                        "cluster, run:\n\n"
                        "    {} baseline",
                        kCommand));
}

Status run_cluster_init(Invocation& in) {
    DROVER_TRY(const auto settings, new_cluster_settings(in));
    DROVER_TRY(const auto machine, open_machine(in, true));
    const bool repeated = machine->is_committed();
    auto known = api::ClientOptions::from_environment();
    for (const auto& address :
         {daemon::local_http_address(machine->config()), machine->config().advertise().http()}) {
        known.address = "https://" + address;
        DROVER_CHECK(apply_profile(known));
    }
    auto server = machine->service().socket();
    DROVER_TRY(server.acl_token, init_cluster(*machine, settings, known.token));
    const auto join_token = [&](std::string_view role) {
        return retry_while_unavailable([&] { return request_join_token(server, role, 0); });
    };
    DROVER_TRY(const auto for_servers, join_token(tls::kServerRole));
    DROVER_TRY(const auto for_clients, join_token(tls::kClientRole));
    DROVER_TRY(const auto parsed, tls::parse_join_token(for_clients));
    save_local_profile(in, machine->profile(server.acl_token));
    in.io.line(fmt::format(
        "{} Its configuration is in {}.\n{}",
        repeated ? "This server is already set up." : "This machine is the first server of a new cluster.",
        machine->cluster_file(), machine->service().describe()));
    in.io.line(fmt::format(R"(
To add a server within 24 hours, run on it as root:

    drover cluster join {0} {1}

To add a client, which runs tasks:

    drover cluster join {0} {2}

To set up the CLI of another administrator (for other users, replace the last argument with their ACL token):

    drover cluster connect {0} {3} {4}

Management token: {4}

Keep this output secret: the management token and the server join token both give full access.)",
                           shell_word(machine->config().advertise().http()), for_servers, for_clients,
                           parsed.ca_fingerprint, server.acl_token));
    warn_of_cluster_settings(in, repeated);
    warn_of_overriding_variables(in);
    return finish_init(*machine);
}

Status run_cluster_join(Invocation& in) {
    DROVER_TRY(const auto origin, parse_server_origin(in.args[0]));
    DROVER_TRY(const auto token, read_token_argument(in, 1));
    if (token.empty())
        return Error(Code::InvalidArgument,
                     "a join token is required: create one with `drover cluster token create`");
    DROVER_TRY(const auto parsed, tls::parse_join_token(token));
    DROVER_TRY(const auto machine, open_machine(in, parsed.role == tls::kServerRole));
    const bool repeated = machine->is_committed();
    DROVER_CHECK(join_cluster(*machine, origin, token,
                              [&](std::string_view message) { in.io.warn_line(std::string(message)); }));
    update_profile_after_join(in, machine->profile(""), repeated);
    in.io.line(fmt::format("This machine {} as a {}. Its configuration is in {}.\n{}",
                           repeated ? "is already set up" : "joined the cluster", parsed.role,
                           machine->cluster_file(), machine->service().describe()));
    return {};
}

Status check_acl_token(daemon::AgentEndpoint server, const std::string& token) {
    if (token.empty()) return {};
    server.acl_token = token;
    const auto checked = server.call("/v1/acl/token/self");
    if (!checked && checked.error().code() == Code::PermissionDenied)
        return Error(Code::PermissionDenied,
                     "the cluster does not know this ACL token, or it has expired: check that it is "
                     "complete, or ask an operator for a new one");
    return Status(checked).context("check the ACL token");
}

// Returns a profile for the cluster whose CA has this fingerprint, and saves that CA.
Result<Profile> profile_for_cluster(const std::string& origin, const std::string& fingerprint,
                                    const std::string& token) {
    constexpr size_t kSha256Digits = 64;
    if (fingerprint.size() != kSha256Digits ||
        fingerprint.find_first_not_of("0123456789abcdef") != std::string::npos)
        return Error(Code::InvalidArgument,
                     "invalid CA fingerprint: expected the 64 digits that `drover cluster ca status` shows");
    DROVER_TRY(const auto server,
               connect_pinned(origin, fingerprint, http::ProxyOptions::from_environment()));
    DROVER_CHECK(check_acl_token(server.endpoint, token));
    if (profile_directory().empty())
        return Error(Code::FailedPrecondition, "there is no home directory: set HOME");
    // Each CA has its own file, so that the current profile stays usable until it is replaced.
    const auto ca_file = join_path(profile_directory(), fmt::format("ca-{:.16}.pem", fingerprint));
    DROVER_CHECK(make_dirs(profile_directory()));
    DROVER_CHECK(write_file_durable(ca_file, server.ca.trust_bundle(), 0644));
    return Profile{origin, ca_file, server.endpoint.options.tls.server_name, token};
}

// Returns the current profile with the address of another server, which must have a certificate from the
// profile's CA. A non-empty `token` replaces the profile's.
Result<Profile> profile_for_other_server(const std::string& origin, const std::string& token) {
    DROVER_TRY(auto profile, load_profile());
    if (!profile)
        return Error(Code::FailedPrecondition,
                     "there is no CLI profile yet: add the CA's fingerprint, which `drover cluster ca "
                     "status` shows, after the address");
    profile->address = origin;
    // The profile of a client machine names the client's certificate.
    if (auto name = server_certificate_name(*profile); !name.empty())
        profile->tls_server_name = std::move(name);
    daemon::AgentEndpoint server;
    server.origin = origin;
    server.options.proxy = http::ProxyOptions::from_environment();
    server.options.tls.ca_file = profile->ca_file;
    server.options.tls.server_name = profile->tls_server_name;
    if (const auto verified = server.call("/v1/cluster/ca?stale"); !verified)
        return with_server_advice(
            Error(verified.error())
                .context(fmt::format("cannot verify that {} is a server of the profile's cluster", origin)));
    DROVER_CHECK(check_acl_token(server, token));
    if (!token.empty()) profile->token = token;
    return std::move(*profile);
}

// Returns `given` and the servers that the profile's server reports.
std::vector<std::string> discover_servers(const Profile& profile, std::vector<std::string> given) {
    api::ClientOptions options;
    options.address = profile.address;
    options.tls.ca_file = profile.ca_file;
    options.tls.server_name = profile.tls_server_name;
    options.proxy = http::ProxyOptions::from_environment();
    const auto pool = options.servers = std::make_shared<api::ServerPool>(
        api::ServerPool::Options{.configured = std::move(given),
                                 .remembered = {profile.address},
                                 .learns = !server_certificate_name(profile).empty()});
    if (const auto client = api::Client::create(std::move(options))) (void)client->at_available_server();
    return pool->origins();
}

// Returns a profile for the first of the servers that can be verified.
Result<Profile> profile_for_servers(const Invocation& in, const std::vector<std::string>& origins,
                                    const std::string& token) {
    for (size_t i = 0;; ++i) {
        auto profile = in.args.size() == 1 ? profile_for_other_server(origins[i], token)
                                           : profile_for_cluster(origins[i], to_lower(in.args[1]), token);
        if (profile || i + 1 == origins.size() || !is_transient(profile.error())) return profile;
        in.io.warn_line(profile.error().message());
    }
}

Status run_cluster_connect(Invocation& in) {
    std::vector<std::string> origins;
    for (const auto& address : split(in.args[0], ',')) {
        DROVER_TRY(auto origin, parse_server_origin(std::string(trim(address))));
        origins.push_back(std::move(origin));
    }
    DROVER_TRY(const auto token, read_token_argument(in, 2));
    DROVER_TRY(auto profile, profile_for_servers(in, origins, token));
    profile.servers = discover_servers(profile, std::move(origins));
    DROVER_CHECK(save_profile(profile));
    in.io.line(fmt::format("The CLI now uses {}. Its profile is {}.", profile.address, profile_path()));
    warn_of_overriding_variables(in);
    return {};
}

template <Status (*run)(Invocation&)>
int run_setup_command(Invocation& in) {
    const auto done = run(in);
    return done ? kExitOk : fail(in, "Error: {}", done.error());
}

}  // namespace

std::vector<Command> cluster_setup_commands() {
    const std::vector<Flag> machine_flags = {
        {"advertise", kText, "The address at which other machines reach this one. Default: detected."},
        {"client", kBool, "Also run tasks on this server. The agent then runs as root."},
        {"config-dir", kText, "The agent's configuration directory. systemd is used only with the default.",
         kDefaultConfigDir},
    };
    const Flag token_file{"token-file", kText, "Read the token from this file."};
    return {
        {.name = "cluster init",
         .synopsis = "Creates a secure cluster with this machine as its first server",
         .usage = "[options]",
         .description =
             "Sets up mutual TLS, gossip encryption and ACLs, writes cluster.hcl, starts the agent, and "
             "saves a CLI profile. Prints the management token and the commands for other machines.\n\n"
             "Repeating the command starts the agent if necessary, and prints new join tokens.",
         .general = General::None,
         .flags = with(machine_flags,
                       {{"cert-ttl", kDuration,
                         "The lifetime of the agents' certificates, which renew automatically.", "168h"},
                        {"isolation", kText,
                         "The isolation level of new namespaces: privileged, baseline or restricted. The "
                         "namespace `default` stays privileged. Default: privileged."}}),
         .run = run_setup_command<run_cluster_init>},
        {.name = "cluster join",
         .synopsis = "Adds this machine to a cluster as a server or client",
         .usage = "[options] <address> [<token>]",
         .description =
             "Obtains a certificate from the server at <address>, writes cluster.hcl, and starts the agent. "
             "The join token determines the role and node pool; \"-\" reads it from standard input.\n\n"
             "Repeating the command gives the agent the current servers and CA, and starts it if necessary. "
             "That counts as a use of the token only if the machine is no longer enrolled.",
         .general = General::None,
         .flags = with(machine_flags, {token_file}),
         .args = {1, 2, "This command takes a server's address and a join token"},
         .run = run_setup_command<run_cluster_join>},
        {.name = "cluster connect",
         .synopsis = "Sets up this user's CLI for a cluster",
         .usage = "[options] <address>[,<address>...] [<fingerprint> [<token>]]",
         .description =
             "Verifies a server against the fingerprint of the cluster's CA, and saves the servers' "
             "addresses, "
             "the CA and the ACL token in ~/.config/drover. \"-\" reads the token from standard input. "
             "Without "
             "a fingerprint, replaces only the addresses of the saved profile.\n\nCommands continue through "
             "another server if one is lost. Flags and environment variables override the profile, and its "
             "token is sent only to the cluster's servers.",
         .general = General::None,
         .flags = {token_file},
         .args = {1, 3,
                  "This command takes a server's address, and optionally a CA fingerprint and an ACL token"},
         .run = run_setup_command<run_cluster_connect>},
    };
}

}  // namespace drover::cli
