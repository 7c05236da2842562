// SPDX-License-Identifier: Apache-2.0
#include "jobspec/config_locations.h"

#include "hcl/parser.h"

namespace drover::jobspec {
namespace {

// Records the source location of each attribute and block in `body`. Blocks of the same type are numbered as
// list elements ("volume[1].path"), to match the values that free_form() decodes.
void record_locations(const hcl::Body& body, const std::string& path, ConfigPlaces& locations) {
    hcl::Diagnostics reported;  // discarded: these errors were reported when the values were decoded
    const auto all = body.everything(reported);
    const std::string prefix = path.empty() ? "" : path + ".";
    for (const auto& attribute : all.attributes) locations[prefix + attribute.name] = attribute.range.text();
    std::map<std::string, size_t> counts;
    for (const auto& block : all.blocks) {
        std::string at = fmt::format("{}{}[{}]", prefix, block.type, counts[block.type]++);
        for (const std::string& label : block.labels) at += fmt::format(".{}[0]", label);
        locations[at] = block.def_range.text();
        record_locations(*block.body, at, locations);
    }
}

std::vector<hcl::Block> blocks_named(const hcl::Body& body, const std::string& type,
                                     std::vector<std::string> labels) {
    hcl::Diagnostics reported;
    hcl::BodyPtr rest;
    return body.partial_content({{}, {{type, std::move(labels)}}}, &rest, reported).blocks;
}

}  // namespace

ConfigPlaces config_locations(const hcl::Block& config) {
    ConfigPlaces locations{{"", config.def_range.text()}};
    record_locations(*config.body, "", locations);
    return locations;
}

ConfigPlaces task_config_locations(const std::string& text, const std::string& filename) {
    hcl::Diagnostics reported;
    const auto file = hcl::parse(text, filename, reported);
    ConfigPlaces out;
    if (reported.has_errors()) return out;
    const auto add_tasks = [&](const hcl::Body& body, const std::string* group) {
        for (const auto& task : blocks_named(body, "task", {"name"}))
            for (const auto& config : blocks_named(*task.body, "config", {}))
                for (auto& [path, location] : config_locations(config))
                    out[fmt::format("{}/{}/{}", group ? *group : task.labels[0], task.labels[0], path)] =
                        std::move(location);
    };
    for (const auto& job : blocks_named(*file.body, "job", {"name"})) {
        add_tasks(*job.body, nullptr);  // a task outside any group gets a group named after the task
        for (const auto& group : blocks_named(*job.body, "group", {"name"}))
            add_tasks(*group.body, &group.labels[0]);
    }
    return out;
}

}  // namespace drover::jobspec
