// SPDX-License-Identifier: Apache-2.0
// The CSI service's operator methods that need no call to a plugin.
#include "base/uuid.h"
#include "model/csi.h"
#include "model/status.h"
#include "proto/cluster/csi.pb.h"
#include "server-lite/endpoints/common.h"
#include "server-lite/state/csi_plugins.h"

namespace drover::server {
namespace {

using cluster::CSIQuery;

model::CSIVolume with_plugin_status(const model::CSIVolume& stored, const model::CSIPlugin& plugin) {
    auto volume = redacted_csi_volume(stored);
    volume.set_provider(plugin.provider());
    volume.set_provider_version(plugin.version());
    volume.set_controller_required(plugin.controller_required());
    volume.set_controllers_healthy(plugin.controllers_healthy());
    volume.set_controllers_expected(plugin.controllers_expected());
    volume.set_nodes_healthy(plugin.nodes_healthy());
    volume.set_nodes_expected(plugin.nodes_expected());
    volume.set_schedulable(!stored.deleting() && plugin.nodes_healthy() > 0 &&
                           (!plugin.controller_required() || plugin.controllers_healthy() > 0));
    return volume;
}

// Adds stubs for the allocations in `ids` that the caller may read.
template <class Response>
void add_csi_allocs(const Redactor& redactor, const State& state, const std::set<std::string>& ids,
                    Response& out) {
    for (const auto& id : ids)
        if (const auto record = state.alloc(id);
            record && redactor.can_read_jobs(record->alloc->namespace_()))
            *out.add_allocations() = redactor.redact(alloc_stub(*record));
}

Status list_csi_volumes(const CSIQuery& r, const State& s, const ListFilter& scope,
                        cluster::CSIVolumesResponse& out) {
    static const Filter::View kViews[] = {{model::CSIVolume::descriptor(), ""}};
    DROVER_TRY(auto page, Page::of(r.query(), kViews, *out.mutable_meta()));
    if (s.csi_volumes.size() == 0) return {};
    auto plugins = csi_plugin_totals(s);
    // The page token is "<namespace>.<id>". Namespaces contain no dots, so the first dot is the separator.
    auto next = r.query().next_token();
    if (const auto dot = next.find('.'); dot != next.npos) next[dot] = '\0';
    const auto prefix =
        scope.all_namespaces() ? "" : pair_key(scope.requested_namespace(), r.query().prefix());
    const auto add = [&](std::string_view key, const auto&) {
        const auto& row = *s.csi_volumes.find(key);
        if (!scope.includes(row->namespace_()) || !row->id().starts_with(r.query().prefix()) ||
            (!r.on_node().empty() && !model::find_csi_attachment(*row, r.on_node())))
            return true;
        const auto volume =
            std::make_shared<model::CSIVolume>(with_plugin_status(*row, plugins[row->plugin_id()]));
        if (page.accepts([&](size_t) { return volume; }, [&] { return row->namespace_() + "." + row->id(); }))
            *out.add_volumes() = std::move(*volume);
        return !page.full();
    };
    if (r.plugin_id().empty())
        each_by_key(s.csi_volumes, prefix, next, r.query().reverse(), add);
    else if (const auto* keys = s.csi_volumes.index(CsiVolumes::ByPlugin).find(r.plugin_id()))
        each_by_key(*keys, prefix, next, r.query().reverse(), add);
    return page.status();
}

Status list_csi_plugins(const CSIQuery& r, const State& s, const ListFilter&,
                        cluster::CSIPluginsResponse& out) {
    for (auto& [id, plugin] : csi_plugins(s)) {
        if (!id.starts_with(r.query().prefix())) continue;
        plugin.clear_controllers();  // Omit the per-node details, because reading them requires plugin:read.
        plugin.clear_nodes();
        *out.add_plugins() = std::move(plugin);
    }
    return {};
}

Result<cmd::Command> detach_command(const Replica& replica, TokenResolver& resolver,
                                    const cluster::CSIRequest& r) {
    DROVER_CHECK(may_read_plugins(replica, resolver, r.write().auth_token()));
    const auto state = replica.store.snapshot();
    const auto volume = state->csi_volumes.get(pair_key(namespace_of(r.write()), r.id()));
    if (!volume) return make_error(Code::NotFound, "volume not found: {}", r.id());
    if (!model::find_csi_attachment(*volume, r.on_node()))
        return make_error(Code::InvalidArgument, "volume {:?} is not attached to node {:?}", r.id(),
                          r.on_node());
    auto command = command_for(r.write());
    auto& change = *command.mutable_csi_change();
    change.set_namespace_(volume->namespace_());
    change.set_id(volume->id());
    auto& release = *change.mutable_release();
    for (const auto& claim : volume->claims()) {
        if (claim.node_id() != r.on_node()) continue;
        if (const auto record = state->alloc(claim.alloc_id());
            record && !model::client_terminal(*record->alloc))
            return make_error(Code::FailedPrecondition,
                              "allocation {} of job {:?} uses the volume on that node: stop it first",
                              short_id(claim.alloc_id()), claim.job_id());
        release.add_alloc_ids(claim.alloc_id());
    }
    return command;
}

}  // namespace

Status may_read_plugins(const Replica& replica, TokenResolver& resolver, const std::string& token) {
    if (!resolver.enabled()) return {};
    DROVER_TRY(const auto caller, resolver.resolve(*replica.store.snapshot(), token));
    return caller->rights.may(acl::RequiredCapability::parse("plugin:read").value()) ? Status()
                                                                                     : permission_denied();
}

void register_csi_endpoints(Endpoints& e) {
    using namespace cluster;
    auto& replica = e.replica();
    auto& resolver = e.resolver();
    e.write<CSIRequest, WriteMeta>("CSI.Deregister", [&replica](auto r, auto done) {
        auto command = command_for(r->write());
        command.mutable_csi_change()->set_namespace_(namespace_of(r->write()));
        command.mutable_csi_change()->set_id(r->id());
        command.mutable_csi_change()->set_remove(r->force());
        replica.propose(std::move(command), reply_with_index(std::move(done)));
    });
    e.write<CSIRequest, WriteMeta>("CSI.Detach", [&replica, &resolver](auto r, auto done) {
        auto command = detach_command(replica, resolver, *r);
        command ? replica.propose(std::move(*command), reply_with_index(std::move(done)))
                : done(std::move(command).error());
    });
    e.read<CSIQuery, CSIVolumesResponse>(
        "CSI.GetVolume",
        [](const auto& r) {
            return Endpoints::Keys{watch::row<CsiVolumes>(pair_key(namespace_of(r.query()), r.id()))};
        },
        [&e](const auto& r, const State& s, auto& out) -> Result<uint64_t> {
            const auto volume = s.csi_volumes.get(pair_key(namespace_of(r.query()), r.id()));
            if (!volume) return s.table(TableId::CsiVolumes);
            auto& shown = *out.add_volumes() =
                with_plugin_status(*volume, csi_plugin_totals(s)[volume->plugin_id()]);
            std::set<std::string> users;
            for (const auto& claim : volume->claims()) users.insert(claim.alloc_id());
            add_csi_allocs(e.redactor(r.query(), s), s, users, shown);
            return volume->modify_index();
        });
    e.read<CSIQuery, CSIPluginsResponse>(
        "CSI.GetPlugin", [](const auto&) { return Endpoints::Keys{watch::table(TableId::Nodes)}; },
        [&e](const auto& r, const State& s, auto& out) -> Result<uint64_t> {
            if (auto found = csi_plugins(s).extract(r.id())) {
                auto& plugin = *out.add_plugins() = std::move(found.mapped());
                std::set<std::string> runners;
                for (const auto* by_node : {&plugin.controllers(), &plugin.nodes()})
                    for (const auto& [node, info] : *by_node) runners.insert(info.alloc_id());
                add_csi_allocs(e.redactor(r.query(), s), s, runners, plugin);
            }
            return s.table(TableId::Nodes);
        });
    e.list<CSIQuery, CSIVolumesResponse>("CSI.ListVolumes", {TableId::CsiVolumes, TableId::Nodes},
                                         list_csi_volumes);
    e.list<CSIQuery, CSIPluginsResponse>("CSI.ListPlugins", {TableId::Nodes}, list_csi_plugins);
}

}  // namespace drover::server
