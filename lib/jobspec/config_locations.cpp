// SPDX-License-Identifier: Apache-2.0
#include "jobspec/config_locations.h"

#include "hcl/parser.h"

namespace drover::jobspec {
namespace {

// Paths as free_form() makes them: each block is one more object in the list of its name.
void note_places(const hcl::Body& body, const std::string& path, ConfigPlaces& places) {
    hcl::Diagnostics said;  // by whoever parsed the file for its values
    const auto all = body.everything(said);
    const std::string prefix = path.empty() ? "" : path + ".";
    for (const auto& attribute : all.attributes) places[prefix + attribute.name] = attribute.range.text();
    std::map<std::string, size_t> counts;
    for (const auto& block : all.blocks) {
        std::string at = fmt::format("{}{}[{}]", prefix, block.type, counts[block.type]++);
        for (const std::string& label : block.labels) at += fmt::format(".{}[0]", label);
        places[at] = block.def_range.text();
        note_places(*block.body, at, places);
    }
}

std::vector<hcl::Block> blocks_named(const hcl::Body& body, const std::string& type,
                                     std::vector<std::string> labels) {
    hcl::Diagnostics said;
    hcl::BodyPtr rest;
    return body.partial_content({{}, {{type, std::move(labels)}}}, &rest, said).blocks;
}

}  // namespace

ConfigPlaces config_locations(const hcl::Block& config) {
    ConfigPlaces places{{"", config.def_range.text()}};
    note_places(*config.body, "", places);
    return places;
}

ConfigPlaces task_config_locations(const std::string& text, const std::string& filename) {
    hcl::Diagnostics said;
    const auto file = hcl::parse(text, filename, said);
    ConfigPlaces out;
    if (said.has_errors()) return out;
    const auto add_tasks = [&](const hcl::Body& body, const std::string* group) {
        for (const auto& task : blocks_named(body, "task", {"name"}))
            for (const auto& config : blocks_named(*task.body, "config", {}))
                for (auto& [path, place] : config_locations(config))
                    out[fmt::format("{}/{}/{}", group ? *group : task.labels[0], task.labels[0], path)] =
                        std::move(place);
    };
    for (const auto& job : blocks_named(*file.body, "job", {"name"})) {
        add_tasks(*job.body, nullptr);  // each is a group of its own
        for (const auto& group : blocks_named(*job.body, "group", {"name"}))
            add_tasks(*group.body, &group.labels[0]);
    }
    return out;
}

}  // namespace drover::jobspec
