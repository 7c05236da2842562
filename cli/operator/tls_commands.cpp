// SPDX-License-Identifier: Apache-2.0
// tls ca create and info, tls cert create and info: files in the current directory, with Nomad's names. No
// file is ever overwritten.
#include <fcntl.h>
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
        return make_error(Code::AlreadyExists, "{} exists already, and stays as it is", path);
    if (!fd) return Error::from_errno(fmt::format("create {}", path));
    auto written = write_all(fd.get(), text);
    if (written && ::fsync(fd.get()) != 0) written = Error::from_errno("sync");
    if (!written) ::unlink(path.c_str());
    return std::move(written).context(path);
}

// NAME.pem and NAME-key.pem: both, or none.
int write_pair(Invocation& in, const std::string& name, const tls::Certificate& pair, std::string_view what) {
    const auto file = name + ".pem", key_file = name + "-key.pem";
    auto written = write_new(key_file, pair.key_pem, 0600);
    if (written) {
        written = write_new(file, pair.pem, 0644);
        if (!written) ::unlink(key_file.c_str());
    }
    if (!written) return fail(in, "{}", written.error().message());
    in.io.line(fmt::format("==> {} saved to: {}", what, file));
    in.io.line(fmt::format("==> {} key saved to: {}", what, key_file));
    return kExitOk;
}

bool days_are_good(Invocation& in) {
    const auto days = in.number("days");
    if (days >= 1 && days <= kDaysMax) return true;
    usage_error(in, fmt::format("-days is {}; expected 1 to {}", days, kDaysMax));
    return false;
}

// As Go prints a list, which scripts may cut apart.
std::string list_text(const std::vector<std::string>& list) {
    return "[" + join(list, " ") + "]";
}

int show(Invocation& in, bool authority) {
    const auto pem = read_file(in.args[0], kPemBytesMax);
    const auto read = pem ? tls::read_certificates(*pem) : Result<std::vector<tls::X509Ptr>>(pem.error());
    if (!read) return fail(in, "Error reading the certificate: {}: {}", in.args[0], read.error().message());
    const auto facts = tls::certificate_info(read->front().get());
    std::vector<Row> rows = {{"Serial Number", facts.serial},
                             {"Issuer CN", facts.issuer_common_name},
                             {"Common Name", facts.subject},
                             {"Expiry Date", format_time(facts.expires)}};
    if (authority) {
        rows.push_back({"Permitted DNS Domains", list_text(facts.domains)});
    } else {
        rows.push_back({"DNS Names", list_text(facts.names)});
        rows.push_back({"IP Addresses", list_text(facts.addresses)});
    }
    in.io.line(table(rows));
    return kExitOk;
}

int tls_ca_create(Invocation& in) {
    const bool narrow = in.on("name-constraint");
    const auto domain = in.text("domain");
    if (!narrow && (domain != "nomad" || in.given("additional-domain")))
        return usage_error(in, "-domain and -additional-domain need -name-constraint");
    if (domain.empty() || domain.find('/') != domain.npos)
        return usage_error(in, fmt::format("-domain is {}; expected the name of a domain", quoted(domain)));
    if (!days_are_good(in)) return kExitError;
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
    if (narrow) {
        options.domains = {domain, "localhost"};
        if (domain != "nomad") options.domains.emplace_back("nomad");  // the names of roles are there
        for (const auto& more : in.list("additional-domain")) options.domains.push_back(more);
    }
    const auto made = tls::Authority::create(options);
    if (!made) return fail(in, "Error creating the CA: {}", made.error().message());
    return write_pair(in, domain + "-agent-ca", made->pems(), "CA certificate");
}

int tls_ca_info(Invocation& in) {
    return show(in, true);
}

int tls_cert_create(Invocation& in) {
    std::string role;
    for (const char* each : {"server", "client", "cli"}) {
        if (!in.on(each)) continue;
        if (!role.empty()) return usage_error(in, "Please provide only one of -server, -client and -cli");
        role = each;
    }
    if (role.empty()) return usage_error(in, "Please provide either -server, -client, or -cli");
    if (!days_are_good(in)) return kExitError;
    const auto domain = in.text("domain"), region = in.text("region");
    const auto name = fmt::format("{}.{}.{}", role, region, domain);
    if (name.find('/') != name.npos) return usage_error(in, "-region and -domain have no slashes");
    const auto ca = in.given("ca") ? in.text("ca") : domain + "-agent-ca.pem";
    const auto key = in.given("key") ? in.text("key") : domain + "-agent-ca-key.pem";
    const auto ca_pem = read_file(ca, kPemBytesMax);
    if (!ca_pem) return fail(in, "Error reading the CA: {}", ca_pem.error().message());
    const auto key_pem = read_file(key, kPemBytesMax);
    if (!key_pem) return fail(in, "Error reading the CA's key: {}", key_pem.error().message());
    const auto authority = tls::Authority::read(*ca_pem, *key_pem);
    if (!authority) return fail(in, "{} and {}: {}", ca, key, authority.error().message());
    in.io.line(fmt::format("==> Using CA file {} and CA key {}", ca, key));

    std::vector<std::string> hosts = {name, "localhost"};
    for (const auto& more : in.list("additional-dnsname")) hosts.push_back(more);
    if (role != "cli") hosts.emplace_back("127.0.0.1");
    for (const auto& more : in.list("additional-ipaddress")) hosts.push_back(more);
    const auto made = authority->issue(name, hosts, static_cast<int>(in.number("days")));
    if (!made) return fail(in, "Error creating the certificate: {}", made.error().message());
    if (role == "server")
        in.io.line(
            "==> WARNING: whoever has this certificate and its key can become a server, and read all that\n"
            "    the cluster has. Let no machine have it that is no server.");
    const auto what = role == "cli" ? "Cli" : role == "client" ? "Client" : "Server";
    return write_pair(in, fmt::format("{}-{}-{}", region, role, domain), *made,
                      fmt::format("{} certificate", what));
}

int tls_cert_info(Invocation& in) {
    return show(in, false);
}

}  // namespace

void add_tls_verbs(std::vector<Command>& all) {
    constexpr FlagKind kList = FlagKind::List;
    all.push_back(
        {.name = "tls ca create",
         .synopsis = "Makes an authority for the certificates of a cluster",
         .usage = "[options]",
         .description =
             "Writes nomad-agent-ca.pem, which every agent gets, and nomad-agent-ca-key.pem, which "
             "none needs: with it, others can make certificates. Files that exist are not overwritten.",
         .general = General::None,
         .flags = {{"additional-domain", kList, "With -name-constraint: one more domain."},
                   {"common-name", kText, "The authority's name.", "Nomad Agent CA"},
                   {"country", kText, "Part of its name, as the next ones."},
                   {"postal-code", kText, "Postal code."},
                   {"province", kText, "Province or state."},
                   {"locality", kText, "Town."},
                   {"street-address", kText, "Street."},
                   {"organization", kText, "Organization."},
                   {"organizational-unit", kText, "A part of it."},
                   {"days", kInt, "How long it is valid.", "1825"},
                   {"domain", kText, "With -name-constraint: for which domain, besides nomad.", "nomad"},
                   {"name-constraint", kBool,
                    "Certificates for other domains than nomad, localhost and those given are worth "
                    "nothing."}},
         .run = tls_ca_create});
    all.push_back({.name = "tls ca info",
                   .synopsis = "Shows what is in the certificate of an authority",
                   .usage = "<CA file>",
                   .general = General::None,
                   .args_min = 1,
                   .args_max = 1,
                   .args_error = "This command takes one argument: <CA file>",
                   .run = tls_ca_info});
    all.push_back(
        {.name = "tls cert create",
         .synopsis = "Makes a certificate for an agent or for the command line",
         .usage = "[options]",
         .description =
             "Writes REGION-server-nomad.pem (or -client-, -cli-) and the key beside it. All servers of "
             "a region may have the same one, and all clients. Files that exist are not overwritten.",
         .general = General::None,
         .flags = {{"additional-dnsname", kList, "One more name, as of the host for HTTP."},
                   {"additional-ipaddress", kList, "One more address."},
                   {"ca", kText, "The authority (DOMAIN-agent-ca.pem)."},
                   {"key", kText, "Its key (DOMAIN-agent-ca-key.pem)."},
                   {"cli", kBool, "For the command line."},
                   {"client", kBool, "For clients."},
                   {"server", kBool, "For servers, which may be clients too."},
                   {"days", kInt, "How long it is valid.", "365"},
                   {"domain", kText, "The last part of its name.", "nomad"},
                   {"region", kText, "For which region.", "global"}},
         .run = tls_cert_create});
    all.push_back({.name = "tls cert info",
                   .synopsis = "Shows what is in a certificate",
                   .usage = "<certificate file>",
                   .general = General::None,
                   .args_min = 1,
                   .args_max = 1,
                   .args_error = "This command takes one argument: <certificate file>",
                   .run = tls_cert_info});
}

}  // namespace drover::cli
