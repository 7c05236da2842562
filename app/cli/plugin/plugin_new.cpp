// SPDX-License-Identifier: Apache-2.0
// plugin new: writes a project for a driver or device plugin that builds against the installed SDK as it is.
#include <sys/stat.h>

#include <array>
#include <map>

#include "base/files.h"
#include "base/strings.h"
#include "cli/framework/support.h"
#include "cli/plugin/plugin_templates.h"

namespace drover::cli {
namespace {

constexpr size_t kNameMax = 48;

// Drivers are named in job files and attributes, and the name becomes one of files.
bool usable_name(std::string_view name) {
    if (name.empty() || name.size() > kNameMax || name[0] < 'a' || name[0] > 'z') return false;
    return name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789_-") == std::string_view::npos;
}

struct PluginProject {
    std::string_view kind, template_name;
    std::array<std::string_view, 3> folders;  // of cli/plugin/templates; a later one overrides an earlier
};

constexpr PluginProject kPluginProjects[] = {
    {"device", "cpp", {"cpp", "device"}},
    {"driver", "cpp", {"cpp", "task", "process"}},
    {"driver", "remote", {"cpp", "task", "remote"}},
    {"driver", "python", {"task", "python"}},
};

Result<const PluginProject*> find_plugin_project(std::string_view kind, std::string_view template_name) {
    std::vector<std::string> names;
    for (const PluginProject& project : kPluginProjects) {
        if (project.kind != kind) continue;
        if (project.template_name == template_name) return &project;
        names.emplace_back(project.template_name);
    }
    return make_error(Code::InvalidArgument, "-template: found {}, but the {} templates are: {}",
                      quoted(template_name), kind, join(names, ", "));
}

int plugin_new(Invocation& in) {
    const std::string& kind = in.args[0];
    const std::string& name = in.args[1];
    if (kind != "driver" && kind != "device")
        return usage_error(in, fmt::format("Expected driver or device, found {}", quoted(kind)));
    if (!usable_name(name))
        return fail(in,
                    "Invalid name {}: expected up to {} lower-case letters, digits, dashes and underscores, "
                    "beginning with a letter",
                    quoted(name), kNameMax);
    const auto project = find_plugin_project(kind, in.text("template"));
    if (!project) return usage_error(in, project.error().message());
    const std::string dir = fmt::format("drover-{}-{}", kind, name);
    if (::mkdir(dir.c_str(), 0755) != 0) {
        if (errno == EEXIST) return fail(in, "'{}' already exists", dir);
        return fail(in, "Error creating the project: {}", Error::from_errno(dir).message());
    }
    std::map<std::string_view, std::string_view> files;
    for (const std::string_view folder : (*project)->folders)
        for (const PluginTemplateFile& file : plugin_template_files())
            if (file.folder == folder) files[file.name] = file.text;
    for (const auto& [file, source] : files) {
        const std::string text = replace_all(replace_all(source, "@NAME@", name), "@KIND@", kind);
        if (Status written = write_file(join_path(dir, file), text, 0644); !written) {
            (void)remove_tree(dir);  // ours alone: it was made above
            return fail(in, "Error writing the project: {}", written.error());
        }
    }
    in.io.line(fmt::format("Created the {} plugin '{}' in {}. See its README.md for how to build it.", kind,
                           name, dir));
    return kExitOk;
}

}  // namespace

std::vector<Command> plugin_new_commands() {
    return {
        {.name = "plugin new",
         .synopsis = "Creates the project for a new plugin",
         .usage = "[options] <driver|device> <name>",
         .description = "Creates the directory drover-<kind>-<name> with source code, a conformance test, an "
                        "example job, and a build that also makes a release file with its checksum.",
         .general = General::None,
         .flags =
             {{"template", FlagKind::Text,
               "The kind of project: cpp (a device plugin, or a driver of local processes), remote (a C++ "
               "driver for an external system) or python (a driver that needs no SDK).",
               "cpp"}},
         .args = {2, 2, "This command takes two arguments: <driver|device> <name>"},
         .run = plugin_new},
    };
}

}  // namespace drover::cli
