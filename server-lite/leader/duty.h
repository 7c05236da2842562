// SPDX-License-Identifier: Apache-2.0
// The base class of the leader's background components ("duties"). A duty lives for one leadership term.
// Anything that must outlast the term belongs in the state, from which begin() resumes unfinished work.
// leader.h lists all duties.
#pragma once
#include "server-lite/leader/effects.h"
#include "server-lite/leader/term.h"

namespace drover::server {

// Returns the current term's duty, or null unless this server is the leader. The pointer keeps the duty
// alive, but its term can end at any moment.
template <class T>
using DutyRef = std::function<std::shared_ptr<T>()>;

// The virtual methods run on the log's apply thread and must not block. No state change is missed between
// begin() and the first changed().
class Duty {
 public:
    explicit Duty(Term& term) : term_(term), replica_(term.replica()) {}
    Duty(const Duty&) = delete;
    Duty& operator=(const Duty&) = delete;
    virtual ~Duty() = default;

    virtual void begin(const State& state) = 0;
    virtual void changed(const Effects& /*effects*/) {}
    // Called when leadership is lost. Override it to release blocked callers; timers and posted work are
    // dropped automatically.
    virtual void end() {}

 protected:
    Term& term_;
    const Replica& replica_;  // const, because duties must propose through term_
};

}  // namespace drover::server
