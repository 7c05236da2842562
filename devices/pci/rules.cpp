// SPDX-License-Identifier: Apache-2.0
#include "devices/pci/rules.h"

#include <glob.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include <filesystem>

#include "base/pci_address.h"
#include "cdi/spec.h"
#include "devices/sysfs.h"

namespace drover::devices {
namespace {

std::string hex_digits(const std::string& text) {
    return to_lower(text.starts_with("0x") ? text.substr(2) : text);
}

std::string link_name(const std::string& path) {
    std::error_code ignored;
    return std::filesystem::read_symlink(path, ignored).filename();
}

// Collects the device files registered in a sysfs directory and up to three levels below it.
void add_nodes_below(const std::string& dir, int depth, std::vector<std::string>& out) {
    constexpr int kDepth = 3;
    if (const auto name = sysfs::pairs(dir + "/uevent", '=')["DEVNAME"];
        !name.empty() && name.find("..") == name.npos)
        out.push_back("/dev/" + name);
    if (depth == kDepth) return;
    for (const auto& name : sysfs::names(dir)) {
        struct stat st {};
        const auto path = join_path(dir, name);
        if (!pci_address(name) && ::lstat(path.c_str(), &st) == 0 && S_ISDIR(st.st_mode))
            add_nodes_below(path, depth + 1, out);
    }
}

std::vector<RuleMatch> pci_matches(const PciRule& rule, const std::string& root) {
    std::vector<RuleMatch> out;
    const auto all = root + "/sys/bus/pci/devices/";
    for (const auto& address : sysfs::names(all)) {
        const auto dir = all + address, driver = link_name(dir + "/driver");
        const auto is = [&dir](const char* file, const std::string& wanted) {
            return hex_digits(sysfs::text(dir + file)).starts_with(hex_digits(wanted));
        };
        if (!pci_address(address) || !is("/vendor", rule.vendor_id) || !is("/device", rule.device_id) ||
            !is("/class", rule.class_id) || (!rule.driver.empty() && driver != rule.driver))
            continue;
        auto& match = out.emplace_back();
        match.device.id = match.device.pci_bus_id = match.exclusive = address;
        if (driver != "vfio-pci") {
            add_nodes_below(dir, 0, match.nodes);
            std::erase_if(match.nodes, [](const std::string& path) {  // these manage the whole fabric
                return path.starts_with("/dev/infiniband/umad") || path.starts_with("/dev/infiniband/issm");
            });
            // A GPU's other files, such as its firmware interface, I2C buses and frame buffer, are not for
            // tasks.
            const auto is_drm = [](const std::string& path) { return path.starts_with("/dev/dri/"); };
            const bool is_display_controller = is("/class", "03");
            if (is_display_controller && std::ranges::any_of(match.nodes, is_drm))
                std::erase_if(match.nodes, std::not_fn(is_drm));
            continue;
        }
        // This file grants access to the whole IOMMU group.
        match.exclusive = "/dev/vfio/" + link_name(dir + "/iommu_group");
        match.nodes = {"/dev/vfio/vfio", match.exclusive};
    }
    return out;
}

std::vector<RuleMatch> path_matches(const PciRule& rule, const std::string& root) {
    std::vector<RuleMatch> out;
    for (const auto& pattern : rule.paths) {
        glob_t found{};
        ::glob((root + pattern).c_str(), 0, nullptr, &found);
        for (size_t i = 0; i < found.gl_pathc; ++i) {
            struct stat st {};
            if (::stat(found.gl_pathv[i], &st) != 0 || !S_ISCHR(st.st_mode)) continue;
            auto& match = out.emplace_back();
            match.device.id = valid_utf8(found.gl_pathv[i] + root.size());
            match.nodes = {match.device.id};
            match.exclusive = fmt::format("{}:{}", major(st.st_rdev), minor(st.st_rdev));
            std::error_code ignored;
            for (const auto& part :
                 std::filesystem::read_symlink(root + "/sys/dev/char/" + match.exclusive, ignored))
                // The last PCI address in the sysfs path is that of the controller that the device is
                // attached to.
                if (pci_address(part)) match.device.pci_bus_id = part;
        }
        ::globfree(&found);
    }
    return out;
}

}  // namespace

const sdk::Schema<PciConfig>& pci_schema() {
    using R = PciRule;
    static const auto rule = sdk::Schema<R>()
                                 .required("name", &R::name)
                                 .optional("vendor_id", &R::vendor_id)
                                 .optional("device_id", &R::device_id)
                                 .optional("class_id", &R::class_id)
                                 .optional("driver", &R::driver)
                                 .optional("paths", &R::paths)
                                 .optional("replicas", &R::replicas)
                                 .optional("accelerator", &R::accelerator)
                                 .optional("cdi_kind", &R::cdi_kind)
                                 .optional("attributes", &R::attributes);
    static const auto schema = sdk::Schema<PciConfig>().blocks("rule", &PciConfig::rules, rule);
    return schema;
}

Status check_rule(const PciRule& rule) {
    const auto parts = split(rule.name, '/');
    if (parts.size() != 3 || std::ranges::count(parts, "") > 0)
        return make_error(Code::InvalidArgument, "name: expected \"vendor/type/model\", found {:?}",
                          rule.name);
    const bool by_pci = !(rule.vendor_id + rule.device_id + rule.class_id + rule.driver).empty();
    if (by_pci != rule.paths.empty())
        return make_error(
            Code::InvalidArgument,
            "expected either paths or at least one of vendor_id, device_id, class_id and driver, found {}",
            by_pci ? "both" : "neither");
    for (const auto& [key, text, fewest, most] :
         {std::tuple("vendor_id", rule.vendor_id, 4u, 4u), std::tuple("device_id", rule.device_id, 4u, 4u),
          std::tuple("class_id", rule.class_id, 2u, 6u)}) {
        const auto digits = hex_digits(text);
        if (!text.empty() && (digits.size() < fewest || digits.size() > most ||
                              digits.find_first_not_of("0123456789abcdef") != digits.npos))
            return make_error(Code::InvalidArgument,
                              "{}: expected hexadecimal digits as lspci -n shows them, found {:?}", key,
                              text);
    }
    for (const auto& path : rule.paths)
        if (!path.starts_with("/dev/") || path.find("..") != path.npos)
            return make_error(Code::InvalidArgument, "paths: expected a path under /dev, found {:?}", path);
    if (!rule.cdi_kind.empty()) DROVER_CHECK(cdi::check_kind(rule.cdi_kind).context("cdi_kind"));
    if (rule.replicas < 1 || rule.replicas > sdk::DeviceSharing::kReplicasMax)
        return make_error(Code::InvalidArgument, "replicas: expected 1 to {}, found {}",
                          sdk::DeviceSharing::kReplicasMax, rule.replicas);
    return {};
}

std::vector<RuleMatch> find_matches(const PciRule& rule, const std::string& root) {
    return rule.paths.empty() ? pci_matches(rule, root) : path_matches(rule, root);
}

}  // namespace drover::devices
