// SPDX-License-Identifier: Apache-2.0
// Responses with invalid text or a broken encoding, from plugins that do not use the current SDK.
#include "agent/host/plugin_rpc.h"

#include <grpcpp/generic/async_generic_service.h>

#include "agent/testing/foreign_fixture.h"
#include "base/log.h"

namespace drover::agent {
namespace {

constexpr char kTruncatedField[] = "\x0a\x7f";

// Responds to each call with `responses`. Ends a unary call, and leaves a stream open until it is cancelled.
class RawService : public grpc::CallbackGenericService {
 public:
    std::vector<std::string> responses;
    bool unary = false;
    std::atomic<int> cancelled = 0;

    grpc::ServerGenericBidiReactor* CreateReactor(grpc::GenericCallbackServerContext*) override {
        return new Reactor(*this);
    }

 private:
    struct Reactor : grpc::ServerGenericBidiReactor {
        explicit Reactor(RawService& owner) : service(owner), left(owner.responses), unary(owner.unary) {
            OnWriteDone(true);
        }
        void OnWriteDone(bool ok) override {
            if (!ok || left.empty()) return unary ? Finish(grpc::Status::OK) : void();
            const grpc::Slice slice(left.front());
            left.erase(left.begin());
            buffer = grpc::ByteBuffer(&slice, 1);
            StartWrite(&buffer);
        }
        void OnCancel() override {
            if (unary) return;
            ++service.cancelled;
            Finish(grpc::Status::CANCELLED);
        }
        void OnDone() override { delete this; }

        RawService& service;
        std::vector<std::string> left;
        const bool unary;
        grpc::ByteBuffer buffer;
    };
};

class RawResponses : public testing::Test {
 protected:
    void SetUp() override {
        int port = 0;
        grpc::ServerBuilder builder;
        builder.AddListeningPort("127.0.0.1:0", grpc::InsecureServerCredentials(), &port);
        builder.RegisterCallbackGenericService(&service_);
        server_ = builder.BuildAndStart();
        rpc_ = PluginRpc::connect({Handshake::Network::Tcp, "127.0.0.1", static_cast<uint16_t>(port)},
                                  {.verdict_ns = kMillisecond}, io_)
                   .value();
    }
    void TearDown() override {
        rpc_->close();
        rpc_->wait_idle();
        work_.reset();
        thread_.join();
        server_->Shutdown();
    }
    // Each "^" in the messages is sent as a Latin-1 degree sign.
    void respond(bool unary, std::vector<std::string> messages) {
        for (auto& message : messages) message = replace_all(message, "^", "\xb0");
        service_.unary = unary;
        service_.responses = std::move(messages);
    }

    RawService service_;
    std::unique_ptr<grpc::Server> server_;
    boost::asio::io_context io_;
    boost::asio::executor_work_guard<boost::asio::io_context::executor_type> work_{io_.get_executor()};
    std::thread thread_{[this] { io_.run(); }};
    std::shared_ptr<PluginRpc> rpc_;
};

TEST_F(RawResponses, AStreamContinuesAfterInvalidText) {
    driverpb::DriverTaskEvent hot, cool;
    hot.set_message("85^C");
    cool.set_message("cool");
    respond(false, {hot.SerializeAsString(), cool.SerializeAsString()});
    Answer<std::string> all;
    const auto stream = rpc_->task_events(
        [done = all.done(), text = std::string()](const sdk::TaskEvent& event) mutable {
            text += event.message;
            if (event.message == "cool") done(text);
        },
        [](const Status&) {});
    EXPECT_EQ(all.get().value_or(""), "85\uFFFDCcool");
}

TEST_F(RawResponses, AMalformedMessageCancelsAnyStreamAndIsLogged) {
    basepb::PluginInfoResponse info;
    info.set_name("sloppy");
    respond(true, {info.SerializeAsString()});
    Answer<sdk::PluginInfo> named;
    rpc_->plugin_info(0, named.done());
    ASSERT_TRUE(named.get());
    std::atomic<int> logged = 0;
    const int tap = log::add_tap(log::Level::Error, [&](std::string_view line) {
        logged += line.find("malformed response: plugin=sloppy") != line.npos;
    });

    respond(false, {kTruncatedField});
    const auto ignore = [](const auto&) {};
    Answer<void> ended[5];
    const std::unique_ptr<OpenCall> streams[] = {rpc_->fingerprint(ignore, ended[0].done()),
                                                 rpc_->task_events(ignore, ended[1].done()),
                                                 rpc_->task_stats("t", kSecond, ignore, ended[2].done()),
                                                 rpc_->device_fingerprint(ignore, ended[3].done()),
                                                 rpc_->device_stats(kSecond, ignore, ended[4].done())};
    for (auto& one : ended) EXPECT_EQ(one.get().error().code(), Code::DataLoss);
    const auto session = rpc_->exec_streaming("t", {{"sh"}});
    Answer<ports::ExecOutput> output;
    (*session)->read(output.done());
    EXPECT_EQ(output.get().error().message(),
              "the plugin's response to ExecTaskStreaming is not a valid ExecTaskStreamingResponse");
    EXPECT_TRUE(eventually([&] { return service_.cancelled.load(); }, 6));
    log::remove_tap(tap);
    EXPECT_EQ(logged, 6);
}

TEST_F(RawResponses, AnExitWithInvalidTextIsComplete) {
    driverpb::WaitTaskResponse exit;
    exit.mutable_result()->set_exit_code(3);
    exit.set_err("85^C");
    respond(true, {exit.SerializeAsString()});
    Answer<sdk::ExitResult> waited;
    const auto call = rpc_->wait_task("t", waited.done());
    EXPECT_EQ(waited.get().value().exit_code, 3);
    EXPECT_EQ(waited.get().value().error, "85\uFFFDC");
}

TEST_F(RawResponses, AMalformedResponseIsAnUnknownOutcome) {
    respond(true, {kTruncatedField});
    Answer<sdk::StartedTask> started;
    rpc_->start_task({}, started.done());
    Answer<sdk::ExitResult> waited;
    const auto call = rpc_->wait_task("t", waited.done());
    EXPECT_TRUE(!started.get() && outcome_unknown(started.get().error()));
    EXPECT_TRUE(!waited.get() && outcome_unknown(waited.get().error()));
}

TEST_F(ForeignPlugin, ADeviceWithALatin1DescriptionBecomesUnhealthy) {
    devicepb::FingerprintResponse report;
    auto& group = *report.add_device_group();
    group.set_vendor("acme");
    group.set_device_type("gpu");
    group.set_device_name("x1");
    auto& device = *group.add_devices();
    device.set_id("0");
    device.set_healthy(true);
    device_service_.answers = {report};
    device.set_healthy(false);
    device.set_health_description(std::string("85\xb0") + "C");
    device_service_.answers.push_back(report);
    base_.type = basepb::DEVICE;
    start();
    const auto description = [&] {
        const auto sources = host_->devices();
        const auto groups = sources.empty() ? std::vector<sdk::DeviceGroup>() : sources[0]->reported();
        return groups.empty() || groups[0].devices[0].healthy ? "" : groups[0].devices[0].health_description;
    };
    EXPECT_TRUE(eventually(description, "85\uFFFDC"));
}

TEST_F(ForeignPlugin, ADevicePluginIsRelaunchedAfterAMalformedFingerprint) {
    auto& report = device_service_.answers.emplace_back();
    report.GetReflection()->MutableUnknownFields(&report)->AddLengthDelimited(1, kTruncatedField);
    base_.type = basepb::DEVICE;
    start();
    EXPECT_TRUE(eventually([&] {
        return only().launches >= 2 &&
               only().reason.find("not a valid FingerprintResponse") != std::string::npos;
    })) << host_->plugin_status_json();
}

}  // namespace
}  // namespace drover::agent
