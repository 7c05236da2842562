// SPDX-License-Identifier: Apache-2.0
// A plugin's hclspec made ready for use, and the two steps from a free-form config to what the plugin
// receives: decode by the schema (templates, conversions, defaults), then MessagePack.
// Used for a task's `config` and for the agent's plugin blocks. Pure; several threads may use one.
#pragma once
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "base/result.h"

namespace drover::hcl {
class Value;
}
namespace drover::model {
class MapValue;
}
namespace drover::sdk {
struct HclSpec;
}
namespace hashicorp::nomad::plugins::shared::hclspec {
class Spec;
}

namespace drover::agent {

struct ConfigNode;

class ConfigSchema {
 public:
    // InvalidArgument names what is wrong with the schema and where ("in ports.nested: Missing name in
    // attribute spec").
    static Result<ConfigSchema> compile(const hashicorp::nomad::plugins::shared::hclspec::Spec& spec);

    static Result<ConfigSchema> compile(const sdk::HclSpec& spec);

    // The spec that it was made of, for the servers; and back.
    const std::string& serialized() const { return *serialized_; }
    static Result<ConfigSchema> parse(const std::string& serialized);

    // As in config_template.h, which tells what becomes of templates.
    using Variables = std::function<std::map<std::string, std::string>()>;
    using Places = std::map<std::string, std::string>;
    // `places`: where the config was written, by path in it ("volume[1].path"; "": the whole).
    // InvalidArgument: every finding on its own line, with the place, or the path where that is not known.
    Result<hcl::Value> decode(const model::MapValue& config, const Variables& variables,
                              const Places* places = nullptr) const;
    // decode() and encode_msgpack().
    Result<std::string> to_msgpack(const model::MapValue& config, const Variables& variables,
                                   const Places* places = nullptr) const;
    // What decode() would find, as far as that is known before the task has a node: strings with templates
    // in them pass for anything.
    Status check(const model::MapValue& config, const Places& places) const;

 private:
    ConfigSchema(std::shared_ptr<const ConfigNode> root, std::string serialized);
    std::shared_ptr<const ConfigNode> root_;
    std::shared_ptr<const std::string> serialized_;
};

// By the value's own type: sorted keys, nil for null, integers in their smallest form, other numbers as
// float64 when that is exact and as decimal text when not.
std::string encode_msgpack(const hcl::Value& value);

}  // namespace drover::agent
