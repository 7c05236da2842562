// SPDX-License-Identifier: Apache-2.0
// The DevicePlugin service: each RPC becomes calls of sdk::DevicePlugin on the worker pool.
#pragma once
#include "base/thread_pool.h"
#include "drover/device.h"
#include "plugin-sdk/server/fingerprinter.h"
#include "plugin-sdk/server/streams.h"
#include "proto/plugin/device.grpc.pb.h"

namespace drover::sdk {

namespace devicepb = hashicorp::nomad::plugins::device;

class DeviceService final : public devicepb::DevicePlugin::CallbackService {
 public:
    DeviceService(DevicePlugin& device, ThreadPool& pool,
                  int64_t fingerprint_timeout_ns = kFingerprintTimeoutNs)
        : device_(device), pool_(pool), fingerprint_timeout_ns_(fingerprint_timeout_ns), rounds_(pool) {}
    Refresher& fingerprints() { return fingerprints_; }

    grpc::ServerWriteReactor<devicepb::FingerprintResponse>* Fingerprint(grpc::CallbackServerContext*,
                                                                         const devicepb::FingerprintRequest*) override;
    grpc::ServerUnaryReactor* Reserve(grpc::CallbackServerContext* context, const devicepb::ReserveRequest* request,
                                      devicepb::ReserveResponse* response) override;
    grpc::ServerWriteReactor<devicepb::StatsResponse>* Stats(grpc::CallbackServerContext*,
                                                             const devicepb::StatsRequest* request) override;
    grpc::ServerUnaryReactor* ClearFault(grpc::CallbackServerContext* context,
                                         const devicepb::ClearFaultRequest* request,
                                         devicepb::ClearFaultResponse*) override;
    grpc::ServerUnaryReactor* Prepare(grpc::CallbackServerContext* context,
                                      const devicepb::DeviceClaim* request,
                                      devicepb::PrepareResponse* response) override;
    grpc::ServerUnaryReactor* Release(grpc::CallbackServerContext* context,
                                      const devicepb::DeviceClaim* request,
                                      devicepb::ReleaseResponse* response) override;

 private:
    sdk::DevicePlugin& device_;
    ThreadPool& pool_;
    const int64_t fingerprint_timeout_ns_;
    Refresher fingerprints_;
    SampleRounds rounds_;
};

}  // namespace drover::sdk
