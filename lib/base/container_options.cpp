// SPDX-License-Identifier: Apache-2.0
#include "base/container_options.h"

#include "base/strings.h"

namespace drover {

Result<ContainerBind> parse_container_volume(std::string_view text) {
    const auto parts = split(text, ':');
    if (parts.size() < 2 || parts.size() > 3 || parts[0].empty() || parts[1].empty())
        return make_error(Code::InvalidArgument,
                          R"(volumes: expected "host:container" or "host:container:options", found "{}")",
                          text);
    if (!parts[1].starts_with('/'))
        return make_error(Code::InvalidArgument, R"(volumes: "{}" in "{}" is not an absolute path)", parts[1],
                          text);
    return ContainerBind{parts[0], parts[1], parts.size() == 3 ? parts[2] : ""};
}

Result<ContainerUlimit> parse_container_ulimit(const std::string& name, std::string_view text) {
    const auto parts = split(text, ':');
    const auto soft = parse_int(parts[0]);
    const auto hard = parts.size() > 1 ? parse_int(parts[1]) : soft;
    if (parts.size() > 2 || !soft || !hard)
        return make_error(Code::InvalidArgument, R"(ulimit.{}: expected "soft" or "soft:hard", found "{}")",
                          name, text);
    return ContainerUlimit{name, *soft, *hard};
}

Status check_container_work_dir(std::string_view path) {
    if (path.empty() || path.starts_with('/')) return {};
    return make_error(Code::InvalidArgument, R"(work_dir: must be an absolute path, found "{}")", path);
}

Status check_container_mount_target(std::string_view path) {
    if (path.starts_with('/')) return {};
    return make_error(Code::InvalidArgument, R"(mount: target: "{}" is not an absolute path)", path);
}

bool shares_container_network(std::string_view network_mode) {
    return network_mode == "host" || network_mode.starts_with("container:");
}

Error unknown_container_port(std::string_view entry, const std::vector<std::string>& labels) {
    const auto lead = fmt::format(R"(ports: the group's network has no port "{}")", entry);
    // Docker's form is [[ADDRESS:]HOST_PORT:]CONTAINER_PORT[/PROTOCOL].
    const auto numbers = split(entry.substr(0, entry.find('/')), ':');
    const bool is_number = parse_uint(numbers.back()).has_value();
    if (!is_number && !labels.empty())
        return make_error(Code::InvalidArgument, "{}. Its ports are: {}", lead, join(labels, ", "));
    const auto label = is_number ? std::string_view("http") : entry;
    const bool has_host_port = is_number && numbers.size() > 1;
    return make_error(Code::InvalidArgument,
                      "{0}. The list takes labels. Write ports = [\"{1}\"], and in the group:\n"
                      "  network {{\n    port \"{1}\" {{\n{2}      to{3} = {4}\n    }}\n  }}",
                      lead, label,
                      has_host_port ? fmt::format("      static = {}\n", numbers.rbegin()[1]) : "",
                      has_host_port ? "    " : "", is_number ? numbers.back() : "CONTAINER_PORT");
}

}  // namespace drover
