// SPDX-License-Identifier: Apache-2.0
// hclspec: schema messages of a foreign process -> a checked tree. The rules of each kind are in docs of the
// plugin SDK (drover/hclspec.h).
#include "agent/host/config_schema.h"

#include <utility>

#include "agent/host/config_decode.h"
#include "agent/host/limits.h"
#include "hcl/parser.h"
#include "model/equal.h"
#include "plugin-sdk/wire/driver_wire.h"
#include "proto/model/model.pb.h"
#include "proto/plugin/hclspec.pb.h"

namespace drover::agent {

namespace spec = hashicorp::nomad::plugins::shared::hclspec;

namespace {

using Node = ConfigNode;
using Kind = ConfigNode::Kind;

class Compiler {
 public:
    // `where` is the path for messages; `implied` the key in an enclosing object, if any.
    Result<Node> compile(const spec::Spec& in, const std::string& where, const std::string& implied,
                         size_t depth) {
        if (depth > kTaskConfigDepthMax)
            return wrong(where, fmt::format("nested deeper than {}", kTaskConfigDepthMax));
        Node node;
        switch (in.block_case()) {
            case spec::Spec::kObject: {
                node.kind = Kind::Object;
                for (const auto& [key, child] : in.object().attributes()) {
                    DROVER_TRY(auto made,
                               compile(child, where.empty() ? key : where + "." + key, key, depth + 1));
                    node.attributes.emplace(key, std::move(made));
                }
                return node;
            }
            case spec::Spec::kArray: {
                node.kind = Kind::Array;
                for (const auto& child : in.array().values()) {
                    DROVER_TRY(auto made, compile(child, where + "[]", "", depth + 1));
                    node.children.push_back(std::move(made));
                }
                return node;
            }
            case spec::Spec::kAttr: {
                node.kind = Kind::Attr;
                node.required = in.attr().required();
                DROVER_TRY(node.name, named(in.attr().name(), implied, where, "attribute"));
                DROVER_TRY(node.type, type_of(in.attr().type(), where));
                return node;
            }
            case spec::Spec::kBlockAttrs: {
                node.kind = Kind::BlockAttrs;
                node.required = in.block_attrs().required();
                DROVER_TRY(node.name, named(in.block_attrs().name(), implied, where, "block_attrs"));
                DROVER_TRY(node.type, type_of(in.block_attrs().type(), where));
                return node;
            }
            case spec::Spec::kBlockValue:
                node.kind = Kind::Block;
                node.required = in.block_value().required();
                return block(std::move(node), in.block_value(), "block", where, implied, depth);
            case spec::Spec::kBlockList:
                node.kind = Kind::BlockList;
                node.min_items = in.block_list().min_items();
                node.max_items = in.block_list().max_items();
                return block(std::move(node), in.block_list(), "block_list", where, implied, depth);
            case spec::Spec::kBlockSet:
                node.kind = Kind::BlockSet;
                node.min_items = in.block_set().min_items();
                node.max_items = in.block_set().max_items();
                return block(std::move(node), in.block_set(), "block_set", where, implied, depth);
            case spec::Spec::kBlockMap: {
                node.kind = Kind::BlockMap;
                node.labels.assign(in.block_map().labels().begin(), in.block_map().labels().end());
                if (node.labels.empty())
                    return wrong(where, "Invalid block label name list: a block_map needs a label");
                return block(std::move(node), in.block_map(), "block_map", where, implied, depth);
            }
            case spec::Spec::kDefault:
                return defaulted(in.default_(), where, depth);
            case spec::Spec::kLiteral:
                return literal(in.literal(), where);
            case spec::Spec::BLOCK_NOT_SET:
                return wrong(where, "Invalid spec block: the spec has no type");
        }
        return wrong(where, "Invalid spec block: the spec has an unknown type");
    }

 private:
    static Error wrong(const std::string& where, std::string_view what) {
        return make_error(Code::InvalidArgument, "{}{}{}", where.empty() ? "" : "in ",
                          where.empty() ? "" : where + ": ", what);
    }

    static Result<std::string> named(const std::string& own, const std::string& implied,
                                     const std::string& where, std::string_view what) {
        if (!own.empty()) return own;
        if (!implied.empty()) return implied;
        return wrong(where, fmt::format("Missing name in {} spec", what));
    }

    static Result<hcl::Type> type_of(const std::string& text, const std::string& where) {
        // `null` is taken as any, as Nomad does.
        if (text == "null") return hcl::Type::any();
        hcl::Diagnostics diagnostics;
        const auto expression = hcl::parse_expression(text, "type", diagnostics);
        if (!diagnostics.has_errors() && expression) {
            auto type = hcl::type_from_expression(*expression, diagnostics);
            if (!diagnostics.has_errors()) return type;
        }
        return wrong(where, fmt::format("type \"{}\": {}", text, diagnostics.text()));
    }

    template <class Message>
    Result<Node> block(Node node, const Message& in, std::string_view what, const std::string& where,
                       const std::string& implied, size_t depth) {
        DROVER_TRY(node.name, named(in.name(), implied, where, what));
        if (!in.has_nested())
            return wrong(
                where, fmt::format("Missing spec block: the {} \"{}\" has no nested spec", what, node.name));
        DROVER_TRY(auto nested, compile(in.nested(), where + ".nested", "", depth + 1));
        node.children.push_back(std::move(nested));
        return node;
    }

    Result<Node> defaulted(const spec::Default& in, const std::string& where, size_t depth) {
        if (!in.has_primary() || !in.has_default_())
            return wrong(where, "a default spec needs both primary and default");
        Node node;
        node.kind = Kind::Default;
        DROVER_TRY(auto primary, compile(in.primary(), where + ".primary", "", depth + 1));
        DROVER_TRY(auto fallback, compile(in.default_(), where + ".default", "", depth + 1));
        node.children.push_back(std::move(primary));
        node.children.push_back(std::move(fallback));
        return node;
    }

    static Result<Node> literal(const spec::Literal& in, const std::string& where) {
        hcl::Diagnostics diagnostics;
        hcl::EvalContext context;
        context.functions = &config_functions();
        context.variables_allowed = false;
        Node node;
        const auto expression = hcl::parse_expression(in.value(), "literal", diagnostics);
        if (!diagnostics.has_errors() && expression)
            node.literal = expression->evaluate(context, diagnostics);
        if (diagnostics.has_errors())
            return wrong(where, fmt::format("literal \"{}\": {}", in.value(), diagnostics.text()));
        return node;
    }
};

}  // namespace

Result<ConfigSchema> ConfigSchema::compile(const spec::Spec& spec) {
    DROVER_TRY(Node root, Compiler().compile(spec, "", "", 0));
    return ConfigSchema(std::make_shared<const Node>(std::move(root)), model::stable_bytes(spec));
}

Result<ConfigSchema> ConfigSchema::parse(const std::string& serialized) {
    spec::Spec message;
    if (!message.ParseFromString(serialized))
        return make_error(Code::InvalidArgument, "the schema cannot be read");
    return compile(message);
}

Result<ConfigSchema> ConfigSchema::compile(const sdk::HclSpec& in) {
    spec::Spec message;
    sdk::wire::to_proto(in, &message);
    return compile(message);
}

ConfigSchema::ConfigSchema(std::shared_ptr<const Node> root, std::string serialized)
    : root_(std::move(root)), serialized_(std::make_shared<const std::string>(std::move(serialized))) {}

Status ConfigSchema::check(const model::MapValue& config, const Places& places) const {
    ConfigTemplates templates = ConfigTemplates::unknown();
    ConfigDecoder decoder(templates, &places);
    decoder.body(*root_, config);
    return decoder.status();
}

Result<hcl::Value> ConfigSchema::decode(const model::MapValue& config, const Variables& variables,
                                        const Places* places) const {
    ConfigTemplates templates(variables);
    ConfigDecoder decoder(templates, places);
    hcl::Value value = decoder.body(*root_, config);
    DROVER_CHECK(decoder.status());
    return value;
}

Result<std::string> ConfigSchema::to_msgpack(const model::MapValue& config, const Variables& variables,
                                             const Places* places) const {
    DROVER_TRY(const hcl::Value value, decode(config, variables, places));
    return encode_msgpack(value);
}

}  // namespace drover::agent
