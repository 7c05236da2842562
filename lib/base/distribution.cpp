// SPDX-License-Identifier: Apache-2.0
#include "base/distribution.h"

#include "base/files.h"
#include "base/strings.h"

namespace drover {
namespace {

struct RedHatPackage {
    std::string_view debian_name, name, remark;
};
constexpr RedHatPackage kRedHatPackages[] = {
    {"default-jre-headless", "java-21-openjdk-headless", ""},
    {"docker.io", "docker-ce", ", from Docker's repository"},
    {"iptables", "iptables-nft", ""},
    {"qemu-system-x86", "qemu-kvm", "; on RHEL, link /usr/libexec/qemu-kvm into PATH as qemu-system-x86_64"},
    {"tini", "tini", "; RHEL has it in EPEL"},
};

std::string dnf_hint(std::string_view packages) {
    auto names = split(packages, ' ');
    std::string remarks;
    for (auto& name : names) {
        for (const auto& package : kRedHatPackages) {
            if (name != package.debian_name) continue;
            name = package.name;
            remarks += package.remark;
        }
    }
    return fmt::format("`dnf install {}`{}", join(names, " "), remarks);
}

}  // namespace

std::string os_release_value(std::string_view text, std::string_view key) {
    for (const auto& line : split(text, '\n')) {
        const auto equals = line.find('=');
        if (equals == std::string::npos || trim(std::string_view(line).substr(0, equals)) != key) continue;
        std::string_view value = trim(std::string_view(line).substr(equals + 1));
        if (value.size() >= 2 && (value.front() == '"' || value.front() == '\'') &&
            value.back() == value.front()) {
            value = value.substr(1, value.size() - 2);
        }
        return std::string(value);
    }
    return "";
}

std::string host_os_release() {
    for (const char* path : {"/etc/os-release", "/usr/lib/os-release"})
        if (auto text = read_file(path)) return *text;
    return "";
}

std::string install_hint(std::string_view packages, std::string_view os_release) {
    const auto ids = os_release_value(os_release, "ID") + " " + os_release_value(os_release, "ID_LIKE");
    for (const auto& id : split(ids, ' ')) {
        if (id == "debian" || id == "ubuntu") return fmt::format("`apt install {}`", packages);
        if (id == "rhel" || id == "fedora") return dnf_hint(packages);
    }
    return fmt::format("packaged by Debian as {}", join(split(packages, ' '), " and "));
}

}  // namespace drover
