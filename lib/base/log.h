// SPDX-License-Identifier: Apache-2.0
// Leveled log lines with a component name and key=value pairs, as Nomad's agents write them:
//   2026-11-21T10:00:00.123Z [INFO]  client.driver_mgr: driver healthy: driver=exec
// One write(2) a line. Thread-safe; configured once by main().
#pragma once
#include <cstdint>
#include <functional>
#include <initializer_list>
#include <string>
#include <string_view>
#include <utility>

#include <fmt/format.h>

namespace drover::log {

enum class Level { Trace, Debug, Info, Warn, Error, Off };

// "TRACE" "DEBUG" "INFO" "WARN" "ERROR" "OFF", any case; false when unknown.
bool parse_level(std::string_view text, Level* level);

enum class Format { Text, Json };
struct Options {
    Level level = Level::Info;
    Format format = Format::Text;
    std::string file;     // empty: stderr
    // A `file` that is so long or so old (0: never) gives way to a new one and becomes <name>-<time>.<ending>; of those
    // the newest are kept (0: all). Links and devices are left alone.
    int64_t rotate_bytes = 0, rotate_ns = 0, archives_max = 0;
    bool colour = false;  // only ever on terminals
    int indent = 0;       // blanks before each line, in no `file`
    int fd = 2;           // where lines go when `file` is empty (the agent writes to stdout, as Nomad does)
    bool include_location = false;  // adds the source file and line of the call
};
void configure(const Options& options);
void set_level(Level level);
bool enabled(Level level);

// One value of a line; made from anything fmt can print.
struct Field {
    std::string_view key;
    std::string value;
    template <class T>
    Field(std::string_view k, const T& v) : key(k), value(fmt::format("{}", v)) {}
};
using Fields = std::initializer_list<Field>;

// The source position of a call. Unlike std::source_location, it works with older compilers of plugins.
struct Location {
    const char* file = "";
    int line = 0;
    static Location current(const char* in = __builtin_FILE(), int at = __builtin_LINE()) { return {in, at}; }
};

void write(Level level, std::string_view component, std::string_view message, Fields fields = {},
           Location location = Location::current());

// A sink beside the configured one (`drover monitor`, tests); returns an id for remove_tap. Called with whole
// lines.
int add_tap(Level level, std::function<void(std::string_view line)> tap);
void remove_tap(int id);

inline void trace(std::string_view component, std::string_view message, Fields fields = {},
                  Location location = Location::current()) {
    if (enabled(Level::Trace)) write(Level::Trace, component, message, fields, location);
}
inline void debug(std::string_view component, std::string_view message, Fields fields = {},
                  Location location = Location::current()) {
    if (enabled(Level::Debug)) write(Level::Debug, component, message, fields, location);
}
inline void info(std::string_view component, std::string_view message, Fields fields = {},
                 Location location = Location::current()) {
    if (enabled(Level::Info)) write(Level::Info, component, message, fields, location);
}
inline void warn(std::string_view component, std::string_view message, Fields fields = {},
                 Location location = Location::current()) {
    if (enabled(Level::Warn)) write(Level::Warn, component, message, fields, location);
}
inline void error(std::string_view component, std::string_view message, Fields fields = {},
                  Location location = Location::current()) {
    if (enabled(Level::Error)) write(Level::Error, component, message, fields, location);
}

}  // namespace drover::log
