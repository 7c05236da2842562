// SPDX-License-Identifier: Apache-2.0
// What the verbs print. Each file of tests/golden/cli holds commands and their transcripts (stdout and stderr
// together, then the exit code); they run against the real HTTP server over a cluster that answers with
// responses recorded from Nomad (tests/golden/nomad/api), at a fixed time. With DROVER_GOLDEN_REWRITE=1 the
// files are written anew: review the diff.
#include <gtest/gtest.h>

#include "base/files.h"
#include "base/strings.h"
#include "cli/testing/console.h"
#include "cli/testing/fake_cluster.h"

namespace drover::cli {
namespace {

using testing::RecordedCluster;

const std::string kGolden = "tests/golden/cli/";
const bool rewriting = std::getenv("DROVER_GOLDEN_REWRITE") != nullptr;

// "drover job plan -var 'a b' x" -> words; quotes group, nothing is expanded.
std::vector<std::string> words_of(std::string_view line) {
    std::vector<std::string> words;
    std::string word;
    bool any = false;
    char quote = 0;
    for (char c : line) {
        if (quote) {
            if (c == quote)
                quote = 0;
            else
                word += c;
        } else if (c == '\'' || c == '"') {
            quote = c;
            any = true;
        } else if (c == ' ') {
            if (any) words.push_back(std::exchange(word, ""));
            any = false;
        } else {
            word += c;
            any = true;
        }
    }
    if (any) words.push_back(word);
    return words;
}

// Runs `$ [NAME=value...] drover ...`, optionally with `< text` as its input. With COLUMNS the output is a
// terminal of that width.
std::string transcript(const std::string& command) {
    RecordedCluster recorded;
    testing::Console console;
    auto line = command;
    if (auto input = line.find(" < "); input != std::string::npos) {
        console.input.str(line.substr(input + 3) + "\n");
        line.resize(input);
    }
    auto argv = words_of(line);
    std::vector<std::string> set;
    ::setenv("NOMAD_ADDR", ("http://" + recorded.server->addresses()[0]).c_str(), 1);
    while (!argv.empty() && argv[0].find('=') != std::string::npos) {
        auto equals = argv[0].find('=');
        ::setenv(argv[0].substr(0, equals).c_str(), argv[0].substr(equals + 1).c_str(), 1);
        set.push_back(argv[0].substr(0, equals));
        argv.erase(argv.begin());
    }
    EXPECT_EQ(argv.at(0), "drover");
    argv.erase(argv.begin());
    for (auto& word : argv)
        if (ends_with(word, ".hcl") || ends_with(word, ".json")) word = kGolden + word;
    if (std::getenv("COLUMNS"))
        console.streams.columns = [] { return static_cast<size_t>(std::atoi(std::getenv("COLUMNS"))); };
    int code = run_command_line(argv, console.streams);
    for (const auto& name : set) ::unsetenv(name.c_str());
    ::unsetenv("NOMAD_ADDR");
    auto text = replace_all(replace_all(console.both, "\033", "<esc>"), kGolden, "");
    char here[4096];
    text = replace_all(text, std::string(::getcwd(here, sizeof here)) + "/", "<cwd>/");
    text = replace_all(text, recorded.server->addresses()[0], "<agent>");
    if (!text.empty() && !ends_with(text, "\n")) text += "\n";
    return fmt::format("{}[exit {}]\n", text, code);
}

TEST(Golden, TranscriptsAreAsRecorded) {
    auto names = list_dir(kGolden);
    ASSERT_TRUE(names) << names.error().message();
    int files = 0;
    for (const auto& name : *names) {
        if (!ends_with(name, ".txt")) continue;
        ++files;
        auto text = read_file(kGolden + name);
        ASSERT_TRUE(text);
        std::string head;
        std::string fresh;
        std::string wanted;
        std::string command;
        auto finish = [&] {
            if (command.empty()) return;
            auto got = transcript(command);
            fresh += fmt::format("$ {}\n{}\n", command, got);
            if (!rewriting) {
                while (ends_with(wanted, "\n\n")) wanted.pop_back();
                EXPECT_EQ(got, wanted) << name << ": $ " << command;
            }
            wanted.clear();
        };
        for (const auto& line : split(*text, '\n')) {
            if (starts_with(line, "$ ")) {
                finish();
                command = line.substr(2);
            } else if (command.empty()) {
                head += line + "\n";
            } else {
                wanted += line + "\n";
            }
        }
        finish();
        if (rewriting) {
            fresh.pop_back();
            ASSERT_TRUE(write_file(kGolden + name, head + fresh, 0644));
        }
    }
    EXPECT_GT(files, 0);
}

}  // namespace
}  // namespace drover::cli
