// SPDX-License-Identifier: Apache-2.0
// Template functions for Consul's KV store and catalog.
#include <fmt/format.h>

#include "base/escape.h"
#include "base/strings.h"
#include "template/budget.h"
#include "template/functions.h"
#include "template/json.h"
#include "template/literal.h"
#include "template/print.h"
#include "template/records.h"
#include "template/text.h"

namespace drover::templates {
namespace {

using DependencyKind = Dependency::Kind;

constexpr const char* kKeyPattern = R"(/?(?P<name>[^@?]+)(?:\?(?P<query>[\w\-=&]+))?(?:@(?P<dc>[\w.\-]+))?)";
constexpr const char* kServicePattern =
    R"((?:(?P<tag>[\w=:.\-]+)\.)?(?P<name>[\w\-]+)(?:\?(?P<query>[\w\-=&]+))?)"
    R"((?:@(?P<dc>[\w.\-]+))?(?:~(?P<near>[\w.\-]+))?(?:\|(?P<filter>[\w,]+))?)";
constexpr const char* kCatalogPattern =
    R"((?P<name>[\w.\-]*)(?:\?(?P<query>[\w\-=&]+))?(?:@(?P<dc>[\w.\-]+))?(?:~(?P<near>[\w.\-]+))?)";

struct ConsulQuery {
    Dependency dependency;
    std::string label;  // the query as shown in messages, such as "tag.web@dc1~near"
    Parts parts;
};

ConsulQuery parse_consul_query(Dependency::Kind kind, const std::string& text, const char* pattern,
                               std::string_view function) {
    ConsulQuery out{.dependency = {.kind = kind}, .label = {}, .parts = parts_of(text, pattern, function)};
    auto part = [&](std::string_view name) {
        const auto found = out.parts.find(name);
        return found == out.parts.end() ? std::string() : found->second;
    };
    out.dependency.name = part("name");
    out.dependency.place = part("dc");
    out.dependency.region = part("near");
    out.label = (part("tag").empty() ? "" : part("tag") + ".") + out.dependency.name;
    if (!out.dependency.place.empty()) out.label += "@" + out.dependency.place;
    if (!part("query").empty())
        for (const auto& parameter : split_text(part("query"), "&")) {
            const auto key = parameter.substr(0, parameter.find('='));
            if (key != "ns" && key != "partition" && key != "peer" && key != "sameness-group")
                throw Failure{
                    fmt::format("{}: invalid query parameter key {} in query {}: supported keys: "
                                "ns,peer,partition,sameness-group",
                                function, go_quoted(key), go_quoted(part("query")))};
            out.dependency.parameters.push_back(parameter);
            out.label += "@" + parameter;
        }
    if (!out.dependency.region.empty()) out.label += "~" + out.dependency.region;
    return out;
}

// ---- keys

std::optional<std::string> key_text(Call& c, std::string_view what, Wait wait) {
    const auto key = parse_consul_query(DependencyKind::ConsulKey, c.text(0), kKeyPattern, "kv.get");
    return c.run.fetch(key.dependency, fmt::format("kv.{}({})", what, key.label), wait);
}

Value key(Call& c) {
    return c.text(0).empty() ? "" : key_text(c, "block", Wait::UntilExists).value_or("");
}

Value key_exists(Call& c) {
    return !c.text(0).empty() && key_text(c, "get", Wait::UntilFetched).has_value();
}

Value key_or_default(Call& c) {
    if (c.text(0).empty()) return c[1];
    const auto text = key_text(c, "get", Wait::UntilFetched).value_or("");
    return text.empty() ? c[1] : Value(text);
}

constexpr std::string_view kPairNames[] = {"Path",        "Key",       "Value", "CreateIndex",
                                           "ModifyIndex", "LockIndex", "Flags", "Session"};
constexpr Type kPair{
    .kind = Kind::Struct, .name = "*dependency.KeyPair", .fields = kPairNames, .pointer = true};
constexpr Type kPairList{.kind = Kind::List, .name = "[]*dependency.KeyPair", .element = &kPair};
constexpr Field kPairFields[] = {
    {"Key", &kText},           {"Key", &kText},         {"Value", &kText},   {"CreateIndex", &kUint64},
    {"ModifyIndex", &kUint64}, {"LockIndex", &kUint64}, {"Flags", &kUint64}, {"Session", &kText}};

enum class Levels { Top, All };

template <Levels kLevels, Wait kWait>
Value pairs(Call& c) {
    if (c.text(0).empty()) return {List(), kPairList};
    const auto keys = parse_consul_query(DependencyKind::ConsulKeys, c.text(0), kKeyPattern, "kv.list");
    const auto label = fmt::format("kv.list({})", keys.label);
    const auto json = fetch_json(c, keys.dependency, label, Wait::UntilFetched);
    List out;
    const auto all = json ? records(*json, {kPair, kPairFields}, kPairList) : Value();
    for (const auto& pair : all.items()) {
        auto fields = pair.items();
        auto name = fields[0].text();
        if (starts_with(name, keys.dependency.name)) name.erase(0, keys.dependency.name.size());
        name = trim_any(name, "/", Ends::Left);
        const bool wanted = kLevels == Levels::Top ? !name.empty() && name.find('/') == name.npos
                                                   : !name.empty() && name.back() != '/';
        if (!wanted) continue;
        fields[1] = name;
        fields[2] = base64_decode(fields[2].text()).value_or("");
        out.emplace_back(std::move(fields), kPair);
    }
    if (out.empty() && kWait == Wait::UntilExists) c.run.missing.insert(label);
    return {std::move(out), kPairList};
}

// ---- services

constexpr std::string_view kHealthNames[] = {
    "Node",     "NodeID",      "NodeAddress", "NodeTaggedAddresses",
    "NodeMeta", "ServiceMeta", "Address",     "ServiceTaggedAddresses",
    "ID",       "Name",        "Tags",        "Checks",
    "Status",   "Port",        "Weights"};
constexpr Type kHealth{
    .kind = Kind::Struct, .name = "*dependency.HealthService", .fields = kHealthNames, .pointer = true};
constexpr Type kHealthList{.kind = Kind::List, .name = "[]*dependency.HealthService", .element = &kHealth};
constexpr Field kHealthFields[] = {{"Node.Node", &kText},        {"Node.ID", &kText},
                                   {"Node.Address", &kText},     {"Node.TaggedAddresses", &kTextMap},
                                   {"Node.Meta", &kTextMap},     {"Service.Meta", &kTextMap},
                                   {"Service.Address", &kText},  {"Service.TaggedAddresses", &kAnyMap},
                                   {"Service.ID", &kText},       {"Service.Service", &kText},
                                   {"Service.Tags", &kTags},     {"Checks", &kAnyList},
                                   {"Status", &kText},           {"Service.Port", &kInt},
                                   {"Service.Weights", &kAnyMap}};
constexpr size_t kHealthAddress = 6, kHealthStatus = 12;

// Returns the worst status among an instance's checks.
std::string status_of(const Value* checks) {
    constexpr std::string_view kWorst[] = {"maintenance", "critical", "warning", "passing"};
    size_t worst = 3;
    if (checks)
        for (const auto& check : checks->items()) {
            const auto id = typed(at_path(check, "CheckID"), kText).text();
            const auto status = typed(at_path(check, "Status"), kText).text();
            if (id == "_node_maintenance" || starts_with(id, "_service_maintenance:")) return "maintenance";
            for (size_t i = 0; i < worst; ++i)
                if (status == kWorst[i]) worst = i;
        }
    return std::string(kWorst[worst]);
}

std::vector<std::string> filters_of(const std::string& label, const std::string& service) {
    std::vector<std::string> out;
    for (const auto& word : label.empty() ? std::vector<std::string>{"passing"} : split_text(label, ",")) {
        if (word.empty()) continue;
        if (word != "any" && word != "passing" && word != "warning" && word != "critical" &&
            word != "maintenance")
            throw Failure{
                fmt::format("health.service: invalid filter: {} in {}", go_quoted(word), go_quoted(service))};
        out.push_back(word);
    }
    std::sort(out.begin(), out.end());
    return out;
}

template <Dependency::Kind kKind>
Value health(Call& c) {
    std::vector<std::string> parts;
    for (const auto& part : c.args) parts.push_back(part.text());
    const auto text = join(parts, "|");
    if (text.empty()) return {List(), kHealthList};
    const auto service = parse_consul_query(kKind, text, kServicePattern, "health.service");
    const auto filters = filters_of(service.parts.find("filter")->second, text);
    const auto label =
        fmt::format("health.{}({}|{})", kKind == DependencyKind::ConsulConnect ? "connect" : "service",
                    service.label, join(filters, ","));
    const auto json = fetch_json(c, service.dependency, label, Wait::UntilFetched);
    if (!json) return {List(), kHealthList};
    const auto& tag = service.parts.find("tag")->second;
    List out;
    for (const auto& entry : json->items()) {
        tick();
        const auto status = status_of(at_path(entry, "Checks"));
        const bool fits = std::any_of(filters.begin(), filters.end(), [&](const auto& filter) {
            return filter == "any" || filter == status;
        });
        const auto tags = typed(at_path(entry, "Service.Tags"), kTags);
        const bool tagged = tag.empty() || std::any_of(tags.items().begin(), tags.items().end(),
                                                       [&](const Value& one) { return one.text() == tag; });
        if (!fits || !tagged) continue;
        auto fields = record(entry, {kHealth, kHealthFields}).items();
        // A service without an address of its own uses its node's address.
        if (fields[kHealthAddress].text().empty()) fields[kHealthAddress] = fields[2];
        fields[kHealthStatus] = status;
        out.emplace_back(std::move(fields), kHealth);
    }
    if (service.dependency.region.empty())
        std::stable_sort(out.begin(), out.end(), [](const Value& a, const Value& b) {
            return std::pair(a.items()[0].text(), a.items()[8].text()) <
                   std::pair(b.items()[0].text(), b.items()[8].text());
        });
    return {std::move(out), kHealthList};
}

constexpr std::string_view kCatalogSnippetNames[] = {"Name", "Tags"};
constexpr Type kCatalogSnippet{.kind = Kind::Struct,
                               .name = "*dependency.CatalogSnippet",
                               .fields = kCatalogSnippetNames,
                               .pointer = true};
constexpr Type kCatalogList{
    .kind = Kind::List, .name = "[]*dependency.CatalogSnippet", .element = &kCatalogSnippet};

// ---- other catalog queries

std::string joined(const Call& c) {
    std::string text;
    for (const auto& part : c.args) text += part.text();
    return text;
}

std::optional<Value> fetch_catalog(Call& c, Dependency::Kind kind, std::string_view name) {
    const auto place = parse_consul_query(kind, joined(c), kCatalogPattern, name);
    const auto label = place.label.empty() ? std::string(name) : fmt::format("{}({})", name, place.label);
    return fetch_json(c, place.dependency, label, Wait::UntilFetched);
}

Value catalog_services(Call& c) {
    const auto json = fetch_catalog(c, DependencyKind::ConsulServices, "catalog.services");
    List out;
    if (json)
        for (const auto& [name, tags] : json->entries())
            out.emplace_back(List{name, typed(&tags, kTags)}, kCatalogSnippet);
    return {std::move(out), kCatalogList};
}

constexpr std::string_view kNodeNames[] = {"ID", "Node", "Address", "Datacenter", "TaggedAddresses", "Meta"};
constexpr Type kNode{.kind = Kind::Struct, .name = "*dependency.Node", .fields = kNodeNames, .pointer = true};
constexpr Type kNodeList{.kind = Kind::List, .name = "[]*dependency.Node", .element = &kNode};
constexpr Field kNodeFields[] = {{"ID", &kText},
                                 {"Node", &kText},
                                 {"Address", &kText},
                                 {"Datacenter", &kText},
                                 {"TaggedAddresses", &kTextMap},
                                 {"Meta", &kTextMap}};

Value nodes(Call& c) {
    const auto json = fetch_catalog(c, DependencyKind::ConsulNodes, "catalog.nodes");
    if (!json) return {List(), kNodeList};
    auto all = records(*json, {kNode, kNodeFields}, kNodeList).items();
    if (joined(c).find('~') == std::string::npos)
        std::stable_sort(all.begin(), all.end(), [](const Value& a, const Value& b) {
            return std::pair(a.items()[1].text(), a.items()[2].text()) <
                   std::pair(b.items()[1].text(), b.items()[2].text());
        });
    return {std::move(all), kNodeList};
}

constexpr std::string_view kNodeServiceNames[] = {"ID",      "Service",          "Tags", "Meta", "Port",
                                                  "Address", "EnableTagOverride"};
constexpr Type kNodeService{.kind = Kind::Struct,
                            .name = "*dependency.CatalogNodeService",
                            .fields = kNodeServiceNames,
                            .pointer = true};
constexpr Type kNodeServiceList{
    .kind = Kind::List, .name = "[]*dependency.CatalogNodeService", .element = &kNodeService};
constexpr Field kNodeServiceFields[] = {
    {"ID", &kText},      {"Service", &kText},          {"Tags", &kTags}, {"Meta", &kTextMap}, {"Port", &kInt},
    {"Address", &kText}, {"EnableTagOverride", &kBool}};
constexpr std::string_view kCatalogNodeNames[] = {"Node", "Services"};
constexpr Type kCatalogNode{
    .kind = Kind::Struct, .name = "*dependency.CatalogNode", .fields = kCatalogNodeNames, .pointer = true};

Value node(Call& c) {
    const auto json = fetch_catalog(c, DependencyKind::ConsulNode, "catalog.node");
    if (!json) return {};
    const auto* about = at_path(*json, "Node");
    if (!about || about->is_nil())
        return Value(List{Value::nil(kNode), Value::nil(kNodeServiceList)}, kCatalogNode);
    List services;
    if (const auto* all = at_path(*json, "Services"))
        for (const auto& [id, service] : all->entries())
            services.push_back(record(service, {kNodeService, kNodeServiceFields}));
    std::stable_sort(services.begin(), services.end(), [](const Value& a, const Value& b) {
        return a.items()[1].text() < b.items()[1].text();
    });
    return {List{record(*about, {kNode, kNodeFields}), Value(std::move(services), kNodeServiceList)},
            kCatalogNode};
}

Value datacenters(Call& c) {
    const auto json =
        fetch_json(c, {.kind = DependencyKind::ConsulDatacenters}, "catalog.datacenters", Wait::UntilFetched);
    auto names = json ? typed(&*json, kTextList).items() : List();
    std::sort(names.begin(), names.end(), KeyOrder());
    return {std::move(names), kTextList};
}

// ---- admin partitions and cluster peerings

constexpr std::string_view kPartitionNames[] = {"Name", "Description"};
constexpr Type kPartition{
    .kind = Kind::Struct, .name = "*dependency.Partition", .fields = kPartitionNames, .pointer = true};
constexpr Type kPartitionList{.kind = Kind::List, .name = "[]*dependency.Partition", .element = &kPartition};
constexpr Field kPartitionFields[] = {{"Name", &kText}, {"Description", &kText}};

constexpr std::string_view kPeeringNames[] = {
    "PeeringState",   "Partition",           "Name",         "ID",    "Meta", "PeerID",
    "PeerServerName", "PeerServerAddresses", "StreamStatus", "Remote"};
constexpr Type kPeering{
    .kind = Kind::Struct, .name = "*dependency.Peering", .fields = kPeeringNames, .pointer = true};
constexpr Type kPeeringList{.kind = Kind::List, .name = "[]*dependency.Peering", .element = &kPeering};
constexpr Field kPeeringFields[] = {{"State", &kText},          {"Partition", &kText},
                                    {"Name", &kText},           {"ID", &kText},
                                    {"Meta", &kTextMap},        {"PeerID", &kText},
                                    {"PeerServerName", &kText}, {"PeerServerAddresses", &kTextList},
                                    {"StreamStatus", &kAnyMap}, {"Remote", &kAnyMap}};

constexpr std::string_view kExportedNames[] = {"Service", "Partition", "Namespace", "Consumers"};
constexpr Type kExported{
    .kind = Kind::Struct, .name = "dependency.ExportedService", .fields = kExportedNames};
constexpr Type kExportedList{
    .kind = Kind::List, .name = "[]dependency.ExportedService", .element = &kExported};
constexpr Field kExportedFields[] = {
    {"Service", &kText}, {"Partition", &kText}, {"Namespace", &kText}, {"Consumers", &kAnyMap}};

constexpr std::string_view kImportedNames[] = {"Service", "Namespace", "SourcePartition"};
constexpr Type kImported{
    .kind = Kind::Struct, .name = "dependency.ImportedService", .fields = kImportedNames};
constexpr Type kImportedList{
    .kind = Kind::List, .name = "[]dependency.ImportedService", .element = &kImported};
constexpr Field kImportedFields[] = {{"Service", &kText}, {"Namespace", &kText}, {"SourcePartition", &kText}};

Value in_order(const std::optional<Value>& json, const Record& record, const Type& list, size_t texts) {
    if (!json) return {List(), list};
    auto all = records(*json, record, list).items();
    std::stable_sort(all.begin(), all.end(), [texts](const Value& a, const Value& b) {
        return std::lexicographical_compare(
            a.items().begin(), a.items().begin() + texts, b.items().begin(), b.items().begin() + texts,
            [](const Value& x, const Value& y) { return x.text() < y.text(); });
    });
    return {std::move(all), list};
}

Value partitions(Call& c) {
    const auto json =
        fetch_json(c, {.kind = DependencyKind::ConsulPartitions}, "list.partitions", Wait::UntilFetched);
    return in_order(json, {kPartition, kPartitionFields}, kPartitionList, 1);
}

Value peerings(Call& c) {
    const auto json = fetch_catalog(c, DependencyKind::ConsulPeerings, "list.peerings");
    return in_order(json, {kPeering, kPeeringFields}, kPeeringList, 3);
}

Value exported(Call& c) {
    if (c.size() > 1) throw Failure{"exportedServices: wrong number of arguments, expected 0 or 1"};
    const auto partition = joined(c);
    const auto json = fetch_json(c, {.kind = DependencyKind::ConsulExportedServices, .name = partition},
                                 fmt::format("list.exportedServices({})", partition), Wait::UntilFetched);
    return in_order(json, {kExported, kExportedFields}, kExportedList, 1);
}

Value imported(Call& c) {
    if (c.text(0).empty()) throw Failure{"importedServices: partition name is required"};
    const auto json = fetch_json(c, {.kind = DependencyKind::ConsulImportedServices, .name = c.text(0)},
                                 fmt::format("list.importedServices({})", c.text(0)), Wait::UntilFetched);
    return in_order(json, {kImported, kImportedFields}, kImportedList, 1);
}

// ---- Connect certificates

constexpr std::string_view kRootNames[] = {"ID",     "Name",        "RootCertPEM",
                                           "Active", "CreateIndex", "ModifyIndex"};
constexpr Type kRoot{.kind = Kind::Struct, .name = "*api.CARoot", .fields = kRootNames, .pointer = true};
constexpr Type kRootList{.kind = Kind::List, .name = "[]*api.CARoot", .element = &kRoot};
constexpr Field kRootFields[] = {{"ID", &kText},     {"Name", &kText},          {"RootCert", &kText},
                                 {"Active", &kBool}, {"CreateIndex", &kUint64}, {"ModifyIndex", &kUint64}};

Value ca_roots(Call& c) {
    const auto json =
        fetch_json(c, {.kind = DependencyKind::ConsulCaRoots}, "connect.caroots", Wait::UntilFetched);
    const auto* roots = json ? at_path(*json, "Roots") : nullptr;
    return roots ? records(*roots, {kRoot, kRootFields}, kRootList) : Value::nil(kRootList);
}

constexpr std::string_view kLeafNames[] = {"SerialNumber", "CertPEM",    "PrivateKeyPEM", "Service",
                                           "ServiceURI",   "ValidAfter", "ValidBefore"};
constexpr Type kLeaf{.kind = Kind::Struct, .name = "*api.LeafCert", .fields = kLeafNames, .pointer = true};
constexpr Field kLeafFields[] = {{"SerialNumber", &kText}, {"CertPEM", &kText},    {"PrivateKeyPEM", &kText},
                                 {"Service", &kText},      {"ServiceURI", &kText}, {"ValidAfter", &kText},
                                 {"ValidBefore", &kText}};

Value ca_leaf(Call& c) {
    if (c.size() == 0 || c.text(0).empty()) return {};
    const auto json = fetch_json(c, {.kind = DependencyKind::ConsulCaLeaf, .name = c.text(0)},
                                 fmt::format("connect.caleaf({})", c.text(0)), Wait::UntilFetched);
    return json ? record(*json, {kLeaf, kLeafFields}) : Value();
}

// ---- grouping

constexpr Type kPairMap{
    .kind = Kind::Map, .name = "map[string]*dependency.KeyPair", .element = &kPair, .key = &kText};
constexpr Type kPairMaps{.kind = Kind::Map,
                         .name = "map[string]map[string]*dependency.KeyPair",
                         .element = &kPairMap,
                         .key = &kText};
constexpr Type kHealthMap{.kind = Kind::Map,
                          .name = "map[string][]*dependency.HealthService",
                          .element = &kHealthList,
                          .key = &kText};

void want(const Value& value, const Type& type) {
    if (value.exists() && !value.is(type))
        throw Failure{fmt::format("wrong type for value; expected {}; got {}", type.name, value.type().name)};
}

// Groups pairs by their first path segment: "web/port" becomes the key "port" in the group "web".
Value by_key(Call& c) {
    want(c[0], kPairList);
    std::map<std::string, Map> groups;
    for (const auto& pair : c[0].items()) {
        const auto& name = pair.items()[1].text();
        const auto slash = name.find('/');
        if (slash == name.npos || slash + 1 == name.size()) continue;
        auto fields = pair.items();
        fields[1] = name.substr(slash + 1);
        groups[name.substr(0, slash)].insert_or_assign(fields[1], Value(fields, kPair));
    }
    Map out;
    for (auto& [name, entries] : groups) out.emplace(name, Value(std::move(entries), kPairMap));
    return {std::move(out), kPairMaps};
}

// Groups service instances by their values for a comma-separated list of metadata keys, such as
// "version,shard|int". The suffix "|int" marks a key whose values are numbers.
Value by_meta(Call& c) {
    want(c[1], kHealthList);
    static const auto kOdd = regex("[^a-zA-Z0-9_-]");
    std::map<std::string, List> groups;
    for (const auto& service : c[1].items()) {
        std::vector<std::string> parts;
        for (const auto& name : split_text(c.text(0), ",")) {
            const bool number = ends_with(name, "|int");
            const auto key = name.substr(0, name.size() - (number ? 4 : 0));
            const auto* found = service.find("ServiceMeta")->find(key);
            auto text = found ? found->text() : "";
            if (text.empty()) text = number ? "0" : fmt::format("_no_{}_", key);
            if (number) {
                const auto value = parse_int64(text, 10);
                if (!value)
                    throw Failure{
                        fmt::format("cannot parse {0} as number : strconv.Atoi: parsing {1}: invalid syntax",
                                    text, go_quoted(text))};
                text = fmt::format("{:05}", *value);
            }
            spend_bytes(text.size());
            parts.push_back(value_of(kOdd.replace(text, "_", kRegexLimits)));
        }
        groups[join(parts, "_")].push_back(service);
    }
    Map out;
    for (auto& [name, services] : groups) out.emplace(name, Value(std::move(services), kHealthList));
    return {std::move(out), kHealthMap};
}

constexpr Function kConsulFunctions[] = {
    {"key", "s", key},
    {"keyExists", "s", key_exists},
    {"keyOrDefault", "ss", key_or_default},
    {"ls", "s", pairs<Levels::Top, Wait::UntilFetched>},
    {"safeLs", "s", pairs<Levels::Top, Wait::UntilExists>},
    {"tree", "s", pairs<Levels::All, Wait::UntilFetched>},
    {"safeTree", "s", pairs<Levels::All, Wait::UntilExists>},
    {"service", "s*", health<DependencyKind::ConsulHealth>},
    {"connect", "s*", health<DependencyKind::ConsulConnect>},
    {"services", "s*", catalog_services},
    {"nodes", "s*", nodes},
    {"node", "s*", node},
    {"datacenters", "b*", datacenters},
    {"partitions", "", partitions},
    {"peerings", "s*", peerings},
    {"exportedServices", "s*", exported},
    {"importedServices", "s", imported},
    {"caRoots", "s*", ca_roots},
    {"caLeaf", "s*", ca_leaf},
    {"byKey", "v", by_key},
    {"byMeta", "sv", by_meta},
};

}  // namespace

FunctionTable consul_functions() {
    return kConsulFunctions;
}

}  // namespace drover::templates
