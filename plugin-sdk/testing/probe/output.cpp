// SPDX-License-Identifier: Apache-2.0
// Writes the probe's report.
#include "plugin-sdk/testing/probe/probe.h"

namespace drover::probe {
namespace {

using Line = sys::Text<64 << 10>;

int g_report_file = -1;

void add_escaped(Line& line, const char* text) {
    for (; *text; ++text) {
        const auto byte = static_cast<unsigned char>(*text);
        const char escape[] = {'%', "0123456789abcdef"[byte >> 4], "0123456789abcdef"[byte & 15]};
        if (byte > ' ' && byte < 0x7f && byte != '%')
            line.add(text, 1);
        else
            line.add(escape, sizeof escape);
    }
}

void write_line(int fd, const Line& line) {
    for (size_t done = 0; done < line.size();) {
        const ssize_t size = ::write(fd, line.c_str() + done, line.size() - done);
        if (size <= 0) return;
        done += static_cast<size_t>(size);
    }
}

}  // namespace

void copy_report_to(const char* path) {
    g_report_file = ::open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644);
}

void report(const char* topic, const char* subject, const char* value) {
    Line line;
    line.add(kLinePrefix).add(topic).add(" ");
    add_escaped(line, subject);
    line.add(" ");
    add_escaped(line, value);
    line.add("\n");
    write_line(g_report_file, line);
    write_line(STDOUT_FILENO, line);
}

}  // namespace drover::probe
