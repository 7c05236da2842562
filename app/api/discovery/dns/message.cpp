// SPDX-License-Identifier: Apache-2.0
#include "api/discovery/dns/message.h"

#include <map>

#include "api/discovery/limits.h"
#include "base/strings.h"

namespace drover::discovery::dns {
namespace {

constexpr size_t kHeaderBytes = 12;
constexpr size_t kNameBytesMax = 255;
constexpr uint8_t kPointer = 0xc0;
constexpr size_t kPointerMax = 0x3fff;
constexpr size_t kOptBytes = 11;

class Reader {
 public:
    explicit Reader(std::string_view bytes) : bytes_(bytes) {}
    bool failed() const { return failed_; }

    uint8_t byte() {
        if (at_ >= bytes_.size()) {
            failed_ = true;
            return 0;
        }
        return static_cast<uint8_t>(bytes_[at_++]);
    }
    uint16_t number() {
        const uint16_t high = byte();
        return static_cast<uint16_t>(high << 8 | byte());
    }
    void skip(size_t count) {
        if (count > bytes_.size() - at_) {
            failed_ = true;
            count = bytes_.size() - at_;
        }
        at_ += count;
    }
    // Reads the question's name. Rejects compression pointers: the packet has no earlier name to point to.
    Name plain_name() {
        Name name;
        size_t total = 1;
        while (const uint8_t length = byte()) {
            total += length + 1u;
            if ((length & kPointer) != 0 || length > bytes_.size() - at_ || total > kNameBytesMax) {
                failed_ = true;
                return {};
            }
            name.emplace_back(bytes_.substr(at_, length));
            at_ += length;
        }
        return name;
    }
    void skip_name() {
        while (const uint8_t length = byte()) {
            if ((length & kPointer) == kPointer) return skip(1);
            skip(length);
        }
    }

 private:
    std::string_view bytes_;
    size_t at_ = 0;
    bool failed_ = false;
};

// Reads the EDNS options from the additional records.
void read_additional(Reader& in, size_t records, Question& question) {
    for (; records > 0 && !in.failed(); --records) {
        in.skip_name();
        const auto type = static_cast<Type>(in.number());
        const uint16_t udp_bytes = in.number();  // an OPT record stores the UDP size in the class field
        in.skip(1);
        const uint8_t version = in.byte();
        in.skip(2);
        in.skip(in.number());
        if (type != Type::OPT || in.failed()) continue;
        question.edns = true;
        question.udp_bytes_max = std::clamp<size_t>(udp_bytes, kUdpBytesPlain, kUdpBytesMax);
        if (version != 0) question.fault = Rcode::BadVers;
    }
}

class Writer {
 public:
    explicit Writer(size_t bytes_max) : bytes_max_(bytes_max) {}

    void byte(size_t value) { out_.push_back(static_cast<char>(value)); }
    void number(size_t value) {
        byte(value >> 8 & 0xff);
        byte(value & 0xff);
    }
    void long_number(size_t value) {
        number(value >> 16 & 0xffff);
        number(value & 0xffff);
    }
    // Writes a name, compressing the longest suffix that was written before.
    void name(const Name& name) {
        for (auto label = name.begin(); label != name.end(); ++label) {
            std::string rest;
            for (auto it = label; it != name.end(); ++it) rest += static_cast<char>(it->size()) + *it;
            const auto [known, added] = names_.emplace(std::move(rest), out_.size());
            if (!added) return number(size_t{kPointer} << 8 | known->second);
            if (out_.size() > kPointerMax) names_.erase(known);
            byte(label->size());
            out_ += *label;
        }
        byte(0);
    }
    // Returns false and writes nothing if the record does not fit.
    bool record(const Record& record) {
        const size_t start = out_.size();
        name(record.name);
        const size_t type_at = out_.size();
        number(0);
        number(kInternet);
        long_number(kTtlSeconds);
        number(0);
        const size_t data_at = out_.size();
        const Type type = std::visit([&](const auto& data) { return write(data); }, record.data);
        set_number(type_at, static_cast<size_t>(type));
        set_number(data_at - 2, out_.size() - data_at);
        if (out_.size() <= bytes_max_) return true;
        out_.resize(start);
        std::erase_if(names_, [&](const auto& known) { return known.second >= start; });
        return false;
    }
    size_t records(const std::vector<Record>& records) {
        size_t count = 0;
        while (count < records.size() && record(records[count])) ++count;
        return count;
    }
    void set_number(size_t at, size_t value) {
        out_[at] = static_cast<char>(value >> 8 & 0xff);
        out_[at + 1] = static_cast<char>(value & 0xff);
    }
    void reserve(size_t bytes) { bytes_max_ -= bytes; }
    std::string take() { return std::move(out_); }

 private:
    Type write(const Address& address) {
        out_ += address.bytes;
        return address.bytes.size() == 4 ? Type::A : Type::AAAA;
    }
    Type write(const Srv& srv) {
        number(1);  // all instances have the same priority and weight
        number(1);
        number(srv.port);
        name(srv.target);
        return Type::SRV;
    }
    Type write(const Name& alias) {
        name(alias);
        return Type::CNAME;
    }
    Type write(const Soa& soa) {
        name(soa.server);
        name(soa.mailbox);
        long_number(soa.serial);
        for (const size_t seconds : {3600u, 600u, 86400u})
            long_number(seconds);  // refresh, retry and expire; unused without secondaries
        long_number(kTtlSeconds);  // TTL for negative caching
        return Type::SOA;
    }

    size_t bytes_max_;
    std::string out_;
    std::map<std::string, size_t> names_;  // offsets of the names written so far, keyed by wire format
};

}  // namespace

std::optional<Question> read_question(std::string_view bytes) {
    Reader in(bytes);
    Question question;
    question.id = in.number();
    const uint8_t flags = in.byte();
    in.skip(1);
    const uint16_t questions = in.number();
    const size_t others = size_t{in.number()} + in.number() + in.number();
    if (in.failed() || (flags & 0x80) != 0) return std::nullopt;
    question.recursion_desired = (flags & 1) != 0;
    question.opcode = flags >> 3 & 15;
    question.udp_bytes_max = kUdpBytesPlain;
    if (question.opcode != 0) {
        question.fault = Rcode::NotImp;
        return question;
    }
    if (questions == 1) {
        question.name = in.plain_name();
        question.type = static_cast<Type>(in.number());
        question.qclass = in.number();
        read_additional(in, others, question);
    }
    if (questions != 1 || in.failed()) {
        question.fault = Rcode::FormErr;
        question.name.clear();
    }
    return question;
}

std::string write_answer(const Question& question, const Answer& answer, size_t bytes_max) {
    Writer out(bytes_max);
    const auto code = static_cast<size_t>(answer.code);
    const bool has_question = question.fault == Rcode::NoError || question.fault == Rcode::BadVers;
    out.number(question.id);
    out.byte(0x80u | static_cast<size_t>(question.opcode) << 3 | (answer.authoritative ? 4u : 0u) |
             (question.recursion_desired ? 1u : 0u));
    out.byte(code & 15);
    for (int i = 0; i < 4; ++i) out.number(0);
    if (has_question) {
        out.set_number(4, 1);
        out.name(question.name);
        out.number(static_cast<size_t>(question.type));
        out.number(question.qclass);
    }
    if (question.edns) out.reserve(kOptBytes);
    const size_t answers = out.records(answer.answers);
    const bool truncated = answers < answer.answers.size();
    const size_t authority = truncated ? 0 : out.records(answer.authority);
    const size_t additional = truncated ? 0 : out.records(answer.additional);
    if (question.edns) {
        out.byte(0);
        out.number(static_cast<size_t>(Type::OPT));
        out.number(kUdpBytesMax);
        out.byte(code >> 4);
        out.byte(0);  // EDNS version
        out.number(0);
        out.number(0);
    }
    out.set_number(6, answers);
    out.set_number(8, authority);
    out.set_number(10, additional + (question.edns ? 1 : 0));
    auto bytes = out.take();
    if (truncated) bytes[2] = static_cast<char>(static_cast<uint8_t>(bytes[2]) | 2);
    return bytes;
}

}  // namespace drover::discovery::dns
