// SPDX-License-Identifier: Apache-2.0
// Reads templates and Go's output for them (template/main.go), and prints those that lib/template renders
// differently. Error messages are not compared, since they vary between Go versions.
#include <iostream>

#include "template/json.h"
#include "template/template.h"

int main() {
    using namespace drover::templates;
    int count = 0, different = 0;
    for (std::string line; std::getline(std::cin, line); ++count) {
        const auto given = parse_json(line);
        const auto& wanted = given.find("text")->text();
        const auto& error = given.find("error")->text();
        const auto parsed = Template::parse(given.find("template")->text(), {}, {builtin_functions()});
        const auto made = parsed ? parsed->render(nullptr, parse_json(given.find("data")->text()))
                                 : drover::Result<Rendering>(parsed.error());
        if (made ? error.empty() && made->text == wanted : !error.empty()) continue;
        ++different;
        std::cout << "template: " << given.find("template")->text() << "\n  Go:     " << wanted << error
                  << "\n  drover: " << (made ? made->text : made.error().message()) << "\n";
    }
    std::cout << count << " templates, " << different << " differ\n";
    return count > 0 && different == 0 ? 0 : 1;
}
