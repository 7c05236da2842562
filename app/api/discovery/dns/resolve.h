// SPDX-License-Identifier: Apache-2.0
// Resolves these names, case-insensitively, in the domains `consul` and `drover`:
//
//   [TAG.]NAME.service[.DATACENTER]   addresses or SRV records of the healthy instances
//   _NAME._TAG.service[.DATACENTER]   the same (RFC 2782); the tag "tcp" matches all instances
//   NODE.node[.DATACENTER]            a node's address
//   HEX.addr[.DATACENTER]             a hex-encoded address, used as an SRV target
//
// In place of .DATACENTER, a name may have .NAMESPACE.ns, .DATACENTER.dc, or both in either order. Queries
// for other domains are refused.
#pragma once
#include <random>

#include "api/discovery/catalog.h"
#include "api/discovery/dns/message.h"

namespace drover::discovery::dns {

// Answers a DNS question from the catalog, listing service instances in random order. Answers SERVFAIL if
// `catalog` is null.
Answer resolve(const Question& question, const Catalog* catalog, std::minstd_rand& random);

}  // namespace drover::discovery::dns
