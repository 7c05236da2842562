// SPDX-License-Identifier: Apache-2.0
// One task's life for the tests of task_machine: a text form of the actions, agents that are killed between any two
// events and load what was stored last, machines that are restarted.
#pragma once
#include <memory>
#include <string>
#include <vector>

#include "agent/task/task_machine.h"
#include "base/clock.h"

namespace drover::agent {

inline std::string text_of(const TaskAction& action) {
    struct Visitor {
        std::string operator()(const task_action::Persist& a) {
            return "persist " + client::TaskPhase_Name(a.phase);
        }
        std::string operator()(const task_action::Report&) { return "report"; }
        std::string operator()(const task_action::RunSetup&) { return "setup"; }
        std::string operator()(const task_action::StartTask&) { return "start"; }
        std::string operator()(const task_action::RecoverTask&) { return "recover"; }
        std::string operator()(const task_action::WaitTask&) { return "wait"; }
        std::string operator()(const task_action::StopTask& a) {
            return fmt::format("stop {} {}", a.signal, format_duration(a.timeout_ns));
        }
        std::string operator()(const task_action::StopStart&) { return "give-up"; }
        std::string operator()(const task_action::Destroy&) { return "destroy"; }
        std::string operator()(const task_action::Abandon&) { return "abandon"; }
        std::string operator()(const task_action::AwaitDriver&) { return "await-driver"; }
        std::string operator()(const task_action::ArmTimer& a) {
            return "timer " + format_duration(a.delay_ns);
        }
        std::string operator()(const task_action::SendSignal& a) { return "signal " + a.signal; }
    };
    return std::visit(Visitor{}, action);
}

class Life {
 public:
    explicit Life(bool service = true) {
        TaskSpec spec;
        spec.alloc_id = "a1";
        spec.name = "web";
        spec.kill_signal = "SIGINT";
        spec.boot_id = "b1";
        spec.restart = {2, 30 * kMinute, 15 * kSecond, RestartMode::Fail, service};
        machine = std::make_unique<TaskMachine>(TaskMachine::fresh(spec, tick()));
    }

    std::string step(const TaskInput& input) {
        now += kSecond;
        std::string text;
        for (const auto& action : machine->step(input, tick())) {
            if (const auto* p = std::get_if<task_action::Persist>(&action)) stored.ParseFromString(p->record);
            if (!text.empty()) text += ", ";
            text += text_of(action);
        }
        return text;
    }

    // The agent is killed and a new one loads what was stored last.
    std::string restart() {
        machine = std::make_unique<TaskMachine>(TaskMachine::loaded(machine->spec(), stored));
        return step(task_event::Restarted{});
    }

    // With the machine.
    std::string reboot() {
        TaskSpec spec = machine->spec();
        spec.boot_id += "+";
        machine->set_spec(spec);
        return restart();
    }

    void run() {
        step(task_event::GateOpened{});
        step(task_event::SetupDone{});
        step(task_event::Started{});
    }

    std::vector<std::string> messages() const {
        std::vector<std::string> out;
        for (const auto& e : machine->record().state().events()) out.push_back(e.display_message());
        return out;
    }
    std::string last() const { return messages().back(); }
    const client::TaskRecord& record() const { return machine->record(); }
    TaskMachine::Tick tick() const { return {now, 0xabcdef01u}; }

    std::unique_ptr<TaskMachine> machine;
    client::TaskRecord stored;
    int64_t now = 100 * kSecond;
};

inline task_event::Exited exited(int code) {
    task_event::Exited e;
    e.exit.set_exit_code(code);
    return e;
}

}  // namespace drover::agent
