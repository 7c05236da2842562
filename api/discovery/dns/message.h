// SPDX-License-Identifier: Apache-2.0
// DNS on the wire (RFC 1035, 2782, 6891): a question out of bytes, an answer into bytes. Pure; the bytes may
// be anybody's.
#pragma once
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

namespace drover::discovery::dns {

using Name = std::vector<std::string>;  // its labels, the root's left out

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
    Rcode fault = Rcode::NoError;  // why it cannot be answered; the fields below may be missing then
    Name name;                     // as written, in upper or lower case
    Type type = Type::A;
    uint16_t network = kInternet;  // its class
    bool edns = false;
    size_t udp_bytes_max = 0;  // that the asker takes
};

// Nullopt for what deserves no answer: too short, or an answer itself.
std::optional<Question> read_question(std::string_view bytes);

struct Address {
    std::string bytes;  // 4 or 16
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
    std::variant<Address, Srv, Name, Soa> data;  // Name: a CNAME
};

struct Answer {
    Rcode code = Rcode::NoError;
    bool authoritative = true;
    std::vector<Record> answers;
    std::vector<Record> authority;
    std::vector<Record> additional;
};

// At most `bytes_max` bytes. What does not fit is left out whole; when that is an answer, the asker is told
// (TC).
std::string write_answer(const Question& question, const Answer& answer, size_t bytes_max);

}  // namespace drover::discovery::dns
