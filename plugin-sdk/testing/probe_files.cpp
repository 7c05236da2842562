// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/testing/probe_files.h"

#include <sys/stat.h>
#include <unistd.h>

#include "base/embedded_file.h"
#include "base/files.h"
#include "base/uuid.h"

// The probe is embedded, so `drover` and programs that link the SDK have it wherever they are installed.
DROVER_EMBEDDED_FILE(drover_check_probe, DROVER_CHECK_PROBE_FILE)

namespace drover::sdk::testing {
namespace {

constexpr uint64_t kReportBytesMax = 1 << 20;

}  // namespace

ProbeFiles::ProbeFiles(const TaskConfig& task, ProbePlan plan)
    : plan_(std::move(plan)),
      token_(short_id(task.alloc_id)),
      host_path_(task.task_dir() + "/local/probe-" + token_),
      task_path_(task.env.at("NOMAD_TASK_DIR") + "/probe-" + token_) {}

ProbeFiles::~ProbeFiles() {
    ::unlink(host_path_.c_str());
}

Status ProbeFiles::prepare(const std::string& role) const {
    std::string text;
    const auto add = [&](std::string_view step, const std::string& argument) {
        text += fmt::format("{}{}{}{}", step, '\0', argument, '\0');
    };
    for (const ProbeStep& step : plan_) add(step.name, argument_for(step, role));
    add(probe::kName, process_name(role));
    DROVER_CHECK(write_file_with_mode(role_file(role, probe::kPlanSuffix), text, 0644));
    if (path_exists(host_path_)) return {};
    return write_file_with_mode(host_path_, drover_check_probe(), 0755);
}

std::string ProbeFiles::process_name(const std::string& role) const {
    return token_ + "-" + role;
}

std::vector<std::string> ProbeFiles::created_files(const std::string& role) const {
    std::vector<std::string> paths;
    for (const ProbeStep& step : plan_)
        if (step.name == probe::kCreate) paths.push_back(argument_for(step, role));
    return paths;
}

std::string ProbeFiles::report_text(const std::string& role) const {
    return read_file(role_file(role, probe::kReportSuffix), kReportBytesMax).value_or("");
}

void ProbeFiles::release(const std::string& role) const {
    (void)write_file(role_file(role, probe::kReleaseSuffix), "");
}

std::string ProbeFiles::role_file(const std::string& role, std::string_view suffix) const {
    return fmt::format("{}.{}{}", host_path_, role, suffix);
}

// A new file's name is unique, so that the host can tell which step of which process has created it.
std::string ProbeFiles::argument_for(const ProbeStep& step, const std::string& role) const {
    const bool creates_file =
        step.name == probe::kCreate || step.name == probe::kScatter || step.name == probe::kMknod;
    if (!creates_file) return step.argument;
    return fmt::format("{}drover-check-{}-{}", step.argument, process_name(role), &step - plan_.data());
}

Status write_file_with_mode(const std::string& path, std::string_view bytes, mode_t mode) {
    DROVER_CHECK(write_file(path, bytes));
    if (::chmod(path.c_str(), mode) != 0) return Error::from_errno(path);
    return {};
}

}  // namespace drover::sdk::testing
