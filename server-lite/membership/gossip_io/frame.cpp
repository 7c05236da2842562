// SPDX-License-Identifier: Apache-2.0
#include "server-lite/membership/gossip_io/frame.h"

namespace drover::server::gossip {
namespace {

using namespace std::string_view_literals;
constexpr auto kPlain = "drvg\x01\x00"sv, kEncrypted = "drvg\x01\x01"sv;
constexpr size_t kMagicBytes = 4;

}  // namespace

Result<std::string> encode(const Packet& packet, const Keys& keys) {
    std::string plain = packet.SerializeAsString();
    if (!keys.any()) return std::string(kPlain) + plain;
    DROVER_TRY(auto ciphertext, keys.encrypt(plain, kEncrypted));
    return std::string(kEncrypted) + ciphertext;
}

std::string refusal(const Error& error) {
    Packet packet;
    packet.set_refusal(error.message());
    return std::string(kPlain) + packet.SerializeAsString();
}

Result<Packet> decode(std::string_view frame, const Keys& keys) {
    if (frame.size() < kPlain.size() || !frame.starts_with(kPlain.substr(0, kMagicBytes)))
        return make_error(Code::InvalidArgument, "not a drover gossip message");
    const auto head = frame.substr(0, kPlain.size());
    const auto body = frame.substr(kPlain.size());
    if (head[kMagicBytes] != kPlain[kMagicBytes])
        return make_error(Code::Unimplemented, "the message has gossip version {}, but this server uses {}",
                          static_cast<int>(static_cast<unsigned char>(head[kMagicBytes])),
                          static_cast<int>(kPlain[kMagicBytes]));
    std::string opened;
    if (head == kEncrypted) {
        if (!keys.any())
            return make_error(Code::PermissionDenied,
                              "the message is encrypted, but this server has no gossip key");
        DROVER_TRY(opened, keys.decrypt(body, kEncrypted));
    }
    Packet packet;
    const std::string_view plain = head == kEncrypted ? std::string_view(opened) : body;
    if (!packet.ParseFromArray(plain.data(), static_cast<int>(plain.size())))
        return make_error(Code::InvalidArgument, "the message is malformed");
    if (head == kEncrypted || !keys.any()) return packet;
    if (packet.body_case() != Packet::kRefusal)
        return make_error(Code::PermissionDenied,
                          "the message is not encrypted, but this server has a gossip key");
    Packet only;
    only.set_refusal(packet.refusal());
    return only;
}

}  // namespace drover::server::gossip
