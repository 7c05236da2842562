// SPDX-License-Identifier: Apache-2.0
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "model/canonicalize.h"
#include "model/json/json.h"
#include "model/validate.h"
#include "proto/model/model.pb.h"

namespace drover::model {
namespace {

// Validates a job with one VM. The arguments are further JSON for its task, its group and the list of tasks.
std::string microvm_errors(const std::string& task,
                           const std::string& group = R"("Networks":[{"Mode":"bridge"}])",
                           const std::string& others = "") {
    Job job;
    EXPECT_TRUE(json::decode(R"({"ID":"j","TaskGroups":[{"Name":"g",)" + group +
                                 R"(,"Tasks":[{"Name":"vm","Driver":"microvm",)" + task + "}" + others +
                                 "]}]}",
                             job));
    canonicalize(job);
    const auto valid = validate(job);
    return valid ? "" : valid.error().message();
}

TEST(MicrovmJobs, RefusesWhatAVmCannotDo) {
    using ::testing::HasSubstr;
    const std::string image = R"("Config":{"image":"nginx"})", none = R"("Networks":[{"Mode":"none"}])";
    EXPECT_EQ(microvm_errors(image), "");
    EXPECT_THAT(microvm_errors(R"("Config":{})"), HasSubstr("either image or rootfs"));
    EXPECT_THAT(microvm_errors(R"("Config":{"rootfs":"/a"})"), HasSubstr("command is required"));
    EXPECT_THAT(microvm_errors(R"("Config":{"image":"a","volumes":["/a:/b"]})"),
                HasSubstr("the host's files"));
    EXPECT_THAT(microvm_errors(R"("Config":{"image":"a","disk_size":1})"),
                HasSubstr("disk_size: expected 16"));
    EXPECT_THAT(microvm_errors(image, R"("Count":1)"), HasSubstr("the host's network"));
    EXPECT_THAT(microvm_errors(image, none + R"(,"EphemeralDisk":{"Sticky":true})"),
                HasSubstr("remove sticky"));
    EXPECT_THAT(microvm_errors(image + R"(,"VolumeMounts":[{"Volume":"v"}])"),
                HasSubstr("the host's volumes"));
    EXPECT_THAT(microvm_errors(image + R"(,"Resources":{"MemoryMB":64})"), HasSubstr("at least 128 MB"));
    EXPECT_THAT(microvm_errors(image + R"(,"Resources":{"MemoryMaxMB":-1})"),
                HasSubstr("needs a memory limit"));
    EXPECT_THAT(microvm_errors(image + R"(,"Resources":{"Devices":[{"Name":"gpu"}]})"),
                HasSubstr("host's devices"));

    const std::string other = R"(,{"Name":"other","Driver":"exec","Lifecycle":)";
    EXPECT_EQ(microvm_errors(image, none, other + R"({"Hook":"prestart"}})"), "");
    EXPECT_EQ(microvm_errors(image, none, other + R"({"Hook":"poststop"}})"), "");
    for (const char* lifecycle :
         {"null}", R"({"Hook":"poststart"}})", R"({"Hook":"prestart","Sidecar":true}})"})
        EXPECT_THAT(microvm_errors(image, none, other + lifecycle), HasSubstr("runs at the same time"));
}

}  // namespace
}  // namespace drover::model
