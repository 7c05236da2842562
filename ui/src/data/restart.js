// SPDX-License-Identifier: Apache-2.0
// Restarts a job's allocations in place, one at a time, with the same requests as `drover job restart`.
import { compare, count, short } from './model.js';

const isRunning = (alloc) => alloc.ClientStatus === 'running' && alloc.DesiredStatus === 'run';

// Checks whether the tasks that were running have restarted or finished. Throws if the allocation will not run again.
function hasRestarted(before, now) {
  if (now.DesiredStatus !== 'run') throw new Error('the allocation was stopped');
  if (now.ClientStatus === 'complete') return true;
  if (now.ClientStatus === 'pending') return false;
  if (now.ClientStatus !== 'running') throw new Error(`its status is ${now.ClientStatus}`);
  return Object.entries(before.TaskStates ?? {}).every(([name, then]) => {
    const { State, Restarts, Failed } = now.TaskStates[name];
    if (then.State !== 'running') return true;
    return State === 'dead' ? !Failed : State === 'running' && Restarts > then.Restarts;
  });
}

// Restarts the running ones of `allocs`, and stops at the first that fails. `read(id)` fetches an allocation,
// `restart(id)` restarts it, and `wait()` resolves when it is time to read again. `report` receives the progress.
export async function restartInTurn(allocs, { read, restart, wait, report }) {
  const targets = allocs.filter(isRunning).sort((a, b) => compare(a.Name, b.Name));
  if (!targets.length) throw new Error('The job has no running allocations.');
  for (const [done, { ID, Name }] of targets.entries()) {
    report({ done, total: targets.length, name: Name });
    try {
      const before = await read(ID);
      if (!isRunning(before)) continue;
      await restart(ID);
      do await wait();
      while (!hasRestarted(before, await read(ID)));
    } catch (error) {
      const left = targets.length - done - 1;
      const rest = left ? ` ${count(left, 'more allocation')} ${left === 1 ? 'was' : 'were'} not restarted.` : '';
      throw new Error(`The restart stopped at ${Name} (${short(ID)}): ${error.message.replace(/\.$/, '')}.${rest}`);
    }
  }
}
