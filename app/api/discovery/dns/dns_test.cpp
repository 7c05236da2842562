// SPDX-License-Identifier: Apache-2.0
// Tests DNS resolution, using libresolv to build queries and parse responses.
#include <arpa/nameser.h>
#include <gtest/gtest.h>
#include <resolv.h>

#include "api/discovery/dns/message.h"
#include "api/discovery/dns/resolve.h"
#include "api/discovery/testing/fake_cluster.h"
#include "base/strings.h"

namespace drover::discovery::dns {
namespace {

using discovery::testing::in_namespace;
using discovery::testing::node;
using discovery::testing::service;

std::string question(const std::string& name, ns_type type, uint16_t edns_bytes = 0) {
    std::array<u_char, 600> bytes{};
    const int size = ::res_mkquery(ns_o_query, name.c_str(), ns_c_in, type, nullptr, 0, nullptr, bytes.data(),
                                   static_cast<int>(bytes.size()));
    EXPECT_GT(size, 0) << name;
    std::string out(reinterpret_cast<char*>(bytes.data()), static_cast<size_t>(size));
    if (edns_bytes == 0) return out;
    out[11] = 1;
    const char opt[] = {
        0, 0, 41, static_cast<char>(edns_bytes >> 8), static_cast<char>(edns_bytes & 0xff), 0, 0, 0, 0, 0, 0};
    return out.append(opt, sizeof opt);
}

struct Reply {
    std::string code;
    bool truncated = false;
    size_t bytes = 0;
    // Each section's records as sorted text, such as "web.service.consul. A 192.0.2.1".
    std::vector<std::string> answers, authority, additional;
};

class DnsTest : public ::testing::Test {
 protected:
    Reply ask(const std::string& bytes, size_t tcp_bytes = 0) {
        const auto parsed = read_question(bytes);
        EXPECT_TRUE(parsed);
        auto written = write_answer(*parsed, resolve(*parsed, &catalog(), random_),
                                    tcp_bytes != 0 ? tcp_bytes : parsed->udp_bytes_max);
        ns_msg message;
        const auto* begin = reinterpret_cast<const u_char*>(written.data());
        EXPECT_EQ(::ns_initparse(begin, static_cast<int>(written.size()), &message), 0);
        EXPECT_EQ(written.substr(0, 2), bytes.substr(0, 2));
        static const std::map<int, std::string> kCodes = {{0, "NOERROR"},  {1, "FORMERR"}, {2, "SERVFAIL"},
                                                          {3, "NXDOMAIN"}, {4, "NOTIMP"},  {5, "REFUSED"}};
        return {kCodes.at(ns_msg_getflag(message, ns_f_rcode)),
                ns_msg_getflag(message, ns_f_tc) != 0,
                written.size(),
                records(message, ns_s_an),
                records(message, ns_s_ns),
                records(message, ns_s_ar)};
    }
    Reply ask(const std::string& name, ns_type type, uint16_t edns_bytes = 0) {
        return ask(question(name, type, edns_bytes));
    }
    std::string answers(const std::string& name, ns_type type = ns_t_a) {
        const auto reply = ask(name, type, 4096);
        return reply.code == "NOERROR" ? join(reply.answers, "\n") : reply.code;
    }

    std::vector<model::ServiceRegistration> services_ = {
        service("web", "a", "192.0.2.1", 8001, {"v1"}),
        service("web", "b", "192.0.2.2", 8002, {"v2", "blue"}, model::kServiceWarning),
        service("web", "c", "192.0.2.3", 8003, {"v1"}, model::kServiceCritical),
        service("web", "d", "2001:db8::4", 8004, {"v2"}),
        service("db", "e", "db.example.com", 5432),
        service("down", "f", "192.0.2.6", 1, {}, model::kServiceCritical),
    };
    std::vector<model::NodeListStub> nodes_ = {node("n1", "Worker-1", "198.51.100.7")};
    SearchPath path_;
    bool servers_have_acls_ = false;

 private:
    const Catalog& catalog() {
        auto services = std::make_shared<cluster::ServiceInstancesResponse>();
        services->mutable_services()->Assign(services_.begin(), services_.end());
        services->set_acl_enabled(servers_have_acls_);
        auto nodes = std::make_shared<cluster::NodeListResponse>();
        nodes->mutable_nodes()->Assign(nodes_.begin(), nodes_.end());
        catalog_ = std::make_unique<Catalog>(services, nodes, nullptr, path_);
        return *catalog_;
    }
    static std::vector<std::string> records(ns_msg& message, ns_sect section) {
        std::vector<std::string> out;
        for (int i = 0; i < ns_msg_count(message, section); ++i) {
            ns_rr record;
            EXPECT_EQ(::ns_parserr(&message, section, i, &record), 0);
            if (ns_rr_type(record) == ns_t_opt) continue;
            std::array<char, 1024> text{};
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"  // ns_sprintrr() is deprecated
            EXPECT_GT(::ns_sprintrr(&message, &record, nullptr, nullptr, text.data(), text.size()), 0);
#pragma GCC diagnostic pop
            std::string line;  // with normalized whitespace
            for (const auto& word : split(replace_all(text.data(), "\t", " "), ' '))
                if (!word.empty() && word != "1S" && word != "IN") line += (line.empty() ? "" : " ") + word;
            out.push_back(line);
        }
        std::sort(out.begin(), out.end());
        return out;
    }

    std::minstd_rand random_{7};
    std::unique_ptr<Catalog> catalog_;
};

class DnsNamespaceTest : public DnsTest {
 protected:
    void SetUp() override {
        services_ = {service("web", "a", "192.0.2.1", 1),
                     in_namespace("red", service("web", "b", "192.0.2.2", 1, {"v1"})),
                     in_namespace("red", service("db", "c", "192.0.2.3", 1)),
                     in_namespace("Blue", service("db", "d", "192.0.2.4", 1)),
                     in_namespace("Blue", service("queue", "e", "192.0.2.5", 1))};
    }
    // Resolves `name` and returns its single address, or the DNS response code if it has no address.
    std::string address(const std::string& name) {
        const auto reply = ask(name + ".consul", ns_t_a);
        EXPECT_LE(reply.answers.size(), 1U) << name;
        return reply.answers.empty() ? reply.code : split(reply.answers[0], ' ').back();
    }
};

TEST_F(DnsNamespaceTest, QualifiedNamesSelectOneNamespace) {
    for (const char* name : {"web.service.red.ns", "v1.web.service.RED.NS", "_web._tcp.service.red.ns",
                             "web.service.red.ns.dc1.dc", "web.service.dc1.dc.red.ns"})
        EXPECT_EQ(address(name), "192.0.2.2") << name;
    for (const char* name : {"web.service.blue.ns", "web.service.red.ns.dc2.dc", "queue.service.default.ns"})
        EXPECT_EQ(address(name), "NXDOMAIN") << name;
    for (const char* parent : {"ns", "red.ns", "service.red.ns"})
        EXPECT_EQ(address(parent), "NOERROR") << parent;
}

TEST_F(DnsNamespaceTest, NamespacesThatDifferInCaseAreNotMerged) {
    EXPECT_EQ(address("db.service.blue.ns"), "192.0.2.4");
    services_.push_back(in_namespace("BLUE", service("db", "f", "192.0.2.6", 1)));
    EXPECT_EQ(address("db.service.blue.ns"), "NXDOMAIN");
    services_.push_back(in_namespace("blue", service("db", "g", "192.0.2.7", 1)));
    EXPECT_EQ(address("db.service.Blue.ns"), "192.0.2.7");
}

TEST_F(DnsNamespaceTest, UnambiguousNamesResolveOnlyWithoutAcls) {
    EXPECT_EQ(address("web.service"), "192.0.2.1");
    EXPECT_EQ(address("v1.web.service"), "NXDOMAIN");
    EXPECT_EQ(address("db.service"), "NXDOMAIN");
    EXPECT_EQ(address("queue.service"), "192.0.2.5");
    for (bool* acls : {&path_.acl_enabled, &servers_have_acls_}) {
        *acls = true;
        EXPECT_EQ(address("queue.service"), "NXDOMAIN");
        EXPECT_EQ(address("web.service"), "192.0.2.1");
        *acls = false;
    }
}

TEST_F(DnsNamespaceTest, ConfiguredNamespacesAreSearchedInOrder) {
    path_.namespaces = {"Blue", "red"};
    EXPECT_EQ(address("db.service"), "192.0.2.4");
    EXPECT_EQ(address("web.service"), "192.0.2.2");
    services_[3].set_status(std::string(model::kServiceCritical));
    EXPECT_EQ(address("db.service"), "NXDOMAIN");  // no fallback to "red" when Blue's "db" is unhealthy
    path_.namespaces = {"default"};
    EXPECT_EQ(address("queue.service"), "NXDOMAIN");
}

TEST_F(DnsTest, HealthyInstancesHaveAddresses) {
    EXPECT_EQ(answers("web.service.consul"),
              "web.service.consul. A 192.0.2.1\nweb.service.consul. A 192.0.2.2");
    EXPECT_EQ(answers("web.service.drover", ns_t_aaaa), "web.service.drover. AAAA 2001:db8::4");
    EXPECT_EQ(answers("WEB.Service.CONSUL", ns_t_aaaa), "WEB.Service.CONSUL. AAAA 2001:db8::4");
    EXPECT_EQ(answers("web.service.dc1.consul", ns_t_aaaa), "web.service.dc1.consul. AAAA 2001:db8::4");
    EXPECT_EQ(answers("web.service.dc2.consul"), "NXDOMAIN");
    EXPECT_EQ(answers("down.service.consul"), "NXDOMAIN");
}

TEST_F(DnsTest, ADisconnectedNodeHasNoHealthyInstance) {
    nodes_[0].set_status("disconnected");
    EXPECT_EQ(answers("web.service.consul"), "NXDOMAIN");
}

TEST_F(DnsTest, TagsNarrowAService) {
    EXPECT_EQ(answers("v1.web.service.consul"), "v1.web.service.consul. A 192.0.2.1");
    EXPECT_EQ(answers("_web._BLUE.service.consul"), "_web._BLUE.service.consul. A 192.0.2.2");
    EXPECT_EQ(answers("v3.web.service.consul"), "NXDOMAIN");
}

TEST_F(DnsTest, SrvIncludesPortsAndAdditionalRecords) {
    const auto reply = ask("_web._tcp.service.consul", ns_t_srv, 4096);
    EXPECT_EQ(join(reply.answers, "\n"),
              "_web._tcp.service.consul. SRV 1 1 8001 c0000201.addr.consul.\n"
              "_web._tcp.service.consul. SRV 1 1 8002 c0000202.addr.consul.\n"
              "_web._tcp.service.consul. SRV 1 1 8004 20010db8000000000000000000000004.addr.consul.");
    EXPECT_EQ(join(reply.additional, "\n"),
              "20010db8000000000000000000000004.addr.consul. AAAA 2001:db8::4\n"
              "c0000201.addr.consul. A 192.0.2.1\nc0000202.addr.consul. A 192.0.2.2");
    // SRV targets also resolve on their own.
    EXPECT_EQ(answers("c0000201.addr.consul"), "c0000201.addr.consul. A 192.0.2.1");
    EXPECT_EQ(answers("c000020.addr.consul"), "NXDOMAIN");
    EXPECT_EQ(answers("db.service.consul", ns_t_srv), "db.service.consul. SRV 1 1 5432 db.example.com.");
}

TEST_F(DnsTest, AHostNameBecomesACname) {
    EXPECT_EQ(answers("db.service.consul"), "db.service.consul. CNAME db.example.com.");
}

TEST_F(DnsTest, NodesHaveNames) {
    EXPECT_EQ(answers("worker-1.node.consul"), "worker-1.node.consul. A 198.51.100.7");
    EXPECT_EQ(answers("worker-2.node.consul"), "NXDOMAIN");
}

TEST_F(DnsTest, NegativeResponsesIncludeTheSoa) {
    for (const char* name : {"nosuch.service.consul", "nosuch.consul"}) {
        const auto reply = ask(name, ns_t_a);
        EXPECT_EQ(reply.code, "NXDOMAIN") << name;
        ASSERT_EQ(reply.authority.size(), 1u) << name;
        EXPECT_TRUE(reply.authority[0].starts_with("consul. SOA ns.consul. hostmaster.consul."))
            << reply.authority[0];
    }
    const auto no_mail = ask("web.service.consul", ns_t_mx);  // the name exists but has no MX record
    EXPECT_EQ(no_mail.code, "NOERROR");
    EXPECT_EQ(no_mail.answers.size() + no_mail.authority.size(), 1u);
    EXPECT_EQ(ask("consul", ns_t_soa).answers.size(), 1u);
}

TEST_F(DnsTest, OtherNamesAreRefused) {
    for (const char* name : {"example.com", "consul.example.com", "1.2.0.192.in-addr.arpa", "."})
        EXPECT_EQ(ask(name, ns_t_a).code, "REFUSED") << name;
}

TEST_F(DnsTest, TruncatesOversizedResponses) {
    services_.clear();
    for (int i = 0; i < 200; ++i)
        services_.push_back(service("web", fmt::format("i{}", i), fmt::format("192.0.2.{}", i), 8000 + i));
    const auto plain = ask("web.service.consul", ns_t_a);
    EXPECT_TRUE(plain.truncated);
    EXPECT_LE(plain.bytes, 512u);
    EXPECT_GT(plain.answers.size(), 20u);
    const auto large = ask("web.service.consul", ns_t_a, 4096);
    EXPECT_FALSE(large.truncated);
    EXPECT_EQ(large.answers.size(), 200u);
    // Omitting additional records does not count as truncation.
    const auto ports = ask("web.service.consul", ns_t_srv, 7000);
    EXPECT_FALSE(ports.truncated);
    EXPECT_EQ(ports.answers.size(), 200u);
    EXPECT_LT(ports.additional.size(), 200u);
    EXPECT_EQ(ask(question("web.service.consul", ns_t_srv), 65535).additional.size(), 200u);
}

TEST_F(DnsTest, ShufflesInstances) {
    std::set<std::string> first;
    for (int i = 0; i < 100; ++i) {
        const auto bytes = question("web.service.consul", ns_t_a);
        const auto parsed = read_question(bytes);
        auto services = std::make_shared<cluster::ServiceInstancesResponse>();
        services->mutable_services()->Assign(services_.begin(), services_.end());
        const Catalog catalog(services, std::make_shared<cluster::NodeListResponse>(), nullptr);
        static std::minstd_rand random{3};
        first.insert(std::get<Address>(resolve(*parsed, &catalog, random).answers.at(0).data).bytes);
    }
    EXPECT_EQ(first.size(), 2u);
}

TEST_F(DnsTest, RejectsMalformedQueries) {
    const auto good = question("web.service.consul", ns_t_a, 4096);
    EXPECT_FALSE(read_question(""));
    EXPECT_FALSE(read_question(good.substr(0, 11)));
    auto answer = good;
    answer[2] = static_cast<char>(0x80);
    EXPECT_FALSE(read_question(answer));  // replying to responses could create a packet loop
    for (size_t size = 12; size < good.size(); ++size)
        EXPECT_EQ(ask(good.substr(0, size)).code, "FORMERR") << size;
    auto loop = good;
    loop.replace(12, 2, "\xc0\x0c");
    EXPECT_EQ(ask(loop).code, "FORMERR");
    auto update = good;
    update[2] = 5 << 3;
    EXPECT_EQ(ask(update).code, "NOTIMP");
    auto two = good;
    two[5] = 2;
    EXPECT_EQ(ask(two).code, "FORMERR");
}

}  // namespace
}  // namespace drover::discovery::dns
