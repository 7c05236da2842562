// SPDX-License-Identifier: Apache-2.0
// Fuzzes DNS query handling, which must not crash, hang or exceed the response size limit.
#include "api/discovery/dns/message.h"
#include "api/discovery/dns/resolve.h"
#include "base/result.h"
#include "proto/cluster/cluster.pb.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace drover::discovery;
    static const Catalog* const kCatalog = [] {
        auto services = std::make_shared<drover::cluster::ServiceInstancesResponse>();
        for (int i = 1; i < 100; ++i) {
            auto& service = *services->add_services();
            service.set_namespace_(i % 5 == 0 ? "Blue" : "default");
            service.set_service_name("web");
            service.set_address(i % 3 == 0 ? "host.example" : i % 2 == 0 ? "2001:db8::1" : "192.0.2.1");
            service.set_port(i);
        }
        return new Catalog(services, std::make_shared<drover::cluster::NodeListResponse>(), nullptr);
    }();
    static std::minstd_rand random;
    const auto question = dns::read_question({reinterpret_cast<const char*>(data), size});
    if (!question) return 0;
    const auto answer = dns::resolve(*question, kCatalog, random);
    DROVER_ASSERT(dns::write_answer(*question, answer, question->udp_bytes_max).size() <=
                  question->udp_bytes_max);
    return 0;
}
