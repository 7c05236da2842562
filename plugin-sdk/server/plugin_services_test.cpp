// SPDX-License-Identifier: Apache-2.0
// Tests the driver and device services through gRPC: stop tokens, blocked calls, fingerprints and invalid
// text.
#include <grpcpp/server_builder.h>
#include <gtest/gtest.h>

#include <atomic>
#include <future>

#include "plugin-sdk/server/device_service.h"
#include "plugin-sdk/server/driver_service.h"
#include "tests/support/eventually.h"

namespace drover::sdk {
namespace {

using test_support::eventually;

const std::string kLatin1 = "85\xb0 C", kRepaired = "85\xef\xbf\xbd C";

// Blocks the calls that pass it while it is closed.
struct Gate {
    std::atomic<bool> closed = false;
    std::atomic<int> passes = 0, stopped = 0;

    void pass() {
        ++passes;
        const std::stop_callback count(current_call().stop, [this] { ++stopped; });
        EXPECT_TRUE(eventually([&] { return !closed; }));
    }
};

struct ScriptedDriver final : Driver {
    Gate starts, fingerprints, inspections, samples;
    std::atomic<Health> health = Health::Healthy;
    std::atomic<Code> code = Code::Unavailable;
    std::atomic<int64_t> remaining_ns = 0;

    std::string name() const override { return "scripted"; }
    std::string version() const override { return "1.0.0"; }
    sdk::Capabilities capabilities() const override { return {}; }
    HclSpec task_config_schema() const override { return {}; }
    int64_t fingerprint_period_ns() const override { return kHour; }
    size_t starts_at_once() const override { return 2; }
    sdk::Fingerprint fingerprint() override {
        fingerprints.pass();
        return {{{kLatin1, {kLatin1, ""}}}, health, kLatin1, ""};
    }
    Result<StartedTask> start_task(const TaskConfig& config) override {
        if (config.id.starts_with("slow")) starts.pass();
        return StartedTask();
    }
    Status recover_task(const TaskHandle& /*handle*/) override { return Error(code, "failed"); }
    Status destroy_task(const std::string& /*id*/, Force /*force*/) override { return Error(code, "failed"); }
    Status wait_task(const std::string& /*id*/, ExitCallback done) override {
        done({.error = kLatin1});
        return {};
    }
    Status stop_task(const std::string& /*id*/, int64_t /*ns*/, const std::string& /*signal*/) override {
        return {};
    }
    Result<TaskStatus> inspect_task(const std::string& /*id*/) override {
        remaining_ns = current_call().remaining_ns(100 * kHour);
        inspections.pass();
        TaskStatus status;
        status.attributes = {{kLatin1, kLatin1}};
        return status;
    }
    Result<TaskStats> task_stats(const std::string& /*id*/) override {
        samples.pass();
        return TaskStats();
    }
    Result<std::vector<std::string>> stored_task_ids() override {
        return std::vector<std::string>{"a", kLatin1};
    }
};

struct ScriptedDevice final : DevicePlugin {
    Gate fingerprints;
    std::atomic<bool> healthy = true;

    std::string name() const override { return "scripted"; }
    std::string version() const override { return "1.0.0"; }
    Status set_config(std::string_view /*msgpack*/) override { return {}; }
    int64_t fingerprint_period_ns() const override { return kHour; }
    Result<std::vector<DeviceGroup>> fingerprint() override {
        fingerprints.pass();
        DROVER_CHECK(current_call().check());
        DeviceGroup group{.vendor = "acme", .type = "gpu", .name = "X1", .devices = {}, .attributes = {}};
        group.devices.resize(1);
        group.devices[0].id = "a";
        group.devices[0].healthy = healthy;
        group.devices[0].health_description = kLatin1;
        return std::vector{group};
    }
    Result<DeviceReservation> reserve(const std::vector<std::string>& /*ids*/) override {
        return DeviceReservation();
    }
    Result<std::vector<DeviceGroupStats>> stats() override { return std::vector<DeviceGroupStats>(); }
};

// As in a plugin, the services are never destroyed, because their timers outlive the calls.
struct Plugins {
    explicit Plugins(int64_t fingerprint_timeout_ns)
        : driver_service(driver, pool, fingerprint_timeout_ns),
          device_service(device, pool, fingerprint_timeout_ns) {}
    ThreadPool pool{{.threads_max = 32}};
    ScriptedDriver driver;
    ScriptedDevice device;
    DriverService driver_service;
    DeviceService device_service;
};

class PluginServices : public ::testing::Test {
 protected:
    using Stub = driverpb::Driver::Stub;

    void serve(int64_t fingerprint_timeout_ns = kHour) {
        static auto* const all = new std::deque<Plugins>;
        plugins_ = &all->emplace_back(fingerprint_timeout_ns);
        driver_ = &plugins_->driver;
        server_ = grpc::ServerBuilder()
                      .RegisterService(&plugins_->driver_service)
                      .RegisterService(&plugins_->device_service)
                      .BuildAndStart();
        const auto channel = server_->InProcessChannel({});
        stub_ = driverpb::Driver::NewStub(channel);
        device_stub_ = devicepb::DevicePlugin::NewStub(channel);
    }
    void TearDown() override {
        for (Gate* gate : {&driver_->starts, &driver_->fingerprints, &driver_->inspections, &driver_->samples,
                           &plugins_->device.fingerprints})
            gate->closed = false;
        for (auto& each : contexts_) each.TryCancel();
        server_->Shutdown();
    }
    grpc::ClientContext* context() {
        const std::lock_guard lock(mutex_);
        contexts_.emplace_back().set_deadline(std::chrono::system_clock::now() + std::chrono::minutes(2));
        return &contexts_.back();
    }
    template <class Request, class Response>
    Result<Response> call(grpc::Status (Stub::*method)(grpc::ClientContext*, const Request&, Response*),
                          const std::type_identity_t<Request>& request = {},
                          grpc::ClientContext* with = nullptr) {
        Response response;
        const grpc::Status status = (*stub_.*method)(with ? with : context(), request, &response);
        if (!status.ok()) return wire::from_status(status);
        return response;
    }
    std::future<bool> start(const std::string& id, grpc::ClientContext* with = nullptr) {
        driverpb::StartTaskRequest request;
        request.mutable_task()->set_id(id);
        return std::async(std::launch::async,
                          [=, this] { return call(&Stub::StartTask, request, with).has_value(); });
    }
    void stop(const std::string& id) {
        driverpb::StopTaskRequest request;
        request.set_task_id(id);
        EXPECT_TRUE(call(&Stub::StopTask, request));
    }
    // Reads a stream until a message satisfies `wanted`, and returns it.
    template <class Message, class Predicate>
    static Message read_until(grpc::ClientReader<Message>& stream, Predicate wanted) {
        Message message;
        while (stream.Read(&message))
            if (wanted(message)) return message;
        ADD_FAILURE() << "the stream ended";
        return {};
    }
    template <class Message>
    static Message read(grpc::ClientReader<Message>& stream) {
        return read_until(stream, [](const Message&) { return true; });
    }

    Plugins* plugins_ = nullptr;
    ScriptedDriver* driver_ = nullptr;
    std::unique_ptr<grpc::Server> server_;
    std::unique_ptr<Stub> stub_;
    std::unique_ptr<devicepb::DevicePlugin::Stub> device_stub_;
    std::mutex mutex_;
    std::deque<grpc::ClientContext> contexts_;
};

TEST_F(PluginServices, ACallHasTheHostsDeadlineAndIsStoppedWhenTheHostCancels) {
    serve();
    driver_->inspections.closed = driver_->samples.closed = true;
    grpc::ClientContext *inspecting = context(), *sampling = context();
    auto inspected = std::async(std::launch::async, [&] { return call(&Stub::InspectTask, {}, inspecting); });
    const auto stream = stub_->TaskStats(sampling, {});
    EXPECT_TRUE(eventually([&] { return driver_->inspections.passes == 1 && driver_->samples.passes == 1; }));
    EXPECT_GT(driver_->remaining_ns, 0);
    EXPECT_LT(driver_->remaining_ns, 3 * kMinute);
    EXPECT_EQ(driver_->inspections.stopped + driver_->samples.stopped, 0);
    inspecting->TryCancel();
    sampling->TryCancel();
    EXPECT_TRUE(eventually([&] { return driver_->inspections.stopped + driver_->samples.stopped; }, 2));
    driver_->inspections.closed = false;
}

TEST_F(PluginServices, OnlyStopAndForcedDestroyStopAStart) {
    serve();
    driver_->starts.closed = true;
    grpc::ClientContext* abandoned = context();
    auto first = start("slow1", abandoned), second = start("slow2");
    EXPECT_TRUE(eventually([&] { return driver_->starts.passes == 2; }));
    abandoned->TryCancel();  // the next agent takes this start over
    driverpb::DestroyTaskRequest destroy;
    destroy.set_task_id("slow2");
    EXPECT_FALSE(call(&Stub::DestroyTask, destroy));
    stop("another");
    EXPECT_EQ(driver_->starts.stopped, 0);
    stop("slow1");
    EXPECT_EQ(driver_->starts.stopped, 1);
    destroy.set_force(true);
    EXPECT_FALSE(call(&Stub::DestroyTask, destroy));
    EXPECT_EQ(driver_->starts.stopped, 2);
    driver_->starts.closed = false;
}

TEST_F(PluginServices, BlockedStartsDelayNeitherAnotherStartNorTheStopOfAQueuedOne) {
    serve();
    driver_->starts.closed = true;
    auto first = start("slow1");
    EXPECT_TRUE(eventually([&] { return driver_->starts.passes == 1; }));
    EXPECT_TRUE(start("quick").get());
    auto second = start("slow2");
    EXPECT_TRUE(eventually([&] { return driver_->starts.passes == 2; }));
    auto queued = start("slow3");
    EXPECT_TRUE(eventually([&] {
        stop("slow3");  // repeated, because it may overtake the start
        return queued.wait_for(std::chrono::seconds(0)) == std::future_status::ready;
    }));
    driver_->starts.closed = false;
    EXPECT_FALSE(queued.get());
    EXPECT_TRUE(first.get() && second.get() && start("quick").get());
    EXPECT_EQ(driver_->starts.passes, 2);
}

TEST_F(PluginServices, UnansweredDestroysAndRecoveriesAreRetryable) {
    serve();
    driverpb::RecoverTaskRequest recover;
    recover.set_task_id("a");
    for (const auto& [code, retry] : std::map<Code, Retry>{{Code::Unavailable, Retry::Yes},
                                                           {Code::DeadlineExceeded, Retry::Yes},
                                                           {Code::NotFound, Retry::No},
                                                           {Code::InvalidArgument, Retry::No}}) {
        driver_->code = code;
        EXPECT_EQ(call(&Stub::DestroyTask).error().retry(), retry) << code_name(code);
        EXPECT_EQ(call(&Stub::RecoverTask, recover).error().retry(), retry) << code_name(code);
    }
}

TEST_F(PluginServices, InvalidTextIsRepairedInResponses) {
    serve();
    EXPECT_EQ(call(&Stub::InspectTask).value().driver().attributes().at(kRepaired), kRepaired);
    EXPECT_EQ(call(&Stub::ListTasks).value().task_ids(1), kRepaired);
    EXPECT_EQ(call(&Stub::WaitTask).value().err(), kRepaired);
    const auto fingerprint = read(*stub_->Fingerprint(context(), {}));
    EXPECT_EQ(fingerprint.health_description(), kRepaired);
    EXPECT_EQ(fingerprint.attributes().at(kRepaired).string_val(), kRepaired);
}

TEST_F(PluginServices, EventsNeedOnlyATaskIdAndSurviveBadText) {
    serve();
    TaskEvent event;
    event.task_id = "alloc/web/api/0a1b";
    event.annotations = {{kLatin1, kLatin1}};
    for (const std::string& message : {kLatin1, std::string(8 << 20, 'x'), std::string("last")}) {
        event.message = message;
        plugins_->driver_service.events().emit(event);
    }
    const auto stream = stub_->TaskEvents(context(), {});
    const auto first = read(*stream);
    EXPECT_EQ(first.alloc_id(), "alloc");
    EXPECT_EQ(first.task_name(), "web/api");
    EXPECT_EQ(first.message(), kRepaired);
    EXPECT_EQ(first.annotations().at(kRepaired), kRepaired);
    EXPECT_TRUE(read(*stream).message().ends_with("x..."));
    EXPECT_EQ(read(*stream).message(), "last");
}

TEST_F(PluginServices, FingerprintsArePushed) {
    serve();
    const auto driver = stub_->Fingerprint(context(), {});
    const auto device = device_stub_->Fingerprint(context(), {});
    for (const bool healthy : {true, false, true}) {
        driver_->health = healthy ? Health::Healthy : Health::Unhealthy;
        plugins_->device.healthy = healthy;
        plugins_->driver_service.fingerprints().refresh();
        plugins_->device_service.fingerprints().refresh();
        EXPECT_EQ(read(*driver).health() == driverpb::FingerprintResponse::HEALTHY, healthy);
        const auto reported = read(*device).device_group(0).devices(0);
        EXPECT_EQ(reported.healthy(), healthy);
        EXPECT_EQ(reported.health_description(), kRepaired);
    }
}

TEST_F(PluginServices, AnOverdueDriverFingerprintIsUnhealthyUntilItReturns) {
    serve(100 * kMillisecond);
    const auto is_healthy = [](const auto& message) {
        return message.health() == driverpb::FingerprintResponse::HEALTHY;
    };
    const auto stream = stub_->Fingerprint(context(), {});
    read_until(*stream, is_healthy);
    driver_->fingerprints.closed = true;
    plugins_->driver_service.fingerprints().refresh();
    const auto overdue = read(*stream);
    EXPECT_EQ(overdue.health(), driverpb::FingerprintResponse::UNHEALTHY);
    EXPECT_EQ(overdue.health_description(), "The plugin's fingerprint has not returned within 100ms");
    EXPECT_TRUE(overdue.attributes().contains(kRepaired));
    EXPECT_TRUE(eventually([&] { return driver_->fingerprints.stopped > 0; }));
    driver_->fingerprints.closed = false;
    read_until(*stream, is_healthy);
}

// The late call returns Cancelled, which must not end the stream.
TEST_F(PluginServices, AnOverdueDeviceFingerprintDrainsTheDevicesUntilOneSucceeds) {
    serve(100 * kMillisecond);
    const auto stream = device_stub_->Fingerprint(context(), {});
    EXPECT_TRUE(read(*stream).device_group(0).devices(0).healthy());
    plugins_->device.fingerprints.closed = true;
    plugins_->device_service.fingerprints().refresh();
    const auto overdue = read(*stream).device_group(0).devices(0);
    EXPECT_FALSE(overdue.healthy());
    EXPECT_TRUE(overdue.draining());
    plugins_->device.fingerprints.closed = false;
    const auto after = read(*stream);
    EXPECT_TRUE(after.device_group_size() == 1 && after.device_group(0).devices(0).healthy());
}

}  // namespace
}  // namespace drover::sdk
