// SPDX-License-Identifier: Apache-2.0
// The files of cli/plugin/templates, which cmake/embed_plugin_templates.cmake compiles into the program.
#pragma once
#include <span>
#include <string_view>

namespace drover::cli {

struct PluginTemplateFile {
    std::string_view folder, name;
    std::string_view text;  // with the placeholders @NAME@ and @KIND@
};

std::span<const PluginTemplateFile> plugin_template_files();

}  // namespace drover::cli
