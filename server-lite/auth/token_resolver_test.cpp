// SPDX-License-Identifier: Apache-2.0
// Checks that authorization allocates no memory, even with many tokens and policies, by counting
// allocations.
#include <gtest/gtest.h>

#include <atomic>
#include <cstdlib>
#include <new>

#include "acl/policy_parser.h"
#include "ports/cluster_port.h"
#include "proto/cluster/cluster.pb.h"
#include "server-lite/auth/authorizer.h"

namespace {
std::atomic<size_t> g_allocations = 0;
}

#ifdef DROVER_SANITIZED
// The sanitizers replace operator new themselves, and call this hook.
extern "C" void __sanitizer_malloc_hook(const volatile void*, size_t) {
    ++g_allocations;
}
#else
void* operator new(size_t size) {
    ++g_allocations;
    if (void* memory = std::malloc(size)) return memory;
    throw std::bad_alloc();
}
void operator delete(void* memory) noexcept {
    std::free(memory);
}
void operator delete(void* memory, size_t) noexcept {
    std::free(memory);
}
#endif

namespace drover::server {
namespace {

constexpr int kPolicies = 500, kTokens = 10'000;

std::string secret_of(int token) {
    return fmt::format("00000000-0000-4000-8000-{:012}", token);
}

void put_token(State& state, int number, int policy) {
    auto token = std::make_shared<model::ACLToken>();
    token->set_accessor_id(fmt::format("10000000-0000-4000-8000-{:012}", number));
    token->set_secret_id(secret_of(number));
    token->set_type("client");
    token->add_policies(fmt::format("team-{}", policy));
    token->add_policies("everybody");
    state.access_tokens.put(std::move(token));
    ++state.table_index[static_cast<size_t>(TableId::AccessTokens)];
}

void put_policy(State& state, const std::string& name, const std::string& rules) {
    auto policy = std::make_shared<model::ACLPolicy>();
    policy->set_name(name);
    *policy->mutable_rules_json() = acl::parse_policy(rules, name).value();
    state.access_policies.put(std::move(policy));
    ++state.table_index[static_cast<size_t>(TableId::AccessPolicies)];
}

State large_state() {
    State state;
    put_policy(state, "everybody", R"(
        namespace "*" { policy = "read" variables { path "shared/*" { capabilities = ["read"] } } }
        node { policy = "read" })");
    for (int i = 0; i < kPolicies; ++i)
        put_policy(state, fmt::format("team-{}", i),
                   fmt::format(R"(
            namespace "team-{}" {{ policy = "write" }}
            namespace "team-{}-*" {{ policy = "deny" }})",
                               i, i));
    for (int i = 0; i < kTokens; ++i) put_token(state, i, i % kPolicies);
    return state;
}

TEST(TokenResolver, AuthorizesWithoutAllocatingMemory) {
    auto state = large_state();
    TokenResolver resolver(system_runtime(), true);
    const auto may = [&](const Authorizer& authorizer, const google::protobuf::Message& request) {
        const auto caller = resolver.resolve(state, authorizer.secret(request));
        return caller && authorizer.authorize(**caller, state, request);
    };
    const Authorizer get(ports::cluster_method("Job.Get")), stop(ports::cluster_method("Job.Deregister")),
        list(ports::cluster_method("Job.List")), nodes(ports::cluster_method("Node.List")),
        variable(ports::cluster_method("Variable.Get")), eval(ports::cluster_method("Eval.Get"));
    cluster::JobGetRequest job;
    cluster::JobDeregisterRequest end;
    cluster::ListRequest all;
    cluster::NodeListRequest machines;
    cluster::VariableGetRequest setting;
    cluster::EvalGetRequest evaluation;
    for (auto* query : {job.mutable_query(), all.mutable_query(), machines.mutable_query(),
                        setting.mutable_query(), evaluation.mutable_query()})
        query->set_auth_token(secret_of(4321));
    job.mutable_query()->set_namespace_("team-321");
    all.mutable_query()->set_namespace_("*");
    setting.set_path("shared/address");
    evaluation.set_eval_id("8e0f2a4c-0000-4000-8000-000000000001");
    end.mutable_write()->set_auth_token(secret_of(4321));
    end.mutable_write()->set_namespace_("team-321");
    const auto all_allowed = [&] {
        return may(get, job) && may(stop, end) && may(list, all) && may(nodes, machines) &&
               may(variable, setting) && may(eval, evaluation);
    };
    EXPECT_TRUE(all_allowed());  // fills the cache
    size_t before = g_allocations;
    ASSERT_GT(before, 0u) << "allocations are not counted";
    EXPECT_TRUE(all_allowed());
    EXPECT_EQ(g_allocations - before, 0u);

    put_token(state, kTokens, 1);  // an unrelated token
    before = g_allocations;
    EXPECT_TRUE(all_allowed());
    EXPECT_EQ(g_allocations - before, 0u);
}

TEST(TokenResolver, ChangesApplyToTheNextRequest) {
    State state;
    put_policy(state, "everybody", R"(namespace "*" { policy = "read" })");
    put_policy(state, "team-1", R"(namespace "default" { policy = "write" })");
    put_token(state, 7, 1);
    TokenResolver resolver(system_runtime(), true);
    const auto submit = acl::RequiredCapability::parse("submit-job").value();
    const auto may = [&] {
        const auto caller = resolver.resolve(state, secret_of(7));
        return caller && (*caller)->rights.may(submit, "default");
    };
    EXPECT_TRUE(may());
    put_token(state, 7, 2);  // this policy does not exist yet
    EXPECT_FALSE(may());
    put_policy(state, "team-2", R"(namespace "default" { policy = "write" })");
    EXPECT_TRUE(may());
    state.access_tokens.remove(fmt::format("10000000-0000-4000-8000-{:012}", 7));
    ++state.table_index[static_cast<size_t>(TableId::AccessTokens)];
    EXPECT_FALSE(may());
}

}  // namespace
}  // namespace drover::server
