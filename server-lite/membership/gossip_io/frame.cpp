// SPDX-License-Identifier: Apache-2.0
#include "server-lite/membership/gossip_io/frame.h"

namespace drover::server::gossip {
namespace {

using namespace std::string_view_literals;
constexpr auto kPlain = "drvg\x01\x00"sv, kSealed = "drvg\x01\x01"sv;
constexpr size_t kMagicBytes = 4;

}  // namespace

Result<std::string> encode(const Packet& packet, const Keys& keys) {
    std::string plain = packet.SerializeAsString();
    if (!keys.any()) return std::string(kPlain) + plain;
    DROVER_TRY(auto sealed, keys.encrypt(plain, kSealed));
    return std::string(kSealed) + sealed;
}

std::string refusal(const Error& error) {
    Packet packet;
    packet.set_refusal(error.message());
    return std::string(kPlain) + packet.SerializeAsString();
}

Result<Packet> decode(std::string_view frame, const Keys& keys) {
    if (frame.size() < kPlain.size() || !frame.starts_with(kPlain.substr(0, kMagicBytes)))
        return make_error(Code::InvalidArgument, "it is no message of drover's servers");
    const auto head = frame.substr(0, kPlain.size());
    const auto body = frame.substr(kPlain.size());
    if (head[kMagicBytes] != kPlain[kMagicBytes])
        return make_error(Code::Unimplemented, "it is of gossip version {}, this server speaks {}",
                          static_cast<int>(static_cast<unsigned char>(head[kMagicBytes])),
                          static_cast<int>(kPlain[kMagicBytes]));
    std::string opened;
    if (head == kSealed) {
        if (!keys.any())
            return make_error(Code::PermissionDenied, "it is encrypted, and this server has no gossip key");
        DROVER_TRY(opened, keys.decrypt(body, kSealed));
    }
    Packet packet;
    const std::string_view plain = head == kSealed ? std::string_view(opened) : body;
    if (!packet.ParseFromArray(plain.data(), static_cast<int>(plain.size())))
        return make_error(Code::InvalidArgument, "it cannot be read");
    if (head == kSealed || !keys.any()) return packet;
    if (packet.body_case() != Packet::kRefusal)
        return make_error(Code::PermissionDenied, "it is not encrypted, and this server has a gossip key");
    Packet only;
    only.set_refusal(packet.refusal());
    return only;
}

}  // namespace drover::server::gossip
