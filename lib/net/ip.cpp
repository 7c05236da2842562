// SPDX-License-Identifier: Apache-2.0
#include "net/ip.h"

#include <arpa/inet.h>

#include "base/ip_address.h"
#include "base/strings.h"

namespace drover::net {
namespace {

Ip with_host_bits(Ip ip, size_t prefix, bool set) {
    for (size_t bit = prefix; bit < ip.bytes.size() * 8; ++bit) {
        char& byte = ip.bytes[bit / 8];
        const int mask = 0x80 >> (bit % 8);
        byte = static_cast<char>(set ? byte | mask : byte & ~mask);
    }
    return ip;
}

}  // namespace

std::optional<Ip> Ip::parse(const std::string& text) {
    Ip ip{ip_address_bytes(text)};
    if (ip.bytes.empty() || text.find('\0') != std::string::npos) return std::nullopt;
    return ip;
}

std::string Ip::text() const {
    char out[INET6_ADDRSTRLEN] = {};
    ::inet_ntop(family(), bytes.data(), out, sizeof out);
    return out;
}

Ip Ip::next() const {
    Ip out = *this;
    for (auto byte = out.bytes.rbegin(); byte != out.bytes.rend(); ++byte) {
        *byte = static_cast<char>(*byte + 1);
        if (*byte != 0) break;
    }
    return out;
}

std::optional<Subnet> Subnet::parse(const std::string& text) {
    const auto parts = split(text, '/');
    if (parts.size() != 2) return std::nullopt;
    const auto ip = Ip::parse(parts[0]);
    const auto bits = parse_uint(parts[1]);
    if (!ip || !bits || *bits == 0 || *bits > ip->bytes.size() * 8 - 2) return std::nullopt;
    return Subnet{with_host_bits(*ip, *bits, false), static_cast<uint8_t>(*bits)};
}

bool Subnet::contains(const Ip& ip) const {
    return with_host_bits(ip, prefix, false) == network;
}

Ip Subnet::last() const {
    return with_host_bits(network, prefix, true);
}

}  // namespace drover::net
