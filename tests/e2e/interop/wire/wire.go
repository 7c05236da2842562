// SPDX-License-Identifier: Apache-2.0

// Package wire is what Nomad and its plugins agree on above go-plugin: the handshake, the names in the plugin map, and
// the base service that drivers and devices share. The messages are generated from drover's own proto/plugin.
package wire

import (
	"bytes"
	"context"
	"os"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/go-plugin"
	"google.golang.org/grpc"

	"drover.test/interop/gen/basepb"
	"drover.test/interop/gen/devicepb"
	"drover.test/interop/gen/driverpb"
	"drover.test/interop/gen/hclspecpb"
)

const (
	APIVersion = "v0.1.0"
	BaseName   = "base"
	DriverName = "driver"
	DeviceName = "device"
)

var Handshake = plugin.HandshakeConfig{
	ProtocolVersion:  2,
	MagicCookieKey:   "NOMAD_PLUGIN_MAGIC_COOKIE",
	MagicCookieValue: "e4327c2e01eabfd75a8a67adb114fb34a757d57eee7728d857a8cec6e91a7255",
}

// service is an entry of go-plugin's plugin map; the host's side, which has no server, hands out plain gRPC clients.
type service[S, C any] struct {
	plugin.NetRPCUnsupportedPlugin
	server   S
	register func(grpc.ServiceRegistrar, S)
	client   func(grpc.ClientConnInterface) C
}

func (p *service[S, C]) GRPCServer(_ *plugin.GRPCBroker, s *grpc.Server) error {
	p.register(s, p.server)
	return nil
}

func (p *service[S, C]) GRPCClient(_ context.Context, _ *plugin.GRPCBroker, c *grpc.ClientConn) (interface{}, error) {
	return p.client(c), nil
}

// Base, Driver and Device are the entries that there are; nil for a host.
func Base(s basepb.BasePluginServer) plugin.Plugin {
	return &service[basepb.BasePluginServer, basepb.BasePluginClient]{
		server: s, register: basepb.RegisterBasePluginServer, client: basepb.NewBasePluginClient}
}

func Driver(s driverpb.DriverServer) plugin.Plugin {
	return &service[driverpb.DriverServer, driverpb.DriverClient]{
		server: s, register: driverpb.RegisterDriverServer, client: driverpb.NewDriverClient}
}

func Device(s devicepb.DevicePluginServer) plugin.Plugin {
	return &service[devicepb.DevicePluginServer, devicepb.DevicePluginClient]{
		server: s, register: devicepb.RegisterDevicePluginServer, client: devicepb.NewDevicePluginClient}
}

// Logger writes what a plugin's host reads on its stderr.
func Logger() hclog.Logger {
	return hclog.New(&hclog.LoggerOptions{Level: hclog.Trace, JSONFormat: true, Output: os.Stderr})
}

// Serve is the main function of a plugin with the base service and one other; it ends when the host says so.
func Serve(logger hclog.Logger, base *BaseService, name string, other plugin.Plugin) {
	plugin.Serve(&plugin.ServeConfig{
		HandshakeConfig: Handshake,
		Plugins:         map[string]plugin.Plugin{BaseName: Base(base), name: other},
		GRPCServer:      plugin.DefaultGRPCServer,
		Logger:          logger,
	})
}

// BaseService is the base service of a plugin that keeps its config as Config, a pointer to a struct with codec tags.
type BaseService struct {
	basepb.UnimplementedBasePluginServer
	Info   *basepb.PluginInfoResponse
	Schema *hclspecpb.Spec
	Config interface{}
}

func (b *BaseService) PluginInfo(context.Context, *basepb.PluginInfoRequest) (*basepb.PluginInfoResponse, error) {
	return b.Info, nil
}

func (b *BaseService) ConfigSchema(context.Context, *basepb.ConfigSchemaRequest) (*basepb.ConfigSchemaResponse, error) {
	return &basepb.ConfigSchemaResponse{Spec: b.Schema}, nil
}

func (b *BaseService) SetConfig(_ context.Context, r *basepb.SetConfigRequest) (*basepb.SetConfigResponse, error) {
	return &basepb.SetConfigResponse{}, Decode(r.MsgpackConfig, b.Config)
}

func handle() *codec.MsgpackHandle {
	h := &codec.MsgpackHandle{}
	h.RawToString = true
	return h
}

// Decode and Encode are msgpack as Go plugins read and hosts write it.
func Decode(data []byte, out interface{}) error {
	return codec.NewDecoder(bytes.NewReader(data), handle()).Decode(out)
}

func Encode(in interface{}) ([]byte, error) {
	var out bytes.Buffer
	err := codec.NewEncoder(&out, handle()).Encode(in)
	return out.Bytes(), err
}

// Attr is an attribute of a config block; Object is the block.
func Attr(name, kind string, required bool) *hclspecpb.Spec {
	return &hclspecpb.Spec{Block: &hclspecpb.Spec_Attr{Attr: &hclspecpb.Attr{Name: name, Type: kind, Required: required}}}
}

func Object(attributes map[string]*hclspecpb.Spec) *hclspecpb.Spec {
	return &hclspecpb.Spec{Block: &hclspecpb.Spec_Object{Object: &hclspecpb.Object{Attributes: attributes}}}
}
