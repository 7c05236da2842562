// SPDX-License-Identifier: Apache-2.0
// Template functions for the cluster's services and variables. The functions that group service lists also
// accept lists from Consul.
#include <fmt/format.h>

#include "template/functions.h"
#include "template/go_time.h"
#include "template/print.h"
#include "template/records.h"
#include "template/text.h"

namespace drover::templates {
namespace {

// ---- services

constexpr std::string_view kServiceNames[] = {"ID",         "Name", "Node",  "Address", "Port",
                                              "Datacenter", "Tags", "JobID", "AllocID"};
constexpr Type kService{
    .kind = Kind::Struct, .name = "*dependency.NomadService", .fields = kServiceNames, .pointer = true};
constexpr Type kServiceList{.kind = Kind::List, .name = "[]*dependency.NomadService", .element = &kService};
constexpr Field kServiceFields[] = {{"ID", &kText},      {"ServiceName", &kText}, {"NodeID", &kText},
                                    {"Address", &kText}, {"Port", &kInt},         {"Datacenter", &kText},
                                    {"Tags", &kTags},    {"JobID", &kText},       {"AllocID", &kText}};

constexpr std::string_view kSnippetNames[] = {"Name", "Tags"};
constexpr Type kSnippet{.kind = Kind::Struct,
                        .name = "*dependency.NomadServicesSnippet",
                        .fields = kSnippetNames,
                        .pointer = true};
constexpr Type kSnippetList{
    .kind = Kind::List, .name = "[]*dependency.NomadServicesSnippet", .element = &kSnippet};
constexpr Field kSnippetFields[] = {{"ServiceName", &kText}, {"Tags", &kTags}};

Value service(Call& c) {
    if (c.size() != 1 && c.size() != 3)
        throw Failure{"expected arguments <service> or <count> <key> <service>"};
    if (c.size() == 3 && !c[0].is(kInt)) throw Failure{"expected integer for <count> argument"};
    if (c.size() == 3 && !c[1].is(kText)) throw Failure{"expected string for <key> argument"};
    const auto& name = c[c.size() - 1];
    if (!name.is(kText)) throw Failure{"expected string for <service> argument"};
    const auto parts =
        parts_of(name.text(), R"((?:(?P<tag>[\w=:.\-]+)\.)?(?P<name>[\w\-]+)(?:@(?P<region>[\w.\-]+))?)",
                 "nomad.service");
    const auto& tag = parts.find("tag")->second;
    Dependency dependency{.kind = Dependency::Kind::Service,
                          .name = parts.find("name")->second,
                          .region = parts.find("region")->second};
    if (c.size() == 3) dependency.choose = fmt::format("{}|{}", c.integer(0), c.text(1));
    auto label = fmt::format("{}{}{}", tag, tag.empty() ? "" : ".", dependency.name);
    if (!dependency.region.empty()) label += "@" + dependency.region;
    if (!dependency.choose.empty()) label += ":" + dependency.choose;
    const auto json = fetch_json(c, dependency, fmt::format("nomad.service({})", label), Wait::UntilFetched);
    if (!json) return Value::nil(kServiceList);
    const auto all = records(*json, {kService, kServiceFields}, kServiceList);
    if (tag.empty()) return all;
    List tagged;
    for (const auto& item : all.items()) {
        const auto& tags = item.find("Tags")->items();
        if (std::any_of(tags.begin(), tags.end(), [&](const Value& one) { return one.text() == tag; }))
            tagged.push_back(item);
    }
    return {std::move(tagged), kServiceList};
}

Value services(Call& c) {
    std::string text;
    for (const auto& part : c.args) text += part.text();
    const auto parts = parts_of(text, R"((?:@(?P<region>[\w.\-]+))?)", "nomad.services");
    const Dependency dependency{.kind = Dependency::Kind::Services, .region = parts.find("region")->second};
    const auto label =
        dependency.region.empty() ? "nomad.services" : fmt::format("nomad.services(@{})", dependency.region);
    const auto json = fetch_json(c, dependency, label, Wait::UntilFetched);
    if (!json) return Value::nil(kSnippetList);
    // The response is grouped by namespace: [{"Namespace": "default", "Services": [...]}]
    List all;
    if (json->kind() == Kind::List)
        for (const auto& one : json->items())
            if (const auto* inside = at_path(one, "Services"))
                for (const auto& item : inside->items())
                    all.push_back(record(item, {kSnippet, kSnippetFields}));
    std::stable_sort(all.begin(), all.end(), [](const Value& a, const Value& b) {
        return a.items()[0].text() < b.items()[0].text();
    });
    return {std::move(all), kSnippetList};
}

// Groups records by a field's value, or by each element if the field is a list.
Value grouped(std::string_view function, const Value& all, std::initializer_list<std::string_view> names,
              const Type& type) {
    Map out;
    std::map<Value, List, KeyOrder> groups;
    if (all.exists() &&
        (all.kind() != Kind::List || !all.type().element || all.type().element->kind != Kind::Struct))
        throw Failure{fmt::format("{}: wrong argument type {}", function, all.type().name)};
    if (all.exists())
        for (const auto& item : all.items()) {
            const Value* by = nullptr;
            for (const auto name : names) by = by ? by : item.find(name);
            if (!by) throw Failure{fmt::format("{}: wrong argument type {}", function, all.type().name)};
            if (by->kind() != Kind::List)
                groups[*by].push_back(item);
            else
                for (const auto& one : by->items()) groups[one].push_back(item);
        }
    for (auto& [key, items] : groups) out.emplace(key, std::move(items));
    return {std::move(out), type};
}

constexpr Type kByTag{
    .kind = Kind::Map, .name = "map[string][]interface {}", .element = &kAnyList, .key = &kText};
constexpr Type kByPort{
    .kind = Kind::Map, .name = "map[int][]interface {}", .element = &kAnyList, .key = &kInt};

// ---- variables

std::string time_text(const Value& value) {
    return kTime.text(value);
}
Value as_time(Call& c) {
    return c[0].as(kTime);
}
constexpr Function kNanoTimeMethods[] = {{"Time", "", as_time},
                                         {"String", "", [](Call& c) -> Value { return time_text(c[0]); }}};
constexpr Type kNanoTime{
    .kind = Kind::Int, .name = "dependency.nanoTime", .methods = kNanoTimeMethods, .text = time_text};

constexpr std::string_view kMetadataNames[] = {"Namespace",   "Path",       "CreateIndex",
                                               "ModifyIndex", "CreateTime", "ModifyTime"};
constexpr Type kMetadata{
    .kind = Kind::Struct,
    .name = "*dependency.NomadVarMeta",
    .fields = kMetadataNames,
    .text = [](const Value& value) { return value.is_nil() ? "<nil>" : value.items()[1].text(); },
    .pointer = true};
constexpr Type kMetadataList{.kind = Kind::List, .name = "[]*dependency.NomadVarMeta", .element = &kMetadata};
constexpr Field kMetadataFields[] = {{"Namespace", &kText},      {"Path", &kText},
                                     {"CreateIndex", &kUint64},  {"ModifyIndex", &kUint64},
                                     {"CreateTime", &kNanoTime}, {"ModifyTime", &kNanoTime}};

Value parent(Call& c);
Value metadata(Call& c);
Value texts(Call& c);
Value text_map(Call& c);
Value tuples(Call& c);

constexpr std::string_view kItemNames[] = {"Key", "Value"};
constexpr Function kItemMethods[] = {{"Metadata", "", metadata},
                                     {"Parent", "", parent},
                                     {"String", "", [](Call& c) -> Value { return c[0].items()[1]; }}};
// The type of one key-value pair of a cluster variable. Besides Key and Value, it stores two hidden fields
// for use by its methods: the variable's metadata, and a map of all the variable's values.
constexpr Type kItem{.kind = Kind::Struct,
                     .name = "dependency.NomadVarItem",
                     .fields = kItemNames,
                     .methods = kItemMethods,
                     .text = [](const Value& value) { return value.items()[1].text(); }};
constexpr Function kItemsMethods[] = {{"Keys", "",
                                       [](Call& c) -> Value {
                                           List out;
                                           for (const auto& [key, item] : c[0].entries()) out.push_back(key);
                                           return {std::move(out), kTextList};
                                       }},
                                      {"Values", "", texts},
                                      {"Tuples", "", tuples},
                                      {"ItemsMap", "", text_map},
                                      {"Metadata", "", metadata},
                                      {"Parent", "", parent}};
constexpr Type kItems{.kind = Kind::Map,
                      .name = "dependency.NomadVarItems",
                      .element = &kItem,
                      .key = &kText,
                      .methods = kItemsMethods};

constexpr std::string_view kVariableNames[] = {"Namespace",  "Path",       "CreateIndex", "ModifyIndex",
                                               "CreateTime", "ModifyTime", "Items"};
constexpr Function kVariableMethods[] = {
    {"Metadata", "", [](Call& c) -> Value {
         return {List(c[0].items().begin(), c[0].items().begin() + 6), kMetadata};
     }}};
constexpr Type kVariable{.kind = Kind::Struct,
                         .name = "*dependency.NomadVariable",
                         .fields = kVariableNames,
                         .methods = kVariableMethods,
                         .pointer = true};

Value items_of(const Value& metadata, const Value& texts) {
    Map out;
    for (const auto& [key, text] : texts.entries())
        out.emplace(key, Value(List{key, text, metadata, texts}, kItem));
    return {std::move(out), kItems};
}

// Returns one key-value item of a cluster variable. If `value` is an item, returns `value` itself. If it is a
// map of items, returns the first item, or null for an empty map.
const Value* item_of(const Value& value) {
    if (value.kind() == Kind::Struct) return value.items().size() == 4 ? &value : nullptr;
    return value.entries().empty() ? nullptr : &value.entries().begin()->second;
}

Value metadata(Call& c) {
    const auto* item = item_of(c[0]);
    return item ? item->items()[2] : Value::nil(kMetadata);
}

Value parent(Call& c) {
    const auto* item = item_of(c[0]);
    if (!item) return Value::nil(kVariable);
    List fields = item->items()[2].items();
    fields.push_back(items_of(item->items()[2], item->items()[3]));
    return {std::move(fields), kVariable};
}

Value texts(Call& c) {
    List out;
    for (const auto& [key, item] : c[0].entries()) out.push_back(item.items()[1]);
    return {std::move(out), kTextList};
}

Value text_map(Call& c) {
    if (c[0].entries().empty()) return Value::nil(kAnyMap);
    Map out;
    for (const auto& [key, item] : c[0].entries()) out.emplace(key, item.items()[1]);
    return out;
}

Value tuples(Call& c) {
    static constexpr std::string_view kNames[] = {"K", "V"};
    static constexpr Type kTuple{
        .kind = Kind::Struct, .name = "struct { K string; V string }", .fields = kNames};
    static constexpr Type kList{
        .kind = Kind::List, .name = "[]struct { K string; V string }", .element = &kTuple};
    List out;
    for (const auto& [key, item] : c[0].entries()) out.emplace_back(List{key, item.items()[1]}, kTuple);
    return {std::move(out), kList};
}

Dependency variable_dependency(Call& c, Dependency::Kind kind, const std::string& text) {
    const auto parts =
        kind == Dependency::Kind::Variable
            ? parts_of(text, R"(/?(?P<path>[^@]+)(?:@(?P<ns>[\w\-]+))?(?:\.(?P<region>[\w\-]+))?)",
                       "nomad.var.get")
            : parts_of(text, R"(/?(?P<path>[^@]*)(?:@(?P<ns>[\w\-]+|\*))?(?:\.(?P<region>[\w\-]+))?)",
                       "nomad.var.list");
    const auto& place = parts.find("ns")->second;
    auto path = parts.find("path")->second;
    if (kind == Dependency::Kind::Variable) path = trim_any(path, "/", Ends::Both);
    return {.kind = kind,
            .name = std::move(path),
            .place = place.empty() ? c.run.sources->job_namespace() : place,
            .region = parts.find("region")->second};
}

std::string variable_label(std::string_view what, const Dependency& dependency) {
    return fmt::format("nomad.var.{}({}@{}.{})", what, dependency.name, dependency.place,
                       dependency.region.empty() ? "global" : dependency.region);
}

Value variable(Call& c) {
    if (c.text(0).empty()) return Value::nil(kItems);
    const auto dependency = variable_dependency(c, Dependency::Kind::Variable, c.text(0));
    const auto json = fetch_json(c, dependency, variable_label("block", dependency), Wait::UntilExists);
    if (!json) return Value::nil(kItems);
    return items_of(record(*json, {kMetadata, kMetadataFields}), typed(at_path(*json, "Items"), kTextMap));
}

Value variable_exists(Call& c) {
    if (c.text(0).empty()) return false;
    const auto dependency = variable_dependency(c, Dependency::Kind::Variable, c.text(0));
    return c.run.fetch(dependency, variable_label("get", dependency), Wait::UntilFetched).has_value();
}

template <Wait kWait>
Value variables(Call& c) {
    if (c.size() > 1)
        throw Failure{
            fmt::format("nomadVarList takes either a single \"prefix\" parameter or none for all available "
                        "variables; got: {}",
                        plain_text(Value(c.args, kTextList)))};
    const auto dependency =
        variable_dependency(c, Dependency::Kind::Variables, c.size() == 0 ? "" : c.text(0));
    const auto label = variable_label("list", dependency);
    const auto json = fetch_json(c, dependency, label, Wait::UntilFetched);
    if (!json) return {List(), kMetadataList};
    auto all = records(*json, {kMetadata, kMetadataFields}, kMetadataList);
    if (all.items().empty() && kWait == Wait::UntilExists) c.run.missing.insert(label);
    return all;
}

constexpr Function kNomadFunctions[] = {
    {"nomadService", "v*", service},
    {"nomadServices", "s*", services},
    {"nomadVar", "s", variable},
    {"nomadVarExists", "s", variable_exists},
    {"nomadVarList", "s*", variables<Wait::UntilFetched>},
    {"nomadVarListSafe", "s*", variables<Wait::UntilExists>},
    {"byTag", "v",
     [](Call& c) {
         return grouped("byTag", c[0], {"Tags", "ServiceTags"}, kByTag);
     }},
    {"byPort", "v",
     [](Call& c) {
         return grouped("byPort", c[0], {"Port", "ServicePort"}, kByPort);
     }},
};

}  // namespace

FunctionTable nomad_functions() {
    return kNomadFunctions;
}

}  // namespace drover::templates
