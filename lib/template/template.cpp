// SPDX-License-Identifier: Apache-2.0
#include "template/template.h"

#include <fnmatch.h>

#include "base/clock.h"
#include "base/contain.h"
#include "template/budget.h"
#include "template/limits.h"
#include "template/parser.h"

namespace drover::templates {
namespace {

constexpr Function kDenied{"", "v*", [](Call&) -> Value { throw Failure{"function is disabled"}; }};

bool is_denied(const std::vector<std::string>& patterns, std::string_view name) {
    return std::any_of(patterns.begin(), patterns.end(), [&](const std::string& pattern) {
        return ::fnmatch(pattern.c_str(), std::string(name).c_str(), 0) == 0;
    });
}

template <class Function>
auto catch_failures(const Function& function) {
    return contain("a template", [&]() -> Result<decltype(function())> {
        try {
            return function();
        } catch (const Failure& failure) {
            return Error(Code::InvalidArgument, failure.message);
        }
    });
}

}  // namespace

std::vector<FunctionTable> job_functions() {
    return {builtin_functions(),    text_functions(),        encoding_functions(),   number_functions(),
            map_functions(),        environment_functions(), nomad_functions(),      consul_functions(),
            vault_functions(),      sprig_text_functions(),  sprig_list_functions(), sprig_value_functions(),
            sprig_path_functions(), sprig_secret_functions()};
}

Result<Template> Template::parse(std::string text, const Options& options,
                                 const std::vector<FunctionTable>& functions) {
    const auto find = [&](std::string_view name) -> const Function* {
        for (const auto& table : functions)
            for (const auto& function : table)
                if (function.name == name) return is_denied(options.denied, name) ? &kDenied : &function;
        return nullptr;
    };
    return catch_failures([&] {
        Template out;
        out.syntax_ = templates::parse(std::move(text), options.open, options.close, find);
        out.missing_key_ = options.missing_key;
        out.cpu_ns_max_ = options.cpu_ns_max;
        return out;
    });
}

Result<Rendering> Template::render(Sources* sources, const Value& data) const {
    const BudgetScope budget(cpu_ns_max_);
    Run run{
        .sources = sources, .dependencies = {}, .missing = {}, .data = data, .scratch = {}, .execute = {}};
    return catch_failures([&] {
        Rendering out;
        out.text = evaluate(*syntax_, data, missing_key_, run);
        out.missing.assign(run.missing.begin(), run.missing.end());
        out.dependencies = std::move(run.dependencies);
        return out;
    });
}

}  // namespace drover::templates
