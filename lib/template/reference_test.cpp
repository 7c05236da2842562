// SPDX-License-Identifier: Apache-2.0
// Checks that docs/reference/template-functions.md is up to date; set DROVER_GOLDEN_REWRITE=1 to regenerate
// it. The page is generated from reference.md.in. Each line of the form `@ NAME[,ALIAS...] PARAMETER...:
// DESCRIPTION` becomes a table row, with parameter types taken from the function's definition.
#include <gtest/gtest.h>

#include "base/files.h"
#include "base/strings.h"
#include "template/functions.h"

namespace drover::templates {
namespace {

class ReferencePage {
 public:
    ReferencePage(const std::string& source, const std::vector<FunctionTable>& tables) {
        for (const auto& table : tables)
            for (const auto& function : table) undocumented_.emplace(function.name, function.parameters);
        for (const auto& line : split(trim(source), '\n')) {
            if (line.starts_with("@ ") && text.ends_with("\n\n"))
                text += "| Function | Arguments | Description |\n|---|---|---|\n";
            text += (line.starts_with("@ ") ? row(line.substr(2)) : line) + "\n";
        }
        for (const auto& [name, letters] : undocumented_) errors += name + " has no description\n";
    }

    std::string text, errors;

 private:
    std::string row(const std::string& entry) {
        const size_t colon = entry.find(": ");
        if (colon == entry.npos || !entry.ends_with('.')) return "";
        const auto words = split(entry.substr(0, colon), ' '), names = split(words[0], ',');
        std::set<std::string_view> signatures;
        for (const auto& name : names) {
            const auto function = undocumented_.extract(name);
            if (function)
                signatures.insert(function.mapped());
            else
                errors += name + " is unknown or described twice\n";
        }
        if (signatures.size() > 1) errors += words[0] + " differ in their parameters\n";
        if (signatures.empty()) return "";
        return fmt::format("| `{}` | {} | {} |", join(names, "`, `"), arguments(words, *signatures.begin()),
                           replace_all(entry.substr(colon + 2), "|", "\\|"));
    }

    std::string arguments(const std::vector<std::string>& words, std::string_view letters) {
        const size_t count = letters.size() - (letters.ends_with('*') ? 1 : 0);
        if (words.size() != count + 1) errors += fmt::format("{} has {} parameters\n", words[0], count);
        std::vector<std::string> out;
        for (size_t i = 0; i < count && i + 1 < words.size(); ++i)
            out.push_back(fmt::format("`{} {}{}`", words[i + 1], letters.substr(i + 1) == "*" ? "..." : "",
                                      replace_all(parameter_type(letters[i])->name, kAny.name, "any")));
        return join(out, ", ");
    }

    std::map<std::string, std::string_view> undocumented_;
};

TEST(TemplateReference, IsCompleteAndCurrent) {
    const char* root = std::getenv("DROVER_SOURCE_DIR");
    ASSERT_NE(root, nullptr);
    const ReferencePage page(read_file(join_path(root, "lib/template/reference.md.in")).value(),
                             job_functions());
    ASSERT_EQ(page.errors, "") << "edit lib/template/reference.md.in";
    const auto path = join_path(root, "docs/reference/template-functions.md");
    if (const char* rewrite = std::getenv("DROVER_GOLDEN_REWRITE"); rewrite && *rewrite == '1') {
        ASSERT_TRUE(write_file(path, page.text, 0644));
    }
    EXPECT_TRUE(read_file(path).value_or("") == page.text)
        << path << " is stale: run with DROVER_GOLDEN_REWRITE=1";
}

TEST(TemplateReference, ReportsEntriesThatDoNotMatchTheTable) {
    static constexpr Function kTable[] = {{"f", "si*", nullptr}};
    const auto page = [](const char* source) { return ReferencePage(source, {kTable}); };
    EXPECT_EQ(page("@ f a b: Adds.").text, "| `f` | `a string`, `b ...int` | Adds. |\n");
    EXPECT_EQ(page("").errors, "f has no description\n");
    EXPECT_EQ(page("@ f a b: ").errors, "f has no description\n");
    EXPECT_EQ(page("@ f a: Adds.").errors, "f has 2 parameters\n");
    EXPECT_EQ(page("@ f,g a b: Adds.").errors, "g is unknown or described twice\n");
}

}  // namespace
}  // namespace drover::templates
