// SPDX-License-Identifier: Apache-2.0
// Template: a text with actions, read once and rendered as often as its data changes. What Go's text/template
// and consul-template make of it this makes too, byte for byte.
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
    // Functions that may not be called, with * for any letters.
    std::vector<std::string> denied = {};
    // How long one rendering may keep a processor busy.
    int64_t processor_ns = kProcessorNsMax;
};

// What a rendering came to. While something is missing the text is not to be used: it was written as if that
// were empty.
struct Rendering {
    std::string text;
    std::vector<std::string> missing;  // in words: "nomad.var.block(late/one@default.global)"
    std::set<Dependency> asked;        // what a change of would change the text
};

class Template {
 public:
    // An error names the line: `template: :2: function "nosuch" not defined`.
    static Result<Template> parse(std::string text, const Options& options,
                                  const std::vector<FunctionTable>& functions);

    // An error names line and column: `template: :2:7: executing "" at <parseInt "x">: error calling
    // parseInt: ...`. It is final, also when something is missing: templates ask `with` and `if` whether a
    // thing is there. `sources` may be null where no function asks any.
    Result<Rendering> render(Sources* sources, const Value& data = {}) const;

 private:
    std::shared_ptr<const Syntax> syntax_;
    MissingKey missing_key_ = MissingKey::Empty;
    int64_t processor_ns_ = kProcessorNsMax;
};

}  // namespace drover::templates
