// SPDX-License-Identifier: Apache-2.0
// A fake implementation of `Sources` for tests, configured with JSON:
// {"env": {"PORT": "1"}, "now": "2026-01-31T15:04:05Z",
//  "answers": {"service web": [...], "key a/b": "text", "variable app@default": null}}
// In "answers", null means that the data does not exist. Unlisted data counts as not fetched yet.
#pragma once
#include "base/clock.h"
#include "template/json.h"
#include "template/sources.h"

namespace drover::templates {

class FakeSources : public Sources {
 public:
    explicit FakeSources(const Value& given) : given_(given) {}

    Result<DependencyData> lookup(const Dependency& dependency) override {
        constexpr std::string_view kNames[] = {
            "file",        "variable",   "variables", "service",    "services", "key",
            "keys",        "health",     "connect",   "catalogue",  "nodes",    "node",
            "datacenters", "partitions", "peerings",  "exported",   "imported", "roots",
            "leaf",        "secret",     "secrets",   "certificate"};
        std::string name(kNames[static_cast<size_t>(dependency.kind)]);
        if (!dependency.name.empty()) name += " " + dependency.name;
        if (!dependency.place.empty()) name += "@" + dependency.place;
        const auto* answers = given_.find("answers");
        const auto* known = answers ? answers->find(name) : nullptr;
        if (!known) return DependencyData();
        if (known->is_nil()) return DependencyData{DependencyData::State::Absent};
        if (const auto* error = known->kind() == Kind::Map ? known->find("error") : nullptr)
            return make_error(Code::Unknown, "{}", error->text());
        return DependencyData{DependencyData::State::Present,
                              known->is(kText) ? known->text() : to_json(*known)};
    }

    std::optional<std::string> environment(std::string_view name) override {
        const auto* all = given_.find("env");
        const auto* value = all ? all->find(name) : nullptr;
        return value ? std::optional(value->text()) : std::nullopt;
    }

    int64_t now() override {
        const auto* now = given_.find("now");
        return now ? parse_rfc3339(now->text()).value() : 0;
    }

    Result<std::vector<InterfaceAddress>> addresses() override {
        return std::vector<InterfaceAddress>{
            {.interface = "lo", .ip = "127.0.0.1", .prefix = 8, .loopback = true},
            {.interface = "docker0", .ip = "172.17.0.1", .prefix = 16, .broadcast = true},
            {.interface = "eth0",
             .ip = "10.1.2.3",
             .prefix = 24,
             .broadcast = true,
             .multicast = true,
             .default_route = true},
            {.interface = "eth0", .ip = "fe80::1", .prefix = 64, .default_route = true},
            {.interface = "eth0", .ip = "2a00:1:2::3", .prefix = 64, .default_route = true},
            {.interface = "eth1", .ip = "192.168.7.9", .prefix = 16, .up = false, .broadcast = true}};
    }

    std::string job_namespace() override { return "default"; }

 private:
    const Value& given_;
};

}  // namespace drover::templates
