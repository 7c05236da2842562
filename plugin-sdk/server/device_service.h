// SPDX-License-Identifier: Apache-2.0
// The DevicePlugin service: each RPC becomes calls of sdk::DevicePlugin on the worker pool.
#pragma once
#include "base/thread_pool.h"
#include "drover/device.h"
#include "plugin-sdk/server/streams.h"
#include "proto/plugin/device.grpc.pb.h"

namespace drover::sdk {

namespace devicepb = hashicorp::nomad::plugins::device;

class DeviceService final : public devicepb::DevicePlugin::CallbackService {
 public:
    DeviceService(DevicePlugin& device, ThreadPool& pool) : device_(device), pool_(pool), rounds_(pool) {}

    grpc::ServerWriteReactor<devicepb::FingerprintResponse>* Fingerprint(grpc::CallbackServerContext*,
                                                                         const devicepb::FingerprintRequest*) override;
    grpc::ServerUnaryReactor* Reserve(grpc::CallbackServerContext* context, const devicepb::ReserveRequest* request,
                                      devicepb::ReserveResponse* response) override;
    grpc::ServerWriteReactor<devicepb::StatsResponse>* Stats(grpc::CallbackServerContext*,
                                                             const devicepb::StatsRequest* request) override;
    grpc::ServerUnaryReactor* ClearFault(grpc::CallbackServerContext* context,
                                         const devicepb::ClearFaultRequest* request,
                                         devicepb::ClearFaultResponse*) override;

 private:
    sdk::DevicePlugin& device_;
    ThreadPool& pool_;
    SampleRounds rounds_;
};

}  // namespace drover::sdk
