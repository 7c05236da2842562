// SPDX-License-Identifier: Apache-2.0
// libyaml reads both formats, since JSON is a subset of YAML.
#include "cdi/spec.h"

#include <yaml.h>

#include <algorithm>
#include <charconv>
#include <memory>
#include <span>

#include "base/strings.h"
#include "cdi/limits.h"

namespace drover::cdi {
namespace {

class YamlParser {
 public:
    explicit YamlParser(std::string_view text) {
        DROVER_ASSERT(yaml_parser_initialize(&parser_));
        yaml_parser_set_input_string(
            &parser_, reinterpret_cast<const unsigned char*>(text.empty() ? "" : text.data()), text.size());
    }
    ~YamlParser() { yaml_parser_delete(&parser_); }
    YamlParser(const YamlParser&) = delete;
    YamlParser& operator=(const YamlParser&) = delete;

    // Checks nesting and anchors, for which load() takes quadratic time.
    Status check_limits() {
        for (int depth = 0, anchors = 0;;) {
            yaml_token_t token;
            if (!yaml_parser_scan(&parser_, &token)) return error();
            const auto type = token.type;
            const size_t line = token.start_mark.line + 1;
            yaml_token_delete(&token);
            if (type == YAML_STREAM_END_TOKEN) return {};
            if (type == YAML_FLOW_SEQUENCE_START_TOKEN || type == YAML_FLOW_MAPPING_START_TOKEN ||
                type == YAML_BLOCK_SEQUENCE_START_TOKEN || type == YAML_BLOCK_MAPPING_START_TOKEN)
                ++depth;
            if (type == YAML_FLOW_SEQUENCE_END_TOKEN || type == YAML_FLOW_MAPPING_END_TOKEN ||
                type == YAML_BLOCK_END_TOKEN)
                depth = std::max(0, depth - 1);
            if (type == YAML_ANCHOR_TOKEN || type == YAML_TAG_DIRECTIVE_TOKEN) ++anchors;
            if (depth > kDepthMax || anchors > kAnchorsMax)
                return make_error(Code::InvalidArgument,
                                  "line {}: expected at most {} levels of nesting and {} anchors", line,
                                  kDepthMax, kAnchorsMax);
        }
    }

    Status load(yaml_document_t& document) {
        if (!yaml_parser_load(&parser_, &document)) return error();
        return {};
    }

 private:
    Error error() const {
        const char* problem = parser_.problem ? parser_.problem : "out of memory";
        if (parser_.error == YAML_READER_ERROR)
            return make_error(Code::InvalidArgument, "byte {}: {}", parser_.problem_offset, problem);
        return make_error(Code::InvalidArgument, "line {}: {}", parser_.problem_mark.line + 1, problem);
    }

    yaml_parser_t parser_{};
};

bool is_name(std::string_view name, std::string_view punctuation) {
    const auto alnum = [](char c) { return std::isalnum(static_cast<unsigned char>(c)) != 0; };
    return !name.empty() && alnum(name.front()) && alnum(name.back()) &&
           std::ranges::all_of(name,
                               [&](char c) { return alnum(c) || punctuation.find(c) != punctuation.npos; });
}

// Converts a YAML document to a Spec. After the first error, all values read as empty.
class SpecReader {
 public:
    explicit SpecReader(yaml_document_t& document) : document_(document) {}

    Result<Spec> read() {
        const auto top = object(at(1, "specification"),
                                {"cdiVersion", "kind", "annotations", "devices", "containerEdits"});
        read_version(top.at("cdiVersion"));
        since("0.6.0", top.at("annotations"));
        Spec spec;
        spec.kind = text(top.at("kind"));
        if (const auto valid = check_kind(spec.kind); !valid) fail(top.at("kind"), valid.error().message());
        spec.common = edits(top.at("containerEdits"));
        for (const auto& item : list(top.at("devices"))) {
            const auto device = object(item, {"name", "annotations", "containerEdits"});
            since("0.6.0", device.at("annotations"));
            const auto name = text(device.at("name"));
            if (!is_name(name, "-_.:"))
                expected(device.at("name"), "letters and digits, joined by any of -_.:");
            if (!spec.devices.emplace(name, edits(device.at("containerEdits"))).second)
                expected(device.at("name"), "a unique name");
        }
        if (spec.devices.empty()) fail(top.at("devices"), "expected at least one device, found none");
        if (error_) return *error_;
        return spec;
    }

 private:
    struct Field {
        const yaml_node_t* node;  // null if the field is absent or null
        std::string name;
        size_t line;
    };

    static std::string_view scalar(const yaml_node_t& node) {
        if (node.type != YAML_SCALAR_NODE) return {};
        return {reinterpret_cast<const char*>(node.data.scalar.value), node.data.scalar.length};
    }

    void fail(const Field& field, const std::string& message) {
        if (!error_)
            error_ = make_error(Code::InvalidArgument, "line {}: {}: {}", field.line, field.name, message);
    }
    void expected(const Field& field, const std::string& what) {
        if (error_) return;
        std::string found = "nothing";
        if (field.node) found = field.node->type == YAML_MAPPING_NODE ? "an object" : "a list";
        if (field.node && field.node->type == YAML_SCALAR_NODE)
            found = fmt::format("{:?}", valid_utf8(std::string(scalar(*field.node).substr(0, 100))));
        fail(field, fmt::format("expected {}, found {}", what, found));
    }

    Field at(int index, const std::string& name) {
        const yaml_node_t* node = yaml_document_get_node(&document_, index);
        if (!node) return {nullptr, name, 1};
        Field field{node, name, node->start_mark.line + 1};
        const auto value = scalar(*node);
        expanded_bytes_ += sizeof(Field) + value.size();
        if (expanded_bytes_ > kExpandedBytesMax && !error_)
            fail(field, fmt::format("the file expands to more than {} MiB", kExpandedBytesMax >> 20));
        if (node->type == YAML_SCALAR_NODE && node->data.scalar.style == YAML_PLAIN_SCALAR_STYLE &&
            (value.empty() || value == "null" || value == "~"))
            field.node = nullptr;
        return field;
    }
    bool has(const Field& field, yaml_node_type_t type, const char* what) {
        if (field.node && field.node->type != type) expected(field, what);
        return field.node && !error_;
    }
    void read_version(const Field& field) {
        const std::vector<std::string> known{"0.3.0", "0.4.0", "0.5.0", "0.6.0",
                                             "0.7.0", "0.8.0", "1.0.0", "1.1.0"};
        version_ = text(field);
        if (version_.starts_with('v')) version_.erase(0, 1);
        if (std::ranges::count(known, version_) == 0) expected(field, "one of " + join(known, ", "));
    }
    static bool is_empty(const yaml_node_t& node) {
        if (node.type == YAML_MAPPING_NODE)
            return node.data.mapping.pairs.start == node.data.mapping.pairs.top;
        if (node.type == YAML_SEQUENCE_NODE)
            return node.data.sequence.items.start == node.data.sequence.items.top;
        return scalar(node).empty();
    }
    Field since(const std::string& version, const Field& field) {
        if (field.node && !is_empty(*field.node) && version_ < version)
            fail(field, fmt::format("requires cdiVersion {} or later, found {}", version, version_));
        return field;
    }

    // Returns the keys that are present, including those of YAML merge keys (`<<`). A mapping's own keys take
    // precedence, then those of earlier merged mappings.
    std::map<std::string, Field> members(const Field& field, const std::vector<std::string>& keys,
                                         int depth) {
        std::map<std::string, Field> out;
        if (depth > kDepthMax)
            fail(field, fmt::format("expected at most {} levels of merge keys", kDepthMax));
        if (!has(field, YAML_MAPPING_NODE, "an object")) return out;
        std::vector<Field> merged;
        const auto& pairs = field.node->data.mapping.pairs;
        for (const auto& pair : std::span(pairs.start, pairs.top)) {
            const auto key = at(pair.key, field.name);
            if (key.node && scalar(*key.node) == "<<") {
                const auto value = at(pair.value, field.name);
                const bool is_list = value.node && value.node->type == YAML_SEQUENCE_NODE;
                for (const auto& item : is_list ? list(value) : std::vector<Field>{value})
                    merged.push_back(item);
            } else if (const auto name = one_of(key, keys); !out.emplace(name, at(pair.value, name)).second) {
                expected(key, "each key only once");
            }
            if (error_) return out;
        }
        for (const auto& item : merged) out.merge(members(item, keys, depth + 1));
        return out;
    }
    // Returns an entry for each of `keys`, and rejects other keys.
    std::map<std::string, Field> object(const Field& field, const std::vector<std::string>& keys) {
        auto out = members(field, keys, 0);
        for (const auto& key : keys) out.emplace(key, Field{nullptr, key, field.line});
        return out;
    }
    std::vector<Field> list(const Field& field) {
        std::vector<Field> out;
        if (!has(field, YAML_SEQUENCE_NODE, "a list")) return out;
        const auto& items = field.node->data.sequence.items;
        for (const int item : std::span(items.start, items.top)) {
            out.push_back(at(item, field.name));
            if (error_) return {};
        }
        return out;
    }
    std::string text(const Field& field) {
        if (!has(field, YAML_SCALAR_NODE, "a string")) return "";
        std::string value(scalar(*field.node));
        if (value.find('\0') != value.npos) expected(field, "a string without NUL");
        return value;
    }
    std::vector<std::string> texts(const Field& field) {
        std::vector<std::string> out;
        for (const auto& item : list(field)) out.push_back(text(item));
        return out;
    }
    std::string one_of(const Field& field, const std::vector<std::string>& choices) {
        auto value = text(field);
        if (std::ranges::count(choices, value) == 0) expected(field, "one of " + join(choices, ", "));
        return value;
    }
    std::string path(const Field& field) {
        auto value = text(field);
        if (!value.starts_with('/')) expected(field, "an absolute path");
        return value;
    }
    std::optional<uint32_t> number(const Field& field) {
        if (!has(field, YAML_SCALAR_NODE, "a number")) return std::nullopt;
        auto digits = scalar(*field.node);
        const int base = digits.starts_with("0x") ? 16 : digits.starts_with('0') ? 8 : 10;
        if (base == 16 || digits.starts_with("0o")) digits.remove_prefix(2);
        uint32_t value = 0;
        const char* end = digits.data() + digits.size();
        if (const auto parsed = std::from_chars(digits.data(), end, value, base);
            parsed.ec != std::errc() || parsed.ptr != end)
            expected(field, "an integer from 0 to 4294967295");
        return value;
    }
    std::vector<std::string> variables(const Field& field) {
        std::vector<std::string> out;
        for (const auto& item : list(field))
            if (const size_t equals = out.emplace_back(text(item)).find('=');
                equals == 0 || equals == std::string::npos)
                expected(item, "NAME=value");
        return out;
    }

    DeviceNode device_node(const Field& field) {
        const auto in = object(
            field, {"path", "hostPath", "type", "major", "minor", "fileMode", "permissions", "uid", "gid"});
        DeviceNode out;
        out.host_path = out.path = path(in.at("path"));
        if (!text(in.at("hostPath")).empty()) out.host_path = path(since("0.5.0", in.at("hostPath")));
        if (!text(in.at("type")).empty()) out.type = one_of(in.at("type"), {"b", "c", "u", "p"});
        if (const auto access = text(in.at("permissions")); access != "none")
            out.permissions = access.empty() ? "rwm" : access;
        if (out.permissions.find_first_not_of("rwm") != std::string::npos)
            expected(in.at("permissions"), "letters of \"rwm\", or \"none\"");
        out.major = number(in.at("major"));
        out.minor = number(in.at("minor"));
        out.mode = number(in.at("fileMode"));
        out.uid = number(in.at("uid"));
        out.gid = number(in.at("gid"));
        return out;
    }
    Mount mount(const Field& field) {
        const auto in = object(field, {"hostPath", "containerPath", "type", "options"});
        Mount out;
        out.container_path = path(in.at("containerPath"));
        out.type = text(since("0.4.0", in.at("type")));
        out.options = texts(in.at("options"));
        if (std::erase(out.options, "bind") + std::erase(out.options, "rbind") > 0 || out.type == "bind")
            out.type.clear();
        out.host_path = out.type.empty() ? path(in.at("hostPath")) : text(in.at("hostPath"));
        return out;
    }
    Hook hook(const Field& field) {
        const auto in = object(field, {"hookName", "path", "args", "env", "timeout"});
        Hook out;
        out.stage = one_of(in.at("hookName"), {"prestart", "createRuntime", "createContainer",
                                               "startContainer", "poststart", "poststop"});
        out.path = path(in.at("path"));
        out.args = texts(in.at("args"));
        out.env = variables(in.at("env"));
        out.timeout_s = number(in.at("timeout"));
        if (out.timeout_s == 0u) expected(in.at("timeout"), "at least 1 second");
        return out;
    }
    Edits edits(const Field& field) {
        const auto in = object(
            field, {"env", "deviceNodes", "mounts", "hooks", "additionalGids", "intelRdt", "netDevices"});
        Edits out;
        out.env = variables(in.at("env"));
        for (const auto& item : list(in.at("deviceNodes"))) out.nodes.push_back(device_node(item));
        for (const auto& item : list(in.at("mounts"))) out.mounts.push_back(mount(item));
        for (const auto& item : list(in.at("hooks"))) out.hooks.push_back(hook(item));
        for (const auto& item : list(since("0.7.0", in.at("additionalGids"))))
            if (const uint32_t gid = number(item).value_or(0); gid != 0) out.groups.push_back(gid);
        if (since("0.7.0", in.at("intelRdt")).node) out.unsupported = "intelRdt";
        if (!list(since("1.1.0", in.at("netDevices"))).empty()) out.unsupported = "netDevices";
        return out;
    }

    yaml_document_t& document_;
    std::string version_;
    size_t expanded_bytes_ = 0;
    std::optional<Error> error_;
};

}  // namespace

void Edits::apply_env(std::vector<std::string>& environment) const {
    for (const auto& entry : env) {
        const auto prefix = entry.substr(0, entry.find('=') + 1);
        std::erase_if(environment, [&](const std::string& old) { return old.starts_with(prefix); });
        environment.push_back(entry);
    }
}

Status check_kind(const std::string& kind) {
    const auto parts = split(kind, '/');
    if (parts.size() == 2 && is_name(parts[0], "-_.") && is_name(parts[1], "-_.")) return {};
    return make_error(Code::InvalidArgument, "expected vendor/class, such as \"nvidia.com/gpu\", found {:?}",
                      valid_utf8(kind.substr(0, 100)));
}

Result<Spec> parse_spec(std::string_view text) {
    if (text.size() > kFileBytesMax)
        return make_error(Code::InvalidArgument, "expected at most {} bytes, found {}", kFileBytesMax,
                          text.size());
    DROVER_CHECK(YamlParser(text).check_limits());
    yaml_document_t document;
    DROVER_CHECK(YamlParser(text).load(document));
    const std::unique_ptr<yaml_document_t, decltype(&yaml_document_delete)> owner(&document,
                                                                                  yaml_document_delete);
    return SpecReader(document).read();
}

}  // namespace drover::cdi
