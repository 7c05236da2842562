// SPDX-License-Identifier: Apache-2.0
#include "hcl/formatter.h"

#include <gtest/gtest.h>

#include <random>

#include "base/strings.h"
#include "hcl/eval.h"
#include "hcl/parser.h"

namespace drover::hcl {
namespace {

std::string laid(std::string_view text) {
    const auto result = format_source(text, "f.hcl");
    return result ? *result : "error: " + result.error().message();
}

TEST(Layout, IndentsAndAligns) {
    EXPECT_EQ(
        laid("job   \"x\"{\n\tid=1 # one\n      größe=\"two\"// two  \n  \n"
             "count=3\nmeta={\na=[\n1,\n]\n}\n# alone\nb{c=1}\nd {  }\n}"),
        "job \"x\" {\n  id    = 1     # one\n  größe = \"two\" // two  \n\n"
        "  count = 3\n  meta = {\n    a = [\n      1,\n    ]\n  }\n  # alone\n  b { c = 1 }\n  d {}\n}");
    EXPECT_EQ(laid("a = f([{\nb = 1\n}])\nc = 2\n"), "a = f([{\n  b = 1\n}])\nc = 2\n");
    EXPECT_EQ(laid(""), "");
}

TEST(Layout, SpacesInExpressions) {
    for (const auto& [given, wanted] : std::vector<std::pair<std::string, std::string>>{
             {"- 1+2*( 3- -x )", "-1 + 2 * (3 - -x)"},
             {"! a&&b?c [ 0 ] . d:f ( 1 ,l ... )", "!a && b ? c[0].d : f(1, l...)"},
             {"[ for k,v in[1]:v if v>=1 ]", "[for k, v in [1] : v if v >= 1]"},
             {"{for k in l:k=>l [ * ] . x}", "{ for k in l : k => l[*].x }"},
             {"l . 0 . 1", "l.0. 1"},
             {"1/* c */+2", "1 /* c */ + 2"}})
        EXPECT_EQ(laid("a=" + given + "\n"), "a = " + wanted + "\n");
}

TEST(Layout, TextsStayAsTheyAre) {
    const std::string heredoc = "<<-EOT\n   x  =  {\n ${ <<EOT\n in  side\nEOT\n }  $${ \" # \n\t EOT \n";
    EXPECT_EQ(laid("b {\ndata=" + heredoc + "destination=\"${ f( \"}\" ) }  \\\" $${\"\n/* a\n   b */\n}\n"),
              "b {\n  data        = " + heredoc +
                  "  destination = \"${ f( \"}\" ) }  \\\" $${\"\n  /* a\n   b */\n}\n");
}

TEST(Layout, LineEndsAndByteOrderMarkStay) {
    EXPECT_EQ(laid("\xEF\xBB\xBFx{ # c\r\na=<<E\r\n t \r\nE\r\nbb=1 \n}\r\n"),
              "\xEF\xBB\xBFx { # c\r\n  a  = <<E\r\n t \r\nE\r\n  bb = 1\n}\r\n");
}

TEST(Layout, RefusesWhatIsNoHclAndWhatWouldGrowWithoutBounds) {
    EXPECT_TRUE(laid("a = 1\nb = = 2\n").starts_with("error: f.hcl:2,5")) << laid("a = 1\nb = = 2\n");
    std::string wide = std::string(20'000, 'a') + " = 1\n";
    for (int i = 0; i < 1000; ++i) wide += fmt::format("b{} = 1\n", i);
    EXPECT_EQ(laid(wide).substr(0, 100), "error: f.hcl: laid out it has more than 16777216 bytes");
}

// Random files, in which \1 stands wherever blanks may.
class RandomSource {
 public:
    explicit RandomSource(unsigned seed) : random_(seed) {}

    std::string body(int depth) {
        std::string text;
        for (size_t i = pick(5); i > 0; --i) {
            text += fmt::format("\1{}{}\1", std::string(1 + pick(6), 'n'), i);
            if (depth > 0 && pick(3) == 0)
                text += "\"label\"\1{\1\n" + body(depth - 1) + "\1}\1\n";
            else if (pick(6) == 0)
                text += "=\1<<-E\n   a  ${ 1 }\n    b = {\n  E\n";
            else
                text += "=\1" + value(3) + "\1" + std::array{"\n", "# c  c\n", "\r\n", "\n\1\n"}[pick(4)];
        }
        return text;
    }
    std::string with_blanks(std::string_view text) {
        std::string out;
        for (const char c : text)
            out += c == '\1' ? std::array{"", " ", "\t", "   "}[pick(4)] : std::string(1, c);
        return out;
    }

 private:
    size_t pick(size_t count) { return random_() % count; }
    std::string number(int depth) {
        if (depth == 0)
            return std::array{"1", "2.5", "-\0013", "[\0017\1]\1[\0010\1]", "/* c */\0014"}[pick(5)];
        const std::string left = number(depth - 1), right = number(depth - 1);
        if (pick(4) == 0) return "(\1!\1true\1?\1" + left + "\1:\1\n\1" + right + "\1)";
        return left + "\1" + "+-*"[pick(3)] + "\1" + right;
    }
    std::string value(int depth) {
        const size_t kind = pick(depth == 0 ? 2 : 5);
        if (kind == 0) return number(static_cast<int>(pick(3)));
        if (kind == 1) return R"("a  = ${ "}  " } \" #")";
        const std::string first = value(depth - 1), second = value(depth - 1);
        if (kind == 2) return "[\1" + first + "\1,\1\n\1" + second + "\1]";
        if (kind == 3) return "{\1\n\1k\1=\1" + first + "\1\n\1long\1=\1" + second + "\1\n\1}";
        return "[\1for x in \1[\1" + first + "\1]\1:\1x\1]";
    }

    std::mt19937 random_;
};

std::string values_of(const Body& body) {
    Diagnostics diagnostics;
    const EvalContext context;
    const auto all = body.everything(diagnostics);
    std::string text;
    for (const auto& attribute : all.attributes)
        text += attribute.name + "=" + attribute.expression->evaluate(context, diagnostics).text() + ";";
    for (const auto& block : all.blocks) text += "{" + values_of(*block.body) + "}";
    EXPECT_EQ(diagnostics.text(), "");
    return text;
}

TEST(Layout, AnyBlanksGiveOneResultThatMeansTheSame) {
    for (unsigned seed = 0; seed < 300; ++seed) {
        RandomSource random(seed);
        const std::string pattern = random.body(2), source = random.with_blanks(pattern);
        SCOPED_TRACE(fmt::format("seed {}:\n{}", seed, source));
        const auto result = format_source(source, "f.hcl");
        ASSERT_TRUE(result) << result.error().message();
        ASSERT_EQ(laid(*result), *result);
        ASSERT_EQ(laid(random.with_blanks(pattern)), *result);
        Diagnostics diagnostics;
        ASSERT_EQ(values_of(*parse_native(*result, "f", diagnostics).body),
                  values_of(*parse_native(source, "f", diagnostics).body));
    }
}

}  // namespace
}  // namespace drover::hcl
