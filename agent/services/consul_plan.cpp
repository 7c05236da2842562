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
// Beyond interval and timeout: as long may this agent be away before a script's check becomes critical.
constexpr int64_t kTtlSlackNs = 31 * kSecond;

consul::CheckDefinition definition_of(const ResolvedCheck& offered) {
    const auto& [run, spec, service] = offered;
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

// "10.0.0.1:80", or without a port: the service's.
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

// Consul adds addresses of its own to the tagged ones.
bool same_addresses(const consul::Registration& wanted, const consul::Service& there) {
    return std::ranges::all_of(wanted.tagged_addresses(), [&](const auto& entry) {
        const auto found = there.tagged_addresses().find(entry.first);
        return found != there.tagged_addresses().end() && found->second.address() == entry.second.address() &&
               found->second.port() == entry.second.port();
    });
}

// With enable_tag_override the tags are those of Consul's users, until the job has others.
bool same(const consul::Registration& wanted, const consul::Service& there) {
    return wanted.name() == there.service() && wanted.address() == there.address() &&
           wanted.port() == there.port() && wanted.enable_tag_override() == there.enable_tag_override() &&
           map_of(wanted.meta()) == map_of(there.meta()) &&
           (wanted.enable_tag_override() || set_of(wanted.tags()) == set_of(there.tags())) &&
           wanted.weights().passing() == there.weights().passing() &&
           wanted.weights().warning() == there.weights().warning() && same_addresses(wanted, there);
}

std::string path_of(std::string_view verb, const std::string& id) {
    return fmt::format("/v1/agent/{}/{}", verb, http::escape_segment(id));
}

class Planner {
 public:
    Planner(const ConsulWanted& wanted, const ConsulState& state, Beat beat)
        : wanted_(wanted), state_(state), beat_(beat) {}

    std::vector<ConsulCall> plan() {
        for (const auto& [id, there] : state_.services.all())
            if (to_go(id, there)) calls_.push_back({path_of("service/deregister", id), "", id});
        for (const auto& [id, service] : wanted_.services) tell(id, service);
        for (const auto& [id, check] : state_.checks.all()) drop_stranger(id, check);
        return std::move(calls_);
    }

 private:
    bool to_go(const std::string& id, const consul::Service& there) const {
        if (wanted_.removed.contains(id)) return true;
        if (!wanted_.all || wanted_.services.contains(id)) return false;
        const auto owner = there.meta().find(kOwner);
        return owner != there.meta().end() && owner->second == wanted_.owner;
    }

    void tell(const std::string& id, const ConsulService& service) {
        const auto there = state_.services.all().find(id);
        const bool known = there != state_.services.all().end() && !wanted_.removed.contains(id) &&
                           !service.new_tags && same(service.registration, there->second) &&
                           std::ranges::all_of(service.checks, [&](const auto& check) {
                               return state_.checks.all().contains(check.id);
                           });
        if (!known) {  // with its checks, whose state Consul keeps where it has them
            calls_.push_back({kConsulRegister, model::json::encode(service.registration), id});
            return;
        }
        for (const auto& check : service.checks) {
            const auto& said = state_.checks.all().at(check.id);
            if (!check.told || (beat_ == Beat::No && said.status() == check.update.status() &&
                                said.output() == check.update.output()))
                continue;
            calls_.push_back({path_of("check/update", check.id), model::json::encode(check.update), id});
        }
    }

    // A check that the job has no more, of a service that it still has.
    void drop_stranger(const std::string& id, const consul::Check& there) {
        const auto service = wanted_.services.find(there.service_id());
        if (service == wanted_.services.end() || !starts_with(id, kCheckPrefix) ||
            wanted_.removed.contains(there.service_id()) ||
            std::ranges::any_of(service->second.checks, [&](const auto& check) { return check.id == id; }))
            return;
        calls_.push_back({path_of("check/deregister", id), "", there.service_id()});
    }

    const ConsulWanted& wanted_;
    const ConsulState& state_;
    const Beat beat_;
    std::vector<ConsulCall> calls_;
};

}  // namespace

bool consul_runs(const Check& check) {
    return check.type != Check::Type::Script;
}

ConsulService consul_service(const ResolvedService& offer, const std::string& owner) {
    ConsulService out;
    auto& service = out.registration;
    const auto& row = offer.row;
    service.set_id(row.id());
    service.set_name(row.service_name());
    *service.mutable_tags() = row.tags();
    *service.mutable_meta() = row.meta();
    (*service.mutable_meta())["external-source"] = "nomad";  // Consul's pages show where it comes from
    (*service.mutable_meta())[kOwner] = owner;
    service.set_address(row.address());
    service.set_port(row.port());
    service.set_enable_tag_override(offer.spec.enable_tag_override());
    for (const auto& [tag, address] : offer.spec.tagged_addresses())
        (*service.mutable_tagged_addresses())[tag] = tagged_address(address, row.port());
    const bool weighs = offer.spec.has_weights();
    service.mutable_weights()->set_passing(weighs ? offer.spec.weights().passing() : 1);
    service.mutable_weights()->set_warning(weighs ? offer.spec.weights().warning() : 1);
    for (size_t i = 0; i < offer.checks.size(); ++i) {
        const auto& offered = offer.checks[i];
        const auto& said = row.checks(static_cast<int>(i));
        auto& check = *service.add_checks() = definition_of(offered);
        // Another definition is another check: it has to pass anew.
        const auto text = fmt::format("{} {} {}", row.id(), i, model::json::encode(check));
        check.set_check_id(fmt::format("{}{:016x}", kCheckPrefix, fnv64(text.data(), text.size())));
        const bool told = !consul_runs(offered.run);
        check.set_status(said.status());
        auto& known = out.checks.emplace_back();
        known.id = check.check_id();
        known.run_id = offered.run.id;
        known.told = told;
        known.update.set_status(said.status());
        known.update.set_output(said.output());
    }
    if (offer.mesh) {
        service.MergeFrom(*offer.mesh);
        // Consul answers with defaults filled in, so a digest tells whether it has this very proxy.
        const auto text = model::json::encode(*offer.mesh);
        (*service.mutable_meta())["drover-mesh"] = fmt::format("{:016x}", fnv64(text.data(), text.size()));
    }
    return out;
}

std::vector<ConsulCall> consul_calls(const ConsulWanted& wanted, const ConsulState& state, Beat beat) {
    return Planner(wanted, state, beat).plan();
}

std::optional<CheckResult> consul_result(const ConsulService::Check& check, const ConsulState& state,
                                         int64_t now_ns) {
    const auto found = state.checks.all().find(check.id);
    if (found == state.checks.all().end()) return std::nullopt;
    // Each run says something; before the first one a check is critical, but nobody has seen it fail.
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
