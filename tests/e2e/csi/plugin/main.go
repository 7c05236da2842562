// SPDX-License-Identifier: Apache-2.0
// A CSI plugin for tests. It uses the specification's Go package, which checks drover's messages independently. The
// storage backend is a directory shared by all instances, each volume is a subdirectory, and mounts are real. Calls in
// the wrong order are rejected and logged in the file "faults".
//
// To inject an error, write a gRPC status code to the file "fail.METHOD" in that directory.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"net"
	"os"
	"path"
	"strconv"
	"strings"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

var (
	root     = flag.String("root", "", "the storage system")
	nodeName = flag.String("node", "", "what it calls this node")
	zone     = flag.String("zone", "a", "where this node is")
	most     = flag.Int64("most", 0, "volumes that this node takes")
	plain    = flag.Bool("plain", false, "no controller and no staging, as a plugin for NFS")
)

type plugin struct {
	csi.UnimplementedIdentityServer
	csi.UnimplementedControllerServer
	csi.UnimplementedNodeServer
}

func at(parts ...string) string { return path.Join(append([]string{*root}, parts...)...) }

func exists(file string) bool {
	_, err := os.Stat(file)
	return err == nil
}

func names(folder string) []string {
	var out []string
	entries, _ := os.ReadDir(folder)
	for _, entry := range entries {
		out = append(out, entry.Name())
	}
	return out
}

func note(file, format string, args ...any) {
	out, err := os.OpenFile(at(file), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		log.Fatal(err)
	}
	defer out.Close()
	fmt.Fprintf(out, format+"\n", args...)
}

// fault records and rejects a call that violates the CSI specification.
func fault(format string, args ...any) error {
	note("faults", format, args...)
	return status.Errorf(codes.FailedPrecondition, format, args...)
}

func intercept(ctx context.Context, request any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	method := path.Base(info.FullMethod)
	if text, err := os.ReadFile(at("fail." + method)); err == nil {
		code, _ := strconv.Atoi(strings.TrimSpace(string(text)))
		return nil, status.Error(codes.Code(code), "the disks are on fire")
	}
	if with, ok := request.(interface{ GetSecrets() map[string]string }); ok && with.GetSecrets()["key"] != "sesame" {
		return nil, status.Error(codes.Unauthenticated, "the key is missing")
	}
	answer, err := next(ctx, request)
	if err == nil && (strings.HasSuffix(method, "Volume") || strings.HasSuffix(method, "Snapshot")) {
		note("calls", "%s %s", *nodeName, method)
	}
	return answer, err
}

func (plugin) Probe(context.Context, *csi.ProbeRequest) (*csi.ProbeResponse, error) {
	return &csi.ProbeResponse{}, nil
}

func (plugin) GetPluginInfo(context.Context, *csi.GetPluginInfoRequest) (*csi.GetPluginInfoResponse, error) {
	return &csi.GetPluginInfoResponse{Name: "dirs.drover.test", VendorVersion: "1.2.3"}, nil
}

func (plugin) GetPluginCapabilities(context.Context, *csi.GetPluginCapabilitiesRequest) (*csi.GetPluginCapabilitiesResponse, error) {
	answer := &csi.GetPluginCapabilitiesResponse{}
	if *plain {
		return answer, nil
	}
	for _, kind := range []csi.PluginCapability_Service_Type{csi.PluginCapability_Service_CONTROLLER_SERVICE,
		csi.PluginCapability_Service_VOLUME_ACCESSIBILITY_CONSTRAINTS} {
		answer.Capabilities = append(answer.Capabilities, &csi.PluginCapability{
			Type: &csi.PluginCapability_Service_{Service: &csi.PluginCapability_Service{Type: kind}}})
	}
	return answer, nil
}

func main() {
	flag.Parse()
	listener, err := net.Listen("unix", strings.TrimPrefix(os.Getenv("CSI_ENDPOINT"), "unix://"))
	if err != nil {
		log.Fatal(err)
	}
	server := grpc.NewServer(grpc.UnaryInterceptor(intercept))
	csi.RegisterIdentityServer(server, &plugin{})
	csi.RegisterControllerServer(server, &plugin{})
	csi.RegisterNodeServer(server, &plugin{})
	log.Fatal(server.Serve(listener))
}
