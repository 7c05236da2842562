// SPDX-License-Identifier: Apache-2.0
// The definition of a CLI command. run_command_line() finds it by name, parses its flags, handles -help and
// calls run(). A command does its terminal I/O through its Invocation, so that tests can run it in process.
#pragma once
#include <cstdint>
#include <functional>
#include <iosfwd>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/clock.h"

namespace drover::cli {

constexpr int kExitOk = 0;
constexpr int kExitError = 1;

// Where a verb reads and writes. `out` and `err` take text as it is; line() adds the newline.
struct Streams {
    std::function<void(std::string_view)> out;
    std::function<void(std::string_view)> err;
    std::istream* in = nullptr;
    int64_t (*clock)() = unix_now;  // ns; tests put a fixed one here
    size_t (*columns)() = nullptr;  // the width of a terminal on `out` whose cursor can be moved; null without
    bool out_is_terminal = false;
    bool in_is_terminal = false;
    bool err_is_terminal = false;
    // Each decided by main from its terminal, -no-color and the environment: either may be a file.
    bool colour = false;
    bool err_colour = false;

    // Users' text may be in it: all control characters but newline and tab are shown. Colours: paint().
    void line(std::string_view text) const;        // to out
    // To err, red or yellow on a terminal. `cause` is the error that the text quotes: see
    // error_for_terminal().
    void error_line(std::string_view text, const Error* cause = nullptr) const;
    void warn_line(std::string_view text, const Error* cause = nullptr) const;
    std::string bold(std::string_view text) const;
    size_t width() const { return columns ? columns() : 80; }
    // What a program may read, to out: byte for byte, but on a terminal as line().
    void data_line(std::string_view text) const;
};

// The streams of this process.
Streams process_streams();

enum class FlagKind {
    Bool,
    Text,
    Int,
    Duration,
    List,
    Map
};  // List and Map may be given several times; Map is k=v

struct Flag {
    std::string_view name;
    FlagKind kind = FlagKind::Bool;
    std::string_view help;                // may end with "Default: ..." if the default is not a fixed value
    std::string_view default_value = "";  // as written on the command line
};

class Invocation;

// Which flags a verb takes besides its own.
enum class General { None, Api };

constexpr size_t kUnlimitedArgs = SIZE_MAX;

// The allowed number of positional arguments, and the message for any other number.
struct Arguments {
    size_t min = 0, max = 0;
    std::string error = "This command takes no arguments";
};
Arguments one_argument(std::string_view placeholder);

struct Command {
    std::string_view name;         // "job run"
    std::string_view synopsis;     // one line for lists
    std::string_view usage;        // "[options] <path>"
    std::string_view description;  // paragraphs that follow the synopsis in -help
    General general = General::Api;
    std::vector<Flag> flags;
    Arguments args;
    int own_args = -1;                  // after them a verb passes everything on, flags too; -1: none does
    int (*run)(Invocation&) = nullptr;  // null: a group of subcommands
    // For verbs that parse their own flags (agent): gets everything after the verb, as it came.
    int (*run_raw)(const std::vector<std::string>& args, Streams& streams) = nullptr;
    std::string_view alias_of = "";      // an old spelling, not listed
    bool common = false;                 // listed under "Common commands"
    int client_error_exit = kExitError;  // exit code for errors before anything was sent
    bool destroys_work = false;          // so a run's name must not be ambiguous
    bool hidden = false;                 // for scripts of our own: in no list
};

// One call of a verb: its flags and arguments, parsed. Asking for a flag the command does not declare is our
// own mistake and aborts.
class Invocation {
 public:
    Invocation(const Command& command, Streams& streams) : command_(command), io(streams) {}

    bool on(std::string_view flag) const;
    std::string text(std::string_view flag) const;
    int64_t number(std::string_view flag) const;  // Int, or ns of a Duration
    std::vector<std::string> list(std::string_view flag) const;
    bool given(std::string_view flag) const;
    bool declares(std::string_view flag) const;  // among the command's own flags
    const Command& command() const { return command_; }

    std::vector<std::string> args;

 private:
    friend class FlagParser;
    const Command& command_;
    std::map<std::string, std::vector<std::string>, std::less<>> values_;

 public:
    Streams& io;
};

// All rows, aliases included. The first words of argv select the longest matching name.
const std::vector<Command>& commands();

// The row that the first words name, an alias resolved; null when there is none. `used`: how many words that
// took.
const Command* resolve_command(const std::vector<std::string>& argv, size_t& used);
// What `drover <name> -help` prints; for an empty name, `drover -help`.
std::string help_of(std::string_view name);

// What main() does: find the verb, parse, help, run. argv without the program's name.
int run_command_line(const std::vector<std::string>& argv, Streams& streams);

}  // namespace drover::cli
