// SPDX-License-Identifier: Apache-2.0
#include "cli/framework/spec_file.h"

#include <istream>
#include <iterator>

#include "base/files.h"
#include "base/text_file.h"
#include "hcl/parser.h"
#include "jobspec/job_blocks.h"
#include "model/json/json.h"

namespace drover::cli {

Result<std::string> read_input(const Invocation& in, const std::string& path, uint64_t bytes_max) {
    if (path != "-") return read_file(path, bytes_max);
    if (!in.io.in)
        return make_error(Code::FailedPrecondition, "cannot read \"-\": there is no standard input");
    std::string text(std::istreambuf_iterator<char>(*in.io.in), {});
    if (text.size() > bytes_max)
        return make_error(Code::ResourceExhausted, "standard input has more than {} bytes", bytes_max);
    return text;
}

Result<std::string> read_text_input(const Invocation& in, const std::string& path, uint64_t bytes_max) {
    DROVER_TRY(const auto bytes, read_input(in, path, bytes_max));
    DROVER_TRY(const auto text, utf8_content(bytes).context(path == "-" ? "stdin" : path));
    return std::string(text);
}

Status parse_spec_hcl(const std::string& text, const std::string& name, google::protobuf::Message& out) {
    hcl::Diagnostics diagnostics;
    // Expressions are not evaluated, so a secret that contains "${" stays literal.
    const hcl::File file = hcl::parse_hcl1(text, name, diagnostics);
    if (!diagnostics.has_errors()) {
        hcl::EvalContext context;
        context.variables_allowed = false;
        auto options = jobspec::with_constraints();
        // In JSON, a block such as `parameters` may be written as a list of objects.
        options.merge_repeated_blocks = hcl::looks_like_json(text);
        jobspec::decode_body(*file.body, context, out, diagnostics, options);
    }
    return diagnostics.status();
}

Status read_spec_file(const Invocation& in, const std::string& path, google::protobuf::Message& out) {
    constexpr uint64_t kSpecFileBytesMax = 1u << 20;
    DROVER_TRY(const auto text, read_text_input(in, path, kSpecFileBytesMax));
    const auto name = path == "-" ? std::string("stdin") : path;
    if (!in.on("json")) return parse_spec_hcl(text, name, out);
    return model::json::decode(text, out).context(name);
}

int write_example_spec(Invocation& in, std::string_view kind, const std::string& default_path,
                       std::string_view text, bool quiet) {
    const auto& path = in.args.empty() ? default_path : in.args[0];
    if (path_exists(path)) return fail(in, "File {:?} already exists", path);
    if (auto written = write_file(path, text, 0644); !written) return fail_text(in, written.error());
    if (!quiet) in.io.line(fmt::format("Example {} specification written to {}", kind, path));
    return kExitOk;
}

}  // namespace drover::cli
