// SPDX-License-Identifier: Apache-2.0
// What the catalogue says to a question of DNS. Below `consul` and, the same, `drover`:
//
//   [TAG.]NAME.service[.DATACENTER]    addresses of the service's healthy instances; ports too, by SRV
//   _NAME._TAG.service[.DATACENTER]    the same (RFC 2782); the tag "tcp" stands for none
//   NODE.node[.DATACENTER]             the address of a node
//   HEX.addr[.DATACENTER]              the address that the digits are: what SRV records point to
//
// In place of .DATACENTER, a name may have .NAMESPACE.ns, .DATACENTER.dc, or both in either order.
// Upper and lower case are the same. Anything else is refused: this is no resolver for other names. Pure.
#pragma once
#include <random>

#include "api/discovery/catalog.h"
#include "api/discovery/dns/message.h"

namespace drover::discovery::dns {

// The instances come in random order. `catalogue` may be null: nothing is known yet.
Answer resolve(const Question& question, const Catalog* catalog, std::minstd_rand& random);

}  // namespace drover::discovery::dns
