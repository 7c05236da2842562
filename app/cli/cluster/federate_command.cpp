// SPDX-License-Identifier: Apache-2.0
// The `cluster federate` command.
#include <set>

#include "cli/cluster/setup_remote.h"
#include "cli/framework/spec_file.h"
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"
#include "model/json/json.h"
#include "proto/cluster/regions.pb.h"
#include "tls/join_token.h"

namespace drover::cli {
namespace {

constexpr std::string_view kFederationPath = "/v1/cluster/federation",
                           kAdmitRegionPath = "/v1/cluster/federation/admit";
constexpr uint64_t kRegionTokenBytesMax = 1024;
constexpr int64_t kForwardingWaitNs = kMinute;

Result<int> invite_region(Invocation& in, api::Client& client) {
    cluster::CreateJoinTokenRequest request;
    request.set_role(std::string(tls::kRegionRole));
    request.set_max_uses(1);
    request.set_ttl(kHour);
    cluster::CreateJoinTokenResponse response;
    DROVER_CHECK(client.put_message("/v1/cluster/tokens", request, response));
    in.io.line(fmt::format(
        "Run this against the other cluster within an hour. That cluster then replicates this region's ACLs "
        "and "
        "namespaces.\n\n  drover cluster federate {} {}\n\nKeep the token secret: it gives full access to "
        "this region.",
        response.servers().empty() ? "ADDRESS" : shell_word(response.servers(0).http()), response.token()));
    return kExitOk;
}

void print_replaced_objects(Invocation& in, const std::string& authoritative,
                            const cluster::FederationResponse& local,
                            const cluster::FederationResponse& remote) {
    std::set<std::pair<std::string, std::string>> theirs;
    for (const auto& object : remote.objects()) theirs.emplace(object.kind(), object.name());
    std::vector<Row> rows = {{"Kind", "Name", "Effect"}};
    for (const auto& object : local.objects()) {
        const auto& kind = object.kind();
        const bool kept_in_use = kind == "namespace" || kind == "quota" || kind == "node pool";
        rows.push_back({kind, object.name(),
                        theirs.contains({kind, object.name()}) ? "replaced"
                        : kept_in_use                          ? "deleted once unused"
                                                               : "deleted"});
    }
    in.io.line(
        fmt::format("Replication from region {:?} changes these objects in region {:?}:\n\n{}\n\n"
                    "Local tokens and the token of this command stay valid in this region.",
                    authoritative, local.regions(0).name(), table(rows)));
}

// Waits until the servers of both regions have loaded each other's CA.
Status await_forwarding(api::Client& client, const std::string& region) {
    const int64_t deadline = mono_now() + kForwardingWaitNs;
    for (;;) {
        const auto reply = client.get("/v1/status/leader", {{"region", region}});
        if (reply) return {};
        if (mono_now() > deadline)
            return make_error(Code::Unavailable,
                              "the regions are federated, but forwarding fails: {}. Check that the servers "
                              "reach each other's RPC port",
                              reply.error().message());
        std::this_thread::sleep_for(std::chrono::milliseconds(500));
    }
}

Result<int> join_federation(Invocation& in, api::Client& client) {
    DROVER_TRY(const auto origin, parse_server_origin(in.args[0]));
    auto token = in.args[1];
    if (token == "-") {
        DROVER_TRY(token, read_input(in, "-", kRegionTokenBytesMax));
    }
    DROVER_TRY(const auto parsed, tls::parse_join_token(token));
    if (parsed.role != tls::kRegionRole)
        return make_error(Code::InvalidArgument,
                          "this token is for a {}: get one for a region with `drover cluster federate`",
                          parsed.role);
    DROVER_TRY(const auto other,
               connect_pinned(origin, parsed.ca_fingerprint, http::ProxyOptions::from_environment()));
    const auto& authoritative = other.ca.region();

    cluster::FederateRequest federate;
    federate.set_authoritative_region(authoritative);
    federate.set_dry_run(true);
    cluster::FederationResponse local, remote, admitted, stored;
    DROVER_CHECK(client.put_message(kFederationPath, federate, local));
    if (local.regions().empty()) return Error(Code::Internal, "the server did not describe its region");
    cluster::AdmitRegionRequest admit;
    admit.set_token(token);
    *admit.mutable_joining() = local.regions(0);
    admit.set_dry_run(true);
    DROVER_CHECK(other.endpoint.call(kAdmitRegionPath, model::json::encode(admit), &remote));
    print_replaced_objects(in, authoritative, local, remote);
    if (!in.on("yes")) {
        if (const auto refused = refusal(in, "Federate the regions?", "Nothing was changed")) return *refused;
    }

    constexpr std::string_view kUnfinished =
        "the federation is unfinished (repeat the commands on both clusters)";
    admit.set_dry_run(false);
    DROVER_CHECK(
        other.endpoint.call(kAdmitRegionPath, model::json::encode(admit), &admitted).context(kUnfinished));
    federate.set_dry_run(false);
    federate.set_gossip_key(admitted.gossip_key());
    *federate.mutable_regions() = admitted.regions();
    DROVER_CHECK(client.put_message(kFederationPath, federate, stored).context(kUnfinished));
    DROVER_CHECK(await_forwarding(client, authoritative));
    in.io.line(
        fmt::format("Federated region {0:?} with {1:?}. To work in both, or to change ACLs and namespaces, "
                    "use a global token from {1:?}.",
                    admit.joining().name(), authoritative));
    return kExitOk;
}

Result<int> remove_federated_region(Invocation& in, api::Client& client) {
    DROVER_CHECK(client.erase("/v1/cluster/region/" + api::escape_segment(in.text("remove"))));
    in.io.line(fmt::format("Removed region {:?} from the federation", in.text("remove")));
    return kExitOk;
}

int cluster_federate(Invocation& in) {
    if (in.args.size() == 1 || (in.given("remove") && !in.args.empty()))
        return usage_error(in, "This command takes no arguments, an address and a token, or -remove");
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto code = in.given("remove") ? remove_federated_region(in, *client)
                      : in.args.empty()  ? invite_region(in, *client)
                                         : join_federation(in, *client);
    return code ? *code : fail(in, "Error: {}", code.error());
}

}  // namespace

std::vector<Command> federate_commands() {
    return {
        {.name = "cluster federate",
         .synopsis = "Federates two clusters that `cluster init` created",
         .usage = "[options] [<address> <token>]",
         .description =
             "Run it without arguments against the cluster whose ACLs and namespaces are to apply "
             "everywhere. "
             "It prints the command for the other cluster, which lists what replication will replace there "
             "and asks for confirmation. With -yes, \"-\" reads the token from standard input.",
         .flags = {{"remove", kText, "Stop trusting this region, whose servers have been shut down."}, kYes},
         .args = {0, 2, "This command takes no arguments, or an address and a token"},
         .run = cluster_federate},
    };
}

}  // namespace drover::cli
