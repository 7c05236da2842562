// SPDX-License-Identifier: Apache-2.0
#include "agent/artifacts/checksum.h"

#include <unistd.h>

#include <vector>

#include "base/hex.h"
#include "base/strings.h"
#include "crypto/digest.h"

namespace drover::agent {
namespace {

constexpr std::pair<const char*, size_t> kKinds[] = {
    {"md5", 32}, {"sha1", 40}, {"sha256", 64}, {"sha512", 128}};

bool is_hex(std::string_view text) {
    return !text.empty() && text.find_first_not_of("0123456789abcdef") == std::string_view::npos;
}

std::string base_name(std::string_view path) {
    return std::string(path.substr(path.rfind('/') + 1));
}

}  // namespace

Result<Checksum> parse_checksum(std::string_view text) {
    if (text.find("://") != text.npos)  // not quoted, since it may hold credentials
        return make_error(Code::InvalidArgument, "checksum is a URL: write \"file:\" before it");
    const std::string all = to_lower(trim(text));
    const size_t colon = all.find(':');
    Checksum sum{colon == std::string::npos ? "" : all.substr(0, colon),
                 all.substr(colon == std::string::npos ? 0 : colon + 1)};
    for (const auto& [kind, digits] : kKinds) {
        if (sum.hex.size() != digits || !is_hex(sum.hex) || (!sum.kind.empty() && sum.kind != kind)) continue;
        sum.kind = kind;
        return sum;
    }
    return make_error(Code::InvalidArgument,
                      "checksum \"{}\": expected md5:, sha1:, sha256: or sha512: followed by a hex digest",
                      text);
}

Result<Checksum> find_checksum(std::string_view sums, const std::string& name) {
    std::vector<std::string> lines;
    for (const std::string& line : split(sums, '\n'))
        if (!trim(line).empty()) lines.emplace_back(trim(line));
    for (const std::string& line : lines) {
        const size_t open = line.find(" ("), close = line.rfind(") = ");
        if (open != std::string::npos && close != std::string::npos && open < close) {
            if (base_name(line.substr(open + 2, close - open - 2)) == name)
                return parse_checksum(line.substr(0, open) + ":" + line.substr(close + 4));
            continue;
        }
        const size_t blank = line.find_first_of(" \t");
        if (blank == std::string::npos) {
            if (lines.size() == 1) return parse_checksum(line);
            continue;
        }
        std::string_view file = trim(std::string_view(line).substr(blank));
        if (starts_with(file, "*")) file.remove_prefix(1);
        if (base_name(file) == name) return parse_checksum(line.substr(0, blank));
    }
    return make_error(Code::NotFound, "the checksum file has no entry for \"{}\"", name);
}

Status check_file(int fd, const Checksum& expected) {
    DROVER_TRY(auto hasher, crypto::Hasher::create(expected.kind));
    std::vector<char> buffer(1u << 20);
    for (off_t at = 0;;) {
        const ssize_t got = ::pread(fd, buffer.data(), buffer.size(), at);
        if (got < 0 && errno == EINTR) continue;
        if (got < 0) return Error::from_errno("read the downloaded file");
        if (got == 0) break;
        hasher.update({buffer.data(), static_cast<size_t>(got)});
        at += got;
    }
    const auto found = hex(hasher.finish());
    if (found == expected.hex) return {};
    return make_error(Code::FailedPrecondition, "checksum mismatch: expected {}, found {}:{}",
                      expected.text(), expected.kind, found);
}

}  // namespace drover::agent
