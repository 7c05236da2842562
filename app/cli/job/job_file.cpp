// SPDX-License-Identifier: Apache-2.0
#include "cli/job/job_file.h"

#include <re2/re2.h>
#include <sys/stat.h>

#include <climits>
#include <istream>
#include <iterator>
#include <set>

#include "base/files.h"
#include "base/strings.h"
#include "hcl/parser.h"
#include "jobspec/config_locations.h"
#include "jobspec/job.h"
#include "model/json/json.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

constexpr uint64_t kJobFileBytesMax = 16u << 20;

std::string absolute(const std::string& path) {
    if (!path.empty() && path[0] == '/') return path;
    char here[PATH_MAX];
    return ::getcwd(here, sizeof here) ? join_path(here, path) : path;
}

Result<std::string> read_source(Invocation& in, const std::string& path) {
    if (path == "-") {
        if (!in.io.in)
            return make_error(Code::FailedPrecondition,
                              "cannot read the job from \"-\": there is no standard input");
        std::string text(std::istreambuf_iterator<char>(*in.io.in), {});
        if (text.size() > kJobFileBytesMax)
            return make_error(Code::ResourceExhausted, "the job has more than {} bytes", kJobFileBytesMax);
        return text;
    }
    struct stat info {};
    if (path.find("://") != std::string::npos)
        return make_error(Code::InvalidArgument,
                          "Cannot read a job file from the URL {}: download it first, or pipe it to \"-\"",
                          quoted(path));
    if (::stat(path.c_str(), &info) != 0)
        return Error::from_errno(fmt::format("Cannot read the job file {}", absolute(path)));
    if (S_ISDIR(info.st_mode))
        return make_error(Code::InvalidArgument, "Expected a job file, but {} is a directory", quoted(path));
    return read_file(path, kJobFileBytesMax).context("Cannot read the job file");
}

// Of the file that the diagnostic is about; empty for a value of the command line.
std::string_view source_text(const jobspec::JobSource& source, const hcl::Diagnostic& diagnostic) {
    if (!diagnostic.subject) return {};
    if (diagnostic.subject->filename == source.filename) return source.text;
    for (const auto& file : source.variable_files)
        if (diagnostic.subject->filename == file.filename) return file.text;
    return {};
}

std::string shown_name(const std::string& path) {
    return path == "-" ? "stdin.nomad" : path;
}

bool is_json(const jobspec::JobSource::VariableFile& file) {
    return ends_with(file.filename, ".json") || hcl::looks_like_json(file.text);
}

// The definitions of all variable files as one file, by name: a later one replaces an earlier one.
std::map<std::string, std::string> file_definitions(const jobspec::JobSource& source) {
    std::map<std::string, std::string> definitions;
    hcl::Diagnostics ignored;  // the job was parsed with these files: all was said then
    for (const auto& file : source.variable_files) {
        const bool json = is_json(file);
        auto body = (json ? hcl::parse_json(file.text, file.filename, ignored, hcl::JsonStrings::Plain)
                          : hcl::parse_native(file.text, file.filename, ignored))
                        .body;
        for (const auto& [name, attribute] : body->just_attributes(ignored)) {
            const auto& range = json ? attribute.expression->range() : attribute.range;
            auto text = file.text.substr(range.start.byte, range.end.byte - range.start.byte);
            // A value of JSON is one of HCL too, but for "\/" and for what would be a template.
            if (auto value = model::json::parse_value(text); json && value)
                text = fmt::format(
                    "{} = {}", name,
                    replace_all(replace_all(model::json::encode_value(*value), "${", "$${"), "%{", "%%{"));
            definitions[name] = std::move(text);
        }
    }
    return definitions;
}

// The names that the job file gives to its variables.
std::set<std::string> declared_variables(const jobspec::JobSource& source) {
    std::set<std::string> names;
    hcl::Diagnostics ignored;
    hcl::BodyPtr rest;
    auto content = hcl::parse(source.text, source.filename, ignored)
                       .body->partial_content({{}, {{"variable", {"name"}}, {"variables", {}}}}, &rest, ignored);
    for (const auto* block : content.blocks_of("variable")) names.insert(block->labels[0]);
    for (const auto* block : content.blocks_of("variables"))
        for (const auto& [name, attribute] : block->body->just_attributes(ignored)) names.insert(name);
    return names;
}

// With its source, the submission alone is to make the same job again. So it has the environment's values too,
// as flags, where they counted: of variables that the job has and no file or flag gives.
void note_variables(const jobspec::JobSource& source, model::JobSubmission& submission) {
    auto definitions = file_definitions(source);
    auto& flags = *submission.mutable_variable_flags();
    for (const auto& [name, value] : source.variable_flags) flags[name] = value;
    if (!source.environment.empty())
        for (const auto& name : declared_variables(source))
            if (auto found = source.environment.find(name);
                found != source.environment.end() && !definitions.contains(name))
                flags.insert({name, found->second});
    if (source.variable_files.size() == 1 && !is_json(source.variable_files[0]))
        return submission.set_variables(source.variable_files[0].text);  // with its comments
    std::string text;
    for (const auto& [name, definition] : definitions) text += definition + "\n";
    submission.set_variables(text);
}

// Returns the name of the tool whose YAML file this is, or an empty string.
std::string_view foreign_format(const std::string& text) {
    if (RE2::PartialMatch(text, R"((?m)^apiVersion: )")) return "Kubernetes";
    if (RE2::PartialMatch(text, R"((?m)^(\x{FEFF})?services:\s*(#.*)?$)")) return "Compose";
    return "";
}

bool is_api_json(const std::string& text) {
    model::Job job;
    return hcl::looks_like_json(text) && jobspec::parse_job_json(text, job) && !job.id().empty();
}

Status read_api_json(Invocation& in, model::Job& job, model::JobSubmission& submission) {
    submission.set_format("json");
    DROVER_CHECK(jobspec::parse_job_json(submission.source(), job).context("The job is not valid API JSON"));
    if (in.given("vault-namespace")) job.set_vault_namespace(in.text("vault-namespace"));
    if (!job.id().empty()) return {};
    return make_error(Code::InvalidArgument,
                      "The job has no \"ID\". -json expects the HTTP API's format, {{\"ID\": ...}} or "
                      "{{\"Job\": ...}}. For a job file in HCL's JSON syntax, omit -json");
}

}  // namespace

std::vector<Flag> job_file_flags() {
    return {
        {"json", FlagKind::Bool, "Parse the job as API JSON, optionally wrapped in {\"Job\": ...}."},
        {"hcl2-strict", FlagKind::Bool, "Reject values for undeclared variables.", "true"},
        {"var", FlagKind::List, "An input variable, as key=value."},
        {"var-file", FlagKind::List, "A file with values for input variables."},
        {"vault-namespace", FlagKind::Text, "The job's Vault namespace."},
    };
}

Status read_job_file(Invocation& in, const std::string& path, model::Job& job,
                     model::JobSubmission& submission) {
    DROVER_TRY(auto text, read_source(in, path));
    submission.set_source(text);
    if (in.on("json")) return read_api_json(in, job, submission);
    submission.set_format("hcl2");
    jobspec::JobSource source;
    source.text = std::move(text);
    source.filename = shown_name(path);
    source.strict = in.on("hcl2-strict");
    source.environment = jobspec::variables_of_environment();
    source.functions =
        jobspec::local_environment(absolute("."), absolute(path.substr(0, path.rfind('/') + 1)));
    for (const auto& file : in.list("var-file")) {
        DROVER_TRY(auto values, read_file(file, kJobFileBytesMax).context("Failed to read a variable file"));
        source.variable_files.push_back({file, std::move(values)});
    }
    for (const auto& item : in.list("var")) {
        auto equals = item.find('=');
        if (equals == std::string::npos)
            return make_error(Code::InvalidArgument, "-var {} has no value: expected -var \"name=value\"",
                              quoted(item));
        auto name = item.substr(0, equals);
        auto value = item.substr(equals + 1);
        source.variable_flags.emplace_back(std::move(name), std::move(value));
    }
    auto diagnostics = jobspec::parse_job(source, job);
    const auto text_of = [&](const hcl::Diagnostic& diagnostic) {
        return in.io.err_is_terminal ? diagnostic.terminal_text(source_text(source, diagnostic)) : diagnostic.text();
    };
    if (diagnostics.has_errors()) {
        if (job.Clear(); is_api_json(source.text)) return read_api_json(in, job, submission);
        if (const auto tool = foreign_format(source.text); !tool.empty())
            return make_error(
                Code::InvalidArgument,
                "{} is a {} file, expected a job file. `drover job init` writes an example, and the "
                "manual translates the rest: docs/start/coming-from-compose.md",
                path, tool);
        std::string all;
        for (const auto& diagnostic : diagnostics) all += "\n" + text_of(diagnostic);
        return make_error(Code::InvalidArgument, "The job file {} has errors:{}", path, all);
    }
    for (const auto& diagnostic : diagnostics) in.io.warn_line(text_of(diagnostic));
    note_variables(source, submission);
    if (in.given("vault-namespace")) job.set_vault_namespace(in.text("vault-namespace"));
    return {};
}

void add_config_places(const std::string& path, const model::JobSubmission& submission,
                       google::protobuf::Map<std::string, std::string>& out) {
    if (submission.format() == "json") return;
    const auto places = jobspec::task_config_locations(submission.source(), shown_name(path));
    out.insert(places.begin(), places.end());
}

std::optional<api::Client> make_client_for(Invocation& in, model::Job& job) {
    auto client = make_client(in);
    if (!client) return client;
    auto options = client->options();
    const auto& regions = job.multiregion().regions();
    if (!regions.empty()) {  // what follows is asked in one of them
        if (std::none_of(regions.begin(), regions.end(),
                         [&](const auto& one) { return one.name() == options.region; }))
            options.region = regions[0].name();
    } else if (!job.region().empty())
        options.region = job.region();
    else if (!options.region.empty())
        job.set_region(options.region);
    if (!job.namespace_().empty())
        options.namespace_name = job.namespace_();
    else if (!options.namespace_name.empty())
        job.set_namespace_(options.namespace_name);
    return std::move(*api::Client::create(std::move(options)));  // the address was valid before
}

}  // namespace drover::cli
