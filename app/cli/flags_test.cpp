// SPDX-License-Identifier: Apache-2.0
// Flags as Go reads them, columns as people see them, and what main does with words it does not know.
#include "cli/framework/flags.h"

#include <fcntl.h>
#include <gtest/gtest.h>

#include <cstdlib>

#include "base/fd.h"
#include "base/strings.h"
#include "cli/alloc/frames.h"
#include "cli/framework/support.h"
#include "cli/output/format.h"
#include "cli/output/go_template.h"
#include "cli/testing/console.h"
#include "model/json/json.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

using testing::Console;

const Command kProbe{.name = "probe",
                     .synopsis = "A probe",
                     .usage = "[options] <x>",
                     .flags = {{"verbose", FlagKind::Bool, "More."},
                               {"n", FlagKind::Int, "A number."},
                               {"wait", FlagKind::Duration, "How long.", "1h"},
                               {"diff", FlagKind::Bool, "On unless told.", "true"},
                               {"var", FlagKind::List, "Several."}},
                     .args = {0, kUnlimitedArgs}};

struct Parsed {
    Console console;
    Invocation in{kProbe, console.streams};
    bool help = false;
    Status status;

    explicit Parsed(std::vector<std::string> args) { status = FlagParser::parse(args, in, help); }
};

TEST(Flags, AllSpellings) {
    Parsed p({"-verbose", "-n", "3", "--wait=90s", "-var", "a=1", "-var=b=2", "-address=http://x", "web"});
    ASSERT_TRUE(p.status) << p.status.error().message();
    EXPECT_TRUE(p.in.on("verbose"));
    EXPECT_EQ(p.in.number("n"), 3);
    EXPECT_EQ(p.in.number("wait"), 90 * kSecond);
    EXPECT_EQ(p.in.list("var"), (std::vector<std::string>{"a=1", "b=2"}));
    EXPECT_EQ(p.in.text("address"), "http://x");
    EXPECT_EQ(p.in.args, (std::vector<std::string>{"web"}));
}

TEST(Flags, WorkWhereverTheyStand) {
    Parsed p({"web", "-verbose", "db", "-n", "3", "--", "-n", "--"});
    ASSERT_TRUE(p.status) << p.status.error().message();
    EXPECT_TRUE(p.in.on("verbose"));
    EXPECT_EQ(p.in.number("n"), 3);
    EXPECT_EQ(p.in.args, (std::vector<std::string>{"web", "db", "-n", "--"}));
    EXPECT_FALSE(Parsed({"web", "-nosuch"}).status);
}

// What follows the command of `alloc exec` is the command's.
TEST(Flags, AreNotTakenFromWhatIsPassedOn) {
    const auto& all = commands();
    const auto exec =
        std::find_if(all.begin(), all.end(), [](auto& row) { return row.name == "alloc exec"; });
    for (const std::vector<std::string>& args :
         std::vector<std::vector<std::string>>{{"-task", "t", "id", "ls", "-i", "--", "-h"},
                                               {"id", "-task", "t", "ls", "-i", "--", "-h"},
                                               {"id", "-task", "t", "--", "ls", "-i", "--", "-h"},
                                               {"-task", "t", "--", "id", "ls", "-i", "--", "-h"}}) {
        Console console;
        Invocation in(*exec, console.streams);
        bool help = false;
        const auto status = FlagParser::parse(args, in, help);
        ASSERT_TRUE(status) << status.error().message();
        EXPECT_EQ(in.text("task"), "t");
        EXPECT_FALSE(help);
        EXPECT_EQ(in.args, (std::vector<std::string>{"id", "ls", "-i", "--", "-h"}));
    }
}

TEST(Flags, Defaults) {
    Parsed p({"-diff=false", "--", "-x"});
    ASSERT_TRUE(p.status);
    EXPECT_FALSE(p.in.on("diff"));
    EXPECT_FALSE(p.in.on("verbose"));
    EXPECT_EQ(p.in.number("wait"), kHour);
    EXPECT_FALSE(p.in.given("wait"));
    EXPECT_EQ(p.in.args, (std::vector<std::string>{"-x"}));
    EXPECT_TRUE(Parsed({}).in.on("diff"));
    EXPECT_EQ(Parsed({"-"}).in.args, (std::vector<std::string>{"-"}));  // standard input, not a flag
}

TEST(Flags, ErrorsAreGos) {
    auto text = [](std::vector<std::string> args) {
        return Parsed(std::move(args)).status.error().message();
    };
    EXPECT_EQ(text({"-bogus"}), "flag provided but not defined: -bogus");
    EXPECT_EQ(text({"--bogus=1"}), "flag provided but not defined: -bogus");
    EXPECT_EQ(text({"-vrebose"}), "flag provided but not defined: -vrebose. Did you mean -verbose?");
    EXPECT_EQ(text({"-verb"}), "flag provided but not defined: -verb. Did you mean -verbose?");
    EXPECT_EQ(text({"-adress=x"}), "flag provided but not defined: -adress. Did you mean -address?");
    EXPECT_EQ(text({"-n"}), "flag needs an argument: -n");
    EXPECT_EQ(text({"-n", "x"}), "invalid value \"x\" for flag -n: expected an integer");
    EXPECT_EQ(text({"-verbose=maybe"}),
              "invalid boolean value \"maybe\" for -verbose: expected true or false");
    EXPECT_EQ(text({"---x"}), "bad flag syntax: ---x");
    EXPECT_EQ(text({"-=x"}), "bad flag syntax: -=x");
}

// A control character that a terminal would obey, of either kind, in each place where users' text is shown.
TEST(Format, TextOfUsersIsShownNotObeyed) {
    const std::string id = "a\033[31m\u009b1m\nb";
    const std::string shown = R"(a\u001b[31m\u009b1m\nb)";
    EXPECT_EQ(table({{id, "x"}, {"y", id}}), shown + "  x\ny" + std::string(shown.size() + 1, ' ') + shown);
    EXPECT_EQ(key_values({{"ID", id}, {id, "1"}}),
              "ID" + std::string(shown.size() - 2, ' ') + " = " + shown + "\n" + shown + " = 1");
    EXPECT_EQ(quoted("a\033\u009b\x7f"), R"("a\x1b\u009b\x7f")");
    Console console;
    console.streams.colour = console.streams.err_colour = true;
    console.streams.line("a\tb\r\n" + console.streams.bold("\033[2J"));
    EXPECT_EQ(console.out, "a\tb\\r\n\033[1m\\u001b[2J\033[0m\n");
    console.streams.error_line("\033]0;title\a");
    EXPECT_EQ(console.err, "\033[0;31m\\u001b]0;title\\u0007\033[0m\n");
    // A program gets each byte.
    console.out.clear();
    console.streams.data_line("\033\r");
    EXPECT_EQ(console.out, "\033\r\n");
    console.streams.out_is_terminal = true;
    console.streams.data_line("\033");
    EXPECT_EQ(console.out, "\033\r\n\\u001b\n");
}

TEST(Table, LinesUp) {
    EXPECT_EQ(table({{"ID", "Name"}, {"a", "long name"}, {"bcd", ""}}),
              "ID   Name\na    long name\nbcd  <none>");
    EXPECT_EQ(table({{"CPU", "Addresses"}, {"1 MHz", ""}}, Empty::Keep), "CPU    Addresses\n1 MHz  ");
    EXPECT_EQ(table({{"µs", "x"}, {"abc", "y"}}), "µs   x\nabc  y");
    EXPECT_EQ(key_values({{"ID", "7"}, {"Longer", ""}}), "ID     = 7\nLonger = <none>");
}

TEST(Format, Times) {
    constexpr int64_t kNow = 1'795'248'319 * kSecond;
    EXPECT_EQ(relative_time(kNow - 26 * kSecond, kNow), "26s ago");
    EXPECT_EQ(relative_time(kNow - 65 * kMinute, kNow), "1h5m ago");
    EXPECT_EQ(relative_time(kNow - kHour, kNow), "1h ago");
    EXPECT_EQ(relative_time(kNow - 50 * kHour - kMinute, kNow), "2d2h ago");
    EXPECT_EQ(relative_time(kNow - kHour - 5 * kSecond, kNow), "1h5s ago");
    EXPECT_EQ(relative_time(kNow + 3 * kSecond, kNow), "3s from now");
    EXPECT_EQ(relative_time(kNow, kNow), "0s ago");
    EXPECT_EQ(relative_time(0, kNow), "");
    EXPECT_EQ(format_time(kNow), "2026-11-21T08:05:19Z");
    EXPECT_EQ(format_time(0), "N/A");
}

TEST(Ids, ArePrefixesOfAnyLengthAndSpelling) {
    Parsed p({});
    EXPECT_EQ(id_query(p.in, "C91"), "c9");
    EXPECT_EQ(id_query(p.in, "c91e127f-c"), "c91e127f-");
    EXPECT_EQ(id_query(p.in, "c-"), std::nullopt);
    EXPECT_EQ(p.console.err, "An ID prefix must have at least two characters, found \"c-\"\n");
    EXPECT_TRUE(id_begins_with("c91e127f-c5d1", "C91"));
    EXPECT_TRUE(id_begins_with("c91e127f-c5d1", "c91e127fc"));
    EXPECT_FALSE(id_begins_with("c91e127f-c5d1", "c9f"));
}

TEST(Format, RowsOfATerminal) {
    EXPECT_EQ(terminal_rows("ab\n\nabcd", 4), 3u);
    EXPECT_EQ(terminal_rows("abcde\nabcdefgh\nabcdefghi", 4), 7u);
    EXPECT_EQ(terminal_rows("\033[1mµµµµ\033[0m", 4), 1u);
}

TEST(Format, Sizes) {
    EXPECT_EQ(format_bytes(0), "0 B");
    EXPECT_EQ(format_bytes(278), "278 B");
    EXPECT_EQ(format_bytes(4096), "4.0 KiB");
    EXPECT_EQ(format_bytes(3'565'158), "3.4 MiB");
    EXPECT_EQ(format_bytes(64u << 20), "64 MiB");
    EXPECT_EQ(format_bytes(25'276'518'400), "24 GiB");
}

TEST(Frames, SplitsObjectsWhereverTheyAreCut) {
    std::string stream =
        R"({"Data":"aGk=","File":"a}{","Offset":2}{}{"Data":"IQ==","File":"a\"","Offset":3})";
    for (size_t step = 1; step < stream.size(); ++step) {
        std::string seen;
        FrameReader reader([&](const model::StreamFrame& frame) {
            seen += frame.data();
            return true;
        });
        for (size_t at = 0; at < stream.size(); at += step)
            ASSERT_TRUE(reader.feed(std::string_view(stream).substr(at, step)));
        EXPECT_EQ(seen, "hi!") << step;
        EXPECT_TRUE(reader.finish());
    }
}

TEST(Frames, TextInPlaceOfAFrameIsTheServersError) {
    FrameReader reader([](const model::StreamFrame&) { return true; });
    reader.feed(R"({"Data":"aGk="})");
    reader.feed("no such ");
    reader.feed("file\n");
    EXPECT_EQ(reader.finish().error().message(), "no such file");
}

std::string rendered(std::string_view text, std::string_view json) {
    auto value = model::json::parse_value(json);
    auto out = render_template(text, *value);
    return out ? *out : "error: " + out.error().message();
}

TEST(GoTemplate, FieldsRangesAndConditions) {
    constexpr std::string_view kJobs =
        R"([{"ID":"web","N":{"Count":2},"Up":true},{"ID":"big","N":{"Count":0},"Up":false}])";
    EXPECT_EQ(rendered("{{range .}}{{.ID}}={{.N.Count}} {{end}}", kJobs), "web=2 big=0 ");
    EXPECT_EQ(rendered("{{range .}}{{if .Up}}{{.ID}}{{else}}no{{end}},{{end}}", kJobs), "web,no,");
    EXPECT_EQ(rendered("{{ len . }} {{ (index . 1).ID }} {{ index . 0 | json }}", R"([1,{"ID":"x"}])"),
              "2 x 1");
    EXPECT_EQ(rendered("a {{- /* gone */ -}} b {{- 1 }}", "{}"), "ab1");
    EXPECT_EQ(rendered("{{range .}}x{{else}}none{{end}}", "[]"), "none");
    EXPECT_EQ(rendered(R"({{with .A}}{{printf "%s-%d" .B 7}}{{end}}{{$.C}})", R"({"A":{"B":"b"},"C":1.5})"),
              "b-71.5");
    EXPECT_EQ(rendered("{{if eq .A \"x\"}}1{{else if .B}}2{{end}}", R"({"A":"y","B":1})"), "2");
    EXPECT_EQ(rendered("{{.A}} {{.M}} {{.L}}", R"({"A":null,"M":{"k":"v"},"L":[1,"a"]})"),
              "<nil> map[k:v] [1 a]");
}

// JSON writes a float that is whole as a whole number: a template may take it as either.
TEST(GoTemplate, NumbersAreWhatTheTemplateTakesThemFor) {
    constexpr std::string_view kNode = R"({"CPU":2,"Load":1.5,"Priority":70})";
    EXPECT_EQ(
        rendered(R"({{gt .CPU 1.5}} {{eq .CPU 2}} {{lt .Load 2}} {{printf "%.1f %d" .CPU .CPU}})", kNode),
        "true true true 2.0 2");
    EXPECT_EQ(rendered("{{if gt .Priority 50}}high{{end}}", kNode), "high");
}

// Maps that people fill may lack a name; the API's own objects have all of theirs.
TEST(GoTemplate, WhatIsMissingInAMapIsNoValue) {
    constexpr std::string_view kJob = R"({"ID":"web","Meta":{"owner":"me"},"Env":{"PORT":"1"},"Links":null})";
    EXPECT_EQ(rendered("{{.Meta.owner}} {{.Meta.team}} {{.Env.HOST}}", kJob), "me <no value> <no value>");
    EXPECT_EQ(rendered("{{if .Meta.team}}1{{else}}2{{end}}{{with .Links.x}}3{{end}}", kJob), "2");
    EXPECT_EQ(rendered("{{.Nmae}}", kJob),
              "error: template: :1:2: executing \"\" at <.Nmae>: can't evaluate field Nmae in type object");
}

TEST(CommandLine, UnknownWords) {
    Console console;
    EXPECT_EQ(run_command_line({"bogus"}, console.streams), 127);
    EXPECT_NE(console.err.find("Usage: drover [-version] [-help] <command> [args]"), std::string::npos);
    EXPECT_NE(console.err.find("Common commands:"), std::string::npos);
    Console typo;
    EXPECT_EQ(run_command_line({"jbo"}, typo.streams), 127);
    EXPECT_TRUE(ends_with(typo.err, "\nUnknown command \"jbo\". Did you mean \"job\"?\n")) << typo.err;
    Console subcommand;
    EXPECT_EQ(run_command_line({"cancel", "train"}, subcommand.streams), 127);
    EXPECT_TRUE(ends_with(subcommand.err, "Did you mean \"job cancel\"?\n")) << subcommand.err;
    Console group;
    EXPECT_EQ(run_command_line({"job", "statsu", "web"}, group.streams), 1);
    EXPECT_EQ(group.err.find("Usage: drover job <subcommand> [options] [args]"), 0u);
    EXPECT_TRUE(ends_with(group.err, "\nUnknown command \"job statsu\". Did you mean \"job status\"?\n"))
        << group.err;
    Console flag;
    EXPECT_EQ(run_command_line({"job", "run", "-detch", "x.hcl"}, flag.streams), 1);
    EXPECT_EQ(flag.err,
              "flag provided but not defined: -detch. Did you mean -detach?\n"
              "For additional help try 'drover job run -help'\n");
    Console plan;
    EXPECT_EQ(run_command_line({"job", "plan", "-bogus"}, plan.streams), 255);
    Console count;
    EXPECT_EQ(run_command_line({"job", "run"}, count.streams), 1);
    EXPECT_EQ(count.err,
              "This command takes one argument: <path>\nFor additional help try 'drover job run -help'\n");
}

// Every row can say how it is used, and its name and its group exist.
TEST(CommandLine, EveryCommandHasHelp) {
    for (const auto& command : commands()) {
        if (!command.alias_of.empty() || command.run_raw) continue;
        for (const char* flag : {"-h", "-help", "--help"}) {
            Console console;
            std::vector<std::string> argv;
            std::string word;
            for (char c : std::string(command.name) + " ") {
                if (c == ' ')
                    argv.push_back(std::exchange(word, ""));
                else
                    word += c;
            }
            argv.emplace_back(flag);
            EXPECT_EQ(run_command_line(argv, console.streams), 0) << command.name;
            EXPECT_EQ(console.out.find(fmt::format("Usage: drover {}", command.name)), 0u) << console.out;
            EXPECT_EQ(console.err, "") << command.name;
        }
        EXPECT_FALSE(command.synopsis.empty()) << command.name;
    }
}

TEST(CommandLine, AliasesAreTheirVerbs) {
    Console console;
    EXPECT_EQ(run_command_line({"alloc-status", "-h"}, console.streams), 0);
    EXPECT_EQ(console.out.find("Usage: drover alloc status"), 0u);
    Console version;
    EXPECT_EQ(run_command_line({"-version"}, version.streams), 0);
    EXPECT_EQ(version.out.find("drover v"), 0u);
}

// Where each of the two goes decides for it alone; a word of the user's is for both.
TEST(CommandLine, ColoursAreForTerminals) {
    const UniqueFd terminal(::posix_openpt(O_RDWR | O_NOCTTY | O_CLOEXEC));
    const UniqueFd file(::open("/dev/null", O_WRONLY | O_CLOEXEC));
    const UniqueFd own_out(::dup(STDOUT_FILENO)), own_err(::dup(STDERR_FILENO));
    auto coloured = [&](const UniqueFd& out, const UniqueFd& err) {
        ::dup2(out.get(), STDOUT_FILENO);
        ::dup2(err.get(), STDERR_FILENO);
        const auto streams = process_streams();
        ::dup2(own_out.get(), STDOUT_FILENO);
        ::dup2(own_err.get(), STDERR_FILENO);
        return std::pair(streams.colour, streams.err_colour);
    };
    ::setenv("TERM", "xterm", 1);
    ::unsetenv("NO_COLOR");
    EXPECT_EQ(coloured(terminal, file), std::pair(true, false));
    EXPECT_EQ(coloured(file, terminal), std::pair(false, true));
    ::setenv("NOMAD_CLI_NO_COLOR", "1", 1);
    EXPECT_EQ(coloured(terminal, terminal), std::pair(false, false));
    ::unsetenv("NOMAD_CLI_NO_COLOR");
    ::setenv("NOMAD_CLI_FORCE_COLOR", "1", 1);
    EXPECT_EQ(coloured(file, file), std::pair(true, true));
    ::unsetenv("NOMAD_CLI_FORCE_COLOR");

    Console plain;
    plain.streams.err_colour = true;
    run_command_line({"job", "run", "-no-color"}, plain.streams);
    EXPECT_EQ(plain.err.find('\033'), std::string::npos);
    Console forced;
    run_command_line({"job", "run", "-force-color"}, forced.streams);
    EXPECT_EQ(forced.err.find("\033[0;31mThis command takes"), 0u);
}

}  // namespace
}  // namespace drover::cli
