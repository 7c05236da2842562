// SPDX-License-Identifier: Apache-2.0
// job init: an example job file to start from. The short one runs as it is on any Linux agent with the exec
// driver. A team's own templates are variables of the cluster.
#include "base/files.h"
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"
#include "cli/job/job_examples.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

constexpr std::string_view kJobTemplates = "nomad/job-templates/";

int list_job_templates(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    const auto found =
        get_list<model::VariableMetadata>(*client, "/v1/vars", {{"prefix", std::string(kJobTemplates)}});
    if (!found) return fail(in, "Error retrieving job templates: {}", found.error());
    std::vector<std::string> names;
    for (const auto& one : *found)
        if (one.path().starts_with(kJobTemplates)) names.push_back(one.path().substr(kJobTemplates.size()));
    if (names.empty())
        return fail(in, "No job templates found. To create one, run: drover var put {}NAME template=@FILE",
                    kJobTemplates);
    in.io.line("Templates for 'drover job init -template=NAME':");
    for (const auto& name : names) in.io.line("  " + name);
    return kExitOk;
}

// Nothing after an error, which is said.
std::optional<std::string> job_template(Invocation& in, const std::string& name) {
    auto client = make_client(in);
    if (!client) return std::nullopt;
    const auto path = std::string(kJobTemplates) + name;
    model::Variable variable;
    const auto got =
        client->get_message(fmt::format("/v1/var/{}{}", kJobTemplates, api::escape_segment(name)), variable);
    if (got && variable.items().contains("template")) return variable.items().at("template");
    if (got)
        fail(in, "The variable {} has no item \"template\"", quoted(path));
    else if (got.error().code() == Code::NotFound)
        fail(in, "No job template {} found: use -list-templates to list them", quoted(name));
    else
        fail(in, "Error retrieving job template {}: {}", quoted(name), got.error());
    return std::nullopt;
}

int job_init(Invocation& in) {
    if (in.on("list-templates")) return list_job_templates(in);
    auto path = in.args.empty() ? std::string("example.nomad.hcl") : in.args[0];
    if (path_exists(path)) return fail(in, "Job '{}' already exists", path);
    std::optional<std::string> text(in.on("connect") ? kConnectExample
                                    : in.on("short") ? kShortExample
                                                     : kWebExample);
    if (const auto name = in.text("template"); !name.empty()) text = job_template(in, name);
    if (!text) return kExitError;
    auto written = write_file(path, *text, 0644);
    if (!written) return fail(in, "Failed to write '{}': {}", path, written.error());
    in.io.line(fmt::format("Example job file written to {}", path));
    if (in.io.out_is_terminal) in.io.line("To run it: drover job run " + shell_word(path));
    return kExitOk;
}

}  // namespace

std::vector<Command> job_init_commands() {
    return {
        {.name = "job init",
         .synopsis = "Writes an example job file",
         .usage = "[options] [<filename>]",
         .description =
             "The job runs a web server from an image. The default name is example.nomad.hcl. An existing "
             "file is never overwritten. -template reads "
             "a stored "
             "job file from the cluster: the item \"template\" of the variable nomad/job-templates/NAME.",
         .flags = {{"short", kBool, "Write a minimal job that runs a shell script, and needs no registry."},
                   {"connect", kBool, "Write two services that communicate through Consul's service mesh."},
                   {"template", kText, "Write this job template instead of the example."},
                   {"list-templates", kBool, "List the available job templates."}},
         .args = {0, 1, "This command takes no arguments or one: <filename>"},
         .run = job_init},
    };
}

}  // namespace drover::cli
