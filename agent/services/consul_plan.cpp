// SPDX-License-Identifier: Apache-2.0
#include "agent/services/consul_plan.h"

#include <google/protobuf/util/message_differencer.h>

#include "agent/services/resolved_service.h"
#include "base/clock.h"
#include "base/hash.h"
#include "base/host_port.h"
#include "base/strings.h"
#include "http/url.h"
#include "model/json/json.h"

namespace drover::agent {
namespace {

constexpr std::string_view kCheckPrefix = "_nomad-check-";
constexpr const char* kOwner = "drover-node";
// Added to a script check's TTL, so that a short agent outage does not make it critical.
constexpr int64_t kTtlSlackNs = 31 * kSecond;

consul::CheckDefinition definition_of(const ResolvedCheck& entry) {
    const auto& [run, spec, service] = entry;
    consul::CheckDefinition out;
    out.set_name(spec.name());
    out.set_notes(spec.notes());
    if (!consul_runs(run)) {
        out.set_ttl(format_duration(run.interval_ns + run.timeout_ns + kTtlSlackNs));
        return out;
    }
    const auto place = join_host_port(run.host, run.port);
    out.set_interval(format_duration(run.interval_ns));
    out.set_timeout(format_duration(run.timeout_ns));
    if (run.type == Check::Type::Http) {
        out.set_http(fmt::format("{}://{}{}{}", run.tls ? "https" : "http", place,
                                 starts_with(run.path, "/") ? "" : "/", run.path));
        out.set_method(run.method);
        out.set_body(run.body);
        *out.mutable_header() = spec.header();
    } else if (run.type == Check::Type::Grpc) {
        out.set_grpc(run.grpc_service.empty() ? place : place + "/" + run.grpc_service);
        out.set_grpc_use_tls(run.tls);
    } else {
        out.set_tcp(place);
    }
    out.set_tls_server_name(run.tls_server_name);
    out.set_tls_skip_verify(run.tls_skip_verify);
    out.set_success_before_passing(run.success_before_passing);
    out.set_failures_before_warning(run.failures_before_warning);
    out.set_failures_before_critical(run.failures_before_critical);
    return out;
}

// Parses "host:port". A missing port defaults to the service's.
consul::TaggedAddress tagged_address(const std::string& text, int64_t port) {
    const auto parsed = parse_host_port(text);
    consul::TaggedAddress out;
    out.set_address(parsed && parsed->port != 0 ? parsed->host : text);
    out.set_port(parsed && parsed->port != 0 ? parsed->port : port);
    return out;
}

template <class List>
std::set<std::string> set_of(const List& list) {
    return {list.begin(), list.end()};
}

template <class Map>
std::map<std::string, std::string> map_of(const Map& map) {
    return {map.begin(), map.end()};
}

// Returns whether Consul has all of the wanted tagged addresses. Extra addresses are ignored, because Consul
// adds some of its own.
bool same_addresses(const consul::Registration& wanted, const consul::Service& actual) {
    return std::ranges::all_of(wanted.tagged_addresses(), [&](const auto& entry) {
        const auto found = actual.tagged_addresses().find(entry.first);
        return found != actual.tagged_addresses().end() &&
               found->second.address() == entry.second.address() &&
               found->second.port() == entry.second.port();
    });
}

// Returns whether Consul's copy of a service matches the wanted registration. With enable_tag_override, tags
// are not compared, so tags edited in Consul are kept until the job changes them.
bool same(const consul::Registration& wanted, const consul::Service& actual) {
    return wanted.name() == actual.service() && wanted.address() == actual.address() &&
           wanted.port() == actual.port() && wanted.enable_tag_override() == actual.enable_tag_override() &&
           map_of(wanted.meta()) == map_of(actual.meta()) &&
           (wanted.enable_tag_override() || set_of(wanted.tags()) == set_of(actual.tags())) &&
           wanted.weights().passing() == actual.weights().passing() &&
           wanted.weights().warning() == actual.weights().warning() && same_addresses(wanted, actual);
}

std::string path_of(std::string_view verb, const std::string& id) {
    return fmt::format("/v1/agent/{}/{}", verb, http::escape_segment(id));
}

class Planner {
 public:
    Planner(const ConsulDesiredState& wanted, const ConsulState& state, TtlRefresh refresh)
        : wanted_(wanted), state_(state), refresh_(refresh) {}

    std::vector<ConsulCall> plan() {
        for (const auto& [id, actual] : state_.services.all())
            if (should_deregister(id, actual)) calls_.push_back({path_of("service/deregister", id), "", id});
        for (const auto& [id, service] : wanted_.services) sync_service(id, service);
        for (const auto& [id, check] : state_.checks.all()) remove_stale_check(id, check);
        return std::move(calls_);
    }

 private:
    bool should_deregister(const std::string& id, const consul::Service& actual) const {
        if (wanted_.removed.contains(id)) return true;
        if (!wanted_.all || wanted_.services.contains(id)) return false;
        const auto owner = actual.meta().find(kOwner);
        return owner != actual.meta().end() && owner->second == wanted_.owner;
    }

    void sync_service(const std::string& id, const ConsulService& service) {
        const auto actual = state_.services.all().find(id);
        const bool known = actual != state_.services.all().end() && !wanted_.removed.contains(id) &&
                           !service.needs_registration && same(service.registration, actual->second) &&
                           std::ranges::all_of(service.checks, [&](const auto& check) {
                               return state_.checks.all().contains(check.id);
                           });
        // Register the service together with its checks. Checks that Consul already has keep their status.
        if (!known) {
            calls_.push_back({kConsulRegister, model::json::encode(service.registration), id});
            return;
        }
        for (const auto& check : service.checks) {
            const auto& reported = state_.checks.all().at(check.id);
            if (!check.is_ttl || (refresh_ == TtlRefresh::No && reported.status() == check.update.status() &&
                                  reported.output() == check.update.output()))
                continue;
            calls_.push_back({path_of("check/update", check.id), model::json::encode(check.update), id});
        }
    }

    // Deregisters a check that was removed from a service that still exists.
    void remove_stale_check(const std::string& id, const consul::Check& actual) {
        const auto service = wanted_.services.find(actual.service_id());
        if (service == wanted_.services.end() || !starts_with(id, kCheckPrefix) ||
            wanted_.removed.contains(actual.service_id()) ||
            std::ranges::any_of(service->second.checks, [&](const auto& check) { return check.id == id; }))
            return;
        calls_.push_back({path_of("check/deregister", id), "", actual.service_id()});
    }

    const ConsulDesiredState& wanted_;
    const ConsulState& state_;
    const TtlRefresh refresh_;
    std::vector<ConsulCall> calls_;
};

}  // namespace

bool consul_runs(const Check& check) {
    return check.type != Check::Type::Script;
}

ConsulService consul_service(const ResolvedService& resolved, const std::string& owner) {
    ConsulService out;
    auto& service = out.registration;
    const auto& row = resolved.row;
    service.set_id(row.id());
    service.set_name(row.service_name());
    *service.mutable_tags() = row.tags();
    *service.mutable_meta() = row.meta();
    (*service.mutable_meta())["external-source"] = "nomad";  // shown in Consul's web UI
    (*service.mutable_meta())[kOwner] = owner;
    service.set_address(row.address());
    service.set_port(row.port());
    service.set_enable_tag_override(resolved.spec.enable_tag_override());
    for (const auto& [tag, address] : resolved.spec.tagged_addresses())
        (*service.mutable_tagged_addresses())[tag] = tagged_address(address, row.port());
    service.mutable_weights()->set_passing(std::max<int64_t>(resolved.spec.weights().passing(), 1));
    service.mutable_weights()->set_warning(std::max<int64_t>(resolved.spec.weights().warning(), 1));
    service.set_kind(resolved.spec.kind());
    for (size_t i = 0; i < resolved.checks.size(); ++i) {
        const auto& entry = resolved.checks[i];
        const auto& reported = row.checks(static_cast<int>(i));
        auto& check = *service.add_checks() = definition_of(entry);
        // The check's ID is a hash of its definition. Consul therefore treats a changed check as a new one,
        // which must pass again.
        const auto text = fmt::format("{} {} {}", row.id(), i, model::json::encode(check));
        check.set_check_id(fmt::format("{}{:016x}", kCheckPrefix, fnv64(text.data(), text.size())));
        const bool is_ttl = !consul_runs(entry.run);
        check.set_status(reported.status());
        auto& known = out.checks.emplace_back();
        known.id = check.check_id();
        known.run_id = entry.run.id;
        known.is_ttl = is_ttl;
        known.update.set_status(reported.status());
        known.update.set_output(reported.output());
    }
    if (resolved.mesh) {
        service.MergeFrom(*resolved.mesh);
        // Store a hash of the mesh settings in the metadata, to detect changes. The settings cannot be
        // compared directly, because Consul returns them with defaults filled in.
        const auto text = model::json::encode(*resolved.mesh);
        (*service.mutable_meta())["drover-mesh"] = fmt::format("{:016x}", fnv64(text.data(), text.size()));
    }
    return out;
}

std::vector<ConsulCall> consul_calls(const ConsulDesiredState& wanted, const ConsulState& state,
                                     TtlRefresh refresh) {
    return Planner(wanted, state, refresh).plan();
}

std::optional<CheckResult> consul_result(const ConsulService::Check& check, const ConsulState& state,
                                         int64_t now_ns) {
    const auto found = state.checks.all().find(check.id);
    if (found == state.checks.all().end()) return std::nullopt;
    // Every run produces output. A critical check without output has not run yet.
    const bool ran = !found->second.output().empty();
    if (!ran && found->second.status() == check_status_text(CheckStatus::Critical)) return std::nullopt;
    CheckResult out{.id = check.run_id,
                    .status = CheckStatus::Critical,
                    .output = found->second.output(),
                    .time_ns = now_ns};
    for (const auto status : {CheckStatus::Passing, CheckStatus::Warning})
        if (found->second.status() == check_status_text(status)) out.status = status;
    return out;
}

}  // namespace drover::agent
