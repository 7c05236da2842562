// SPDX-License-Identifier: Apache-2.0
// The node service. Staging bind-mounts the volume's directory, and publishing bind-mounts the staging path.
package main

import (
	"context"
	"os"
	"path"
	"strconv"
	"strings"
	"syscall"

	"github.com/container-storage-interface/spec/lib/go/csi"
)

func mounted(place string) bool {
	table, _ := os.ReadFile("/proc/self/mountinfo")
	return strings.Contains(string(table), " "+place+" ")
}

func bind(source, place string, readOnly bool) error {
	if mounted(place) {
		return nil
	}
	if err := syscall.Mount(source, place, "", syscall.MS_BIND, ""); err != nil || !readOnly {
		return err
	}
	return syscall.Mount("", place, "", syscall.MS_BIND|syscall.MS_REMOUNT|syscall.MS_RDONLY, "")
}

func unbind(place string) error {
	if !mounted(place) {
		return nil
	}
	return syscall.Unmount(place, 0)
}

func (plugin) NodeGetInfo(context.Context, *csi.NodeGetInfoRequest) (*csi.NodeGetInfoResponse, error) {
	return &csi.NodeGetInfoResponse{NodeId: *nodeName, MaxVolumesPerNode: *most,
		AccessibleTopology: &csi.Topology{Segments: map[string]string{"zone": *zone, "host": *nodeName}}}, nil
}

func (plugin) NodeGetCapabilities(context.Context, *csi.NodeGetCapabilitiesRequest) (*csi.NodeGetCapabilitiesResponse, error) {
	answer := &csi.NodeGetCapabilitiesResponse{}
	if *plain {
		return answer, nil
	}
	for _, kind := range []csi.NodeServiceCapability_RPC_Type{csi.NodeServiceCapability_RPC_STAGE_UNSTAGE_VOLUME,
		csi.NodeServiceCapability_RPC_EXPAND_VOLUME} {
		answer.Capabilities = append(answer.Capabilities, &csi.NodeServiceCapability{
			Type: &csi.NodeServiceCapability_Rpc{Rpc: &csi.NodeServiceCapability_RPC{Type: kind}}})
	}
	return answer, nil
}

func (plugin) NodeStageVolume(_ context.Context, r *csi.NodeStageVolumeRequest) (*csi.NodeStageVolumeResponse, error) {
	if r.PublishContext["for"] != *nodeName || !exists(at("volumes", r.VolumeId, "attached", *nodeName)) {
		return nil, fault("%s is staged on %s before it is attached", r.VolumeId, *nodeName)
	}
	if r.VolumeContext["of"] != r.VolumeId {
		return nil, fault("%s is staged without its context", r.VolumeId)
	}
	options := r.VolumeCapability.GetMount()
	write(options.FsType+" "+strings.Join(options.MountFlags, ","), "volumes", r.VolumeId, "staged", *nodeName)
	return &csi.NodeStageVolumeResponse{}, bind(at("volumes", r.VolumeId, "data"), r.StagingTargetPath, false)
}

func (plugin) NodeUnstageVolume(_ context.Context, r *csi.NodeUnstageVolumeRequest) (*csi.NodeUnstageVolumeResponse, error) {
	if targets := names(at("targets", *nodeName, r.VolumeId)); len(targets) > 0 {
		return nil, fault("%s is unstaged while %v have it", r.VolumeId, targets)
	}
	os.Remove(at("volumes", r.VolumeId, "staged", *nodeName))
	return &csi.NodeUnstageVolumeResponse{}, unbind(r.StagingTargetPath)
}

func (plugin) NodePublishVolume(_ context.Context, r *csi.NodePublishVolumeRequest) (*csi.NodePublishVolumeResponse, error) {
	source := at("volumes", r.VolumeId, "data")
	if !*plain {
		if source = r.StagingTargetPath; !mounted(source) {
			return nil, fault("%s is published on %s before it is staged", r.VolumeId, *nodeName)
		}
	}
	if err := os.Mkdir(r.TargetPath, 0o700); err != nil && !os.IsExist(err) {
		return nil, err
	}
	os.MkdirAll(at("targets", *nodeName, r.VolumeId, path.Base(path.Dir(r.TargetPath))), 0o700)
	return &csi.NodePublishVolumeResponse{}, bind(source, r.TargetPath, r.Readonly)
}

func (plugin) NodeUnpublishVolume(_ context.Context, r *csi.NodeUnpublishVolumeRequest) (*csi.NodeUnpublishVolumeResponse, error) {
	if err := unbind(r.TargetPath); err != nil {
		return nil, err
	}
	os.Remove(at("targets", *nodeName, r.VolumeId, path.Base(path.Dir(r.TargetPath))))
	os.Remove(r.TargetPath)
	return &csi.NodeUnpublishVolumeResponse{}, nil
}

func (plugin) NodeExpandVolume(_ context.Context, r *csi.NodeExpandVolumeRequest) (*csi.NodeExpandVolumeResponse, error) {
	if !mounted(r.VolumePath) || !mounted(r.StagingTargetPath) {
		return nil, fault("%s grows where it is not mounted", r.VolumeId)
	}
	return &csi.NodeExpandVolumeResponse{},
		write(strconv.FormatInt(r.CapacityRange.RequiredBytes, 10), "volumes", r.VolumeId, "grown")
}
