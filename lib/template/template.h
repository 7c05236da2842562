// SPDX-License-Identifier: Apache-2.0
// A template that is parsed once and rendered whenever its data changes. The output matches that of Go's
// text/template and consul-template.
#pragma once
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "template/evaluate.h"
#include "template/functions.h"
#include "template/limits.h"
#include "template/sources.h"

namespace drover::templates {

struct Options {
    std::string open = "{{";
    std::string close = "}}";
    MissingKey missing_key = MissingKey::Empty;
    // Glob patterns of functions that may not be called.
    std::vector<std::string> denied = {};
    // CPU time limit of one rendering.
    int64_t cpu_ns_max = kCpuNsMax;
};

// The result of rendering. Do not use `text` unless `missing` is empty: missing data was rendered as empty.
struct Rendering {
    std::string text;
    // Descriptions of the data that is not available yet, such as "nomad.var.block(late/one@default.global)".
    std::vector<std::string> missing;
    std::set<Dependency> dependencies;  // render again when one of these changes
};

class Template {
 public:
    // Parses a template. Error messages include the line number: `template: :2: function "nosuch" not
    // defined`.
    static Result<Template> parse(std::string text, const Options& options,
                                  const std::vector<FunctionTable>& functions);

    // Renders the template. Errors give the line and column: `template: :2:7: executing "" at <parseInt "x">:
    // error calling parseInt: ...`. Rendering fails even if the error was caused by data that has not arrived
    // yet, so templates must guard such data with `with` or `if`. `sources` may be null if no function uses
    // it.
    Result<Rendering> render(Sources* sources, const Value& data = {}) const;

 private:
    std::shared_ptr<const Syntax> syntax_;
    MissingKey missing_key_ = MissingKey::Empty;
    int64_t cpu_ns_max_ = kCpuNsMax;
};

}  // namespace drover::templates
