// SPDX-License-Identifier: Apache-2.0
// The calls of device plugins; see plugin_rpc.h.
#include "agent/host/plugin_rpc_impl.h"
#include "plugin-sdk/wire/device_wire.h"

namespace drover::agent {

namespace devicepb = wire::devicepb;

namespace {

template <class Response>
void call_with_claim(PluginRpc::Impl& impl, std::string_view method, const sdk::DeviceClaim& claim,
                     Done<void> done) {
    devicepb::DeviceClaim request;
    wire::to_proto(claim, &request);
    impl.unary<Response>(method, kDeviceClaimCallNs, std::move(request),
                         [done = impl.with_crash(std::move(done))](Result<Response> r) {
                             done(r ? Status() : Status(std::move(r).error()));
                         });
}

}  // namespace

std::unique_ptr<OpenCall> PluginRpc::device_fingerprint(
    std::function<void(std::vector<sdk::DeviceGroup>)> message, Done<void> ended) {
    return impl_->stream<devicepb::FingerprintResponse>(
        "Fingerprint", devicepb::FingerprintRequest(),
        [message](const devicepb::FingerprintResponse& m) { message(wire::from_proto(m)); },
        std::move(ended));
}

void PluginRpc::device_reserve(const sdk::DeviceClaim& claim, Done<sdk::DeviceReservation> done) {
    done = impl_->with_crash(std::move(done));
    devicepb::ReserveRequest request;
    wire::to_proto(claim, &request);
    impl_->unary<devicepb::ReserveResponse>("Reserve", impl_->limits.call_ns, std::move(request),
                                            [done = std::move(done)](Result<devicepb::ReserveResponse> r) {
                                                if (!r) return done(std::move(r).error());
                                                done(wire::from_proto(*r));
                                            });
}

void PluginRpc::device_clear_fault(const std::string& id, Done<void> done) {
    devicepb::ClearFaultRequest request;
    request.set_device_id(id);
    impl_->unary<devicepb::ClearFaultResponse>(
        "ClearFault", impl_->limits.call_ns, std::move(request),
        [done = std::move(done)](Result<devicepb::ClearFaultResponse> r) {
            done(r ? Status() : Status(std::move(r).error()));
        });
}

void PluginRpc::device_prepare(const sdk::DeviceClaim& claim, Done<void> done) {
    call_with_claim<devicepb::PrepareResponse>(*impl_, "Prepare", claim, std::move(done));
}

void PluginRpc::device_release(const sdk::DeviceClaim& claim, Done<void> done) {
    call_with_claim<devicepb::ReleaseResponse>(*impl_, "Release", claim, std::move(done));
}

std::unique_ptr<OpenCall> PluginRpc::device_stats(
    int64_t interval_ns, std::function<void(std::vector<sdk::DeviceGroupStats>)> message, Done<void> ended) {
    devicepb::StatsRequest request;
    *request.mutable_collection_interval() = wire::duration_to_proto(interval_ns);
    return impl_->stream<devicepb::StatsResponse>(
        "Stats", std::move(request),
        [message](const devicepb::StatsResponse& m) { message(wire::from_proto(m)); }, std::move(ended));
}

}  // namespace drover::agent
