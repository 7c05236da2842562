// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/hardware/device_match.h"

#include <cmath>

#include "base/strings.h"
#include "server-lite/scheduler/hardware/constraints.h"

namespace drover::server {
namespace {

// What is measured, and how much of its smallest unit one of these is.
struct Unit {
    std::string_view name;
    enum class Of { Bytes, BytesPerSecond, Hertz, Milliwatts } of;
    int64_t times;
};

constexpr int64_t power(int64_t base, int exponent) {
    return exponent == 0 ? 1 : base * power(base, exponent - 1);
}

const std::vector<Unit>& units() {
    static const auto table = [] {
        using Of = Unit::Of;
        std::vector<Unit> out = {
            {"MHz", Of::Hertz, power(10, 6)},     {"GHz", Of::Hertz, power(10, 9)},
            {"mW", Of::Milliwatts, 1},            {"W", Of::Milliwatts, power(10, 3)},
            {"kW", Of::Milliwatts, power(10, 6)}, {"MW", Of::Milliwatts, power(10, 9)},
            {"GW", Of::Milliwatts, power(10, 12)},
        };
        constexpr std::string_view kBinary[][2] = {{"KiB", "KiB/s"}, {"MiB", "MiB/s"}, {"GiB", "GiB/s"},
                                                   {"TiB", "TiB/s"}, {"PiB", "PiB/s"}, {"EiB", "EiB/s"}};
        constexpr std::string_view kDecimal[][2] = {{"kB", "kB/s"}, {"MB", "MB/s"}, {"GB", "GB/s"},
                                                    {"TB", "TB/s"}, {"PB", "PB/s"}, {"EB", "EB/s"}};
        const auto add = [&](const std::string_view(&names)[2], int64_t times) {
            out.push_back({names[0], Of::Bytes, times});
            out.push_back({names[1], Of::BytesPerSecond, times});
        };
        for (int i = 0; i < 6; ++i) {
            add(kBinary[i], power(1024, i + 1));
            add(kDecimal[i], power(1000, i + 1));
        }
        add({"KB", "KB/s"}, 1000);  // the other spelling of kB
        return out;
    }();
    return table;
}

const Unit* find_unit(std::string_view name) {
    for (const auto& unit : units())
        if (unit.name == name) return &unit;
    return nullptr;
}

// The longest unit that the text ends in.
const Unit* unit_at_end(std::string_view text) {
    const Unit* longest = nullptr;
    for (const auto& unit : units())
        if (text.ends_with(unit.name) && (longest == nullptr || unit.name.size() > longest->name.size()))
            longest = &unit;
    return longest;
}

bool set_number(model::Attribute& out, std::string_view text) {
    if (const auto whole = parse_int(text))
        out.set_int_(*whole);
    else if (const auto real = parse_double(text); real && std::isfinite(*real))
        out.set_float_(*real);
    else
        return false;
    return true;
}

bool is_number(const model::Attribute& a) {
    return a.has_int_() || a.has_float_();
}

template <class T>
int order(const T& l, const T& r) {
    return l < r ? -1 : r < l ? 1 : 0;
}

std::optional<int> compare_numbers(const model::Attribute& l, const model::Attribute& r) {
    if (std::isnan(l.float_()) || std::isnan(r.float_())) return std::nullopt;
    const Unit* lu = find_unit(l.unit());
    const Unit* ru = find_unit(r.unit());
    if (lu == nullptr || ru == nullptr) {
        if (l.unit() != r.unit()) return std::nullopt;  // of the same unknown unit or none: as they are
    } else if (lu->of != ru->of) {
        return std::nullopt;
    }
    const int64_t lt = lu == nullptr ? 1 : lu->times, rt = ru == nullptr ? 1 : ru->times;
    using Wide = __int128;  // 2^63 times the largest unit, 2^60
    if (l.has_int_() && r.has_int_()) return order(Wide{l.int_()} * lt, Wide{r.int_()} * rt);
    const auto real = [](const model::Attribute& a, int64_t times) {
        const long double number = a.has_int_() ? static_cast<long double>(a.int_()) : a.float_();
        return number * static_cast<long double>(times);
    };
    return order(real(l, lt), real(r, rt));
}

// What the operands on text see; versions may come as numbers.
std::optional<std::string> as_text(const std::optional<model::Attribute>& a) {
    if (!a) return std::nullopt;
    if (a->has_string()) return a->string();
    if (a->has_int_() && a->unit().empty()) return std::to_string(a->int_());
    if (a->has_float_() && a->unit().empty()) return fmt::format("{}", a->float_());
    return std::nullopt;
}

bool name_matches(std::string_view wanted, const model::NodeDeviceResource& device) {
    const size_t first = wanted.find('/');
    if (first == wanted.npos) return wanted == device.type();
    const size_t second = wanted.find('/', first + 1);
    return wanted.substr(0, first) == device.vendor() &&
           wanted.substr(first + 1, second - first - 1) == device.type() &&
           (second == wanted.npos || wanted.substr(second + 1) == device.name());
}

model::Attribute text_attribute(std::string text) {
    model::Attribute out;
    out.set_string(std::move(text));
    return out;
}

constexpr std::string_view kIds = "${device.ids}";

double weight_of(const model::Affinity& affinity) {
    return affinity.has_weight() ? affinity.weight() : 50;
}

std::optional<model::Attribute> resolve(const std::string& target, const model::NodeDeviceResource& device) {
    constexpr std::string_view kAttribute = "device.attr.";
    if (!target.starts_with("${")) return parse_attribute(target);
    if (!target.ends_with("}")) return std::nullopt;
    const std::string name = target.substr(2, target.size() - 3);
    if (name == "device.model") return text_attribute(device.name());
    if (name == "device.vendor") return text_attribute(device.vendor());
    if (name == "device.type") return text_attribute(device.type());
    if (name == "device.ids") {
        std::vector<std::string> ids;
        for (const auto& instance : device.instances()) ids.push_back(instance.id());
        return text_attribute(join(ids, ","));
    }
    if (!name.starts_with(kAttribute)) return std::nullopt;
    const auto found = device.attributes().find(name.substr(kAttribute.size()));
    if (found == device.attributes().end()) return std::nullopt;
    return found->second;
}

}  // namespace

model::Attribute parse_attribute(std::string_view text) {
    model::Attribute out;
    if (const Unit* unit = unit_at_end(text)) {
        if (set_number(out, trim(text.substr(0, text.size() - unit->name.size())))) {
            out.set_unit(std::string(unit->name));
            return out;
        }
    }
    if (set_number(out, text)) return out;
    if (text == "true" || text == "false")
        out.set_bool_(text == "true");
    else
        out.set_string(std::string(text));
    return out;
}

std::optional<int> compare_attributes(const model::Attribute& left, const model::Attribute& right) {
    if (is_number(left) && is_number(right)) return compare_numbers(left, right);
    if (left.has_string() && right.has_string()) return order(left.string(), right.string());
    if (left.has_bool_() && right.has_bool_()) return order(left.bool_(), right.bool_());
    return std::nullopt;
}

bool check_device_constraint(std::string_view operand, const std::optional<model::Attribute>& left,
                             const std::optional<model::Attribute>& right) {
    if (operand == "is_set") return left.has_value();
    if (operand == "is_not_set") return !left.has_value();
    const bool differs = operand == "!=" || operand == "not";
    if (differs && left.has_value() != right.has_value()) return true;
    if (!left || !right) return false;
    const bool equals = operand.empty() || operand == "=" || operand == "==" || operand == "is";
    const bool ordered = operand == "<" || operand == "<=" || operand == ">" || operand == ">=";
    if (!differs && !equals && !ordered) return check_constraint(operand, as_text(left), as_text(right));
    const auto compared = compare_attributes(*left, *right);
    if (!compared) return false;
    if (differs) return *compared != 0;
    if (equals) return *compared == 0;
    if (left->has_bool_()) return false;  // neither is more than the other
    if (operand == "<") return *compared < 0;
    if (operand == "<=") return *compared <= 0;
    if (operand == ">") return *compared > 0;
    return *compared >= 0;
}

bool device_named(const model::RequestedDevice& request, const model::NodeDeviceResource& device) {
    return name_matches(request.name(), device);
}

bool device_matches(const model::RequestedDevice& request, const model::NodeDeviceResource& device) {
    if (!name_matches(request.name(), device)) return false;
    for (const auto& c : request.constraints())
        if (!check_device_constraint(c.operand(), resolve(c.l_target(), device), resolve(c.r_target(), device)))
            return false;
    return true;
}

size_t device_count(const model::RequestedDevice& request) {
    return request.has_count() ? request.count() : 1;
}

bool picks_instances(const model::RequestedDevice& request) {
    return std::any_of(request.constraints().begin(), request.constraints().end(),
                       [](const auto& c) { return c.l_target() == kIds || c.r_target() == kIds; });
}

bool instance_matches(const model::RequestedDevice& request, const model::NodeDeviceResource& device,
                      const std::string& id) {
    for (const auto& c : request.constraints()) {
        if (c.l_target() != kIds && c.r_target() != kIds) continue;
        const auto& wanted = c.l_target() == kIds ? c.r_target() : c.l_target();
        if (!check_device_constraint(c.operand(), resolve(wanted, device), text_attribute(id))) return false;
    }
    return true;
}

std::string device_key(const model::NodeDeviceResource& device, const std::string& id) {
    return fmt::format("{}/{}/{}/{}", device.vendor(), device.type(), device.name(), id);
}

std::string incomparable_constraint(const model::RequestedDevice& request,
                                    const model::NodeDeviceResource& device) {
    for (const auto& c : request.constraints()) {
        const auto left = resolve(c.l_target(), device), right = resolve(c.r_target(), device);
        if (left && right && is_number(*left) && !left->unit().empty() && !compare_attributes(*left, *right))
            return fmt::format("{} is in {}, which cannot be compared with {:?}", c.l_target(), left->unit(),
                               c.r_target());
    }
    return "";
}

double device_affinity(const model::RequestedDevice& request, const model::NodeDeviceResource& device) {
    double matched = 0;
    for (const auto& a : request.affinities())
        if (check_device_constraint(a.operand(), resolve(a.l_target(), device), resolve(a.r_target(), device)))
            matched += weight_of(a);
    return matched;
}

double device_affinity_weight(const model::RequestedDevice& request) {
    double all = 0;
    for (const auto& a : request.affinities()) all += std::abs(weight_of(a));
    return all;
}

}  // namespace drover::server
