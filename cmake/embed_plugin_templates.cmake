# SPDX-License-Identifier: Apache-2.0
# cmake -DTEMPLATES=DIR -DOUTPUT=FILE -P embed_plugin_templates.cmake: defines plugin_template_files().
file(GLOB paths RELATIVE ${TEMPLATES} ${TEMPLATES}/*/*)
set(rows "")
foreach(path IN LISTS paths)
  if(IS_DIRECTORY ${TEMPLATES}/${path})
    continue()
  endif()
  file(READ ${TEMPLATES}/${path} text)
  string(REGEX REPLACE "^(#|//) SPDX[^\n]*\n" "" text "${text}")  # the author chooses a project's licence
  string(REPLACE "/" "\", \"" path ${path})
  string(APPEND rows "    {\"${path}\", R\"template(${text})template\"},\n")
endforeach()
file(WRITE ${OUTPUT} "#include \"cli/plugin/plugin_templates.h\"
std::span<const drover::cli::PluginTemplateFile> drover::cli::plugin_template_files() {
  static constexpr PluginTemplateFile kFiles[] = {
${rows}  };
  return kFiles;
}
")
