// SPDX-License-Identifier: Apache-2.0
// A job's Restart button. The browser drives the rolling restart, so it continues only while the dialog is open.
import { useLayoutEffect, useState } from 'preact/hooks';
import { errorText, isTransient, json, put, v1 } from '../data/api.js';
import { restartInTurn } from '../data/restart.js';
import { pause, signal } from '../data/signal.js';
import { Action } from './action.jsx';
import { Bar } from './basics.jsx';

const POLL_MS = 500;

async function restartJob(job, abort, report) {
  const send = async (call) => {
    if (abort.aborted) throw new Error('the dialog was closed');
    return call();
  };
  const wait = () => pause(POLL_MS, abort);
  const call = async (method, path) => {
    for (;;) {
      try {
        return await send(() => method(path));
      } catch (error) {
        if (abort.aborted || !isTransient(error)) throw error;
        await wait();
      }
    }
  };
  const read = (id) => call(json, v1`allocation/${id}?namespace=${job.Namespace}`);
  const onTurn = (method) => (id) => call(method, v1`allocation/${id}/restart-turn?namespace=${job.Namespace}`);
  const pacing = job.Type.endsWith('batch') ? {} : { turn: onTurn(put), progress: onTurn(json) };
  const restart = (id) =>
    send(() => put(v1`client/allocation/${id}/restart?namespace=${job.Namespace}`)).catch((error) => {
      throw new Error(errorText(error));
    });
  const allocs = await json(v1`job/${job.ID}/allocations?namespace=${job.Namespace}`);
  await restartInTurn(allocs ?? [], { read, restart, wait, report, ...pacing });
}

// Shows the restart's progress. Removing it from the page stops the restart.
function Progress({ state }) {
  const now = state.progress.use();
  useLayoutEffect(() => {
    const warn = (event) => state.progress.get() && event.preventDefault();
    state.controller = new AbortController();
    addEventListener('beforeunload', warn);
    return () => {
      removeEventListener('beforeunload', warn);
      state.controller.abort();
    };
  }, []);
  return (
    <>
      <p>
        The running allocations restart in place, one at a time. Each must be healthy again before the next restarts.
        Closing this dialog stops the restart.
      </p>
      {now && (
        <p role="status">
          Restarting {now.name} ({now.done + 1} of {now.total}){now.reason && `: waiting because ${now.reason}`}
          <Bar parts={[[now.done, 'var(--good-fill)']]} whole={now.total} label={`${now.done} restarted`} />
        </p>
      )}
    </>
  );
}

export function RestartButton({ job }) {
  const [state] = useState(() => ({ progress: signal(null) }));
  const run = () =>
    restartJob(job, state.controller.signal, state.progress.set).finally(() => state.progress.set(null));
  return (
    <Action
      need="alloc-lifecycle"
      namespace={job.Namespace}
      ask={`Restart ${job.ID}?`}
      fields={<Progress state={state} />}
      run={run}
      done="Restarted."
    >
      Restart
    </Action>
  );
}
