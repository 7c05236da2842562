// SPDX-License-Identifier: Apache-2.0
// Determines when an agent's certificate and its CA expire, and when to start warning about it.
#pragma once
#include "tls/identity.h"

namespace drover::tls {

struct Expiry {
    bool is_ca = false;
    bool from_cluster_ca = false;
    std::string name;        // the common name
    int64_t expires = 0;     // unix ns
    int64_t warning_ns = 0;  // how long before `expires` warnings begin

    bool expired(int64_t now) const { return now >= expires; }
    bool needs_warning(int64_t now) const { return now >= expires - warning_ns; }
    std::string_view fix() const;
};

// Returns the expiry of the certificate and, if its issuer is found, of the first CA in its chain to expire.
// Other CAs in the bundle are ignored. Returns nothing if the files cannot be parsed.
std::vector<Expiry> expiries(const Identity::Pems& pems);

}  // namespace drover::tls
