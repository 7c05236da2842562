// SPDX-License-Identifier: Apache-2.0
// Fuzzes the server's small parsers: messages from peers, peers.json, and text in requests.
#include <google/protobuf/stubs/logging.h>

#include "proto/raft/peer.pb.h"
#include "server-lite/admission/rules.h"
#include "server-lite/auth/login/claims.h"
#include "server-lite/log/peers_file.h"
#include "server-lite/log/raft_io/wire.h"
#include "server-lite/membership/gossip/pool.h"
#include "server-lite/membership/gossip_io/frame.h"
#include "server-lite/rpc/ordered_list.h"
#include "server-lite/scheduler/hardware/version.h"

// Delivers a packet as a datagram and as a stream request, then lets the pool act on what it has learned.
static void deliver(drover::server::gossip::Packet packet) {
    using namespace drover::server::gossip;
    Member self;
    self.set_name("a");
    self.set_host("127.0.0.1");
    self.set_port(1);
    Pool pool("wan", kWan, self, 1, 0);
    packet.set_pool(pool.id());
    (void)pool.step(0, {"127.0.0.2", 1}, packet);
    (void)pool.answer(0, packet);
    for (int64_t minutes = 0; minutes < 3; ++minutes) pool.tick(minutes * drover::kMinute);
    (void)pool.ready();
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace drover::server;
    static const auto kNoKeys = gossip::Keys::open("", "").value();
    static const auto kKeys = gossip::Keys::open("", "AAAAAAAAAAAAAAAAAAAAAA==").value();
    const google::protobuf::LogSilencer quiet;
    const std::string text(reinterpret_cast<const char*>(data), size);

    (void)gossip::decode(text, kNoKeys);
    if (gossip::Packet packet; packet.ParseFromString(text)) deliver(packet);
    // When gossip is encrypted, the only packet accepted from a peer without the key is a refusal.
    if (const auto packet = gossip::decode(text, kKeys)) DROVER_ASSERT(packet->has_refusal());
    if (drover::raftwire::Envelope envelope; envelope.ParseFromString(text)) (void)raft::from_wire(envelope);
    (void)raft::decode_members(text);
    (void)read_peers(text, {});

    if (const auto rules = admission::parse_rules("policy", text)) (void)admission::check_rules(*rules);
    (void)ListPosition::parse(text);
    (void)check_placeholders(text, true);
    const size_t newline = text.find('\n');
    for (const auto rules : {VersionRules::Lenient, VersionRules::Semver})
        (void)version_matches(text.substr(0, newline), text.substr(newline + 1), rules);
    return 0;
}
