// SPDX-License-Identifier: Apache-2.0
// Parses untrusted DNS queries and serializes responses (RFC 1035, 2782, 6891).
#pragma once
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

namespace drover::discovery::dns {

using Name = std::vector<std::string>;  // labels, without the root

enum class Type : uint16_t { A = 1, CNAME = 5, SOA = 6, AAAA = 28, SRV = 33, OPT = 41, ANY = 255 };
enum class Rcode {
    NoError = 0,
    FormErr = 1,
    ServFail = 2,
    NxDomain = 3,
    NotImp = 4,
    Refused = 5,
    BadVers = 16
};

constexpr uint16_t kInternet = 1;

struct Question {
    uint16_t id = 0;
    bool recursion_desired = false;
    uint8_t opcode = 0;
    Rcode fault = Rcode::NoError;  // if this is an error, the fields below may be unset
    Name name;                     // case is preserved
    Type type = Type::A;
    uint16_t qclass = kInternet;
    bool edns = false;
    size_t udp_bytes_max = 0;  // largest UDP response that the client accepts
};

// Parses a DNS query. Returns nullopt if the packet must be ignored, because its header is truncated or it is
// a response.
std::optional<Question> read_question(std::string_view bytes);

struct Address {
    std::string bytes;  // 4 bytes for IPv4, 16 for IPv6
};
struct Srv {
    uint16_t port = 0;
    Name target;
};
struct Soa {
    Name server;
    Name mailbox;
    uint32_t serial = 0;
};
struct Record {
    Name name;
    std::variant<Address, Srv, Name, Soa> data;  // a Name is a CNAME target
};

struct Answer {
    Rcode code = Rcode::NoError;
    bool authoritative = true;
    std::vector<Record> answers;
    std::vector<Record> authority;
    std::vector<Record> additional;
};

// Serializes a response of at most `bytes_max` bytes. Omits the records that do not fit, and sets the TC
// (truncated) flag if an answer record is among them.
std::string write_answer(const Question& question, const Answer& answer, size_t bytes_max);

}  // namespace drover::discovery::dns
