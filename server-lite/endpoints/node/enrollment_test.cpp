// SPDX-License-Identifier: Apache-2.0
// Tests the cluster CA, join tokens and enrollment. tests/e2e/cluster_ca_test.py verifies the certificates.
#include <gtest/gtest.h>

#include "base/log.h"
#include "base/strings.h"
#include "proto/cluster/enrollment.pb.h"
#include "proto/cluster/node_identities.pb.h"
#include "server-lite/ca/local_issuer.h"
#include "server-lite/testing/server_fixture.h"
#include "tls/cluster_ca.h"
#include "tls/join_token.h"
#include "tls/machine_name.h"

namespace drover::server {
namespace {

using namespace cluster;
using namespace testing;

template <class T>
::testing::AssertionResult fails_with(const Result<T>& result, std::string_view text) {
    if (!result && result.error().message().find(text) != std::string::npos)
        return ::testing::AssertionSuccess();
    return ::testing::AssertionFailure() << (result ? "it succeeded" : result.error().message());
}

tls::CertificateInfo first_certificate(const std::string& pem) {
    return tls::certificate_info(tls::read_certificates(pem)->front().get());
}

class Enrollment : public ::testing::Test {
 protected:
    void SetUp() override {
        log::configure({.level = log::Level::Off});
        server_ = start(dir_.path);
        ASSERT_TRUE(import_ca(ca_));
    }

    template <class Response = WriteMeta, class Request>
    Result<Response> call(const char* method, const Request& request) {
        return call_rpc<Response>(server_->port(), method, request);
    }
    Result<WriteMeta> import_ca(const tls::Certificate& ca) {
        ImportCARequest request;
        request.set_certificate(ca.pem);
        request.set_private_key(ca.key_pem);
        request.set_certificate_ttl(kMinute);
        return call("ClusterCA.Import", request);
    }
    Result<WriteMeta> rotate() { return call("ClusterCA.Rotate", RotateCARequest()); }
    Result<WriteMeta> erase(const char* method, const std::string& id) {
        DeleteByNameRequest request;
        request.set_name(id);
        return call(method, request);
    }
    std::string token(const char* role = "client", uint32_t max_uses = 0, const char* pool = "") {
        CreateJoinTokenRequest request;
        request.set_role(role);
        request.set_node_pool(pool);
        request.set_max_uses(max_uses);
        request.set_ttl(kMinute);
        return call<CreateJoinTokenResponse>("JoinTokens.Create", request)->token();
    }
    JoinTokenListResponse tokens() { return *call<JoinTokenListResponse>("JoinTokens.List", ListRequest()); }
    EnrollRequest request_for(const model::Node& machine, const std::string& join_token) const {
        EnrollRequest request;
        request.set_token(join_token);
        request.set_node_id(machine.id());
        request.set_secret_id(machine.secret_id());
        request.set_csr(csr_);
        request.add_hosts(host_);
        return request;
    }
    Result<EnrollResponse> enroll(const model::Node& machine, const std::string& join_token = "") {
        return call<EnrollResponse>("Machines.Enroll", request_for(machine, join_token));
    }
    Result<NodeHeartbeatResponse> register_in(const model::Node& machine, const char* pool,
                                              const std::string& identity = "") {
        NodeRegisterRequest request;
        (*request.mutable_node() = machine).set_node_pool(pool);
        request.set_identity(identity);
        return call<NodeHeartbeatResponse>("Node.Register", request);
    }
    Result<NodeUpdateResponse> purge(const model::Node& machine) {
        NodeDeregisterRequest request;
        request.add_node_ids(machine.id());
        return call<NodeUpdateResponse>("Node.Deregister", request);
    }
    int registered() { return call<NodeListResponse>("Node.List", NodeListRequest())->nodes_size(); }

    TempDir dir_;
    std::unique_ptr<Server> server_;
    const tls::Certificate ca_ = tls::create_cluster_ca()->pems();
    std::string csr_ = tls::create_signing_request()->pem, host_ = "10.0.0.1";
    model::Node first_ = node("first"), second_ = node("second");
};

TEST_F(Enrollment, ImportIsRepeatableButReplacesNothing) {
    EXPECT_TRUE(import_ca(ca_));
    EXPECT_TRUE(fails_with(import_ca(tls::create_cluster_ca()->pems()), "already has a CA"));
}

TEST_F(Enrollment, ATokenPinsExactlyOneCertificate) {
    const auto text = token();
    EXPECT_EQ(tls::parse_join_token("\xEF\xBB\xBF " + text + "\r\n")->ca_fingerprint,
              *tls::fingerprint(ca_.pem));
    EXPECT_FALSE(tls::fingerprint(ca_.pem + tls::create_cluster_ca()->pems().pem));
    for (size_t size = 0; size < text.size(); ++size)
        EXPECT_FALSE(tls::parse_join_token(text.substr(0, size)));
}

TEST_F(Enrollment, OnlyServersGetHostNames) {
    const auto client = first_certificate(enroll(first_, token())->certificate());
    ASSERT_EQ(client.names.size(), 2u);
    EXPECT_EQ(client.names[0], "client.global.nomad");
    EXPECT_EQ(tls::parse_machine_name(client.names[1]).value().id, first_.id());
    EXPECT_TRUE(client.addresses.empty());
    EXPECT_TRUE(fails_with(enroll(second_, replace_all(token(), ".client.", ".server.")), "is wrong"));
    const auto server = first_certificate(enroll(second_, token("server"))->certificate());
    EXPECT_EQ(server.common_name, "server.global.nomad");
    EXPECT_EQ(server.addresses.back(), host_);
    for (const char* host : {"server.other.NOMAD", "*.example.com", "a,DNS:b", ""}) {
        host_ = host;
        EXPECT_TRUE(fails_with(enroll(second_), "invalid host")) << host;
    }
}

TEST_F(Enrollment, ARegionTokenEnrollsNoMachine) {
    const auto text = token("region");
    EXPECT_TRUE(fails_with(enroll(first_, text), "cluster federate"));
    EXPECT_TRUE(fails_with(enroll(first_, replace_all(text, ".region.", ".server.")), "is wrong"));
}

TEST_F(Enrollment, RetriesAndInvalidRequestsDoNotUseAToken) {
    const auto once = token("client", 1);
    const auto valid = std::exchange(csr_, "garbage");
    EXPECT_TRUE(fails_with(enroll(second_, once), "read the CSR"));
    csr_ = valid;
    EXPECT_TRUE(enroll(first_, once));
    EXPECT_TRUE(enroll(first_, once));
    EXPECT_TRUE(fails_with(enroll(second_, once), "used up"));
    EXPECT_EQ(tokens().tokens(0).uses(), 1u);
    EXPECT_EQ(tokens().tokens(0).secret_hash(), "");
}

TEST_F(Enrollment, ConcurrentMachinesCannotExceedTheUses) {
    const auto twice = token("client", 2);
    int responses = 0, enrolled = 0;
    for (int i = 0; i < 8; ++i)
        ports::call<EnrollResponse>(server_->port(), "Machines.Enroll", request_for(node(), twice),
                                    [&](const Result<EnrollResponse>& response) {
                                        ++responses;
                                        enrolled += response.has_value();
                                    });
    ASSERT_TRUE(eventually([&] { return responses == 8; }));
    EXPECT_EQ(enrolled, 2);
}

TEST_F(Enrollment, TokensAreRevokedExpireAndAreCollected) {
    const auto revoked = token();
    ASSERT_TRUE(enroll(first_, revoked));
    ASSERT_TRUE(erase("JoinTokens.Revoke", tokens().tokens(0).id()));
    EXPECT_TRUE(fails_with(enroll(second_, revoked), "revoked"));
    const auto expired = token();
    advance(2 * kMinute);
    EXPECT_TRUE(fails_with(enroll(second_, expired), "expired 1m"));
    server_.reset();
    advance(24 * kHour);
    server_ = start(dir_.path);
    EXPECT_TRUE(eventually([&] { return tokens().tokens().empty(); }));
    EXPECT_TRUE(enroll(first_));
}

TEST_F(Enrollment, ANodeRegistersOnlyInItsTokensPool) {
    ASSERT_TRUE(enroll(first_, token("client", 0, "web")));
    EXPECT_TRUE(fails_with(register_in(first_, "gpu"), "its join token was for \"web\""));
    EXPECT_TRUE(fails_with(register_in(second_, "gpu"), "never joined"));
    EXPECT_TRUE(register_in(first_, "web"));
    ASSERT_TRUE(enroll(first_, token("client", 0, "gpu")));
    EXPECT_TRUE(register_in(first_, "gpu"));
}

TEST_F(Enrollment, AnIdIsUselessWithoutItsSecret) {
    ASSERT_TRUE(enroll(first_, token("server")));
    second_.set_id(first_.id());
    EXPECT_TRUE(fails_with(enroll(second_), "another secret"));
    EXPECT_TRUE(fails_with(enroll(second_, token()), "another machine"));
    EXPECT_TRUE(fails_with(register_in(second_, "default"), "another secret"));
}

TEST_F(Enrollment, ACollectedNodeReturnsButAPurgedOneDoesNot) {
    ASSERT_TRUE(enroll(first_, token()));
    ASSERT_TRUE(register_in(first_, "default"));
    advance(10 * kMinute);
    ASSERT_TRUE(call("Cluster.GarbageCollect", StatusRequest()));
    ASSERT_TRUE(eventually([&] { return registered() == 0; }));
    EXPECT_TRUE(enroll(first_));
    ASSERT_TRUE(register_in(first_, "default"));

    NodeIdentityRequest request;
    request.set_node_id(first_.id());
    request.set_secret_id(first_.secret_id());
    const auto identity = call<NodeTokenResponse>("NodeIdentities.Renew", request)->jwt();
    ASSERT_TRUE(purge(first_));
    EXPECT_TRUE(fails_with(enroll(first_), "removed"));
    EXPECT_TRUE(fails_with(register_in(first_, "default", identity), "removed"));
}

TEST_F(Enrollment, AServerIsNotRemovedByPurgingItsNode) {
    ASSERT_TRUE(enroll(first_, token("server")));
    ASSERT_TRUE(register_in(first_, "default"));
    EXPECT_TRUE(fails_with(purge(first_), "also a server"));
    ASSERT_TRUE(erase("Machines.Remove", first_.id()));
    EXPECT_EQ(registered(), 0);
    EXPECT_TRUE(fails_with(enroll(first_), "removed"));
}

TEST_F(Enrollment, AnOldCaIsTrustedUntilItsCertificatesExpire) {
    ASSERT_TRUE(enroll(first_, token()));
    for (int i = 0; i < 7; ++i) ASSERT_TRUE(rotate());
    EXPECT_TRUE(fails_with(rotate(), "limit of 8"));
    advance(50 * kSecond);
    EXPECT_TRUE(enroll(first_)->trust_bundle().ends_with(ca_.pem));
    advance(10 * kSecond);
    EXPECT_EQ(tls::read_certificates(enroll(first_)->trust_bundle())->size(), 1u);
    ASSERT_TRUE(rotate());
    EXPECT_EQ(tls::read_certificates(enroll(first_)->certificate())->size(), 8u);
}

TEST_F(Enrollment, TheCaOutlivesItsRootKeyAndSignsWithoutALeader) {
    advance(2 * kSecond);
    ASSERT_TRUE(rotate());
    KeyringRemoveRequest remove;
    remove.set_key_id(call<KeyringListResponse>("Keyring.List", ListRequest())->keys(0).key_id());
    ASSERT_TRUE(call<KeyringRotateResponse>("Keyring.Rotate", KeyringRotateRequest()));
    advance(2 * kSecond);
    ASSERT_TRUE(call("Keyring.Remove", remove));
    const auto issuer = first_certificate(enroll(first_, token("server"))->certificate()).issuer;

    server_.reset();
    advance(kHour);
    const auto own = issue_own_certificate(simulated(options(dir_.path)), csr_, {},
                                           tls::format_machine_name({first_.id(), 0}));
    ASSERT_TRUE(own) << own.error().message();
    EXPECT_EQ(first_certificate(own->certificate).issuer, issuer);
    EXPECT_GT(first_certificate(own->certificate).expires, simulation().unix_now());
    EXPECT_EQ(first_certificate(own->trust_bundle).subject, issuer);
    server_ = start(dir_.path);
    EXPECT_TRUE(enroll(first_));
}

}  // namespace
}  // namespace drover::server
