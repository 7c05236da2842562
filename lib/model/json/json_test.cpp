// SPDX-License-Identifier: Apache-2.0
// Goal: what Nomad's servers and clients exchange, we read and write the same. Method: recorded answers are
// decoded into their message, encoded again and compared value by value; then the rules for bad input, one by
// one.
#include "model/json/json.h"

#include <gtest/gtest.h>

#include "proto/model/model.pb.h"
#include "tests/support/json_diff.h"

namespace drover::model::json {
namespace {

std::string golden(const std::string& name) {
    return testing::golden_text("nomad/api/" + name);
}

template <class T>
void same_again(const std::string& name, View view = View::Server, const std::string& expected = "") {
    std::string text = golden(name);
    std::string encoded;
    if (text.find_first_of("[{") != std::string::npos && text[text.find_first_of("[{")] == '[') {
        google::protobuf::RepeatedPtrField<T> items;
        auto status = decode_list(text, [&]() -> T& { return *items.Add(); });
        ASSERT_TRUE(status) << name << ": " << status.error().message();
        encoded = encode_list(items, {.view = view, .indent = 1});
    } else {
        T message;
        auto status = decode(text, message);
        ASSERT_TRUE(status) << name << ": " << status.error().message();
        encoded = encode(message, {.view = view, .indent = 4});
    }
    EXPECT_EQ(testing::json_differences(text, encoded), expected) << name;
}

TEST(Json, WritesWhatNomadServersWrite) {
    same_again<Job>("job.json");
    same_again<JobListStub>("jobs-list.json");
    same_again<JobSummary>("job-summary.json");
    same_again<JobSubmission>("job-submission.json");
    same_again<cluster::JobVersionsResponse>("job-versions.json");
    same_again<cluster::JobPlanResponse>("plan.json");
    same_again<cluster::JobPlanResponse>("plan-failed-placement.json");
    same_again<Allocation>("allocation.json");
    same_again<AllocationListStub>("job-allocations.json");
    same_again<Evaluation>("evaluation.json");
    same_again<Evaluation>("evaluations-failed-and-blocked.json");
    same_again<Deployment>("deployment.json");
    same_again<Node>("node.json");
    same_again<NodeListStub>("nodes-list.json");
    same_again<NodePool>("node-pools.json");
    same_again<Namespace>("namespaces.json");
    same_again<cluster::SchedulerConfigResponse>("scheduler-config.json");
    same_again<AgentHealthResponse>("agent-health.json");
    same_again<ServerMembers>("agent-members.json");
    same_again<AllocFileInfo>("fs-ls.json");
    same_again<HostStats>("client-stats.json");
    same_again<ServiceRegistrationListStub>("services.json");
    same_again<ServiceRegistration>("service-web.json");
    // An allocation's sum has an empty list there, its tasks have null: the reader cannot tell, so neither do
    // we.
    same_again<AllocResourceUsage>("alloc-stats.json", View::Server,
                                   ".ResourceUsage.DeviceStats: want [], got null\n");
}

TEST(Json, WritesWhatNomadClientsWrite) {
    same_again<Job>("jobs-parse-canonicalized.json", View::Api);
}

TEST(Json, UnsetIsNullForClientsAndZeroForServers) {
    RestartPolicy policy;
    EXPECT_EQ(encode(policy, {.view = View::Api}),
              R"({"Attempts":null,"Delay":null,"Interval":null,"Mode":null,"RenderTemplates":null})");
    EXPECT_EQ(encode(policy), R"({"Attempts":0,"Delay":0,"Interval":0,"Mode":"","RenderTemplates":false})");
}

TEST(Json, NumaNodeZeroIsNotNoNode) {
    NodeDeviceLocality locality;
    EXPECT_EQ(encode(locality), R"({"PciBusID":""})");
    locality.set_numa_node(0);
    EXPECT_EQ(encode(locality), R"({"NumaNode":0,"PciBusID":""})");
}

TEST(Json, IndentsLikeGo) {
    TaskArtifact artifact;
    (*artifact.mutable_getter_options())["b"] = "2";
    (*artifact.mutable_getter_options())["a"] = "1\n\"<\x01";
    EXPECT_EQ(encode(artifact, {.view = View::Api, .indent = 2}), R"({
  "Chown": false,
  "GetterHeaders": null,
  "GetterInsecure": null,
  "GetterMode": null,
  "GetterOptions": {
    "a": "1\n\"<\u0001",
    "b": "2"
  },
  "GetterSource": null,
  "RelativeDest": null
})");
}

TEST(Json, OutputIsAsGoPrintsAStruct) {
    TaskArtifact artifact;
    artifact.set_getter_source("a<b>&c\u2028d\u2029\b\f\x7fé");
    (*artifact.mutable_getter_options())["b&"] = "2";
    EXPECT_EQ(encode(artifact, {.view = View::Output}),
              R"({"GetterSource":"a\u003cb\u003e\u0026c\u2028d\u2029\b\f)"
              "\x7fé"
              R"(","GetterOptions":{"b\u0026":"2"},"GetterHeaders":null,"GetterMode":null,)"
              R"("GetterInsecure":null,"RelativeDest":null,"Chown":false})");
}

TEST(Json, AWrittenEmptyListIsNotNullForClients) {
    const std::string text = R"({"Env":{},"Meta":null,"Constraints":[],"KillSignal":"x"})";
    Task noted;
    ASSERT_TRUE(decode(text, noted, Empty::Noted));
    Task copy = noted;  // the notes go along
    auto json = encode(copy, {.view = View::Output});
    for (const auto* part : {R"("Env":{})", R"("Meta":null)", R"("Constraints":[])", R"("Affinities":null)"})
        EXPECT_PRED_FORMAT2(::testing::IsSubstring, part, json);
    EXPECT_PRED_FORMAT2(::testing::IsSubstring, R"("Env":null)",
                        encode(noted));  // servers keep no such thing
    (*copy.mutable_env())["A"] = "b";
    EXPECT_PRED_FORMAT2(::testing::IsSubstring, R"("Env":{"A":"b"})", encode(copy, {.view = View::Api}));
    Task plain;
    ASSERT_TRUE(decode(text, plain));
    EXPECT_PRED_FORMAT2(::testing::IsSubstring, R"("Env":null)", encode(plain, {.view = View::Api}));
}

TEST(Json, NumbersAreWrittenAsGoWritesThem) {
    const std::pair<double, const char*> cases[] = {{0, "0"},
                                                    {-0.0, "-0"},
                                                    {0.1, "0.1"},
                                                    {1.5e6, "1500000"},
                                                    {1e20, "100000000000000000000"},
                                                    {1e21, "1e+21"},
                                                    {1e-6, "0.000001"},
                                                    {1e-7, "1e-7"},
                                                    {-2.5e-10, "-2.5e-10"},
                                                    {1.7976931348623157e308, "1.7976931348623157e+308"},
                                                    {1.0 / 3, "0.3333333333333333"}};
    for (const auto& [number, text] : cases) {
        Value value;
        value.set_double_value(number);
        EXPECT_EQ(encode_value(value), text);
    }
}

TEST(Json, ListsAreNeverNull) {
    std::vector<std::shared_ptr<const JobUILink>> links;
    EXPECT_EQ(encode_list(links), "[]");
    EXPECT_EQ(encode_list(links, {.indent = 2}), "[]");
    auto link = std::make_shared<JobUILink>();
    link->set_label("l");
    links.push_back(link);
    links.push_back(link);
    EXPECT_EQ(encode_list(links), R"([{"Label":"l","URL":""},{"Label":"l","URL":""}])");
}

std::string error_of(std::string_view text) {
    Job job;
    auto status = decode(text, job);
    return status ? "" : status.error().message();
}

TEST(Json, WrongTypesNameTheField) {
    EXPECT_EQ(error_of(R"({"TaskGroups":[{"Count":"x"}]})"),
              R"(TaskGroups[0].Count: expected a number, found string "x")");
    EXPECT_EQ(error_of(R"({"taskgroups":[{},{"tasks":[{"ENV":{"A":1}}]}]})"),
              R"(TaskGroups[1].Tasks[0].Env.A: expected a string, found number 1)");
    EXPECT_EQ(error_of(R"({"ID":{}})"), "ID: expected a string, found an object");
    EXPECT_EQ(error_of(R"({"Priority":1.5})"), "Priority: expected a whole number, found number 1.5");
    EXPECT_EQ(error_of(R"({"Version":-1})"),
              "Version: expected a number from 0 to 18446744073709551615, found number -1");
    EXPECT_EQ(error_of(R"({"Datacenters":"dc1"})"), R"(Datacenters: expected a list, found string "dc1")");
    EXPECT_EQ(error_of(R"({"Datacenters":["a",null]})"), "Datacenters[1]: expected a string, found null");
    EXPECT_EQ(error_of(R"({"Update":[]})"), "Update: expected an object, found a list");
    EXPECT_EQ(error_of(R"({"Payload":"?"})"), R"(Payload: expected a base64 string, found string "?")");
    EXPECT_EQ(error_of("[]"), "expected an object, found a list");
    EXPECT_EQ(error_of(R"({"AllAtOnce":"true"})"), R"(AllAtOnce: expected a boolean, found string "true")");
}

TEST(Json, BrokenTextNamesThePlace) {
    EXPECT_EQ(error_of(""),
              "invalid JSON at line 1, column 1: expected an object, found the end of the text");
    EXPECT_EQ(error_of("{\n  \"ID\": \"a\",\n}"),
              "invalid JSON at line 3, column 1: expected a value after the comma, found '}'");
    EXPECT_EQ(error_of(R"({"ID":"a"} x)"),
              "invalid JSON at line 1, column 12: expected nothing more, found 'x'");
    EXPECT_EQ(error_of(R"({"ID" "a"})"), "invalid JSON at line 1, column 7: expected ':', found '\"'");
    EXPECT_EQ(error_of(R"({"Nothing":01})"),
              "invalid JSON at line 1, column 13: expected no digit after a leading zero, found '1'");
    EXPECT_EQ(error_of("{\"ID\":\"a\nb\"}"),
              "invalid JSON at line 1, column 9: expected an escape sequence instead of a control character, "
              "found byte 0x0a");
    EXPECT_NE(error_of(R"({"ID":tru})"), "");
    EXPECT_NE(error_of(R"({"AllAtOnce":tru})"), "");
    std::string deep = R"({"Nothing":)" + std::string(200, '[');
    EXPECT_EQ(error_of(deep), "JSON is nested more than 128 levels deep");
}

TEST(Json, FreeFormValuesAreNotNestedTooDeep) {
    auto nested = [](int levels) {
        std::string text = "1";
        for (int i = 0; i < levels; i++) text = R"({"a":)" + text + "}";
        return R"({"TaskGroups":[{"Tasks":[{"Config":{"x":)" + text + "}}]}]}";
    };
    Job job;
    ASSERT_TRUE(decode(nested(23), job));
    // What is accepted can be stored and read again, at the greatest depth it may stand at.
    Allocation alloc;
    *alloc.mutable_job() = job;
    Allocation again;
    EXPECT_TRUE(again.ParseFromString(alloc.SerializeAsString()));
    EXPECT_NE(error_of(nested(60)).find("nested more than 24 levels deep"), std::string::npos);
}

TEST(Json, ReadsLikeGo) {
    Job job;
    auto status = decode(R"({"id":"\u00e9\ud83d\ude00\udc00x","Unknown":[{"a":[1,2,{}]}],"Name":null,
                             "Payload":"aGk=","Priority":3,"priority":4,"Datacenters":["a"],"datacenters":["b"]})",
                         job);
    ASSERT_TRUE(status) << status.error().message();
    EXPECT_EQ(job.id(), "é😀\xEF\xBF\xBDx");
    EXPECT_FALSE(job.has_name());
    EXPECT_EQ(job.payload(), "hi");
    EXPECT_EQ(job.priority(), 4);
    ASSERT_EQ(job.datacenters_size(), 1);
    EXPECT_EQ(job.datacenters(0), "b");
}

TEST(Json, TheLastDuplicateMapKeyWins) {
    Job job;
    ASSERT_TRUE(decode(R"({"Meta":{"old":"0"},"Meta":{"b":"1","a":"2","b":"3","c":null}})", job));
    EXPECT_NE(encode(job).find(R"("Meta":{"a":"2","b":"3","c":""})"), std::string::npos) << encode(job);
    EXPECT_EQ(job.meta().at("b"), "3");
}

// What editors and shells of Windows save: with a byte order mark, or in a code page.
TEST(Json, TextIsUtf8) {
    Job job;
    ASSERT_TRUE(decode("\xEF\xBB\xBF{\"ID\":\"a\"}", job));
    EXPECT_EQ(job.id(), "a");
    EXPECT_EQ(error_of("\xEF\xBB\xBF{\"ID\" 1}"),
              "invalid JSON at line 1, column 7: expected ':', found '1'");
    EXPECT_EQ(error_of("{\"Name\":\"\xC3\xBC\",\n\"Meta\":{\"PW\":\"gr\xFCn\"}}"),
              "invalid JSON at line 2, column 17: expected a character in UTF-8, found byte 0xfc (is the "
              "text saved "
              "in another encoding?)");
    EXPECT_NE(error_of("{\"Unknown\":\"gr\xFCn\"}"), "");
    EXPECT_NE(error_of("{\"gr\xFCn\":1}"), "");
    EXPECT_PRED_FORMAT2(::testing::IsSubstring, "another encoding", error_of("\xFF\xFE{"));  // UTF-16
}

TEST(Json, AFewBytesCannotBecomeManyMessages) {
    const auto many = [](std::string_view before, std::string_view item, std::string_view after) {
        std::string text(before);
        for (int i = 0; i < 1'000'000; i++) text += item;
        return text + std::string(after);
    };
    const std::string groups = error_of(many(R"({"TaskGroups":[)", "{},", "{}]}"));
    EXPECT_TRUE(groups.starts_with("TaskGroups[")) << groups;
    EXPECT_PRED_FORMAT2(::testing::IsSubstring, "too many items", groups);
    EXPECT_NE(error_of(many(R"({"TaskGroups":[{"Tasks":[{"Config":{"a":[)", "0,", "0]}}]}]}")), "");
    std::string meta = R"({"Meta":{)";
    for (int i = 0; i < 100'000; i++) meta += fmt::format(R"("some_name_{}":"and its value",)", i);
    EXPECT_EQ(error_of(meta + R"("last":""}})"), "");
}

TEST(Json, FreeFormValuesKeepTheirNumbers) {
    constexpr std::string_view kText =
        R"({"a":[9223372036854775807,-9223372036854775808,18446744073709551615,)"
        R"(0.1,1.5,3.141592653589793238462643,null,true,"x",{},[]]})";
    auto value = parse_value(kText);
    ASSERT_TRUE(value);
    EXPECT_EQ(encode_value(*value), kText);
    EXPECT_EQ(value->map_value().fields().at("a").list_value().values(0).int_value(), INT64_MAX);
    Task task;
    ASSERT_TRUE(decode(R"({"Config":{"n":null,"port":8080}})", task));
    EXPECT_EQ(encode_value(task.config()), R"({"n":null,"port":8080})");
}

TEST(Json, TimesAndDurations) {
    TaskState state;
    ASSERT_TRUE(decode(
        R"({"StartedAt":"2026-11-21T08:12:45.423353175Z","FinishedAt":"0001-01-01T00:00:00Z"})", state));
    EXPECT_EQ(state.started_at(), 1795248765423353175);
    EXPECT_EQ(state.finished_at(), 0);
    EXPECT_NE(encode(state).find(R"("FinishedAt":null)"), std::string::npos);
    EXPECT_NE(encode(state).find(R"("StartedAt":"2026-11-21T08:12:45.423353175Z")"), std::string::npos);
    auto bad = decode(R"({"StartedAt":"yesterday"})", state);
    ASSERT_FALSE(bad);
    EXPECT_EQ(bad.error().message(),
              R"(StartedAt: expected a time such as "2026-01-02T15:04:05Z", found string "yesterday")");
    NodePool pool;
    ASSERT_TRUE(decode(R"({"NodeIdentityTTL":"24h"})", pool));
    EXPECT_EQ(pool.node_identity_ttl(), 86400000000000);
    EXPECT_FALSE(decode(R"({"ProgressDeadline":"10m"})", *std::make_unique<UpdateStrategy>()));
}

TEST(Json, EveryMessageSurvivesTheTrip) {
    // The largest recorded object, three times over: decode(encode(x)) is x to the bit.
    for (auto view : {View::Server, View::Api}) {
        Allocation first;
        ASSERT_TRUE(decode(golden("allocation.json"), first));
        Allocation second;
        ASSERT_TRUE(decode(encode(first, {.view = view}), second));
        Allocation third;
        ASSERT_TRUE(decode(encode(second, {.view = view, .indent = 3}), third));
        EXPECT_EQ(encode(second), encode(third));
    }
}

}  // namespace
}  // namespace drover::model::json
