// SPDX-License-Identifier: Apache-2.0
#include "agent/services/resolved_service.h"

#include <google/protobuf/reflection.h>

#include "base/hash.h"
#include "base/isolation.h"
#include "base/strings.h"
#include "model/validate.h"
#include "proto/client/state.pb.h"

namespace drover::agent {
namespace {

using google::protobuf::FieldDescriptor;
using google::protobuf::Message;

struct Endpoint {
    std::string host;
    uint16_t port = 0;
};

// Interpolates every string field, recursively.
void interpolate_strings(Message& message, const std::function<std::string(std::string_view)>& fill) {
    const auto* reflection = message.GetReflection();
    std::vector<const FieldDescriptor*> fields;
    reflection->ListFields(message, &fields);
    for (const auto* field : fields) {
        const bool repeated = field->is_repeated();
        const int size = repeated ? reflection->FieldSize(message, field) : 1;
        for (int i = 0; i < size; ++i) {
            if (field->cpp_type() == FieldDescriptor::CPPTYPE_MESSAGE) {
                interpolate_strings(repeated ? *reflection->MutableRepeatedMessage(&message, field, i)
                                             : *reflection->MutableMessage(&message, field),
                                    fill);
            } else if (field->cpp_type() == FieldDescriptor::CPPTYPE_STRING) {
                const std::string text = repeated ? reflection->GetRepeatedString(message, field, i)
                                                  : reflection->GetString(message, field);
                if (text.find("${") == std::string::npos) continue;
                if (repeated)
                    reflection->SetRepeatedString(&message, field, i, fill(text));
                else
                    reflection->SetString(&message, field, fill(text));
            }
        }
    }
}

std::optional<uint16_t> port_number(const std::string& text) {
    const auto number = parse_uint(text);
    if (!number || *number == 0 || *number > 65535) return std::nullopt;
    return static_cast<uint16_t>(*number);
}

std::optional<model::PortMapping> find_port(const Workload& workload, const std::string& label) {
    const auto& given = workload.alloc.allocated_resources();
    for (const auto& port : given.shared().ports())
        if (port.label() == label) return port;
    if (workload.task == nullptr) return std::nullopt;
    const auto task = given.tasks().find(workload.task->name());
    if (task == given.tasks().end()) return std::nullopt;
    for (const auto& network : task->second.networks())  // legacy task-level networks
        for (const auto* ports : {&network.reserved_ports(), &network.dynamic_ports()})
            for (const auto& port : *ports) {
                if (port.label() != label) continue;
                model::PortMapping found;
                found.set_label(label);
                found.set_value(port.value());
                found.set_to(port.to());
                found.set_host_ip(network.ip());
                return found;
            }
    return std::nullopt;
}

std::string node_address(const model::Node& node) {
    const auto found = node.attributes().find("unique.network.ip-address");
    return found == node.attributes().end() ? std::string() : found->second;
}

uint16_t inner_port(const model::PortMapping& port) {
    return static_cast<uint16_t>(port.to() > 0 ? port.to() : port.value());
}

Error no_port(const std::string& label) {
    return make_error(Code::NotFound,
                      "port {:?} is neither a label of a network block nor a number from 1 to 65535", label);
}

// Resolves a port label to its address on the host.
Result<Endpoint> on_host(const Workload& workload, const std::string& label) {
    const auto& networks = workload.alloc.allocated_resources().shared().networks();
    if (label.empty()) return Endpoint{networks.empty() ? node_address(workload.node) : networks[0].ip()};
    if (const auto port = find_port(workload, label))
        return Endpoint{port->host_ip(), static_cast<uint16_t>(port->value())};
    if (const auto number = port_number(label)) return Endpoint{node_address(workload.node), *number};
    return no_port(label);
}

// Resolves a port label inside an allocation or driver network.
Result<Endpoint> inside(const Workload& workload, const std::string& host, const std::string& label) {
    if (label.empty()) return Endpoint{host};
    if (const auto port = find_port(workload, label)) return Endpoint{host, inner_port(*port)};
    if (const auto number = port_number(label)) return Endpoint{host, *number};
    return no_port(label);
}

Result<Endpoint> in_driver_network(const Workload& workload, const std::string& label) {
    const auto* network = workload.driver_network;
    if (network == nullptr || network->addr().empty())
        return make_error(Code::NotFound,
                          "address_mode \"driver\" needs a driver network, but the driver reported none");
    const auto mapped = network->port_map().find(label);
    if (mapped != network->port_map().end() && mapped->second > 0 && mapped->second <= 65535)
        return Endpoint{network->addr(), static_cast<uint16_t>(mapped->second)};
    return inside(workload, network->addr(), label);
}

Result<Endpoint> find_endpoint(const Workload& workload, const std::string& mode, const std::string& address,
                               const std::string& label) {
    if (mode == "driver") return in_driver_network(workload, label);
    if (mode == "alloc" || mode == "alloc_ipv6") {
        const auto& status = workload.alloc.network_status();
        const auto& host = mode == "alloc" ? status.address() : status.address_ipv6();
        if (host.empty())
            return make_error(Code::NotFound,
                              "address_mode {:?} needs an address that the allocation does not have", mode);
        return inside(workload, host, label);
    }
    if (mode == "host" || address.empty()) {
        const bool advertised =
            workload.driver_network != nullptr && workload.driver_network->auto_advertise();
        return mode != "host" && advertised ? in_driver_network(workload, label) : on_host(workload, label);
    }
    DROVER_TRY(auto endpoint, on_host(workload, label));  // a custom address keeps the host port
    endpoint.host = address;
    return endpoint;
}

Check to_check(const model::ServiceCheck& spec) {
    Check check;
    check.type = spec.type() == "http"   ? Check::Type::Http
                 : spec.type() == "grpc" ? Check::Type::Grpc
                 : spec.type() == "tcp"  ? Check::Type::Tcp
                                         : Check::Type::Script;
    if (!spec.method().empty()) check.method = spec.method();
    check.path = spec.path();
    for (const auto& [name, list] :
         std::map<std::string, model::StringList>(spec.header().begin(), spec.header().end()))
        for (const auto& value : list.values()) check.headers.emplace_back(name, value);
    check.body = spec.body();
    check.grpc_service = spec.grpc_service();
    check.tls = spec.protocol() == "https" || spec.grpc_use_tls();
    check.tls_skip_verify = spec.tls_skip_verify();
    check.tls_server_name = spec.tls_server_name();
    check.interval_ns = spec.interval();
    check.timeout_ns = spec.timeout();
    check.initial_status = CheckStatus::Critical;
    for (const auto status : {CheckStatus::Passing, CheckStatus::Warning})
        if (spec.initial_status() == check_status_text(status)) check.initial_status = status;
    check.success_before_passing = spec.success_before_passing();
    check.failures_before_warning = spec.failures_before_warning();
    check.failures_before_critical = spec.failures_before_critical();
    return check;
}

// A check defaults to the host address, which the agent can reach in any network mode. If the service's port
// is a plain number, the check inherits the service's address mode.
Result<ResolvedCheck> resolve_check(const model::Service& service, const model::ServiceCheck& spec,
                                    const Workload& workload) {
    ResolvedCheck out{.run = to_check(spec), .spec = spec, .service = service.name()};
    // A redirect would lead the agent to any address of the host's network.
    out.run.follow_redirects = required_isolation(workload.alloc.isolation()) != Isolation::Restricted;
    if (spec.task_name().empty())
        out.spec.set_task_name(workload.task != nullptr ? workload.task->name() : service.task_name());
    if (out.run.type == Check::Type::Script) return out;
    const auto& label = spec.port_label().empty() ? service.port_label() : spec.port_label();
    std::string mode = spec.address_mode();
    if (mode.empty()) mode = service.address().empty() ? "host" : "auto";
    if (spec.address_mode().empty() && spec.port_label().empty() && !find_port(workload, label))
        mode = service.address_mode();
    DROVER_TRY(auto endpoint, find_endpoint(workload, mode, service.address(), label));
    if (endpoint.port == 0) return make_error(Code::NotFound, "a port is required");
    out.run.host = std::move(endpoint.host);
    out.run.port = endpoint.port;
    return out;
}

}  // namespace

Result<uint16_t> port_in_alloc(const Workload& workload, const std::string& label) {
    DROVER_TRY(const auto endpoint, inside(workload, "", label));
    return endpoint.port;
}

Result<ResolvedService> resolve_service(const model::Service& written, const Workload& workload) {
    model::Service service = written;
    interpolate_strings(service, workload.fill);
    const auto failed = [&](Error error) {
        return std::move(error).context(fmt::format("service {:?}", service.name()));
    };
    if (!model::is_service_name(service.name()))
        return failed(make_error(
            Code::InvalidArgument,
            "its name must be 1 to 63 letters, digits or hyphens, and must not begin or end with a hyphen"));
    auto endpoint = find_endpoint(workload, service.address_mode(), service.address(), service.port_label());
    if (!endpoint) return failed(std::move(endpoint).error());

    ResolvedService out;
    auto& row = out.row;
    const std::string owner =
        workload.task != nullptr ? workload.task->name() : "group-" + workload.group.name();
    row.set_id(fmt::format("_nomad-task-{}-{}-{}-{}", workload.alloc.id(), owner, service.name(),
                           service.port_label()));
    row.set_service_name(service.name());
    row.set_alloc_id(workload.alloc.id());
    row.set_provider(service.provider());
    row.set_passing_only(service.passing_only());
    if (workload.task != nullptr) row.set_task_name(workload.task->name());
    row.set_address(endpoint->host);
    row.set_port(endpoint->port);
    const bool canary = workload.alloc.deployment_status().canary();
    *row.mutable_tags() = canary && !service.canary_tags().empty() ? service.canary_tags() : service.tags();
    *row.mutable_meta() = canary && !service.canary_meta().empty() ? service.canary_meta() : service.meta();
    for (const auto& check : service.checks()) {
        auto resolved = resolve_check(service, check, workload);
        if (!resolved)
            return failed(std::move(resolved).error().context(fmt::format("check {:?}", check.name())));
        const std::string id = fmt::format("{} {} {}", row.id(), out.checks.size(), check.name());
        resolved->run.id = fmt::format("{:016x}", fnv64(id.data(), id.size()));
        out.checks.push_back(std::move(*resolved));
    }
    service.clear_checks();
    out.spec = std::move(service);
    return out;
}

std::vector<ResolvedService> resolve_services(
    const google::protobuf::RepeatedPtrField<model::Service>& services, const Workload& workload,
    const std::function<void(const std::string&)>& refused) {
    std::vector<ResolvedService> out;
    for (const auto& service : services) {
        if (service.connect().native() || service.connect().has_gateway()) continue;
        auto resolved = resolve_service(service, workload);
        if (resolved)
            out.push_back(std::move(*resolved));
        else
            refused(resolved.error().message());
    }
    return out;
}

}  // namespace drover::agent
