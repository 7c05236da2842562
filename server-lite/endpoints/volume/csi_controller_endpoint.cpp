// SPDX-License-Identifier: Apache-2.0
// The CSIController service: operator requests that call a storage plugin. The plugin acts first, and the
// result is committed afterwards. If the leader changes in between, the request can be retried, because CSI
// calls are idempotent.
#include "base/uuid.h"
#include "model/csi.h"
#include "server-lite/admission/namespace_rules.h"
#include "server-lite/endpoints/common.h"
#include "server-lite/endpoints/volume/csi_ownership.h"
#include "server-lite/endpoints/volume/csi_write_response.h"
#include "server-lite/leader/csi_calls.h"
#include "server-lite/state/csi_plugins.h"

namespace drover::server {
namespace {

using cluster::CSISnapshotsResponse;
using cluster::CSIVolumeWriteRequest;
using cluster::CSIVolumeWriteResponse;
using model::CSIControllerInfo;
using model::CSIVolume;
using CsiSecrets = google::protobuf::Map<std::string, std::string>;

// Returns the leader's CSI relay if the plugin has a running controller with the capability `can`. `what`
// names the operation in the error.
Result<std::shared_ptr<CsiCalls>> require_controller(const CsiDependencies& deps,
                                                     const std::string& plugin_id,
                                                     bool (CSIControllerInfo::*can)() const,
                                                     std::string_view what) {
    DROVER_CHECK(model::check_csi_id("plugin_id", plugin_id));
    DROVER_TRY(const auto controller, csi_controller(*deps.replica.store.snapshot(), plugin_id));
    if (can && !(controller.*can)())
        return make_error(Code::InvalidArgument, "plugin {:?} cannot {}", plugin_id, what);
    auto calls = deps.current_calls();
    if (!calls) return no_leader_error();
    return calls;
}

CsiSecrets overlaid(CsiSecrets own, const CsiSecrets& given) {
    for (const auto& [name, value] : given) own[name] = value;
    return own;
}

void set_capacity_range(const CSIVolume& volume, csi::CapacityRange& range) {
    range.set_required_bytes(volume.requested_capacity_min());
    range.set_limit_bytes(volume.requested_capacity_max());
}

// ---- create and register

// A create or register request in progress. Each step starts the next when the plugin responds.
class CsiVolumeWrite : public std::enable_shared_from_this<CsiVolumeWrite> {
 public:
    CsiVolumeWrite(const CsiDependencies& deps, std::shared_ptr<const CSIVolumeWriteRequest> request,
                   Reply<CSIVolumeWriteResponse> done)
        : deps_(deps), request_(std::move(request)), done_(std::move(done)) {}

    void start(bool creates) {
        auto status = admit(creates);
        if (status) status = creates && !before_ ? authorize_source() : validate();
        if (!status) done_(std::move(status).error());
    }

 private:
    Status admit(bool creates) {
        DROVER_CHECK(may_read_plugins(deps_.replica, deps_.resolver, request_->write().auth_token()));
        if (request_->volumes_size() != 1)
            return make_error(Code::InvalidArgument, "Volumes must have exactly one entry, found {}",
                              request_->volumes_size());
        const auto& requested = request_->volumes(0);
        DROVER_CHECK(model::validate_csi_volume(requested));
        const auto state = deps_.replica.store.snapshot();
        volume_.set_namespace_(namespace_of(request_->write()));
        if (!state->namespaces.get(volume_.namespace_()))
            return make_error(Code::InvalidArgument, "nonexistent namespace \"{}\"", volume_.namespace_());
        DROVER_CHECK(admission::check_stored_bytes(*state, volume_.namespace_(), deps_.replica.region,
                                                   requested.ByteSizeLong()));
        volume_.set_id(requested.id());
        volume_.set_name(requested.name().empty() ? requested.id() : requested.name());
        volume_.set_plugin_id(requested.plugin_id());
        volume_.set_requested_capacity_min(requested.requested_capacity_min());
        volume_.set_requested_capacity_max(requested.requested_capacity_max());
        volume_.set_snapshot_id(requested.snapshot_id());
        volume_.set_clone_id(requested.clone_id());
        if (requested.has_mount_options()) *volume_.mutable_mount_options() = requested.mount_options();
        if (requested.has_requested_topologies())
            *volume_.mutable_requested_topologies() = requested.requested_topologies();
        *volume_.mutable_requested_capabilities() = requested.requested_capabilities();
        *volume_.mutable_secrets() = requested.secrets();
        *volume_.mutable_parameters() = requested.parameters();
        if (!creates) {
            volume_.set_external_id(requested.external_id());
            *volume_.mutable_context() = requested.context();
            *volume_.mutable_topologies() = requested.requested_topologies().required();
        }
        before_ = state->csi_volumes.get(CsiVolumes::key(volume_));
        if (before_) return merge_existing();
        if (!creates && volume_.external_id().empty())
            return make_error(Code::InvalidArgument,
                              "external_id is missing: set it to the volume's ID in the storage system");
        return creates ? Status() : authorize(volume_.external_id());
    }

    Status authorize(const std::string& external_id) const {
        return authorize_external_id(deps_, request_->write().auth_token(), volume_.plugin_id(), external_id);
    }

    Status merge_existing() {
        if (volume_.external_id().empty()) volume_.set_external_id(before_->external_id());
        if (volume_.plugin_id() != before_->plugin_id() || volume_.external_id() != before_->external_id())
            return make_error(Code::InvalidArgument,
                              "volume {:?} is already registered with external ID {:?} and plugin {:?}: "
                              "deregister it before reusing its ID",
                              volume_.id(), before_->external_id(), before_->plugin_id());
        if (volume_.context().empty()) *volume_.mutable_context() = before_->context();
        if (!before_->topologies().empty()) *volume_.mutable_topologies() = before_->topologies();
        volume_.set_capacity(before_->capacity());
        if (const int64_t most = volume_.requested_capacity_max(); most > 0 && most < volume_.capacity())
            return make_error(
                Code::InvalidArgument,
                "capacity_max is {} bytes, but volume {:?} already has {} bytes: it cannot shrink", most,
                volume_.id(), volume_.capacity());
        return {};
    }

    template <class Request>
    Request volume_request() const {
        Request request;
        for (const auto& mode : volume_.requested_capabilities())
            *request.add_volume_capabilities() = model::csi_capability(volume_, mode);
        *request.mutable_parameters() = volume_.parameters();
        *request.mutable_secrets() = volume_.secrets();
        return request;
    }

    template <class Response>
    void call_controller(CsiCalls& calls, const std::string& method, const google::protobuf::Message& request,
                         Status (CsiVolumeWrite::*next)(const Response&)) {
        calls.call<Response>(volume_.plugin_id(), "Controller/" + method, request,
                             [self = shared_from_this(), next](const Result<Response>& answer) {
                                 const Status status =
                                     answer ? (*self.*next)(*answer) : Status(answer.error());
                                 if (!status) self->done_(status.error());
                             });
    }

    Status authorize_source() {
        if (!volume_.clone_id().empty()) DROVER_CHECK(authorize(volume_.clone_id()));
        if (volume_.snapshot_id().empty()) return create();
        authorize_csi_snapshot(deps_, request_->write().auth_token(), volume_.plugin_id(),
                               volume_.snapshot_id(), volume_.secrets(),
                               [self = shared_from_this()](Status status) {
                                   if (status) status = self->create();
                                   if (!status) self->done_(std::move(status).error());
                               });
        return {};
    }

    Status create() {
        DROVER_TRY(const auto calls,
                   require_controller(deps_, volume_.plugin_id(), &CSIControllerInfo::supports_create_delete,
                                      "create volumes: register an existing one"));
        // Reject a name that is in use. CreateVolume is idempotent by name, so it would return the existing
        // volume.
        bool taken = false;
        deps_.replica.store.snapshot()->csi_volumes.each([&](std::string_view,
                                                             const RowPtr<CsiVolumes>& other) {
            return !(taken = other->plugin_id() == volume_.plugin_id() && other->name() == volume_.name());
        });
        if (taken)
            return make_error(Code::InvalidArgument,
                              "plugin {:?} already has a volume named {:?}: choose another name",
                              volume_.plugin_id(), volume_.name());
        auto request = volume_request<csi::CreateVolumeRequest>();
        request.set_name(volume_.name());
        if (volume_.requested_capacity_min() > 0 || volume_.requested_capacity_max() > 0)
            set_capacity_range(volume_, *request.mutable_capacity_range());
        if (!volume_.snapshot_id().empty())
            request.mutable_volume_content_source()->mutable_snapshot()->set_id(volume_.snapshot_id());
        if (!volume_.clone_id().empty())
            request.mutable_volume_content_source()->mutable_volume()->set_id(volume_.clone_id());
        if (volume_.has_requested_topologies())
            *request.mutable_accessibility_requirements() = volume_.requested_topologies();
        call_controller(*calls, "CreateVolume", request, &CsiVolumeWrite::created);
        return {};
    }

    Status created(const csi::CreateVolumeResponse& answer) {
        const auto& made = answer.volume();
        if (made.volume_id().empty())
            return make_error(Code::Unknown, "plugin {:?} created a volume without an ID",
                              volume_.plugin_id());
        volume_.set_external_id(made.volume_id());
        volume_.set_capacity(made.capacity_bytes());
        *volume_.mutable_context() = made.volume_context();
        *volume_.mutable_topologies() = made.accessible_topology();
        return store();
    }

    Status validate() {
        const auto plugin = csi_plugin_totals(*deps_.replica.store.snapshot()).extract(volume_.plugin_id());
        if (!plugin)
            return make_error(
                Code::InvalidArgument,
                "no node runs plugin {:?}: `drover plugin status -type csi` lists the running plugins",
                volume_.plugin_id());
        if (!plugin.mapped().controller_required()) return store();
        DROVER_TRY(const auto calls, require_controller(deps_, volume_.plugin_id(), nullptr, ""));
        auto request = volume_request<csi::ValidateVolumeCapabilitiesRequest>();
        request.set_volume_id(volume_.external_id());
        *request.mutable_volume_context() = volume_.context();
        call_controller(*calls, "ValidateVolumeCapabilities", request, &CsiVolumeWrite::validated);
        return {};
    }

    // Many plugins return neither a confirmation nor a message. Treat that as success.
    Status validated(const csi::ValidateVolumeCapabilitiesResponse& answer) {
        if (!answer.has_confirmed() && !answer.message().empty())
            return make_error(Code::InvalidArgument,
                              "plugin {:?} does not support the requested capabilities: {}",
                              volume_.plugin_id(), answer.message());
        if (!before_ || volume_.requested_capacity_min() <=
                            std::max(volume_.capacity(), before_->requested_capacity_min()))
            return store();
        DROVER_TRY(const auto calls,
                   require_controller(deps_, volume_.plugin_id(), &CSIControllerInfo::supports_expand,
                                      "expand volumes"));
        csi::ControllerExpandVolumeRequest request;
        request.set_volume_id(volume_.external_id());
        set_capacity_range(volume_, *request.mutable_capacity_range());
        *request.mutable_secrets() = volume_.secrets();
        if (!before_->claims().empty())
            *request.mutable_volume_capability() = model::csi_capability(volume_, before_->claims(0).mode());
        call_controller(*calls, "ControllerExpandVolume", request, &CsiVolumeWrite::expanded);
        return {};
    }

    Status expanded(const csi::ControllerExpandVolumeResponse& answer) {
        volume_.set_capacity(answer.capacity_bytes());
        volume_.set_node_expansion(answer.node_expansion_required());
        return store();
    }

    Status store() {
        // Authorize the external ID just before storing it: the plugin may have returned an existing volume,
        // or another request may have registered the ID meanwhile.
        if (!before_) DROVER_CHECK(authorize(volume_.external_id()));
        auto command = command_for(request_->write());
        command.set_in_namespace(volume_.namespace_());
        command.mutable_csi_change()->set_namespace_(volume_.namespace_());
        command.mutable_csi_change()->set_id(volume_.id());
        *command.mutable_csi_change()->mutable_put() = volume_;
        deps_.replica.propose(std::move(command), [self = shared_from_this()](const Result<uint64_t>& index) {
            if (!index) return self->done_(index.error());
            const auto state = self->deps_.replica.store.snapshot();
            self->response_ = csi_volume_written(*self->request_, *state, *index);
            self->stored_ = state->csi_volumes.get(CsiVolumes::key(self->volume_));
            self->expand_on_node(0);
        });
        return {};
    }

    // Expands the volume on each attached node in turn. A node that misses the call expands it at the next
    // mount.
    void expand_on_node(int at) {
        const auto calls = deps_.current_calls();
        if (!calls || !volume_.node_expansion() || !stored_ || at >= stored_->attachments_size())
            return done_(response_);
        const auto& node_id = stored_->attachments(at).node_id();
        const auto claim = std::ranges::find(stored_->claims(), node_id, &model::CSIClaim::node_id);
        if (claim == stored_->claims().end()) return expand_on_node(at + 1);
        csi::NodeExpandVolumeRequest request;
        request.set_volume_id(volume_.external_id());
        request.mutable_capacity_range()->set_required_bytes(volume_.capacity());
        *request.mutable_volume_capability() =
            model::csi_capability(volume_, claim->mode(), claim->mount_options());
        *request.mutable_secrets() = volume_.secrets();
        calls->call<csi::Nothing>(
            volume_.plugin_id(), "Node/NodeExpandVolume", request,
            [self = shared_from_this(), at, node_id](const Result<csi::Nothing>& answer) {
                if (!answer)
                    *self->response_.mutable_warnings() +=
                        fmt::format("node {} failed to expand the volume: {}\n", short_id(node_id),
                                    answer.error().message());
                self->expand_on_node(at + 1);
            },
            node_id);
    }

    const CsiDependencies& deps_;
    const std::shared_ptr<const CSIVolumeWriteRequest> request_;
    const Reply<CSIVolumeWriteResponse> done_;
    CSIVolume volume_;
    RowPtr<CsiVolumes> before_, stored_;
    CSIVolumeWriteResponse response_;
};

// ---- delete

// Marks the volume as being deleted before calling the plugin, so that no allocation can claim it meanwhile.
Status delete_csi_volume(const CsiDependencies& deps, const std::shared_ptr<const cluster::CSIRequest>& r,
                         const Reply<cluster::WriteMeta>& done) {
    DROVER_CHECK(may_read_plugins(deps.replica, deps.resolver, r->write().auth_token()));
    const auto volume =
        deps.replica.store.snapshot()->csi_volumes.get(pair_key(namespace_of(r->write()), r->id()));
    if (!volume) return make_error(Code::NotFound, "volume not found: {}", r->id());
    DROVER_CHECK(
        authorize_external_id(deps, r->write().auth_token(), volume->plugin_id(), volume->external_id()));
    DROVER_TRY(const auto calls,
               require_controller(deps, volume->plugin_id(), &CSIControllerInfo::supports_create_delete,
                                  "delete volumes: deregister it"));
    cmd::Command mark;
    mark.mutable_csi_change()->set_namespace_(volume->namespace_());
    mark.mutable_csi_change()->set_id(volume->id());
    mark.mutable_csi_change()->set_deleting(true);
    const auto deleted = [&deps, r, mark, done](const Result<csi::Nothing>& answer) {
        auto command = mark;
        if (!answer && answer.error().code() != Code::NotFound) {
            command.mutable_csi_change()->set_deleting(false);
            return deps.replica.propose(std::move(command),
                                        [done, answer](const Result<uint64_t>&) { done(answer.error()); });
        }
        command.set_request_id(r->write().request_id());
        command.mutable_csi_change()->set_remove(false);
        deps.replica.propose(std::move(command), reply_with_index(done));
    };
    deps.replica.propose(mark, [calls, volume, r, deleted, done](const Result<uint64_t>& index) {
        if (!index) return done(index.error());
        csi::DeleteRequest request;
        request.set_id(volume->external_id());
        *request.mutable_secrets() = overlaid(volume->secrets(), r->secrets());
        calls->call<csi::Nothing>(volume->plugin_id(), "Controller/DeleteVolume", request, deleted);
    });
    return {};
}

// ---- snapshots and external volumes, which only the storage system tracks

model::CSISnapshot snapshot_of_plugin(const csi::Snapshot& reported, const std::string& plugin_id) {
    model::CSISnapshot out;
    out.set_id(reported.snapshot_id());
    out.set_external_source_volume_id(reported.source_volume_id());
    out.set_size_bytes(reported.size_bytes());
    out.set_create_time(reported.creation_time().seconds());
    out.set_is_ready(reported.ready_to_use());
    out.set_plugin_id(plugin_id);
    return out;
}

Status create_csi_snapshot(const CsiDependencies& deps,
                           const std::shared_ptr<const cluster::CSISnapshotRequest>& r,
                           const Reply<CSISnapshotsResponse>& done) {
    DROVER_CHECK(may_read_plugins(deps.replica, deps.resolver, r->write().auth_token()));
    if (r->snapshots_size() != 1)
        return make_error(Code::InvalidArgument, "Snapshots must have exactly one entry, found {}",
                          r->snapshots_size());
    const auto& requested = r->snapshots(0);
    const auto volume = deps.replica.store.snapshot()->csi_volumes.get(
        pair_key(namespace_of(r->write()), requested.source_volume_id()));
    if (!volume) return make_error(Code::NotFound, "volume not found: {}", requested.source_volume_id());
    DROVER_TRY(const auto calls,
               require_controller(deps, volume->plugin_id(),
                                  &CSIControllerInfo::supports_create_delete_snapshot, "create snapshots"));
    csi::CreateSnapshotRequest request;
    request.set_source_volume_id(volume->external_id());
    request.set_name(requested.name().empty() ? r->write().request_id() : requested.name());
    *request.mutable_secrets() = overlaid(volume->secrets(), requested.secrets());
    *request.mutable_parameters() = requested.parameters();
    calls->call<csi::OneSnapshot>(
        volume->plugin_id(), "Controller/CreateSnapshot", request,
        [volume, name = request.name(), done](const Result<csi::OneSnapshot>& answer) {
            if (!answer) return done(answer.error());
            CSISnapshotsResponse response;
            auto& made = *response.add_snapshots() =
                snapshot_of_plugin(answer->snapshot(), volume->plugin_id());
            made.set_source_volume_id(volume->id());
            made.set_name(name);
            done(std::move(response));
        });
    return {};
}

Status delete_csi_snapshot(const CsiDependencies& deps, const std::shared_ptr<const cluster::CSIRequest>& r,
                           const Reply<cluster::WriteMeta>& done) {
    DROVER_CHECK(may_read_plugins(deps.replica, deps.resolver, r->write().auth_token()));
    if (r->id().empty()) return make_error(Code::InvalidArgument, "snapshot_id is missing");
    DROVER_TRY(const auto calls,
               require_controller(deps, r->plugin_id(), &CSIControllerInfo::supports_create_delete_snapshot,
                                  "delete snapshots"));
    const auto authorized = [calls, r, done](const Status& status) {
        if (!status) return done(status.error());
        csi::DeleteRequest request;
        request.set_id(r->id());
        *request.mutable_secrets() = r->secrets();
        calls->call<csi::Nothing>(r->plugin_id(), "Controller/DeleteSnapshot", request,
                                  [done](const Result<csi::Nothing>& answer) {
                                      answer ? done(cluster::WriteMeta()) : done(answer.error());
                                  });
    };
    authorize_csi_snapshot(deps, r->write().auth_token(), r->plugin_id(), r->id(), r->secrets(), authorized);
    return {};
}

csi::ListRequest csi_page(const cluster::CSIQuery& r) {
    csi::ListRequest request;
    request.set_max_entries(r.query().per_page());
    request.set_starting_token(r.query().next_token());
    return request;
}

Status list_csi_snapshots(const CsiDependencies& deps, const std::shared_ptr<const cluster::CSIQuery>& r,
                          const Reply<CSISnapshotsResponse>& done) {
    DROVER_TRY(const auto calls,
               require_controller(deps, r->plugin_id(), &CSIControllerInfo::supports_list_snapshots,
                                  "list snapshots"));
    auto request = csi_page(*r);
    *request.mutable_secrets() = r->secrets();
    calls->call<csi::ListSnapshotsResponse>(
        r->plugin_id(), "Controller/ListSnapshots", request,
        [&deps, r, done](const Result<csi::ListSnapshotsResponse>& answer) {
            if (!answer) return done(answer.error());
            const auto hidden = hidden_external_ids(deps, r->query().auth_token(), r->plugin_id());
            if (!hidden) return done(hidden.error());
            CSISnapshotsResponse response;
            response.mutable_meta()->set_next_token(answer->next_token());
            for (const auto& entry : answer->entries())
                if (!hidden->contains(entry.snapshot().source_volume_id()))
                    *response.add_snapshots() = snapshot_of_plugin(entry.snapshot(), r->plugin_id());
            done(std::move(response));
        });
    return {};
}

Status list_external_volumes(const CsiDependencies& deps, const std::shared_ptr<const cluster::CSIQuery>& r,
                             const Reply<cluster::CSIExternalVolumesResponse>& done) {
    DROVER_TRY(const auto calls,
               require_controller(deps, r->plugin_id(), &CSIControllerInfo::supports_list_volumes,
                                  "list its volumes"));
    calls->call<csi::ListVolumesResponse>(
        r->plugin_id(), "Controller/ListVolumes", csi_page(*r),
        [&deps, r, done](const Result<csi::ListVolumesResponse>& answer) {
            if (!answer) return done(answer.error());
            const auto hidden = hidden_external_ids(deps, r->query().auth_token(), r->plugin_id());
            if (!hidden) return done(hidden.error());
            cluster::CSIExternalVolumesResponse response;
            response.mutable_meta()->set_next_token(answer->next_token());
            for (const auto& entry : answer->entries()) {
                if (hidden->contains(entry.volume().volume_id())) continue;
                auto& one = *response.add_volumes();
                one.set_external_id(entry.volume().volume_id());
                one.set_capacity_bytes(entry.volume().capacity_bytes());
                *one.mutable_volume_context() = entry.volume().volume_context();
                *one.mutable_published_external_node_ids() = entry.status().published_node_ids();
                one.set_is_abnormal(entry.status().volume_condition().abnormal());
                one.set_status(entry.status().volume_condition().message());
            }
            done(std::move(response));
        });
    return {};
}

}  // namespace

void register_csi_controller_endpoints(Endpoints& e, const DutyRef<CsiCalls>& current_csi_calls) {
    using namespace cluster;
    const auto& deps = e.own<CsiDependencies>(CsiDependencies{e.replica(), e.resolver(), current_csi_calls});
    for (const bool creates : {true, false})
        e.write<CSIVolumeWriteRequest, CSIVolumeWriteResponse>(
            creates ? "CSIController.Create" : "CSIController.Register",
            [&deps, creates](auto r, auto done) {
                std::make_shared<CsiVolumeWrite>(deps, r, done)->start(creates);
            },
            csi_write_retried);
    // Adapts a handler that either returns an error or calls `done` later.
    const auto adapt = [&](auto handler) {
        return [&deps, handler](auto r, auto done) {
            if (auto started = handler(deps, r, done); !started) done(std::move(started).error());
        };
    };
    e.write<CSIRequest, WriteMeta>("CSIController.Delete", adapt(delete_csi_volume));
    e.handle<CSISnapshotRequest, CSISnapshotsResponse>("CSIController.CreateSnapshot",
                                                       adapt(create_csi_snapshot));
    e.handle<CSIRequest, WriteMeta>("CSIController.DeleteSnapshot", adapt(delete_csi_snapshot));
    e.handle<CSIQuery, CSISnapshotsResponse>("CSIController.ListSnapshots", adapt(list_csi_snapshots));
    e.handle<CSIQuery, CSIExternalVolumesResponse>("CSIController.ListExternal",
                                                   adapt(list_external_volumes));
}

}  // namespace drover::server
