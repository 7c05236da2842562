// SPDX-License-Identifier: Apache-2.0
// Implements transparent_proxy: redirects the allocation's connections to its sidecar before any task starts.
#include "agent/alloc/hooks/factories.h"
#include "agent/integrations/consul/attributes.h"
#include "agent/network/alloc_network.h"
#include "agent/network/redirect.h"
#include "agent/services/mesh_service.h"
#include "base/strings.h"
#include "model/connect.h"
#include "model/status.h"

namespace drover::agent {
namespace {

Result<Redirect> redirect_of(const model::Allocation& alloc, const model::Node& node) {
    const auto& group = *model::find_group(alloc.job(), alloc.task_group());
    const auto& service = *model::transparent_service_of(group);
    const auto& proxy = service.connect().sidecar_service().proxy();
    const auto& wanted = proxy.transparent_proxy();
    const Workload workload{.alloc = alloc, .group = group, .node = node, .fill = {}};
    DROVER_TRY(const auto settings, transparent_settings(service, node));
    Redirect out;
    DROVER_TRY(out.inbound_port, port_in_alloc(workload, model::sidecar_port_label(service)));
    out.outbound_port = settings.outbound_port;
    out.users.push_back(settings.uid);
    for (const auto& uid : wanted.exclude_uids()) out.users.push_back(parse_int(uid).value_or(settings.uid));
    out.outbound_ports.assign(wanted.exclude_outbound_ports().begin(), wanted.exclude_outbound_ports().end());
    out.outbound_ranges.assign(wanted.exclude_outbound_cidrs().begin(),
                               wanted.exclude_outbound_cidrs().end());
    // Static ports, exposed paths and other sidecars bypass the proxy, in addition to exclude_inbound_ports.
    std::vector<std::string> open(wanted.exclude_inbound_ports().begin(),
                                  wanted.exclude_inbound_ports().end());
    for (const auto& port : group.networks(0).reserved_ports()) open.push_back(port.label());
    for (const auto& one : group.services()) {
        if (!one.connect().has_sidecar_service()) continue;
        if (&one != &service) open.push_back(model::sidecar_port_label(one));
        for (const auto& path : one.connect().sidecar_service().proxy().expose().paths())
            open.push_back(path.listener_port());
    }
    for (const auto& label : open) {
        DROVER_TRY(out.inbound_ports.emplace_back(), port_in_alloc(workload, label));
    }
    const auto& known = node.attributes();
    const auto address = known.find(consul_attribute(service.cluster(), "dns.addr"));
    const auto port = known.find(consul_attribute(service.cluster(), "dns.port"));
    if (!wanted.no_dns() && address != known.end() && port != known.end())
        out.dns = address->second + ":" + port->second;
    return out;
}

class TransparentHook final : public LifecycleHook {
 public:
    TransparentHook(AllocControl& control, AllocNetworks& networks, const NodeSource& node)
        : control_(control), networks_(networks), node_(node) {}

    void prestart(Done done) override {
        networks_.post([networks = &networks_, alloc = control_.alloc(), node = node_(), done] {
            const auto network = networks->find(alloc->id());
            if (!network)
                return done(make_error(Code::FailedPrecondition, "The allocation's network is gone"));
            if (networks->is_adopted(alloc->id())) return done({});  // it has the rules of consul-cni
            const auto redirect = redirect_of(*alloc, *node);
            Status made =
                redirect ? redirect_connections(network->isolation.path, *redirect) : redirect.error();
            done(std::move(made).context("transparent_proxy"));
        });
    }

 private:
    AllocControl& control_;
    AllocNetworks& networks_;
    const NodeSource& node_;
};

}  // namespace

std::shared_ptr<LifecycleHook> make_transparent_hook(AllocControl& control, AllocNetworks& networks,
                                                     const NodeSource& node) {
    const auto& alloc = *control.alloc();
    const auto* group = model::find_group(alloc.job(), alloc.task_group());
    if (group == nullptr || model::transparent_service_of(*group) == nullptr) return nullptr;
    return std::make_shared<TransparentHook>(control, networks, node);
}

}  // namespace drover::agent
