// SPDX-License-Identifier: Apache-2.0
// The controller service. It stores each volume in a directory volumes/ID, with the entries data/, size, zone,
// attached/NODE and staged/NODE, and each snapshot in snapshots/ID, with data/ and source.
package main

import (
	"context"
	"os"
	"os/exec"
	"strconv"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"
)

func read(parts ...string) string {
	text, _ := os.ReadFile(at(parts...))
	return string(text)
}

func write(text string, parts ...string) error {
	return os.WriteFile(at(parts...), []byte(text), 0o600)
}

func known(id string) error {
	if !exists(at("volumes", id, "data")) {
		return status.Errorf(codes.NotFound, "there is no volume %s", id)
	}
	return nil
}

func volume(id string) *csi.Volume {
	size, _ := strconv.ParseInt(read("volumes", id, "size"), 10, 64)
	out := &csi.Volume{VolumeId: id, CapacityBytes: size, VolumeContext: map[string]string{"of": id}}
	if where := read("volumes", id, "zone"); where != "" {
		out.AccessibleTopology = []*csi.Topology{{Segments: map[string]string{"zone": where}}}
	}
	return out
}

func snapshot(id string) *csi.Snapshot {
	return &csi.Snapshot{SnapshotId: id, SourceVolumeId: read("snapshots", id, "source"), SizeBytes: 2048,
		CreationTime: &timestamppb.Timestamp{Seconds: 1700000000}, ReadyToUse: true}
}

func (plugin) ControllerGetCapabilities(context.Context, *csi.ControllerGetCapabilitiesRequest) (*csi.ControllerGetCapabilitiesResponse, error) {
	answer := &csi.ControllerGetCapabilitiesResponse{}
	for _, name := range []string{"CREATE_DELETE_VOLUME", "PUBLISH_UNPUBLISH_VOLUME", "LIST_VOLUMES",
		"CREATE_DELETE_SNAPSHOT", "LIST_SNAPSHOTS", "CLONE_VOLUME", "EXPAND_VOLUME"} {
		kind := csi.ControllerServiceCapability_RPC_Type(csi.ControllerServiceCapability_RPC_Type_value[name])
		answer.Capabilities = append(answer.Capabilities, &csi.ControllerServiceCapability{
			Type: &csi.ControllerServiceCapability_Rpc{Rpc: &csi.ControllerServiceCapability_RPC{Type: kind}}})
	}
	return answer, nil
}

func (plugin) CreateVolume(_ context.Context, r *csi.CreateVolumeRequest) (*csi.CreateVolumeResponse, error) {
	id := "vol-" + r.Name
	if len(r.VolumeCapabilities) == 0 || r.Parameters["kind"] != "fast" {
		return nil, status.Error(codes.InvalidArgument, "only fast volumes are made here")
	}
	for _, folder := range []string{"data", "attached", "staged"} {
		if err := os.MkdirAll(at("volumes", id, folder), 0o700); err != nil {
			return nil, err
		}
	}
	os.Chmod(at("volumes", id, "data"), 0o777)
	write(strconv.FormatInt(r.CapacityRange.GetRequiredBytes(), 10), "volumes", id, "size")
	for _, topology := range r.AccessibilityRequirements.GetRequisite() {
		write(topology.Segments["zone"], "volumes", id, "zone")
	}
	source := ""
	if from := r.VolumeContentSource.GetSnapshot(); from != nil {
		source = at("snapshots", from.SnapshotId, "data")
	} else if from := r.VolumeContentSource.GetVolume(); from != nil {
		source = at("volumes", from.VolumeId, "data")
	}
	if source != "" {
		if err := exec.Command("cp", "-a", source, at("volumes", id)).Run(); err != nil {
			return nil, err
		}
	}
	return &csi.CreateVolumeResponse{Volume: volume(id)}, nil
}

func (plugin) DeleteVolume(_ context.Context, r *csi.DeleteVolumeRequest) (*csi.DeleteVolumeResponse, error) {
	if nodes := names(at("volumes", r.VolumeId, "attached")); len(nodes) > 0 {
		return nil, fault("%s is deleted while it is attached to %v", r.VolumeId, nodes)
	}
	return &csi.DeleteVolumeResponse{}, os.RemoveAll(at("volumes", r.VolumeId))
}

func (plugin) ValidateVolumeCapabilities(_ context.Context, r *csi.ValidateVolumeCapabilitiesRequest) (*csi.ValidateVolumeCapabilitiesResponse, error) {
	for _, one := range r.VolumeCapabilities {
		if one.GetBlock() != nil {
			return &csi.ValidateVolumeCapabilitiesResponse{Message: "a directory is no block device"}, nil
		}
	}
	return &csi.ValidateVolumeCapabilitiesResponse{Confirmed: &csi.ValidateVolumeCapabilitiesResponse_Confirmed{
		VolumeCapabilities: r.VolumeCapabilities}}, known(r.VolumeId)
}

func (plugin) ControllerPublishVolume(_ context.Context, r *csi.ControllerPublishVolumeRequest) (*csi.ControllerPublishVolumeResponse, error) {
	if err := known(r.VolumeId); err != nil {
		return nil, err
	}
	alone := r.VolumeCapability.AccessMode.Mode == csi.VolumeCapability_AccessMode_SINGLE_NODE_WRITER
	for _, node := range names(at("volumes", r.VolumeId, "attached")) {
		if alone && node != r.NodeId {
			return nil, fault("%s is attached to %s while %s has it", r.VolumeId, r.NodeId, node)
		}
	}
	return &csi.ControllerPublishVolumeResponse{PublishContext: map[string]string{"for": r.NodeId}},
		write("", "volumes", r.VolumeId, "attached", r.NodeId)
}

func (plugin) ControllerUnpublishVolume(_ context.Context, r *csi.ControllerUnpublishVolumeRequest) (*csi.ControllerUnpublishVolumeResponse, error) {
	if exists(at("volumes", r.VolumeId, "staged", r.NodeId)) {
		note("cut", "%s from %s", r.VolumeId, r.NodeId) // a forced detach, valid only for a lost node
	}
	return &csi.ControllerUnpublishVolumeResponse{}, os.RemoveAll(at("volumes", r.VolumeId, "attached", r.NodeId))
}

func (plugin) ControllerExpandVolume(_ context.Context, r *csi.ControllerExpandVolumeRequest) (*csi.ControllerExpandVolumeResponse, error) {
	size := r.CapacityRange.RequiredBytes
	return &csi.ControllerExpandVolumeResponse{CapacityBytes: size, NodeExpansionRequired: true},
		write(strconv.FormatInt(size, 10), "volumes", r.VolumeId, "size")
}

func (plugin) ListVolumes(context.Context, *csi.ListVolumesRequest) (*csi.ListVolumesResponse, error) {
	answer := &csi.ListVolumesResponse{}
	for _, id := range names(at("volumes")) {
		answer.Entries = append(answer.Entries, &csi.ListVolumesResponse_Entry{Volume: volume(id),
			Status: &csi.ListVolumesResponse_VolumeStatus{PublishedNodeIds: names(at("volumes", id, "attached"))}})
	}
	return answer, nil
}

func (plugin) CreateSnapshot(_ context.Context, r *csi.CreateSnapshotRequest) (*csi.CreateSnapshotResponse, error) {
	id := "snap-" + r.Name
	os.MkdirAll(at("snapshots", id), 0o700)
	write(r.SourceVolumeId, "snapshots", id, "source")
	return &csi.CreateSnapshotResponse{Snapshot: snapshot(id)},
		exec.Command("cp", "-a", at("volumes", r.SourceVolumeId, "data"), at("snapshots", id)).Run()
}

func (plugin) DeleteSnapshot(_ context.Context, r *csi.DeleteSnapshotRequest) (*csi.DeleteSnapshotResponse, error) {
	return &csi.DeleteSnapshotResponse{}, os.RemoveAll(at("snapshots", r.SnapshotId))
}

func (plugin) ListSnapshots(_ context.Context, r *csi.ListSnapshotsRequest) (*csi.ListSnapshotsResponse, error) {
	answer := &csi.ListSnapshotsResponse{}
	for _, id := range names(at("snapshots")) {
		if id < r.StartingToken {
			continue
		}
		if r.MaxEntries > 0 && len(answer.Entries) == int(r.MaxEntries) {
			answer.NextToken = id
			break
		}
		answer.Entries = append(answer.Entries, &csi.ListSnapshotsResponse_Entry{Snapshot: snapshot(id)})
	}
	return answer, nil
}
