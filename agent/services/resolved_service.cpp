// SPDX-License-Identifier: Apache-2.0
#include "agent/services/resolved_service.h"

#include <google/protobuf/reflection.h>

#include "base/hash.h"
#include "base/strings.h"
#include "model/validate.h"
#include "proto/client/state.pb.h"

namespace drover::agent {
namespace {

using google::protobuf::FieldDescriptor;
using google::protobuf::Message;

struct Place {
    std::string host;
    uint16_t port = 0;
};

// Every text of a service and its checks may have variables.
void fill_texts(Message& message, const std::function<std::string(std::string_view)>& fill) {
    const auto* reflection = message.GetReflection();
    std::vector<const FieldDescriptor*> fields;
    reflection->ListFields(message, &fields);
    for (const auto* field : fields) {
        const bool repeated = field->is_repeated();
        const int size = repeated ? reflection->FieldSize(message, field) : 1;
        for (int i = 0; i < size; ++i) {
            if (field->cpp_type() == FieldDescriptor::CPPTYPE_MESSAGE) {
                fill_texts(repeated ? *reflection->MutableRepeatedMessage(&message, field, i)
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

std::optional<model::PortMapping> find_port(const Workload& of, const std::string& label) {
    const auto& given = of.alloc.allocated_resources();
    for (const auto& port : given.shared().ports())
        if (port.label() == label) return port;
    if (of.task == nullptr) return std::nullopt;
    const auto task = given.tasks().find(of.task->name());
    if (task == given.tasks().end()) return std::nullopt;
    for (const auto& network : task->second.networks())  // of old job files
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

// Outside of the allocation's own network.
Result<Place> on_host(const Workload& of, const std::string& label) {
    const auto& networks = of.alloc.allocated_resources().shared().networks();
    if (label.empty()) return Place{networks.empty() ? node_address(of.node) : networks[0].ip()};
    if (const auto port = find_port(of, label))
        return Place{port->host_ip(), static_cast<uint16_t>(port->value())};
    if (const auto number = port_number(label)) return Place{node_address(of.node), *number};
    return no_port(label);
}

// At an address inside of it.
Result<Place> inside(const Workload& of, const std::string& host, const std::string& label) {
    if (label.empty()) return Place{host};
    if (const auto port = find_port(of, label)) return Place{host, inner_port(*port)};
    if (const auto number = port_number(label)) return Place{host, *number};
    return no_port(label);
}

Result<Place> in_driver_network(const Workload& of, const std::string& label) {
    const auto* network = of.driver_network;
    if (network == nullptr || network->addr().empty())
        return make_error(Code::NotFound,
                          "address_mode \"driver\" needs an address of the driver, which has given none");
    const auto mapped = network->port_map().find(label);
    if (!find_port(of, label) && mapped != network->port_map().end())
        return Place{network->addr(), static_cast<uint16_t>(mapped->second)};
    return inside(of, network->addr(), label);
}

Result<Place> find_place(const Workload& of, const std::string& mode, const std::string& address,
                         const std::string& label) {
    if (mode == "driver") return in_driver_network(of, label);
    if (mode == "alloc" || mode == "alloc_ipv6") {
        const auto& status = of.alloc.network_status();
        const auto& host = mode == "alloc" ? status.address() : status.address_ipv6();
        if (host.empty())
            return make_error(Code::NotFound,
                              "address_mode {:?} needs an address that the allocation does not have", mode);
        return inside(of, host, label);
    }
    if (mode == "host" || address.empty()) {
        const bool advertised = of.driver_network != nullptr && of.driver_network->auto_advertise();
        return mode != "host" && advertised ? in_driver_network(of, label) : on_host(of, label);
    }
    DROVER_TRY(auto place, on_host(of, label));  // somebody leads the address to the same port
    place.host = address;
    return place;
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

// A check asks the host's address unless it says otherwise: that one the agent reaches in any network. A
// service whose port is a number inside of another network is asked there.
Result<ResolvedCheck> offer_check(const model::Service& service, const model::ServiceCheck& spec,
                                  const Workload& of) {
    ResolvedCheck out{.run = to_check(spec), .spec = spec, .service = service.name()};
    if (spec.task_name().empty())
        out.spec.set_task_name(of.task != nullptr ? of.task->name() : service.task_name());
    if (out.run.type == Check::Type::Script) return out;
    const auto& label = spec.port_label().empty() ? service.port_label() : spec.port_label();
    std::string mode = spec.address_mode();
    if (mode.empty()) mode = service.address().empty() ? "host" : "auto";
    if (spec.address_mode().empty() && spec.port_label().empty() && !find_port(of, label))
        mode = service.address_mode();
    DROVER_TRY(auto place, find_place(of, mode, service.address(), label));
    if (place.port == 0) return make_error(Code::NotFound, "it has no port to ask");
    out.run.host = std::move(place.host);
    out.run.port = place.port;
    return out;
}

}  // namespace

Result<uint16_t> port_in_alloc(const Workload& of, const std::string& label) {
    DROVER_TRY(const auto place, inside(of, "", label));
    return place.port;
}

Result<ResolvedService> resolve_service(const model::Service& written, const Workload& of) {
    model::Service service = written;
    fill_texts(service, of.fill);
    const auto failed = [&](Error error) {
        return std::move(error).context(fmt::format("service {:?}", service.name()));
    };
    if (!model::is_service_name(service.name()))
        return failed(
            make_error(Code::InvalidArgument,
                       "its name has to be 1 to 63 letters, digits or \"-\", which is not first or last"));
    auto place = find_place(of, service.address_mode(), service.address(), service.port_label());
    if (!place) return failed(std::move(place).error());

    ResolvedService out;
    auto& row = out.row;
    const std::string owner = of.task != nullptr ? of.task->name() : "group-" + of.group.name();
    row.set_id(
        fmt::format("_nomad-task-{}-{}-{}-{}", of.alloc.id(), owner, service.name(), service.port_label()));
    row.set_service_name(service.name());
    row.set_alloc_id(of.alloc.id());
    row.set_provider(service.provider());
    if (of.task != nullptr) row.set_task_name(of.task->name());
    row.set_address(place->host);
    row.set_port(place->port);
    const bool canary = of.alloc.deployment_status().canary();
    *row.mutable_tags() = canary && !service.canary_tags().empty() ? service.canary_tags() : service.tags();
    *row.mutable_meta() = canary && !service.canary_meta().empty() ? service.canary_meta() : service.meta();
    for (const auto& check : service.checks()) {
        auto offered = offer_check(service, check, of);
        if (!offered)
            return failed(std::move(offered).error().context(fmt::format("check {:?}", check.name())));
        const std::string id = fmt::format("{} {} {}", row.id(), out.checks.size(), check.name());
        offered->run.id = fmt::format("{:016x}", fnv64(id.data(), id.size()));
        out.checks.push_back(std::move(*offered));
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
        auto offer = resolve_service(service, workload);
        if (offer)
            out.push_back(std::move(*offer));
        else
            refused(offer.error().message());
    }
    return out;
}

}  // namespace drover::agent
