// SPDX-License-Identifier: Apache-2.0
#include "net/ip.h"
#include "net/iptables.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace drover::net;
    const std::string text(reinterpret_cast<const char*>(data), size);
    parse_dnat_rules(text);
    if (const auto subnet = Subnet::parse(text)) {
        DROVER_ASSERT(subnet->contains(subnet->gateway().next()));
        DROVER_ASSERT(!subnet->contains(subnet->last().next()));
        DROVER_ASSERT(Ip::parse(subnet->last().text()) == subnet->last());
    }
    return 0;
}
