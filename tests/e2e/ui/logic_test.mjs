// SPDX-License-Identifier: Apache-2.0
// Tests the web UI's pure functions, without a browser.
import assert from 'node:assert/strict';
import test from 'node:test';
import { diffValue, volumesOf } from '../../../app/ui/src/data/model.js';
import { restartInTurn } from '../../../app/ui/src/data/restart.js';
import {
  allocDetails,
  commandOf,
  healthCounts,
  healthFilters,
  jobHealth,
  quotaRows,
  timeLeft,
} from '../../../app/ui/src/data/summaries.js';

test('a diff shows durations as a job file has them', () => {
  assert.equal(diffValue('KillTimeout', '5000000000'), '5s');
  assert.equal(diffValue('HealthyDeadline', '5400500000000'), '1h30m0.5s');
  assert.equal(diffValue('Delay', '0'), '0');
  assert.equal(diffValue('DiskMB', '2000000'), '2000000');
  assert.equal(diffValue('Interval', ''), '""');
});

test('filters count runs apart from the jobs that they are folded under', () => {
  const job = (ID, Status, ParentID = '') => ({ ID, Status, ParentID, Namespace: 'default' });
  const jobs = [
    job('cron', 'scheduled'),
    job('cron/1', 'complete', 'cron'),
    job('cron/2', 'complete', 'cron'),
    job('cron/3', 'failed', 'cron'),
    job('purged/1', 'complete', 'purged'),
  ];
  const labels = (matches) => healthFilters(jobs, matches).map(([, label]) => label);
  assert.deepEqual(labels(Boolean), ['1 complete + 2 runs', '1 failed run', '1 scheduled']);
  assert.deepEqual(labels(({ ID }) => ID === 'cron/1'), ['1 complete run']);
});

test('allocations with failing checks do not count as running', () => {
  const Health = { Status: 'deploying', Running: 2, Starting: 1, Unhealthy: 2 };
  const counts = (health) => ['running', 'unhealthy', 'starting'].map((name) => healthCounts(health)[name]);
  assert.equal(jobHealth({ Health }), 'unhealthy');
  assert.equal(jobHealth({ Health: { Status: 'waiting', Unknown: 1, Queued: 0 } }), 'unreachable');
  assert.deepEqual(counts(Health), [0, 2, 1]);
  assert.equal(jobHealth({ Health: { ...Health, Unhealthy: 1 } }), 'deploying');
  assert.equal(jobHealth({ Health: { Status: 'deploying', Running: 0 } }), 'deploying');
  assert.deepEqual(counts({ ...Health, Status: 'degraded', Unhealthy: 1 }), [2, 1, 0]);
});

test('a failed allocation is summed up by its cause', () => {
  const details = (events, more) => {
    const Events = [{ Type: 'Started' }, ...events, { Type: 'Not Restarting', FailsTask: true }];
    const TaskStates = { t: { Failed: true, Events } };
    return allocDetails({ ClientStatus: 'failed', DesiredStatus: 'run', TaskStates, ...more });
  };
  const exit = (ExitCode, Message) => ({ Type: 'Terminated', ExitCode, Message });
  const driver = { Type: 'Driver Failure', DisplayMessage: 'no such file' };
  assert.equal(details([exit(3)]), 'exit code 3');
  assert.equal(details([exit(0), { Type: 'Restarting', StartDelay: 1 }, driver]), 'Driver Failure: no such file');
  assert.equal(details([exit(0, 'plugin died')]), 'plugin died');
  const signaled = { Type: 'Restart Signaled', DisplayMessage: 'unhealthy' };
  assert.equal(details([signaled, exit(0)]), 'Restart Signaled: unhealthy');
  assert.equal(details([exit(3)], { DesiredStatus: 'stop', NextAllocation: 'b' }), 'exit code 3, rescheduled');
});

test('a per_alloc volume has the index of its allocation', () => {
  const Tasks = [{ Name: 't', VolumeMounts: [{ Volume: 'data', Destination: '/srv' }] }];
  const Job = { TaskGroups: [{ Name: 'g', Tasks, Volumes: { data: { Source: 'db', PerAlloc: true } } }] };
  const [{ Name, Source, mounts }] = volumesOf({ Name: 'a[1].g[12]', TaskGroup: 'g', Job });
  assert.deepEqual([Name, Source, mounts], ['data', 'db[12]', ['t: /srv']]);
});

// Restarts the allocations a, b and c. Each reports its old state once more, then "pending", and then `outcome(id)`.
async function restartThree(outcome, log, pacing = {}) {
  const alloc = (ID, ClientStatus = 'running', Restarts = 0) => ({
    ID,
    Name: ID,
    ClientStatus,
    DesiredStatus: 'run',
    TaskStates: { t: { State: ClientStatus, Restarts } },
  });
  let states = [];
  await restartInTurn([alloc('c'), alloc('a'), alloc('b'), alloc('old', 'complete')], {
    read: async (id) => states.shift() ?? alloc(id),
    restart: async (id) => {
      assert.deepEqual(states, [], 'the previous allocation is still down');
      log.push(id);
      states = [alloc(id), alloc(id, 'pending', 1), alloc(id, outcome(id), 1)];
    },
    wait: async () => {},
    report: () => {},
    ...pacing,
  });
}

test('a service restarts in its turn, and stops at the first unhealthy allocation', async () => {
  const log = [];
  const pacing = {
    turn: async (id) => ({ Reason: log.push(`ask ${id}`) < 2 ? 'the budget is used' : '' }),
    progress: async (id) => ({ Status: log.includes(id) ? 'unhealthy' : 'healthy', Reason: 'crashed', Timeout: 6e10 }),
  };
  const restarting = restartThree(() => 'running', log, pacing);
  await assert.rejects(restarting, /crashed/);
  assert.deepEqual(log, ['ask a', 'ask a', 'a']);
});

test('a job restarts one allocation at a time', async () => {
  const log = [];
  await restartThree(() => 'running', log);
  assert.deepEqual(log, ['a', 'b', 'c']);
});

test('a restart stops at the first allocation that fails', async () => {
  const log = [];
  await assert.rejects(restartThree((id) => (id === 'b' ? 'failed' : 'running'), log), {
    message: 'The restart stopped at b (b): its status is failed. 1 more allocation was not restarted.',
  });
  assert.deepEqual(log, ['a', 'b']);
});

test('an array is not degraded by its queue, and ends with its outcome', () => {
  const Health = { Status: 'degraded', Running: 2, Queued: 8, Failed: 0, Unknown: 0 };
  assert.equal(jobHealth({ Type: 'batch', Health }), 'running');
  assert.equal(jobHealth({ Type: 'service', Health }), 'degraded');
  assert.equal(jobHealth({ Type: 'batch', Health: { ...Health, Failed: 1 } }), 'degraded');
  assert.equal(jobHealth({ Type: 'batch', Health: { ...Health, Failed: 1, Outcome: 'failed' } }), 'failed');
});

test('a command is shown as it was typed', () => {
  const Config = { command: 'sh', args: ['-c', "echo $${HOME} it's", 3] };
  assert.equal(commandOf({ Config }), "sh -c 'echo ${HOME} it'\\''s' 3");
  assert.equal(commandOf({}), '');
});

test('the time left is that of the oldest running index', () => {
  const index = (Status, minute) => ({ Status, StartTime: new Date(minute * 6e4).toISOString() });
  const Indexes = [index('succeeded', 1), index('running', 5), index('running', 8)];
  assert.equal(timeLeft({ TimeLimit: 600e9, Indexes }, 9 * 6e4), 6 * 6e4);
  assert.equal(timeLeft({ TimeLimit: 0, Indexes }, 0), null);
});

test('a team borrows what exceeds its guarantee', () => {
  const gpus = (Count) => [{ Name: 'gpu', Count }];
  const own = { Hash: 'a', Guaranteed: { Devices: gpus(4) }, RegionLimit: { MemoryMB: 1000, Devices: gpus(8) } };
  const usage = { Used: { a: { RegionLimit: { MemoryMB: 300 } } }, Devices: { gpu: 6.5 } };
  assert.deepEqual(quotaRows({ Limits: [{ Hash: 'elsewhere' }, own] }, usage), [
    { resource: 'gpu', used: 6.5, guaranteed: 4, borrowed: 2.5, limit: 8 },
    { resource: 'Memory', used: 300, guaranteed: null, borrowed: null, limit: 1000 },
  ]);
});
