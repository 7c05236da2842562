// SPDX-License-Identifier: Apache-2.0
#pragma once
#include <cstdio>
#include <optional>
#include <string>

#include <fmt/format.h>

namespace drover {

// Normalizes a PCI address to the kernel's form, "0000:3b:00.0", or returns nullopt if it is invalid.
// NVIDIA's tools print an eight-digit domain in uppercase, and lspci omits the domain.
inline std::optional<std::string> pci_address(const std::string& text) {
    const std::string whole = text.find(':') == text.rfind(':') ? "0:" + text : text;
    unsigned domain = 0, bus = 0, device = 0, function = 0;
    int used = 0;
    if (whole.find_first_not_of("0123456789abcdefABCDEF:.") != std::string::npos ||
        std::sscanf(whole.c_str(), "%8x:%2x:%2x.%1x%n", &domain, &bus, &device, &function, &used) != 4 ||
        static_cast<size_t>(used) != whole.size())
        return std::nullopt;
    return fmt::format("{:04x}:{:02x}:{:02x}.{:x}", domain, bus, device, function);
}

}  // namespace drover
