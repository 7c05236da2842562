// SPDX-License-Identifier: Apache-2.0
// `job run -output` prints what Nomad's own CLI prints for the same file, byte for byte:
// tests/golden/nomad/job_output holds job files of ours and what was recorded for each (its README says how).
// And where the values of variables come from, which that output shows.
#include <gtest/gtest.h>

#include <cstdlib>

#include "base/files.h"
#include "base/log.h"
#include "base/strings.h"
#include "cli/framework/flags.h"
#include "cli/job/job_file.h"
#include "cli/testing/console.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

const std::string kFolder = "tests/golden/nomad/job_output/";

std::string output_of(const std::vector<std::string>& arguments) {
    testing::Console console;
    std::vector<std::string> line = {"job", "run", "-output"};
    line.insert(line.end(), arguments.begin(), arguments.end());
    EXPECT_EQ(run_command_line(line, console.streams), 0) << console.err;
    return console.out;
}

void shows(const std::string& text, const std::vector<std::string>& parts) {
    for (const auto& part : parts) EXPECT_PRED_FORMAT2(::testing::IsSubstring, part, text);
}

TEST(JobOutput, IsAsNomadPrintsIt) {
    log::configure({.level = log::Level::Off});
    auto names = list_dir(kFolder);
    ASSERT_TRUE(names) << names.error().message();
    int files = 0;
    for (const auto& name : *names) {
        if (!ends_with(name, ".nomad.hcl")) continue;
        ++files;
        auto wanted = read_file(kFolder + name + ".json");
        ASSERT_TRUE(wanted) << wanted.error().message();
        EXPECT_EQ(output_of({kFolder + name}), *wanted) << name;
        // What was printed is a job file too, and says the same.
        EXPECT_EQ(output_of({"-json", kFolder + name + ".json"}), *wanted) << name;
    }
    EXPECT_GE(files, 13);
}

// A job file whose meta shows the variable, which only some of the sources below set.
class JobVariables : public ::testing::Test {
 protected:
    void SetUp() override {
        log::configure({.level = log::Level::Off});
        char name[] = "/tmp/drover-job-XXXXXX";
        folder_ = ::mkdtemp(name);
        ASSERT_TRUE(write_file(folder_ + "/job.nomad.hcl", R"(
variable "who" { default = "default" }
variable "more" {
  type    = list(string)
  default = []
}
job "v" {
  meta {
    who  = var.who
    more = join(",", var.more)
  }
  group "g" {
    task "t" {
      driver = "raw_exec"
    }
  }
}
)"));
        ASSERT_TRUE(write_file(folder_ + "/a.hcl", "who = \"file\"\nmore = [\"x\", \"y\"]\n"));
        ASSERT_TRUE(write_file(folder_ + "/b.json", R"({"who": "json file"})"));
        ASSERT_TRUE(write_file(folder_ + "/wrong.hcl", "woh = 1\n"));
    }
    void TearDown() override {
        ::unsetenv("NOMAD_VAR_who");
        EXPECT_TRUE(remove_tree(folder_));
    }

    // The meta of the job, after the arguments of `job run -output`.
    std::string meta(std::vector<std::string> arguments) {
        arguments.push_back(folder_ + "/job.nomad.hcl");
        auto text = output_of(arguments);
        auto start = text.find("\"Meta\": {\n            \"more\"");
        return start == std::string::npos ? text : text.substr(start, text.find('}', start) - start);
    }
    std::string folder_;
};

TEST_F(JobVariables, TheMoreExplicitSourceWins) {
    const std::string file = folder_ + "/a.hcl";
    shows(meta({}), {R"("who": "default")"});
    ::setenv("NOMAD_VAR_who", "environment", 1);
    shows(meta({}), {R"("who": "environment")"});
    shows(meta({"-var-file", file}), {R"("who": "file")", R"("more": "x,y")"});
    shows(meta({"-var-file=" + file, "-var-file=" + folder_ + "/b.json"}),
          {R"("who": "json file")", R"("more": "x,y")"});
    shows(meta({"-var-file", file, "-var", "who=flag", "-var", "more=[\"z\"]"}),
          {R"("who": "flag")", R"("more": "z")"});
}

// What `job inspect -hcl -with-vars` shows: the source, a variable file and flags.
TEST_F(JobVariables, ASubmissionAloneMakesTheSameJobAgain) {
    ASSERT_TRUE(write_file(folder_ + "/c.hcl", "more = [<<EOT\nz\nEOT\n]"));  // no newline at the end
    const std::string a = "-var-file=" + folder_ + "/a.hcl";
    const std::string b = "-var-file=" + folder_ + "/b.json";
    const std::string c = "-var-file=" + folder_ + "/c.hcl";
    ASSERT_TRUE(write_file(folder_ + "/d.vars", R"({"who": "json by its text"})"));
    const std::string d = "-var-file=" + folder_ + "/d.vars";
    ::setenv("NOMAD_VAR_undeclared", "x", 1);
    for (const std::vector<std::string>& arguments : std::vector<std::vector<std::string>>{
             {}, {a}, {b}, {c}, {c, a}, {a, b}, {a, c, b}, {d}, {d, c}, {a, "-var=who=flag"},
             {"-var=who=flag", "-var=who=last"}}) {
        ::setenv("NOMAD_VAR_who", "environment", 1);
        const auto wanted = meta(arguments);
        testing::Console console;
        const Command command{.name = "job run", .flags = job_file_flags()};
        Invocation in(command, console.streams);
        bool help = false;
        ASSERT_TRUE(FlagParser::parse(arguments, in, help));
        model::Job job;
        model::JobSubmission submission;
        ASSERT_TRUE(read_job_file(in, folder_ + "/job.nomad.hcl", job, submission));

        ::unsetenv("NOMAD_VAR_who");
        ASSERT_TRUE(write_file(folder_ + "/variables.hcl", submission.variables()));
        std::vector<std::string> again = {"-var-file=" + folder_ + "/variables.hcl"};
        for (const auto& [name, value] : submission.variable_flags())
            again.push_back(fmt::format("-var={}={}", name, value));
        EXPECT_EQ(meta(again), wanted) << join(arguments, " ");
    }
    ::unsetenv("NOMAD_VAR_undeclared");
}

TEST_F(JobVariables, AWrongOneIsNamedWithItsSource) {
    auto fails = [&](std::vector<std::string> arguments) {
        testing::Console console;
        arguments.insert(arguments.begin(), {"job", "run", "-output"});
        arguments.push_back(folder_ + "/job.nomad.hcl");
        EXPECT_EQ(run_command_line(arguments, console.streams), 1) << console.out;
        EXPECT_EQ(console.out, "");
        return console.err;
    };
    shows(fails({"-var", "woh=1"}), {"Did you mean \"who\"?"});
    shows(fails({"-var", "who"}), {"expected -var \"name=value\""});
    shows(fails({"-var", "more=7"}), {"value for var.more from arguments"});
    shows(fails({"-var-file", folder_ + "/wrong.hcl"}), {"wrong.hcl:1,1-4"});
    shows(fails({"-var-file", folder_ + "/none.hcl"}), {"none.hcl"});
}

TEST_F(JobVariables, FilesAreLookedForInTheWorkingDirectory) {
    auto write_job = [&](const std::string& file) {
        ASSERT_TRUE(write_file(folder_ + "/files.hcl", "job \"f\" {\n  meta = { text = file(\"" + file +
                                                           "\") }\n  group \"g\" {}\n}\n"));
    };
    ASSERT_TRUE(write_file(folder_ + "/LICENSE", "beside the job file"));  // as there is one where tests run
    write_job("LICENSE");
    shows(output_of({folder_ + "/files.hcl"}), {"Apache License"});
    ASSERT_TRUE(make_dirs(folder_ + "/configs"));
    ASSERT_TRUE(write_file(folder_ + "/configs/a.yml", "a"));
    write_job("configs/a.yml");
    testing::Console console;
    EXPECT_EQ(run_command_line({"job", "run", "-output", folder_ + "/files.hcl"}, console.streams), 1);
    shows(console.err, {"No such file or directory; paths are relative to the working directory",
                        "run the command in " + folder_});
    ASSERT_TRUE(remove_tree(folder_ + "/configs"));
    testing::Console gone;
    EXPECT_EQ(run_command_line({"job", "run", "-output", folder_ + "/files.hcl"}, gone.streams), 1);
    EXPECT_EQ(gone.err.find("working directory"), std::string::npos);
}

TEST_F(JobVariables, AJobFileInJsonHasThemToo) {
    const std::string path = folder_ + "/job.nomad.json";
    ASSERT_TRUE(write_file(path, R"({"variable": {"n": {"default": 3}},
        "job": {"j": {"group": {"g": {"count": "${var.n}", "task": {"t": {"driver": "exec"}}}}}}})"));
    shows(output_of({"-var", "n=4", path}), {R"("ID": "j")", R"("Count": 4)"});
    // -json is for the JSON of the HTTP API, where this names no job.
    testing::Console console;
    EXPECT_EQ(run_command_line({"job", "run", "-output", "-json", path}, console.streams), 1);
    shows(console.err, {"omit -json"});
}

}  // namespace
}  // namespace drover::cli
