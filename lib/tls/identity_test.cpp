// SPDX-License-Identifier: Apache-2.0
// Tests which peer certificates an agent accepts, and the errors for the others.
#include "tls/identity.h"

#include <gtest/gtest.h>

#include "base/files.h"
#include "tls/authority.h"

namespace drover::tls {
namespace {

Authority authority(const std::string& name, std::vector<std::string> domains = {}) {
    return *Authority::create({.subject = {{"CN", name}}, .days = 1, .domains = std::move(domains)});
}

class IdentityTest : public ::testing::Test {
 protected:
    void SetUp() override {
        char name[] = "/tmp/drover-identity-XXXXXX";
        ASSERT_NE(::mkdtemp(name), nullptr);
        dir_ = name;
        write("ca", ca_.pems().pem);
        write(*ca_.issue("server.global.nomad", {"server.global.nomad", "127.0.0.1"}, 1));
    }
    void TearDown() override { EXPECT_TRUE(remove_tree(dir_)); }

    void write(const std::string& name, const std::string& text) {
        ASSERT_TRUE(write_file(join_path(dir_, name), text));
    }
    void write(const Certificate& own) {
        write("cert", own.pem);
        write("key", own.key_pem);
    }
    Files files() const { return {dir_ + "/ca", dir_ + "/cert", dir_ + "/key"}; }
    std::string error() const { return Identity::read(files()).error().message(); }

    std::string dir_;
    const Authority ca_ = authority("Our CA");
};

TEST_F(IdentityTest, ReturnsNamesOfTrustedCertificate) {
    const auto identity = *Identity::read(files());
    const auto names = identity->check(ca_.issue("client.eu.nomad", {"localhost", "10.0.0.1"}, 1)->pem);
    ASSERT_TRUE(names) << names.error().message();
    EXPECT_EQ(*names, (std::vector<std::string>{"localhost", "client.eu.nomad"}));
}

TEST_F(IdentityTest, ARefusalNamesTheCertificateAndWhatWasExpected) {
    const auto identity = *Identity::read(files());
    const auto refusal = [&](const std::string& pem) { return identity->check(pem).error().message(); };
    const auto expired = refusal(ca_.issue("server.global.nomad", {"a"}, -1)->pem);
    EXPECT_EQ(expired.find("server.global.nomad: the certificate expired on 20"), 0u) << expired;
    EXPECT_NE(expired.find("; expected a valid certificate issued by CN = Our CA"), std::string::npos)
        << expired;
    const auto foreign = refusal(authority("Their CA").issue("server.global.nomad", {"a"}, 1)->pem);
    EXPECT_EQ(foreign.find("server.global.nomad: the certificate was signed by an unknown authority (CN = "
                           "Their CA) (serial number "),
              0u)
        << foreign;
    EXPECT_EQ(refusal("garbage"), "no certificate (expected PEM: -----BEGIN CERTIFICATE-----)");
    // A different CA with the same name.
    EXPECT_FALSE(identity->check(authority("Our CA").issue("server.global.nomad", {"a"}, 1)->pem));
}

TEST_F(IdentityTest, RejectsInvalidFiles) {
    write("key", ca_.issue("other", {"a"}, 1)->key_pem);
    EXPECT_EQ(error(), "key_file " + dir_ + "/key does not match the certificate in " + dir_ + "/cert");
    write(*authority("Their CA").issue("server.global.nomad", {"a"}, 1));
    EXPECT_EQ(error().find("cert_file " + dir_ +
                           "/cert: server.global.nomad: the certificate was signed by an unknown"),
              0u)
        << error();
    write("ca", "nothing");
    EXPECT_EQ(error(), "ca_file " + dir_ + "/ca: no certificate (expected PEM: -----BEGIN CERTIFICATE-----)");
    const auto missing = Identity::read({files().ca, files().certificate, dir_ + "/none"});
    EXPECT_NE(missing.error().message().find("/none: No such file"), std::string::npos)
        << missing.error().message();
}

TEST_F(IdentityTest, FailedReloadKeepsOldCertificate) {
    const auto identity = *Identity::read(files());
    const auto before = identity->pems();
    write(*ca_.issue("server.global.nomad", {"a"}, -1));
    EXPECT_FALSE(identity->reload(files()));
    EXPECT_EQ(identity->pems(), before);
    write(*ca_.issue("server.global.nomad", {"b"}, 1));
    ASSERT_TRUE(identity->reload(files()));
    EXPECT_NE(identity->pems()->certificate, before->certificate);
}

TEST_F(IdentityTest, CaEnforcesNameConstraints) {
    const auto narrow = authority("Narrow CA", {"nomad", "localhost"});
    EXPECT_TRUE(narrow.issue("server.global.nomad", {"server.global.nomad", "localhost"}, 1));
    const auto refused = narrow.issue("web.example", {"web.example"}, 1);
    ASSERT_FALSE(refused);
    EXPECT_EQ(refused.error().message(),
              "the CA's name constraints permit only nomad, localhost, not web.example");
}

TEST_F(IdentityTest, CaRoundTripsThroughPem) {
    const auto pems = ca_.pems();
    const auto again = Authority::read(pems.pem, pems.key_pem);
    ASSERT_TRUE(again) << again.error().message();
    EXPECT_TRUE((*Identity::read(files()))->check(again->issue("x", {"x"}, 1)->pem));
    EXPECT_FALSE(Authority::read(pems.pem, authority("x").pems().key_pem));
    const auto leaf = *ca_.issue("x", {"x"}, 1);
    EXPECT_EQ(Authority::read(leaf.pem, leaf.key_pem).error().message(),
              "CN = x is not a CA: its certificate may not sign others");
}

}  // namespace
}  // namespace drover::tls
