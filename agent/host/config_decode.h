// SPDX-License-Identifier: Apache-2.0
// Decodes a config block according to a plugin's schema, which config_schema.cpp compiles into ConfigNodes.
#pragma once
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "agent/host/config_template.h"
#include "base/result.h"
#include "hcl/value.h"

namespace drover::model {
class MapValue;
class Value;
}  // namespace drover::model

namespace drover::agent {

struct ConfigNode {
    enum class Kind {
        Object,
        Array,
        Attr,
        Block,
        BlockAttrs,
        BlockList,
        BlockSet,
        BlockMap,
        Default,
        Literal
    };
    Kind kind = Kind::Literal;
    std::string name;
    bool required = false;
    hcl::Type type;  // for Attr and BlockAttrs
    uint64_t min_items = 0;
    uint64_t max_items = 0;           // 0: no limit
    std::vector<std::string> labels;  // for BlockMap
    hcl::Value literal;
    std::map<std::string, ConfigNode> attributes;  // for Object
    // The elements of an Array, the primary and fallback of a Default, or the body of a block.
    std::vector<ConfigNode> children;
};

// Decodes one config. As in HCL's JSON syntax, a block is an object or a list of objects, and each label adds
// a level of nesting.
class ConfigDecoder {
 public:
    // Source locations by config path, such as "volume[1].path". The path "" is the whole block.
    using Places = std::map<std::string, std::string>;
    // Both arguments must outlive the decoder. `places` may be null.
    ConfigDecoder(ConfigTemplates& templates, const Places* places)
        : templates_(templates), places_(places) {}

    hcl::Value body(const ConfigNode& node, const model::MapValue& fields);
    // Returns InvalidArgument with one line per error, each prefixed with its location or path.
    Status status() const;

 private:
    struct PathScope;
    struct Block {
        std::vector<std::string> labels;
        const model::MapValue* fields;
        std::string path;
    };

    hcl::Value value(const ConfigNode& node, const model::MapValue& fields);
    hcl::Value attribute(const ConfigNode& node, const model::MapValue& fields);
    hcl::Value single_block(const ConfigNode& node, const model::MapValue& fields);
    hcl::Value block_list(const ConfigNode& node, const model::MapValue& fields);
    hcl::Value block_map(const ConfigNode& node, const model::MapValue& fields);
    hcl::Value block_body(const ConfigNode& node, const Block& block);
    std::vector<Block> blocks(const ConfigNode& node, const model::MapValue& fields);
    void add_blocks(const ConfigNode& node, const model::Value& from, std::vector<std::string>& labels,
                    std::vector<Block>* out);
    hcl::Value converted(const std::string& name, const model::Value& from, const hcl::Type& type);
    hcl::Value evaluated(const model::Value& from);
    hcl::Value text(const std::string& written);
    hcl::Value number(const std::optional<hcl::Number>& read, const std::string& written);

    void error(std::string_view summary, std::string_view detail) { error_at(path_, summary, detail); }
    void error_at(const std::string& path, std::string_view summary, std::string_view detail);

    ConfigTemplates& templates_;
    const Places* places_;
    std::string path_;  // path of the value being decoded
    std::vector<std::string> errors_;
};

}  // namespace drover::agent
