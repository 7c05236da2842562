// SPDX-License-Identifier: Apache-2.0
#include "cloud/document.h"

#include <libxml/parser.h>

#include <algorithm>
#include <memory>
#include <mutex>

#include "base/json.h"
#include "cloud/limits.h"

namespace drover::cloud {
namespace {

bool add_json(Document& parent, const std::string& name, const nlohmann::json& value, int depth) {
    if (depth > kDocumentDepthMax) return false;
    if (value.is_array()) {
        if (name.size() > kArrayNameBytesMax) return false;
        for (const auto& item : value)
            if (!add_json(parent, name, item, depth + 1)) return false;
        return true;
    }
    Document& node = parent.children.emplace_back();
    node.name = name;
    if (value.is_string()) node.text = value.get<std::string>();
    if (value.is_number() || value.is_boolean()) node.text = dump_json_or_throw(value);
    if (value.is_object())
        for (const auto& member : value.items())
            if (!add_json(node, member.key(), member.value(), depth + 1)) return false;
    return true;
}

bool read_element(Document& node, const xmlNode& element, int depth) {
    if (depth > kDocumentDepthMax) return false;
    node.name = reinterpret_cast<const char*>(element.name);
    for (const xmlNode* child = element.children; child != nullptr; child = child->next) {
        if (child->type == XML_TEXT_NODE && child->content != nullptr)
            node.text += reinterpret_cast<const char*>(child->content);
        if (child->type == XML_ELEMENT_NODE && !read_element(node.children.emplace_back(), *child, depth + 1))
            return false;
    }
    return true;
}

}  // namespace

const Document& Document::operator[](std::string_view child) const {
    static const Document missing;
    const auto found = std::ranges::find(children, child, &Document::name);
    return found == children.end() ? missing : *found;
}

std::vector<const Document*> Document::all(std::string_view child) const {
    std::vector<const Document*> found;
    for (const Document& each : children)
        if (each.name == child) found.push_back(&each);
    return found;
}

Result<Document> parse_json(const std::string& text) {
    const auto value = try_parse_json(text);
    Document holder;
    if (!value.is_object() || !add_json(holder, "", value, 0))
        return make_error(Code::DataLoss, "malformed document: expected a JSON object");
    return std::move(holder.children.front());
}

Result<Document> parse_xml(const std::string& text, std::string_view root) {
    static std::once_flag initialized;
    std::call_once(initialized, xmlInitParser);
    constexpr int kOptions =
        XML_PARSE_NONET | XML_PARSE_IGNORE_ENC | XML_PARSE_NOERROR | XML_PARSE_NOWARNING | XML_PARSE_NOCDATA;
    std::unique_ptr<xmlDoc, decltype(&xmlFreeDoc)> parsed(nullptr, xmlFreeDoc);
    if (text.find("<!DOCTYPE") == std::string::npos)  // entities could expand without limit
        parsed.reset(xmlReadMemory(text.data(), static_cast<int>(text.size()), nullptr, "UTF-8", kOptions));
    const xmlNode* element = xmlDocGetRootElement(parsed.get());
    Document document;
    if (element == nullptr || !read_element(document, *element, 0) ||
        (!root.empty() && document.name != root))
        return make_error(Code::DataLoss, "malformed document: expected <{}> in XML", root);
    return document;
}

}  // namespace drover::cloud
