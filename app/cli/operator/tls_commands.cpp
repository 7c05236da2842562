// SPDX-License-Identifier: Apache-2.0
// The `tls ca` and `tls cert` commands. They use Nomad's file names, and never overwrite a CA.
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/files.h"
#include "base/strings.h"
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"
#include "tls/authority.h"

namespace drover::cli {
namespace {

constexpr uint64_t kPemBytesMax = 4u << 20;
constexpr int64_t kDaysMax = 36'500;

Status write_new(const std::string& path, const std::string& text, mode_t mode) {
    const UniqueFd fd(::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode));
    if (!fd && errno == EEXIST)
        return make_error(Code::AlreadyExists, "{} already exists and was not overwritten", path);
    if (!fd) return Error::from_errno(fmt::format("create {}", path));
    auto written = write_all(fd.get(), text);
    if (written && ::fsync(fd.get()) != 0) written = Error::from_errno("sync");
    if (!written) ::unlink(path.c_str());
    return std::move(written).context(path);
}

// Creates both files, or neither if one fails.
Status create_pair(const std::string& file, const std::string& key_file, const tls::Certificate& pair) {
    DROVER_CHECK(write_new(key_file, pair.key_pem, 0600));
    auto written = write_new(file, pair.pem, 0644);
    if (!written) ::unlink(key_file.c_str());
    return written;
}

// Copies the owner and mode of `old_file`, if it exists, so that a non-root agent can read its replacement.
Status inherit_permissions(const std::string& old_file, const std::string& new_file) {
    struct stat old {};
    if (::lstat(old_file.c_str(), &old) != 0) return errno == ENOENT ? Status() : Error::from_errno(old_file);
    if (!S_ISREG(old.st_mode))
        return make_error(Code::FailedPrecondition, "{} is not a regular file and was not replaced",
                          old_file);
    const UniqueFd fd(::open(new_file.c_str(), O_RDONLY | O_NOFOLLOW | O_CLOEXEC));
    if (!fd || ::fchown(fd.get(), old.st_uid, old.st_gid) != 0 || ::fchmod(fd.get(), old.st_mode & 0777) != 0)
        return Error::from_errno("keep the owner and mode of " + old_file);
    return {};
}

// Writes both files before it replaces either, so that a full disk leaves the old pair intact.
Status replace_pair(const std::string& file, const std::string& key_file, const tls::Certificate& pair) {
    const auto suffix = fmt::format(".new.{}", ::getpid());
    DROVER_CHECK(create_pair(file + suffix, key_file + suffix, pair));
    Status status;
    for (const auto& path : {key_file, file})
        if (status) status = inherit_permissions(path, path + suffix);
    for (const auto& path : {key_file, file}) {
        if (status && ::rename((path + suffix).c_str(), path.c_str()) != 0)
            status = Error::from_errno("replace " + path);
        if (!status) ::unlink((path + suffix).c_str());
    }
    return status;
}

// Writes NAME.pem and NAME-key.pem.
int write_pair(Invocation& in, const std::string& name, const tls::Certificate& pair, std::string_view what,
               bool replace = false) {
    const auto file = name + ".pem", key_file = name + "-key.pem";
    const auto written = replace ? replace_pair(file, key_file, pair) : create_pair(file, key_file, pair);
    if (!written) return fail(in, "{}", written.error());
    in.io.line(fmt::format("==> {} saved to: {}", what, file));
    in.io.line(fmt::format("==> {} key saved to: {}", what, key_file));
    return kExitOk;
}

bool check_days(Invocation& in) {
    const auto days = in.number("days");
    if (days >= 1 && days <= kDaysMax) return true;
    usage_error(in, fmt::format("-days is {}; expected 1 to {}", days, kDaysMax));
    return false;
}

// Formats a list as "[a b c]", as Go does, because scripts may parse this output.
std::string list_text(const std::vector<std::string>& list) {
    return "[" + join(list, " ") + "]";
}

int show_certificate(Invocation& in, bool authority) {
    const auto pem = read_file(in.args[0], kPemBytesMax);
    const auto read = pem ? tls::read_certificates(*pem) : Result<std::vector<tls::X509Ptr>>(pem.error());
    if (!read) return fail(in, "Error reading the certificate: {}: {}", in.args[0], read.error());
    const auto info = tls::certificate_info(read->front().get());
    std::vector<Row> rows = {{"Serial Number", info.serial},
                             {"Issuer CN", info.issuer_common_name},
                             {"Common Name", info.subject},
                             {"Expiry Date", format_time(info.expires)}};
    if (authority) {
        rows.push_back({"Permitted DNS Domains", list_text(info.domains)});
    } else {
        rows.push_back({"DNS Names", list_text(info.names)});
        rows.push_back({"IP Addresses", list_text(info.addresses)});
    }
    in.io.line(table(rows));
    return kExitOk;
}

int tls_ca_create(Invocation& in) {
    const bool constrained = in.on("name-constraint");
    const auto domain = in.text("domain");
    if (!constrained && (domain != "nomad" || in.given("additional-domain")))
        return usage_error(in, "-domain and -additional-domain need -name-constraint");
    if (domain.empty() || domain.find('/') != domain.npos)
        return usage_error(in, fmt::format("-domain is {}; expected a domain name", quoted(domain)));
    if (!check_days(in)) return kExitError;
    tls::AuthorityOptions options;
    options.subject = {{"C", in.text("country")},
                       {"postalCode", in.text("postal-code")},
                       {"ST", in.text("province")},
                       {"L", in.text("locality")},
                       {"street", in.text("street-address")},
                       {"O", in.text("organization")},
                       {"OU", in.text("organizational-unit")},
                       {"CN", in.text("common-name")}};
    options.days = static_cast<int>(in.number("days"));
    if (constrained) {
        options.domains = {domain, "localhost"};
        // Agents identify themselves as <role>.<region>.nomad, so that domain must be permitted.
        if (domain != "nomad") options.domains.emplace_back("nomad");
        for (const auto& more : in.list("additional-domain")) options.domains.push_back(more);
    }
    const auto created = tls::Authority::create(options);
    if (!created) return fail(in, "Error creating the CA: {}", created.error());
    return write_pair(in, domain + "-agent-ca", created->pems(), "CA certificate");
}

int tls_ca_info(Invocation& in) {
    return show_certificate(in, true);
}

int tls_cert_create(Invocation& in) {
    std::string role;
    for (const char* each : {"server", "client", "cli"}) {
        if (!in.on(each)) continue;
        if (!role.empty()) return usage_error(in, "Please provide only one of -server, -client and -cli");
        role = each;
    }
    if (role.empty()) return usage_error(in, "Please provide either -server, -client, or -cli");
    if (!check_days(in)) return kExitError;
    const auto domain = in.text("domain"), region = in.text("region");
    const auto name = fmt::format("{}.{}.{}", role, region, domain);
    if (name.find('/') != name.npos) return usage_error(in, "-region and -domain must not contain slashes");
    const auto ca = in.given("ca") ? in.text("ca") : domain + "-agent-ca.pem";
    const auto key = in.given("key") ? in.text("key") : domain + "-agent-ca-key.pem";
    const auto ca_pem = read_file(ca, kPemBytesMax);
    if (!ca_pem) return fail(in, "Error reading the CA: {}", ca_pem.error());
    const auto key_pem = read_file(key, kPemBytesMax);
    if (!key_pem) return fail(in, "Error reading the CA's key: {}", key_pem.error());
    const auto authority = tls::Authority::read(*ca_pem, *key_pem);
    if (!authority) return fail(in, "{} and {}: {}", ca, key, authority.error());
    in.io.line(fmt::format("==> Using CA file {} and CA key {}", ca, key));

    std::vector<std::string> hosts = {name, "localhost"};
    for (const auto& more : in.list("additional-dnsname")) hosts.push_back(more);
    if (role != "cli") hosts.emplace_back("127.0.0.1");
    for (const auto& more : in.list("additional-ipaddress")) hosts.push_back(more);
    const auto created = authority->issue(name, hosts, static_cast<int>(in.number("days")));
    if (!created) return fail(in, "Error creating the certificate: {}", created.error());
    if (role == "server")
        in.io.line(
            "==> WARNING: anyone with this certificate and its key can become a server and read all\n    of "
            "the cluster's data. Copy them only to servers.");
    const auto what = role == "cli" ? "Cli" : role == "client" ? "Client" : "Server";
    const auto stem = fmt::format("{}-{}-{}", region, role, domain);
    for (const auto& file : {stem + "-key.pem", stem + ".pem"})
        if (!in.on("force") && path_exists(file))
            return fail(in, "{} already exists and was not overwritten; pass -force to replace it", file);
    return write_pair(in, stem, *created, fmt::format("{} certificate", what), in.on("force"));
}

int tls_cert_info(Invocation& in) {
    return show_certificate(in, false);
}

}  // namespace

std::vector<Command> tls_commands() {
    return {
        {.name = "tls ca create",
         .synopsis = "Creates a certificate authority for a cluster",
         .usage = "[options]",
         .description = "Writes the certificate nomad-agent-ca.pem, which every agent needs, and the key "
                        "nomad-agent-ca-key.pem. No agent needs the key; anyone who has it can issue "
                        "certificates. Existing files are not overwritten.",
         .general = General::None,
         .flags = {{"additional-domain", kList, "With -name-constraint, another permitted domain."},
                   {"common-name", kText, "The subject's common name.", "Nomad Agent CA"},
                   {"country", kText, "The subject's country."},
                   {"postal-code", kText, "The subject's postal code."},
                   {"province", kText, "The subject's state or province."},
                   {"locality", kText, "The subject's city."},
                   {"street-address", kText, "The subject's street address."},
                   {"organization", kText, "The subject's organization."},
                   {"organizational-unit", kText, "The subject's organizational unit."},
                   {"days", kInt, "The validity period in days.", "1825"},
                   {"domain", kText, "With -name-constraint, the cluster's domain.", "nomad"},
                   {"name-constraint", kBool,
                    "Restrict the CA to the DNS domains \"nomad\", \"localhost\" and those given."}},
         .run = tls_ca_create},
        {.name = "tls ca info",
         .synopsis = "Shows a CA certificate",
         .usage = "<CA file>",
         .general = General::None,
         .args = one_argument("<CA file>"),
         .run = tls_ca_info},
        {.name = "tls cert create",
         .synopsis = "Creates a certificate for an agent or the CLI",
         .usage = "[options]",
         .description =
             "Writes REGION-ROLE-nomad.pem and its key, where ROLE is server, client or cli. All agents with "
             "the same role and region can share a certificate. To renew one, repeat the command with "
             "-force.",
         .general = General::None,
         .flags = {{"additional-dnsname", kList, "Another DNS name, such as the host name used for HTTPS."},
                   {"additional-ipaddress", kList, "Another IP address for the certificate."},
                   {"ca", kText, "The CA certificate file. Default: DOMAIN-agent-ca.pem."},
                   {"key", kText, "The CA key file. Default: DOMAIN-agent-ca-key.pem."},
                   {"cli", kBool, "Create a certificate for the CLI."},
                   {"client", kBool, "Create a certificate for client agents."},
                   {"server", kBool, "Create a certificate for servers, which may also run a client."},
                   {"days", kInt, "The validity period in days.", "365"},
                   {"domain", kText, "The domain in the certificate's name.", "nomad"},
                   {"force", kBool, "Replace existing files, keeping their owner and mode."},
                   {"region", kText, "The region in the certificate's name.", "global"}},
         .run = tls_cert_create},
        {.name = "tls cert info",
         .synopsis = "Shows a certificate",
         .usage = "<certificate file>",
         .general = General::None,
         .args = one_argument("<certificate file>"),
         .run = tls_cert_info},
    };
}

}  // namespace drover::cli
