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

// Repeats `attempt` until it returns no obstacle. Throws the last one after `timeout` ns.
async function retryUntil(timeout, wait, attempt) {
  const end = Date.now() + timeout / 1e6;
  for (let obstacle = await attempt(); obstacle; obstacle = await attempt()) {
    if (Date.now() >= end) throw new Error(obstacle);
    await wait();
  }
}

// Restarts the running ones of `allocs`, and stops at the first that fails. `read(id)` fetches an allocation,
// `restart(id)` restarts it, and `wait()` resolves when it is time to read again. `report` receives the progress.
// For a service, `turn(id)` requests the servers' permission, and `progress(id)` reads the allocation's recovery.
export async function restartInTurn(allocs, { read, restart, wait, report, turn, progress }) {
  const targets = allocs.filter(isRunning).sort((a, b) => compare(a.Name, b.Name));
  if (!targets.length) throw new Error('The job has no running allocations.');
  const known = new Map();
  for (const { ID } of progress ? targets : []) known.set(ID, await progress(ID));
  const healthy = ({ ID }) => known.get(ID)?.Status === 'healthy';
  targets.sort((a, b) => healthy(a) - healthy(b));
  for (const [done, { ID, Name }] of targets.entries()) {
    report({ done, total: targets.length, name: Name });
    try {
      const pace = (attempt) => progress && retryUntil(known.get(ID).Timeout, wait, attempt);
      await pace(async () => {
        const { Reason: reason } = await turn(ID);
        report({ done, total: targets.length, name: Name, reason });
        return reason;
      });
      const before = await read(ID);
      if (!isRunning(before)) continue;
      await restart(ID);
      do await wait();
      while (!hasRestarted(before, await read(ID)));
      await pace(async () => {
        const { Status, Reason } = await progress(ID);
        if (Status === 'unhealthy') throw new Error(Reason);
        return Status !== 'healthy' && 'it is not healthy after its healthy_deadline';
      });
    } catch (error) {
      const left = targets.length - done - 1;
      const rest = left ? ` ${count(left, 'more allocation')} ${left === 1 ? 'was' : 'were'} not restarted.` : '';
      throw new Error(`The restart stopped at ${Name} (${short(ID)}): ${error.message.replace(/\.$/, '')}.${rest}`);
    }
  }
}
