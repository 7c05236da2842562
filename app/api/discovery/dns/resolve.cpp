// SPDX-License-Identifier: Apache-2.0
#include "api/discovery/dns/resolve.h"

#include <algorithm>
#include <set>

#include "base/hex.h"
#include "base/ip_address.h"
#include "base/strings.h"
#include "model/status.h"
#include "proto/model/service.pb.h"

namespace drover::discovery::dns {
namespace {

std::string from_hex(const std::string& text) {
    if (text.size() != 8 && text.size() != 32) return {};
    std::string out;
    for (size_t i = 0; i < text.size(); i += 2) {
        if (!std::isxdigit(static_cast<unsigned char>(text[i])) ||
            !std::isxdigit(static_cast<unsigned char>(text[i + 1])))
            return {};
        out += static_cast<char>(std::stoi(text.substr(i, 2), nullptr, 16));
    }
    return out;
}

// Splits a host name into labels. Returns none if it is invalid.
Name host_name(const std::string& text) {
    Name name = split(text.ends_with('.') ? text.substr(0, text.size() - 1) : text, '.');
    size_t total = 1;
    for (const auto& label : name) {
        if (label.empty() || label.size() > 63) return {};
        total += label.size() + 1;
    }
    return total <= 255 ? name : Name{};
}

bool same_text(std::string_view a, std::string_view b) {
    return to_lower(a) == to_lower(b);
}

// The parsed end of a DNS name: the position of its "service", "node" or "addr" label, and the namespace and
// datacenter that may follow that label.
struct Scope {
    size_t kind_at = 0;
    std::string ns;
    std::string datacenter;
};

// Finds the label "service", "node" or "addr" in a DNS name, and parses the optional namespace and datacenter
// after it. Returns nullopt if the name does not have that form. `name` must have at least two labels.
std::optional<Scope> parse_scope(const Name& name) {
    const auto is_kind = [&](size_t at) {
        return same_text(name[at], "service") || same_text(name[at], "node") || same_text(name[at], "addr");
    };
    const size_t last = name.size() - 2;
    for (Scope scope{last, "", ""}; scope.kind_at > 2;) {
        const std::string key = to_lower(name[scope.kind_at]);
        std::string& value = key == "ns" ? scope.ns : scope.datacenter;
        if ((key != "ns" && key != "dc") || !value.empty()) break;
        value = name[scope.kind_at - 1];
        scope.kind_at -= 2;
        if (is_kind(scope.kind_at)) return scope;
    }
    if (is_kind(last)) return Scope{last, "", ""};
    if (last > 0 && is_kind(last - 1)) return Scope{last - 1, "", name[last]};
    return std::nullopt;
}

class Resolver {
 public:
    Resolver(const Question& question, const Catalog& catalog, std::minstd_rand& random)
        : question_(question), catalog_(catalog), random_(random), domain_(question.name.back()) {}

    Answer run() {
        const Name& name = question_.name;
        if (name.size() == 1) {
            exists_ = true;
            if (asks_for(Type::SOA)) answer_.answers.push_back({name, soa()});
        } else {
            find();
        }
        if (!exists_) answer_.code = Rcode::NxDomain;
        if (answer_.answers.empty()) answer_.authority.push_back({{domain_}, soa()});
        return std::move(answer_);
    }

 private:
    bool asks_for(Type type) const { return question_.type == type || question_.type == Type::ANY; }

    Soa soa() const {
        return {{"ns", domain_}, {"hostmaster", domain_}, static_cast<uint32_t>(catalog_.index())};
    }

    void find() {
        const Name& name = question_.name;
        const auto scope = parse_scope(name);
        if (!scope) {
            // Report names such as "red.ns.consul" as existing. Resolvers that use QNAME minimization query
            // them on the way to a service name, and would stop at NXDOMAIN.
            exists_ = same_text(name[name.size() - 2], "ns") || same_text(name[name.size() - 2], "dc");
            return;
        }
        datacenter_ = scope->datacenter;
        const std::string kind = to_lower(name[scope->kind_at]);
        const Name what(name.begin(), name.begin() + static_cast<std::ptrdiff_t>(scope->kind_at));
        if (what.empty()) {
            exists_ = true;  // a name such as "service.consul" exists but has no records
        } else if (kind == "service") {
            find_service(catalog_.namespace_of_label(scope->ns), what);
        } else if (kind == "node") {
            find_node(join(what, "."));
        } else if (const auto bytes = from_hex(what[0]); !bytes.empty() && what.size() == 1) {
            add_address(bytes);
        }
    }

    void find_service(const std::string& ns, const Name& what) {
        std::string tag = join({what.begin(), what.end() - 1}, ".");
        std::string name = what.back();
        if (what.size() == 2 && what[0].starts_with('_') && what[1].starts_with('_')) {
            name = what[0].substr(1);
            tag = same_text(what[1], "_tcp") ? "" : what[1].substr(1);
        }
        const Service* service = catalog_.find(ns, name);
        if (service == nullptr) return;
        std::vector<const Instance*> healthy;
        for (const auto& instance : service->instances) {
            const auto& tags = instance.service->tags();
            const bool tagged =
                tag.empty() || std::any_of(tags.begin(), tags.end(),
                                           [&](const std::string& own) { return same_text(own, tag); });
            if (tagged && instance.status() != model::kServiceCritical && in_datacenter(*instance.node))
                healthy.push_back(&instance);
        }
        exists_ = !healthy.empty();
        std::shuffle(healthy.begin(), healthy.end(), random_);
        for (const auto* instance : healthy)
            if (question_.type == Type::SRV)
                add_srv(*instance->service);
            else
                add_host(instance->service->address());
    }

    void find_node(const std::string& name) {
        const auto [begin, end] = catalog_.nodes().equal_range(to_lower(name));
        for (auto it = begin; it != end; ++it)
            if (in_datacenter(*it->second)) add_host(it->second->address);
    }

    bool in_datacenter(const Node& node) const {
        return datacenter_.empty() || same_text(node.datacenter, datacenter_);
    }

    void add_host(const std::string& host) {
        exists_ = true;
        if (const auto bytes = ip_address_bytes(host); !bytes.empty()) return add_address(bytes);
        // Answer a host name with a CNAME, but only if there is no other answer: DNS allows no other records
        // beside a CNAME.
        auto alias = host_name(host);
        if (answer_.answers.empty() && !alias.empty() &&
            (asks_for(Type::A) || asks_for(Type::AAAA) || asks_for(Type::CNAME)))
            answer_.answers.push_back({question_.name, std::move(alias)});
    }

    void add_address(const std::string& bytes) {
        exists_ = true;
        if (!asks_for(bytes.size() == 4 ? Type::A : Type::AAAA) || !seen_.insert(bytes).second) return;
        if (!answer_.answers.empty() && std::holds_alternative<Name>(answer_.answers[0].data))
            answer_.answers.clear();
        answer_.answers.push_back({question_.name, Address{bytes}});
    }

    void add_srv(const model::ServiceRegistration& service) {
        const auto bytes = ip_address_bytes(service.address());
        Name target = bytes.empty() ? host_name(service.address()) : Name{hex(bytes), "addr", domain_};
        if (target.empty()) return;
        // Add one address record per SRV record, even if instances share an address, because HAProxy uses
        // each address record only once.
        if (!bytes.empty()) answer_.additional.push_back({target, Address{bytes}});
        answer_.answers.push_back(
            {question_.name, Srv{static_cast<uint16_t>(service.port()), std::move(target)}});
    }

    const Question& question_;
    const Catalog& catalog_;
    std::minstd_rand& random_;
    const std::string domain_;  // in the query's letter case
    std::string datacenter_;
    bool exists_ = false;
    std::set<std::string> seen_;  // addresses already in the answer
    Answer answer_;
};

Answer refusal(Rcode code) {
    Answer answer;
    answer.code = code;
    answer.authoritative = false;
    return answer;
}

}  // namespace

Answer resolve(const Question& question, const Catalog* catalog, std::minstd_rand& random) {
    if (question.fault != Rcode::NoError) return refusal(question.fault);
    const bool ours =
        question.qclass == kInternet && !question.name.empty() &&
        (same_text(question.name.back(), "consul") || same_text(question.name.back(), "drover"));
    if (!ours) return refusal(Rcode::Refused);
    if (catalog == nullptr) return refusal(Rcode::ServFail);
    return Resolver(question, *catalog, random).run();
}

}  // namespace drover::discovery::dns
