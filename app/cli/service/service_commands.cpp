// SPDX-License-Identifier: Apache-2.0
// The `service` commands.
#include "base/host_port.h"
#include "base/strings.h"
#include "cli/framework/namespace_hint.h"
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"
#include "model/service_lookup.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

using model::ServiceRegistration;
using ServiceList = std::vector<model::ServiceRegistrationListStub>;

template <class Tags>
std::string tags_text(const Tags& tags) {
    return fmt::format("[{}]", join({tags.begin(), tags.end()}, ","));
}

std::string address_of(const ServiceRegistration& service) {
    return service.port() == 0 ? service.address() : join_host_port(service.address(), service.port());
}

std::string list_text(Invocation& in, const ServiceList& listed) {
    const bool all = in.text("namespace") == "*";
    std::vector<Row> rows = {all ? Row{"Service Name", "Namespace", "Tags"} : Row{"Service Name", "Tags"}};
    for (const auto& of : listed)
        for (const auto& service : of.services()) {
            Row row = {service.service_name()};
            if (all) row.push_back(of.namespace_());
            row.push_back(tags_text(service.tags()));
            rows.push_back(std::move(row));
        }
    return table(rows);
}

struct ServiceName {
    std::string namespace_name, name;
};

// Resolves a service name or a unique prefix. Prints an error and returns nullopt otherwise.
std::optional<ServiceName> resolve_service(Invocation& in, api::Client& client, const std::string& typed) {
    auto listed = get_list<model::ServiceRegistrationListStub>(client, "/v1/services", {{"prefix", typed}});
    if (!listed) {
        fail(in, "Error listing service registrations: {}", listed.error());
        return std::nullopt;
    }
    std::vector<ServiceName> exact, prefixed;
    for (const auto& of : *listed)
        for (const auto& service : of.services())
            (service.service_name() == typed ? exact : prefixed)
                .push_back({of.namespace_(), service.service_name()});
    const auto& found = exact.empty() ? prefixed : exact;
    if (found.size() == 1) return found[0];
    if (found.empty())
        fail(in, "No service with prefix or name {} found", quoted(typed));
    else
        fail(in, "Prefix matched multiple services\n\n{}", list_text(in, *listed));
    return std::nullopt;
}

void show_instance(Invocation& in, const ServiceRegistration& service) {
    KeyValues pairs = {{"ID", service.id()},
                       {"Service Name", service.service_name()},
                       {"Namespace", service.namespace_()},
                       {"Job ID", service.job_id()},
                       {"Alloc ID", service.alloc_id()},
                       {"Node ID", service.node_id()},
                       {"Datacenter", service.datacenter()},
                       {"Address", address_of(service)},
                       {"Tags", tags_text(service.tags())},
                       {"Status", service.status()}};
    in.io.line(key_values(pairs));
    if (!service.checks().empty()) {
        std::vector<Row> rows = {{"Check", "Status", "Output"}};
        for (const auto& check : service.checks())
            rows.push_back({check.name(), check.status(), std::string(trim(check.output()))});
        in.io.line("\n" + table(rows, Empty::Keep));
    }
    in.io.line("");
}

int service_list(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    api::QueryParams query;
    if (in.given("name")) query.emplace_back("prefix", in.text("name"));
    auto listed = get_list<model::ServiceRegistrationListStub>(*client, "/v1/services", query);
    if (!listed) return fail(in, "Error listing service registrations: {}", listed.error());
    if (wants_data(in))
        return print_data(in, model::json::encode_list(*listed, {.view = model::json::View::Api}));
    if (listed->empty()) warn_of_unknown_namespace(in, *client);
    in.io.line(listed->empty() ? "No service registrations found" : list_text(in, *listed));
    return kExitOk;
}

int service_info(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto service = resolve_service(in, *client, in.args[0]);
    if (!service) return kExitError;
    auto query = page_query(in);
    query.emplace_back("namespace", service->namespace_name);
    query.emplace_back("all", "true");
    auto reply = client->get("/v1/service/" + api::escape_segment(service->name), query);
    if (!reply) return fail(in, "Error listing service registrations: {}", reply.error());
    auto instances = read_list<ServiceRegistration>(reply->body);
    if (!instances) return fail(in, "Error listing service registrations: {}", instances.error());
    if (wants_data(in))
        return print_data(in, model::json::encode_list(*instances, {.view = model::json::View::Api}));
    if (instances->empty()) {
        in.io.line("No service registrations found");
        return kExitOk;
    }
    std::stable_sort(instances->begin(), instances->end(),
                     [](const auto& a, const auto& b) { return a.job_id() < b.job_id(); });
    if (in.on("verbose")) {
        for (const auto& instance : *instances) show_instance(in, instance);
    } else {
        std::vector<Row> rows = {{"Job ID", "Address", "Tags", "Node ID", "Alloc ID"}};
        for (const auto& instance : *instances)
            rows.push_back({instance.job_id(), address_of(instance), tags_text(instance.tags()),
                            limit_id(instance.node_id(), kShortId), limit_id(instance.alloc_id(), kShortId)});
        in.io.line(table(rows));
    }
    for (const auto& instance : *instances)
        if (instance.meta().contains(model::kNodeSilentMeta))
            in.io.warn_line(
                fmt::format("Warning: the node of {} is silent, so lookups prefer other instances",
                            address_of(instance)));
    show_next_page(in, *reply);
    return kExitOk;
}

int service_delete(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto path =
        fmt::format("/v1/service/{}/{}", api::escape_segment(in.args[0]), api::escape_segment(in.args[1]));
    if (auto reply = client->erase(path); !reply)
        return fail(in, "Error deleting service registration: {}", reply.error());
    in.io.line("Successfully deleted service registration");
    return kExitOk;
}

}  // namespace

std::vector<Command> service_commands() {
    return {
        {.name = "service list",
         .synopsis = "Lists registered services",
         .usage = "[options]",
         .flags = {{"name", kText, "Show only services whose name has this prefix."}, kJson, kTemplate},
         .run = service_list},
        {.name = "service info",
         .synopsis = "Lists a service's instances",
         .usage = "[options] <service_name>",
         .description = "Accepts a unique prefix of the name. With -verbose, also shows each instance's "
                        "status and health checks.",
         .flags = {kVerbose, kFilter, kPerPage, kPageToken, kJson, kTemplate},
         .args = one_argument("<service_name>"),
         .run = service_info},
        {.name = "service delete",
         .synopsis = "Deletes a service instance's registration",
         .usage = "<service_name> <service_id>",
         .description = "Use it for stale registrations. The servers automatically remove those of stopped "
                        "allocations and lost nodes.",
         .args = {2, 2, "This command takes two arguments: <service_name> and <service_id>"},
         .run = service_delete},
    };
}

}  // namespace drover::cli
