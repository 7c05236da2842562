// SPDX-License-Identifier: Apache-2.0
#include "drivers/docker/single_tar.h"

#include <fmt/format.h>

#include <charconv>

namespace drover::drivers {

constexpr size_t kTarBlock = 512;

std::string tar_of_file(std::string_view name, unsigned mode, std::string_view content) {
    std::string head(kTarBlock, '\0');
    auto put = [&](size_t at, std::string_view text) { head.replace(at, text.size(), text); };
    put(0, name);
    put(100, fmt::format("{:07o}", mode));
    put(108, "0000000");
    put(116, "0000000");
    put(124, fmt::format("{:011o}", content.size()));
    put(136, "00000000000");
    put(148, "        ");
    put(156, "0");
    put(257, std::string_view("ustar\0"
                              "00",
                              8));
    unsigned sum = 0;
    for (char c : head) sum += static_cast<unsigned char>(c);
    put(148, fmt::format("{:06o}", sum));
    head[154] = '\0';
    std::string tar = head + std::string(content);
    tar.append((kTarBlock - content.size() % kTarBlock) % kTarBlock + 2 * kTarBlock, '\0');
    return tar;
}

std::optional<std::string> file_in_tar(std::string_view tar) {
    size_t size = 0;
    if (tar.size() < kTarBlock || tar[156] != '0' ||
        std::from_chars(&tar[124], &tar[136], size, 8).ec != std::errc() || size > tar.size() - kTarBlock)
        return std::nullopt;
    return std::string(tar.substr(kTarBlock, size));
}

}  // namespace drover::drivers
