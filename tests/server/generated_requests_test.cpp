// SPDX-License-Identifier: Apache-2.0
// Sends generated requests to every RPC that users and clients can call. None may crash the server, hang it
// or cause an exception, also when the scheduler and the leader later act on what it stored.
#include "base/log.h"
#include "base/strings.h"
#include "proto/cluster/policy.pb.h"
#include "server-lite/testing/server_fixture.h"
#include "tests/support/message_mutator.h"

namespace drover::server::testing {
namespace {

using google::protobuf::Message;
using google::protobuf::MethodDescriptor;

constexpr int kRequestsPerSeed = 600;

unsigned setting(const char* name, unsigned fallback) {
    const char* text = std::getenv(name);
    return text ? static_cast<unsigned>(parse_uint(text).value()) : fallback;
}

std::vector<const MethodDescriptor*> callable_methods() {
    std::vector<const MethodDescriptor*> methods;
    const auto names = list_dir("proto/cluster").value();
    for (const auto& name : names) {
        const auto* file =
            google::protobuf::DescriptorPool::generated_pool()->FindFileByName("proto/cluster/" + name);
        for (int s = 0; file && s < file->service_count(); ++s)
            for (int m = 0; m < file->service(s)->method_count(); ++m)
                methods.push_back(file->service(s)->method(m));
    }
    std::erase_if(methods, [](const auto* method) {
        return method->options().GetExtension(cluster::policy).right() == "server";
    });
    return methods;
}

class GeneratedRequests : public ::testing::TestWithParam<unsigned> {
 protected:
    void SetUp() override {
        log::configure({.level = log::Level::Off});
        tap_ = log::add_tap(log::Level::Error, [](std::string_view line) {
            EXPECT_EQ(line.find("unexpected exception"), line.npos) << line;
        });
        cluster::NodeRegisterRequest request;
        *request.mutable_node() = node_;
        ASSERT_TRUE(call_rpc<cluster::NodeHeartbeatResponse>(server_->port(), "Node.Register", request));
        const auto eval_id = run(*server_, job_).eval_id();
        known_ = {{"job_id", "web"},
                  {"node_id", node_.id()},
                  {"secret_id", node_.secret_id()},
                  {"eval_id", eval_id},
                  {"alloc_id", allocs_of(*server_, "web").at(0).id()},
                  {"deployment_id", latest_deployment(*server_, "web").id()}};
    }
    void TearDown() override { log::remove_tap(tap_); }

    // Returns a request that names the existing objects, so that a few mutations reach the handler's logic.
    std::shared_ptr<Message> plausible_request(const MethodDescriptor& method) const {
        const auto* type = method.input_type();
        std::shared_ptr<Message> request(
            google::protobuf::MessageFactory::generated_factory()->GetPrototype(type)->New());
        const auto& reflection = *request->GetReflection();
        model::Allocation alloc;
        alloc.set_id(known_.at("alloc_id"));
        alloc.set_node_id(node_.id());
        alloc.set_client_status("failed");
        (*alloc.mutable_task_states())["t"].set_state("dead");
        for (int i = 0; i < type->field_count(); ++i) {
            const auto* field = type->field(i);
            if (known_.contains(field->name()) && !field->is_repeated())
                reflection.SetString(request.get(), field, known_.at(field->name()));
            for (const Message* sample : std::initializer_list<const Message*>{&job_, &node_, &alloc}) {
                if (field->message_type() != sample->GetDescriptor()) continue;
                Message* copy = field->is_repeated() ? reflection.AddMessage(request.get(), field)
                                                     : reflection.MutableMessage(request.get(), field);
                copy->CopyFrom(*sample);
            }
        }
        return request;
    }

    // Returns whether the call succeeded at once. Cancels it if it blocks.
    bool call(const MethodDescriptor& method, const std::shared_ptr<Message>& request) {
        if (std::getenv("DROVER_SIM_TRACE"))
            fmt::print(stderr, "{} {}\n", method.full_name(), request->ShortDebugString());
        const auto succeeded = std::make_shared<bool>(false);
        const auto cancel = std::make_shared<ports::CancelToken>();
        server_->port().call(
            method, request, [succeeded](const auto& result) { *succeeded = result.has_value(); }, cancel);
        advance(100 * kMillisecond);
        cancel->cancel();
        return *succeeded;
    }

    const std::unique_ptr<Server> server_ = start();
    const model::Node node_ = node();
    const model::Job job_ =
        job("web", std::array{"service", "batch", "system", "sysbatch"}[GetParam() % 4], 1);
    std::map<std::string, std::string> known_;  // by field name
    int tap_ = 0;
};

TEST_P(GeneratedRequests, FailAtMostThemselves) {
    const auto methods = callable_methods();
    ASSERT_GT(methods.size(), 100u);
    std::vector<std::string> words{"default", "g",     "t",    "running", "complete",
                                   "failed",  "ready", "host", "gpu",     "${node.datacenter}"};
    for (const auto& [field, value] : known_) words.push_back(value);
    test_support::MessageMutator mutator(GetParam(), words);
    // These store the largest messages.
    const std::array frequent{"Job.Register", "Job.Register", "Node.Register", "Node.UpdateAllocs"};
    int accepted = 0;
    for (int i = 0; i < kRequestsPerSeed; ++i) {
        const auto& method = i % 2 ? *methods[mutator.below(methods.size())]
                                   : ports::cluster_method(frequent[mutator.below(frequent.size())]);
        const auto request = plausible_request(method);
        for (size_t count = 1 + mutator.below(5); count > 0; --count) mutator.mutate(*request);
        accepted += call(method, request);
    }
    advance(10 * kMinute);
    EXPECT_GT(accepted, kRequestsPerSeed / 20);
    EXPECT_TRUE(call_rpc<cluster::JobListResponse>(server_->port(), "Job.List", cluster::ListRequest()));
}

INSTANTIATE_TEST_SUITE_P(Seeds, GeneratedRequests,
                         ::testing::Range(setting("DROVER_SIM_SEED", 0),
                                          setting("DROVER_SIM_SEED", 0) + setting("DROVER_SIM_SEEDS", 12)),
                         ::testing::PrintToStringParamName());

}  // namespace
}  // namespace drover::server::testing
