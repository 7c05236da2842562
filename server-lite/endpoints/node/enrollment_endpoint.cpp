// SPDX-License-Identifier: Apache-2.0
// The ClusterCA, JoinTokens and Machines services.
#include "base/error_reason.h"
#include "base/host_port.h"
#include "base/log.h"
#include "base/strings.h"
#include "base/uuid.h"
#include "model/status.h"
#include "server-lite/ca/federation.h"
#include "server-lite/ca/stored_ca.h"
#include "server-lite/endpoints/common.h"
#include "server-lite/endpoints/node/node_admission.h"
#include "server-lite/leader/ca_manager.h"
#include "server-lite/leader/machine_manager.h"
#include "server-lite/membership/gossip_io/gossip.h"
#include "server-lite/membership/known_servers.h"
#include "server-lite/membership/members.h"
#include "server-lite/state/enrollment.h"
#include "server-lite/state/feature_level.h"
#include "server-lite/state/log_identity.h"
#include "server-lite/state/removals.h"
#include "tls/cluster_ca.h"
#include "tls/join_token.h"
#include "tls/machine_name.h"

namespace drover::server {
namespace {

constexpr int64_t kDefaultJoinTokenTtlNs = 24 * kHour, kJoinTokenTtlMaxNs = kHour * 24 * 365;
constexpr size_t kJoinTokensMax = 10'000;
constexpr size_t kMachineNameBytesMax = 512;
constexpr size_t kImportedCaBytesMax = 32u << 10;

Result<RowPtr<ClusterCa>> require_ca(const State& state) {
    if (auto ca = state.cluster_ca.get("")) return ca;
    return Error(Code::NotFound,
                 "this cluster has no CA, because it was not created by `drover cluster init`");
}

bool names_machines(const State& current) {
    return has(current, Feature::MachineIdentity);
}

void add_live_servers(const Membership& membership,
                      google::protobuf::RepeatedPtrField<cluster::ServerAddresses>& out) {
    const auto members = membership.members();
    for (const auto& member : members.members()) {
        if (member.status() != "alive" || member_tag(member, "region") != members.server_region()) continue;
        auto& server = *out.Add();
        server.set_http(member_tag(member, "http_addr"));
        server.set_rpc(member_rpc_address(member));
        server.set_serf(join_host_port(member.addr(), member.port()));
    }
}

// Lists a page of rows without the hashes of their secrets. `complete` adds the fields that are not stored.
template <class T>
Status list_without_secrets(const Rows<T>& rows, const cluster::QueryOptions& query, cluster::QueryMeta& meta,
                            google::protobuf::RepeatedPtrField<typename T::Row>& out, const auto& complete) {
    static const Filter::View kViews[] = {{T::Row::descriptor(), ""}};
    DROVER_TRY(auto page, Page::of(query, kViews, meta));
    auto add = [&](std::string_view, const RowPtr<T>& row) {
        auto shown = std::make_shared<typename T::Row>(*row);
        shown->clear_secret_hash();
        complete(*shown);
        const auto seen = [&](size_t) -> std::shared_ptr<const google::protobuf::Message> { return shown; };
        if (page.accepts(seen, [&] { return row->id(); })) *out.Add() = *shown;
        return !page.full();
    };
    each_by_key(rows, query.prefix(), query.next_token(), query.reverse(), add);
    return page.status();
}

void import_cluster_ca(const State& state, CaManager& manager,
                       const std::shared_ptr<const cluster::ImportCARequest>& r,
                       const Reply<cluster::WriteMeta>& done) {
    if (r->ByteSizeLong() > kImportedCaBytesMax)
        return done(make_error(Code::InvalidArgument, "the CA has {} bytes, expected at most {}",
                               r->ByteSizeLong(), kImportedCaBytesMax));
    const auto ca = state.cluster_ca.get("");
    if (!ca) return manager.import_ca(r, reply_with_index(done));
    if (descends_from(*ca, tls::fingerprint(r->certificate()).value_or("")))
        return done(written_meta(ca->modify_index()));
    done(Error(Code::FailedPrecondition,
               "this cluster already has a CA: replace it with `drover cluster ca rotate`"));
}

Result<cluster::CreateJoinTokenResponse> new_join_token(const Replica& replica,
                                                        const cluster::CreateJoinTokenRequest& r) {
    const auto state = replica.store.snapshot();
    DROVER_TRY(const auto ca, require_ca(*state));
    if (r.role() == tls::kRegionRole && !names_machines(*state))
        return make_error(Code::FailedPrecondition, ErrorReason::NeedsFeatureLevel,
                          "federation needs feature level {}: upgrade all servers",
                          level_of(Feature::MachineIdentity));
    if (const auto authoritative = replica.authoritative_region();
        r.role() == tls::kRegionRole && !authoritative.empty() && authoritative != replica.region)
        return make_error(Code::FailedPrecondition,
                          "only the authoritative region can admit another: run this against region {:?}",
                          authoritative);
    if (r.role() != tls::kServerRole && r.role() != tls::kClientRole && r.role() != tls::kRegionRole)
        return make_error(Code::InvalidArgument,
                          "the role is {:?}, expected \"server\", \"client\" or \"region\"",
                          r.role().substr(0, 32));
    const auto pool = r.node_pool().empty() ? std::string(model::kNodePoolDefault) : r.node_pool();
    DROVER_CHECK(check_node_pool_name(pool));
    if (r.ttl() < 0 || r.ttl() > kJoinTokenTtlMaxNs)
        return make_error(Code::InvalidArgument, "the TTL is {}, expected a positive duration up to {}",
                          format_duration(r.ttl()), format_duration(kJoinTokenTtlMaxNs));
    if (state->join_tokens.size() >= kJoinTokensMax)
        return make_error(Code::FailedPrecondition, "the limit of {} join tokens is reached: revoke some",
                          kJoinTokensMax);
    const auto secret = replica.runtime.new_uuid();
    cluster::CreateJoinTokenResponse response;
    response.set_token(tls::format_join_token({r.role(), ca->authorities(0).fingerprint(), secret}));
    auto& info = *response.mutable_info();
    info.set_id(join_token_id(secret));
    info.set_secret_hash(crypto::sha256(secret));
    info.set_role(r.role());
    info.set_node_pool(pool);
    info.set_max_uses(r.max_uses());
    info.set_create_time(replica.runtime.unix_now());
    info.set_expiration_time(info.create_time() + (r.ttl() != 0 ? r.ttl() : kDefaultJoinTokenTtlNs));
    return response;
}

void create_join_token(Replica& replica, const Membership& membership,
                       const cluster::CreateJoinTokenRequest& r,
                       Reply<cluster::CreateJoinTokenResponse> done) {
    auto created = new_join_token(replica, r);
    if (!created) return done(std::move(created));
    // The command has no request ID: a retry must create another token, since the secret is not stored.
    cmd::Command command;
    *command.mutable_enrollment_change()->mutable_add_token() = created->info();
    created->mutable_info()->clear_secret_hash();
    add_live_servers(membership, *created->mutable_servers());
    propose_and_reply(replica, std::move(command), std::move(done), [created](const State&, uint64_t index) {
        auto response = *created;
        response.mutable_meta()->set_index(index);
        return response;
    });
}

void revoke_join_token(Replica& replica, const cluster::DeleteByNameRequest& r,
                       Reply<cluster::WriteMeta> done) {
    if (!replica.store.snapshot()->join_tokens.get(r.name()))
        return done(Error(Code::NotFound, "join token not found"));
    auto command = command_for(r.write());
    command.mutable_enrollment_change()->set_remove_token(r.name());
    replica.propose(std::move(command), reply_with_index(std::move(done)));
}

// Returns the caller's stored record, or the new one that its join token entitles it to.
Result<cluster::Machine> authenticate_machine(const State& state, const cluster::EnrollRequest& r,
                                              int64_t now) {
    if (!is_uuid(r.node_id()) || !is_uuid(r.secret_id()))
        return Error(Code::InvalidArgument, "NodeID and SecretID must be UUIDs");
    DROVER_CHECK(check_lineage(state, r.log_lineage()));
    const auto known = state.machines.get(r.node_id());
    if (r.token().empty()) {
        if (known && has_secret(*known, r.secret_id())) return *known;
        return make_error(Code::PermissionDenied,
                          "machine {} was removed, never joined, or has another secret: run `drover cluster "
                          "join` with a new token",
                          r.node_id());
    }
    if (r.name().size() > kMachineNameBytesMax)
        return make_error(Code::InvalidArgument, "Name has {} bytes, expected at most {}", r.name().size(),
                          kMachineNameBytesMax);
    DROVER_TRY(const auto given, tls::parse_join_token(r.token()));
    if (given.role == tls::kRegionRole)
        return Error(Code::InvalidArgument,
                     "this token is for a region: pass it to `drover cluster federate`");
    cluster::Machine machine;
    machine.set_id(r.node_id());
    machine.set_secret_hash(crypto::sha256(r.secret_id()));
    machine.set_token_id(join_token_id(given.secret));
    if (is_enrolled(state, machine)) return *known;
    const auto token = state.join_tokens.get(machine.token_id());
    if (!token || !has_secret(*token, given.secret) || token->role() != given.role)
        return unknown_join_token();
    machine.set_name(r.name());
    machine.set_role(token->role());
    machine.set_node_pool(token->node_pool());
    // Revocation relies on increasing join times, whatever the clock says.
    const auto removed = state.removed_machines.get(machine.id());
    machine.set_join_time(
        std::max({now, known ? known->join_time() : 0, removed ? removed->join_time() + 1 : 0}));
    machine.set_named(machine.role() == tls::kServerRole && names_machines(state));
    DROVER_CHECK(may_enroll(state, machine, now));
    return machine;
}

Result<cluster::EnrollResponse> machine_credentials(const Replica& replica, const State& state,
                                                    const Keyring& keyring, const Membership& membership,
                                                    const cluster::Machine& machine,
                                                    const cluster::EnrollRequest& r) {
    const int64_t now = replica.runtime.unix_now();
    DROVER_TRY(const auto ca, require_ca(state));
    const std::vector<std::string> hosts(r.hosts().begin(), r.hosts().end());
    DROVER_TRY(auto names, tls::agent_certificate_names(machine.role(), replica.region, hosts));
    // A name that is issued before removals are recorded could outlive its machine's removal.
    if (names_machines(state)) names.push_back(tls::format_machine_name({machine.id(), machine.join_time()}));
    // Older agents take the whole validity for the lifetime, and would always warn of the expiry.
    const auto from = r.feature_level() == 0 ? tls::ValidFrom::Issuance : tls::ValidFrom::Authority;
    DROVER_TRY(auto chain, issue_chain(*ca, keyring, r.csr(), names, now, from));
    cluster::EnrollResponse response;
    response.set_certificate(std::move(chain));
    response.set_trust_bundle(trust_bundle(*ca, now) + federated_trust_bundle(state));
    response.set_role(machine.role());
    response.set_region(replica.region);
    response.set_node_pool(machine.node_pool());
    add_live_servers(membership, *response.mutable_servers());
    return response;
}

// Gossip keys are not in the log, so the leader may be the server that missed a rotation.
void exchange_gossip_keys(gossip::Gossip& pool, const cluster::EnrollRequest& r,
                          cluster::EnrollResponse& response) {
    if (r.gossip_keyring().version() > pool.local_keyring().version())
        if (const auto adopted = pool.adopt_keyring(r.gossip_keyring()); !adopted)
            log::warn("server.gossip", "cannot adopt a follower's newer keys",
                      {{"error", adopted.error().message()}});
    *response.mutable_gossip_keyring() = pool.local_keyring();
    response.set_gossip_key(pool.primary_key());
}

// The CA and the machines come from one version of the state, so a removed machine never gets a certificate
// from a CA that was created after its removal. The gossip keys can be newer than the state, and are left
// out.
void renew_without_leader(const Replica& replica, const Keyring& keyring, const Membership& membership,
                          const cluster::EnrollRequest& r, Reply<cluster::EnrollResponse> done) {
    if (replica.log().standing().leader || !r.token().empty())
        return done(Error(Code::FailedPrecondition, "this request must go to the leader"));
    const auto state = replica.store.snapshot();
    const auto machine = authenticate_machine(*state, r, replica.runtime.unix_now());
    // Not PermissionDenied, since the machine may have joined while this server was down.
    if (!machine || machine->role() != tls::kServerRole)
        return done(
            Error(Code::Unknown, "there is no leader, and this server does not know the caller as a server"));
    auto response = machine_credentials(replica, *state, keyring, membership, *machine, r);
    if (response) response->set_stale(true);
    done(std::move(response));
}

void enroll(Replica& replica, const Keyring& keyring, const Membership& membership,
            const cluster::EnrollRequest& r, Reply<cluster::EnrollResponse> done) {
    const auto state = replica.store.snapshot();
    const auto machine = authenticate_machine(*state, r, replica.runtime.unix_now());
    if (!machine) return done(machine.error());
    // Sign first, so that an invalid CSR does not use the token.
    auto response = machine_credentials(replica, *state, keyring, membership, *machine, r);
    if (response && machine->role() == tls::kServerRole && membership.gossip())
        exchange_gossip_keys(*membership.gossip(), r, *response);
    if (!response || is_enrolled(*state, *machine)) return done(std::move(response));
    cmd::Command command;
    *command.mutable_enrollment_change()->mutable_enroll() = *machine;
    propose_and_reply(replica, std::move(command), std::move(done),
                      [machine, response](const State&, uint64_t index) {
                          log::info("server.ca", "enrolled a machine",
                                    {{"id", machine->id()},
                                     {"name", machine->name()},
                                     {"role", machine->role()},
                                     {"token_id", machine->token_id()}});
                          auto enrolled = response;
                          enrolled->mutable_meta()->set_index(index);
                          return enrolled;
                      });
}

void remove_machine(const Replica& replica, const DutyRef<MachineManager>& current_machines,
                    const cluster::DeleteByNameRequest& r, Reply<cluster::WriteMeta> done) {
    const auto manager = current_machines();
    if (!manager) return done(no_leader_error());
    const auto machine = replica.store.snapshot()->machines.get(r.name());
    if (!machine) return done(Error(Code::NotFound, "machine not found"));
    manager->remove(*machine, r.write().request_id(), reply_with_index(std::move(done)));
}

void add_machine_status(const State& state, const model::ServerMembers& servers, cluster::Machine& machine) {
    machine.set_status("absent");
    if (const auto* member = member_of_machine(state, servers, machine)) {
        machine.set_status(member->status());
        machine.set_address(member_rpc_address(*member));
    } else if (const auto node = state.node(machine.id()); node && machine.role() == tls::kClientRole) {
        machine.set_status(node->status());
        machine.set_address(node->http_addr());
    }
}

}  // namespace

void register_enrollment_endpoints(Endpoints& e, const Keyring& keyring, const Membership& membership,
                                   const DutyRef<CaManager>& current_manager,
                                   const DutyRef<MachineManager>& current_machines) {
    using namespace cluster;
    auto& replica = e.replica();
    e.read<ListRequest, ClusterCAResponse>(
        "ClusterCA.Get", [](const auto&) { return Endpoints::Keys{watch::table(TableId::ClusterCa)}; },
        [&replica](const auto&, const State& s, auto& out) -> Result<uint64_t> {
            DROVER_TRY(const auto ca, require_ca(s));
            out.set_region(replica.region);
            out.set_cluster_id(s.cluster_id);
            out.set_log_id(log_id(s));
            out.set_trust_bundle(trust_bundle(*ca, replica.runtime.unix_now()));
            *out.mutable_authorities() = ca->authorities();
            return s.table(TableId::ClusterCa);
        });
    e.write<ImportCARequest, WriteMeta>("ClusterCA.Import", [&replica, current_manager](auto r, auto done) {
        const auto manager = current_manager();
        if (!manager) return done(no_leader_error());
        import_cluster_ca(*replica.store.snapshot(), *manager, r, done);
    });
    e.write<RotateCARequest, WriteMeta>("ClusterCA.Rotate", [&replica, current_manager](auto r, auto done) {
        const auto manager = current_manager();
        if (!manager) return done(no_leader_error());
        const auto ca = require_ca(*replica.store.snapshot());
        if (!ca) return done(ca.error());
        manager->rotate(*ca, *r, reply_with_index(done));
    });

    e.handle<CreateJoinTokenRequest, CreateJoinTokenResponse>(
        "JoinTokens.Create", bind_handler(create_join_token, replica, membership));
    e.write<DeleteByNameRequest, WriteMeta>("JoinTokens.Revoke", bind_handler(revoke_join_token, replica));
    e.list<ListRequest, JoinTokenListResponse>(
        "JoinTokens.List", {TableId::JoinTokens}, [](const auto& r, const State& s, const auto&, auto& out) {
            return list_without_secrets(s.join_tokens, r.query(), *out.mutable_meta(), *out.mutable_tokens(),
                                        [](auto&) {});
        });

    // Anybody can call this, so it must not share the threads that serve heartbeats.
    e.handle<EnrollRequest, EnrollResponse>({"Machines.Enroll", RunOn::ReadPool},
                                            bind_handler(enroll, replica, keyring, membership));
    e.handle<EnrollRequest, EnrollResponse>({"Machines.RenewWithoutLeader", RunOn::ReadPool},
                                            bind_handler(renew_without_leader, replica, keyring, membership));
    e.write<DeleteByNameRequest, WriteMeta>("Machines.Remove",
                                            bind_handler(remove_machine, replica, current_machines));
    e.list<ListRequest, MachineListResponse>(
        "Machines.List", {TableId::Machines},
        [&membership](const auto& r, const State& s, const auto&, auto& out) {
            const auto servers = membership.servers();
            return list_without_secrets(
                s.machines, r.query(), *out.mutable_meta(), *out.mutable_machines(),
                [&](cluster::Machine& machine) { add_machine_status(s, servers, machine); });
        });
}

}  // namespace drover::server
