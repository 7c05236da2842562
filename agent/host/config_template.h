// SPDX-License-Identifier: Apache-2.0
// The strings of a plugin's config: text with ${ } and %{ } in it. Used by config_decode.cpp.
#pragma once
#include <functional>
#include <map>
#include <optional>
#include <string>

#include "hcl/diagnostic.h"
#include "hcl/eval.h"

namespace drover::agent {

const hcl::Functions& config_functions();  // of templates, and of literals in schemas

// One is for one config: what its strings cost together is limited.
class ConfigTemplates {
 public:
    // The task's, by name, which may be dotted ("node.class"); asked for once, when a string needs them.
    // Null: there are none, and asking for one is an error (the agent's plugin blocks).
    using Variables = std::function<std::map<std::string, std::string>()>;
    explicit ConfigTemplates(const Variables& variables);
    static ConfigTemplates unknown();  // each template becomes a value of which nothing is known

    // A string that is one ${ } alone becomes its value, of any type. With variables, what nothing is known
    // of stays as it is written, so that scripts and formats (`${i}`, `${1:-x}`, `%{http_code}`) reach the
    // task; but a name of ours that does not exist (`${NOMAD_PROT_http}`, `${node.clas}`) is an error.
    // Unknown after an error.
    hcl::Value evaluate(const std::string& text, hcl::Diagnostics& diagnostics);

 private:
    hcl::Value piece_by_piece(const std::string& text, hcl::Diagnostics& diagnostics);
    // Of one "${ }"; none: it is the task's.
    std::optional<std::string> piece(const std::string& text, hcl::Diagnostics& diagnostics);

    bool unknown_ = false;
    Variables variables_;  // null once asked
    std::map<std::string, std::string> by_name_;
    hcl::EvalContext context_;
};

}  // namespace drover::agent
