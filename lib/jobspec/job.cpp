// SPDX-License-Identifier: Apache-2.0
// See job.h. The order: parse, variables, locals, dynamic blocks, decode.
#include "jobspec/job.h"

#include <set>

#include "hcl/parser.h"
#include "jobspec/job_blocks.h"
#include "jobspec/variables.h"
#include "model/json/json.h"
#include "proto/cluster/cluster.pb.h"

namespace drover::jobspec {

namespace {

// The one job block, or null after saying why not.
const hcl::Block* find_job(const hcl::BodyContent& content, hcl::Diagnostics& diagnostics) {
    auto jobs = content.blocks_of("job");
    if (jobs.empty()) {
        diagnostics.error("Missing job block", "A job block is required.", content.missing_item_range);
        return nullptr;
    }
    if (jobs.size() > 1) {
        diagnostics.error(
            "Duplicate job block",
            fmt::format("A file can define only one job; the first is at {}.", jobs[0]->def_range.text()),
            jobs[1]->def_range);
        return nullptr;
    }
    return jobs[0];
}

// Blocks are decoded in the schema's order; people read from top to bottom. What only follows from an error inside a
// value is said once, after it.
hcl::Diagnostics by_line(const hcl::Diagnostics& diagnostics) {
    auto all = diagnostics.all();
    auto line = [](const hcl::Diagnostic& one) {
        if (!one.subject) return size_t{0};
        return one.detail == kUnknownValue ? one.subject->end.line : one.subject->start.line;
    };
    std::stable_sort(all.begin(), all.end(), [&](const auto& a, const auto& b) { return line(a) < line(b); });
    hcl::Diagnostics out;
    std::set<std::string> said;
    for (auto& one : all)
        if (one.detail != kUnknownValue || said.insert(one.text()).second) out.add(std::move(one));
    return out;
}

// Replaces the spelling suggestion for an argument that other tools have, and that is written differently
// here.
hcl::Diagnostics with_equivalents(const hcl::Diagnostics& diagnostics, const JobSource& source) {
    constexpr std::string_view kDevice = R"(In resources, write: device "gpu" { count = 1 })";
    constexpr std::string_view kInConfig = "It belongs in the task's config block.";
    static const std::map<std::string_view, std::string_view> kEquivalents = {
        {"args", kInConfig},
        {"command", kInConfig},
        {"cpus", "In resources, write cores = N, or cpu in MHz."},
        {"environment", R"(In the task, write: env { NAME = "value" })"},
        {"gpu", kDevice},
        {"gpus", kDevice},
        {"image", kInConfig},
        {"ports", kInConfig},
        {"replicas", "In the group, write count = N."},
    };
    hcl::Diagnostics out;
    for (auto one : diagnostics) {
        if (one.summary == "Unsupported argument" && one.subject &&
            one.subject->filename == source.filename) {
            const auto& [file, start, end] = *one.subject;
            const auto name = std::string_view(source.text).substr(start.byte, end.byte - start.byte);
            if (const auto found = kEquivalents.find(name); found != kEquivalents.end())
                one.detail = fmt::format("{:?} is not an argument here. {}", name, found->second);
        }
        out.add(std::move(one));
    }
    return out;
}

}  // namespace

hcl::Diagnostics parse_job(const JobSource& source, model::Job& job) {
    hcl::Diagnostics diagnostics;
    auto file = hcl::parse(source.text, source.filename, diagnostics);
    if (diagnostics.has_errors()) return diagnostics;
    const hcl::BodySchema schema{
        {}, {{"job", {"name"}}, {"variable", {"name"}}, {"variables", {}}, {"locals", {}}}};
    auto content = file.body->content(schema, diagnostics);
    if (diagnostics.has_errors()) return diagnostics;
    const auto* block = find_job(content, diagnostics);
    if (block == nullptr) return diagnostics;

    auto environment = source.functions ? source.functions : hcl::closed_environment(random_bytes);
    auto functions = hcl::job_functions(environment);
    auto variables = resolve_variables(content.blocks_of("variable"), content.blocks_of("variables"), source,
                                       functions, diagnostics);
    auto users = content.blocks_of("locals");
    users.push_back(block);
    report_unset(users, variables.unset, diagnostics);
    if (diagnostics.has_errors()) return diagnostics;

    hcl::EvalContext context;
    context.functions = &functions;
    context.variables["var"] = variables.values;
    // Names that nobody here knows are for the scheduler or the client: they stay as they are written.
    context.unknown_root = hcl::keep_literally;
    context.variables["local"] = resolve_locals(content.blocks_of("locals"), context, diagnostics);
    if (diagnostics.has_errors()) return diagnostics;

    job.set_id(block->labels[0]);
    decode_job(*hcl::expand_dynamic(block->body, context), context, job, diagnostics);
    if (!job.has_name()) job.set_name(block->labels[0]);
    return with_equivalents(by_line(diagnostics), source);
}

Status parse_job_json(std::string_view text, model::Job& job) {
    constexpr auto kNoted = model::json::Empty::Noted;
    cluster::JobRegisterRequest request;
    DROVER_CHECK(model::json::decode(text, request, kNoted));
    if (request.has_job()) {
        job.Swap(request.mutable_job());
        return {};
    }
    return model::json::decode(text, job, kNoted);
}

}  // namespace drover::jobspec
