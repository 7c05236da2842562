// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/generated/scenario.h"

#include "base/strings.h"

namespace drover::server::sim::generated {

std::string Step::text(const std::string& name, const std::string& otherwise) const {
    return has(name) ? settings.at(name) : otherwise;
}

int64_t Step::number(const std::string& name, int64_t otherwise) const {
    return parse_int(text(name)).value_or(otherwise);
}

std::string namespace_of(std::string_view job_id) {
    const size_t end = job_id.find('_');
    return std::string(end == std::string_view::npos ? "default" : job_id.substr(0, end));
}

Scenario parse_scenario(std::string_view text) {
    Scenario scenario;
    for (const auto& line : split(text, '\n')) {
        if (trim(line).empty() || line.starts_with('#')) continue;
        const auto words = split(trim(line), ' ');
        Step step{words[0]};
        for (size_t i = 1; i < words.size(); ++i) {
            const size_t equals = words[i].find('=');
            step.settings[words[i].substr(0, equals)] =
                equals == std::string::npos ? "" : words[i].substr(equals + 1);
        }
        scenario.push_back(std::move(step));
    }
    return scenario;
}

std::string format_step(const Step& step) {
    auto text = step.verb;
    if (step.has("job")) text.append(" job=").append(step.text("job"));
    for (const auto& [name, value] : step.settings)
        if (name != "job") text.append(" ").append(name).append(value.empty() ? "" : "=").append(value);
    return text;
}

std::string format_scenario(const Scenario& scenario) {
    std::string text;
    for (const auto& step : scenario) text.append(format_step(step)).append("\n");
    return text;
}

Scenario shrink(Scenario scenario, const std::function<bool(const Scenario&)>& fails) {
    const auto accept = [&](const std::function<void(Scenario&)>& change) {
        auto smaller = scenario;
        change(smaller);
        if (!fails(smaller)) return false;
        scenario = std::move(smaller);
        return true;
    };
    const auto delete_steps = [&](ptrdiff_t length) {
        for (auto end = std::ssize(scenario); end > length; end -= length)
            accept([&](Scenario& of) { of.erase(of.begin() + end - length, of.begin() + end); });
    };
    for (auto length = std::ssize(scenario) / 2; length > 0; length /= 2) delete_steps(length);
    for (size_t i = 0; i < scenario.size(); ++i)
        for (const auto& setting : std::map(scenario[i].settings))
            if (setting.first != "job" && scenario[i].verb != "wait")
                accept([&](Scenario& of) { of[i].settings.erase(setting.first); });
    delete_steps(1);
    for (size_t i = scenario.size() - 1; i > 1; --i)
        if (scenario[i].verb == "wait" && scenario[i - 1].verb == "wait")
            accept([&](Scenario& of) {
                of[i - 1].settings["s"] = std::to_string(of[i - 1].number("s") + of[i].number("s"));
                of.erase(of.begin() + static_cast<ptrdiff_t>(i));
            });
    return scenario;
}

}  // namespace drover::server::sim::generated
