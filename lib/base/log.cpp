// SPDX-License-Identifier: Apache-2.0
#include "base/log.h"

#include <strings.h>
#include <unistd.h>
#include <algorithm>
#include <atomic>
#include <chrono>
#include <ctime>
#include <map>
#include <mutex>

#include <nlohmann/json.hpp>

#include "base/clock.h"
#include "base/crash_log.h"
#include "base/escape.h"
#include "base/log_filter.h"
#include "base/log_lines.h"
#include "base/rotating_file.h"
#include "base/strings.h"
#include "base/sys/journal.h"

namespace drover::log {
namespace {

constexpr const char* kNames[] = {"TRACE", "DEBUG", "INFO", "WARN", "ERROR", "OFF"};
constexpr const char* kPriorities[] = {"<7>", "<7>", "<6>", "<4>", "<3>", "<3>"};  // the same for the journal

struct Tap {
    Level level;
    std::function<void(Level, std::string_view)> call;
    LineStyle style;
};

struct Record {
    Level level;
    std::string_view component;
    std::string message;
    std::vector<Field> fields;
    Location location;
};

struct State {
    std::mutex mutex;
    Options options;
    RotatingFile file;
    bool journal = false;  // reads the lines when there is no file
    std::map<int, Tap> taps;
    int next_tap = 1;
    Filter filter;

    void update_level();  // with the mutex: the lowest that anybody wants to see
};
State& state() {
    static State* instance = new State;  // never destroyed: late threads may still log
    return *instance;
}
std::atomic<int> g_level{static_cast<int>(Level::Info)};
std::atomic<bool> g_has_file{false};

void State::update_level() {
    int lowest = static_cast<int>(options.level);
    for (auto& [id, tap] : taps) lowest = std::min(lowest, static_cast<int>(tap.level));
    g_level.store(lowest, std::memory_order_relaxed);
}

// In text milliseconds; in JSON exactly six digits, or a reader of hclog lines takes the line for plain text.
enum class Fraction { Ms, Us };
std::string timestamp(Fraction fraction) {
    const int64_t now = unix_now(), us = now % kSecond / kMicrosecond;
    std::string digits =
        fraction == Fraction::Us ? fmt::format("{:06}", us) : fmt::format("{:03}", us / 1000);
    return fmt::format("{}.{}Z", format_utc(now, "%FT%T"), digits);
}

bool needs_quotes(std::string_view value) {
    if (value.empty()) return true;
    return value.find_first_of(" \t\r\n\"=") != std::string_view::npos;
}

// One line stays one line, whatever a value contains.
void append_value(std::string& line, std::string_view value) {
    if (!needs_quotes(value)) {
        line += visible(value);
        return;
    }
    line += '"' + replace_all(visible(value), "\"", "\\\"") + '"';
}

std::string text_line(const Record& record, LineStyle style) {
    const auto& [level, component, message, fields, location] = record;
    const bool colour = style.colour;
    static constexpr const char* kColours[] = {"\033[35m", "\033[36m", "\033[32m",
                                               "\033[33m", "\033[31m", ""};
    std::string tag = fmt::format("[{}]", kNames[static_cast<int>(level)]);
    std::string line =
        fmt::format("{} {}{:<7}{} ", timestamp(Fraction::Ms), colour ? kColours[static_cast<int>(level)] : "",
                    tag, colour ? "\033[0m" : "");
    if (style.location) line += fmt::format("{}:{}: ", location.file, location.line);
    if (!component.empty()) line += fmt::format("{}: ", component);
    line += visible(replace_all(message, "\n", " "));
    bool first = true;
    for (const Field& field : fields) {
        line += first ? ": " : " ";
        first = false;
        line += field.key;
        line += '=';
        append_value(line, field.value);
    }
    line += '\n';
    return line;
}

std::string json_line(const Record& record, LineStyle style) {
    const auto& [level, component, message, fields, location] = record;
    nlohmann::ordered_json object;
    std::string name = kNames[static_cast<int>(level)];
    for (char& c : name) c = static_cast<char>(std::tolower(c));
    if (style.location) object["@caller"] = fmt::format("{}:{}", location.file, location.line);
    object["@level"] = name;
    object["@message"] = message;
    object["@module"] = component;
    object["@timestamp"] = timestamp(Fraction::Us);
    for (const Field& field : fields) object[std::string(field.key)] = field.value;
    return visible(object.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace)) + "\n";
}

std::string styled_line(const Record& record, LineStyle style) {
    return style.format == Format::Json ? json_line(record, style) : text_line(record, style);
}

Filter current_filter() {
    std::lock_guard lock(state().mutex);
    return state().filter;
}

}  // namespace

bool parse_level(std::string_view text, Level* level) {
    for (int i = 0; i < 6; ++i) {
        if (text.size() == std::string_view(kNames[i]).size() &&
            ::strncasecmp(text.data(), kNames[i], text.size()) == 0) {
            *level = static_cast<Level>(i);
            return true;
        }
    }
    if (text == "err" || text == "ERR") {
        *level = Level::Error;
        return true;
    }
    return false;
}

void configure(const Options& options) {
    State& s = state();
    std::lock_guard lock(s.mutex);
    s.options = options;
    s.file = RotatingFile({options.file, options.rotate_bytes, options.rotate_ns, options.archives_max});
    if (!options.file.empty()) static_cast<void>(s.file.open());
    g_has_file = !options.file.empty();
    s.journal = sys::is_journal(options.fd);
    s.update_level();
}

void set_level(Level level) {
    std::lock_guard lock(state().mutex);
    state().options.level = level;
    state().update_level();
}

bool enabled(Level level) {
    return static_cast<int>(level) >= g_level.load(std::memory_order_relaxed);
}

std::string format_log_line(Format format, Level level, std::string_view component, std::string_view message,
                            Fields fields) {
    return styled_line({level, component, std::string(message), fields, {}}, {.format = format});
}

void set_filter(Filter filter) {
    std::lock_guard lock(state().mutex);
    state().filter = std::move(filter);
}

void write(Level level, std::string_view component, std::string_view message, Fields fields,
           Location location) {
    Record record{level, component, std::string(message), fields, location};
    if (const auto filter = current_filter()) filter(component, record.message, record.fields);
    State& s = state();
    std::lock_guard lock(s.mutex);
    for (auto& [id, tap] : s.taps)
        if (level >= tap.level) tap.call(level, styled_line(record, tap.style));
    if (level < s.options.level) return;
    std::string line = styled_line(record, {s.options.format, s.options.include_location, s.options.colour});
    if (s.file) {
        s.file.rotate_if_needed(line.size());
    } else if (s.journal) {
        if (s.options.format == Format::Text) line.erase(0, line.find(' ') + 1);  // the time
        line.insert(0, kPriorities[static_cast<int>(level)]);
    } else {
        line.insert(0, static_cast<size_t>(s.options.indent), ' ');
    }
    // One write() a line: lines of several processes on one descriptor do not mix.
    ssize_t ignored = ::write(s.file ? s.file.fd() : s.options.fd, line.data(), line.size());
    (void)ignored;
    s.file.wrote(line.size());
}

void write_crash_line(std::string_view text) {
    if (!g_has_file) return;
    const State& s = state();
    // Leaves only characters that need no escaping in JSON.
    char plain[1024];
    text = text.substr(0, sizeof plain);
    std::transform(text.begin(), text.end(), plain, [](char c) {
        return c == '"' ? '\'' : c >= ' ' && c <= '~' && c != '\\' ? c : '?';
    });
    text = {plain, text.size()};
    // gmtime_r() takes a lock.
    const int64_t now = unix_now(), us = now % kSecond / kMicrosecond;
    const std::chrono::year_month_day date{std::chrono::sys_days(std::chrono::days(now / (24 * kHour)))};
    char time[32] = {};
    fmt::format_to_n(time, sizeof time - 1, "{}-{:02}-{:02}T{:02}:{:02}:{:02}", static_cast<int>(date.year()),
                     static_cast<unsigned>(date.month()), static_cast<unsigned>(date.day()), now / kHour % 24,
                     now / kMinute % 60, now / kSecond % 60);
    char line[sizeof plain + 128];
    constexpr std::string_view kJson =
        R"({{"@level":"error","@message":"{}","@module":"","@timestamp":"{}.{:06}Z"}})";
    char* end =
        s.options.format == Format::Json
            ? fmt::format_to_n(line, sizeof line - 1, kJson, text, time, us).out
            : fmt::format_to_n(line, sizeof line - 1, "{}.{:03}Z [ERROR] {}", time, us / 1000, text).out;
    *end++ = '\n';
    static_cast<void>(!::write(s.file.fd(), line, static_cast<size_t>(end - line)));
}

int add_tap(Level level, std::function<void(Level, std::string_view)> tap, LineStyle style) {
    std::lock_guard lock(state().mutex);
    const int id = state().next_tap++;
    state().taps.emplace(id, Tap{level, std::move(tap), style});
    state().update_level();
    return id;
}

int add_tap(Level level, std::function<void(std::string_view)> tap) {
    return add_tap(level, [tap = std::move(tap)](Level, std::string_view line) { tap(line); }, {});
}

void remove_tap(int id) {
    std::lock_guard lock(state().mutex);
    state().taps.erase(id);
    state().update_level();
}

}  // namespace drover::log
