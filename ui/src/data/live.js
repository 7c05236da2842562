// SPDX-License-Identifier: Apache-2.0
// Answers of the API that stay true. None of these asks again because time has passed: only after an event, by a
// blocking query, or to get over a failure.
import { useState } from 'preact/hooks';
import { passing, request, token } from './api.js';
import { pause, useWork } from './signal.js';
import { link, onEvent } from './stream.js';

const RETRY_MS = 2000;
const DRAW_MS = 200;

// Runs `work(abort, live)` while the agent can be reached, and from its beginning after each interruption.
export function useLinked(work, inputs) {
  const now = link.use();
  useWork(
    (abort) => {
      if (['live', 'refused', 'troubled'].includes(now.state)) work(abort, now.state !== 'refused');
    },
    [now, ...inputs],
  );
}

// What was read for another path or token is never shown; what was read before an interruption is.
function useAnswer(path) {
  const key = `${token.use()} ${path}`;
  const [answer, setAnswer] = useState({});
  return [
    answer.key === key ? answer : {},
    (next) =>
      setAnswer((old) => ({ ...(old.key === key && next.error && passing(next.error) ? old : {}), ...next, key })),
  ];
}

// Lets one loop sleep until it is rung for; a ring in between is not lost.
function bell() {
  let ring;
  let rung;
  const arm = () => {
    rung = new Promise((resolve) => {
      ring = resolve;
    });
  };
  arm();
  return { ring: () => ring(), arm, wait: () => rung };
}

async function keepReading({ path, abort, changed, also, got, failed }) {
  let index = 0;
  while (!abort.aborted) {
    changed?.arm();
    let size = 0;
    try {
      const wait = !changed && index ? `${path.includes('?') ? '&' : '?'}index=${index}` : '';
      const response = await request(path + wait, { abort, also });
      index = Number(response.headers.get('X-Nomad-Index'));
      const text = await response.text();
      size = text.length;
      got(JSON.parse(text), index);
      if (!changed && !index) return;
    } catch (error) {
      if (abort.aborted) return;
      failed(error);
      index = 0;
      if (passing(error)) {
        await pause(RETRY_MS, abort);
        continue;
      }
      if (!changed) return;
    }
    // In a storm of changes, a long list is read less often than a short one.
    await pause(Math.min(5000, DRAW_MS + size / 1000), abort);
    await changed?.wait();
  }
}

// {data, error, reload}. With `when`, it is read again after each event that this accepts; else by blocking queries.
export function useQuery(path, when, { also } = {}) {
  const [answer, show] = useAnswer(path);
  const [round, setRound] = useState(0);
  useLinked(
    (abort, live) => {
      if (!path) return;
      const changed = when && live ? bell() : null;
      if (changed) onEvent((event) => when(event) && changed.ring(), abort);
      keepReading({ path, abort, changed, also, got: (data) => show({ data }), failed: (error) => show({ error }) });
    },
    [path, round],
  );
  return { ...answer, reload: () => setRound((count) => count + 1) };
}

export const topics =
  (...names) =>
  (event) =>
    names.includes(event.Topic);
export const never = () => false;
export const ofJob =
  (id, namespace, ...names) =>
  (event) =>
    names.includes(event.Topic) &&
    event.Namespace === namespace &&
    (event.Key === id || event.FilterKeys?.includes(id));

// The last few lists, to show while they are read anew: going back to a large one takes no time.
const KEPT_MAX = 4;
const kept = new Map();
token.on(() => kept.clear());

function keep(path, data) {
  kept.delete(path);
  kept.set(path, data);
  if (kept.size > KEPT_MAX) kept.delete(kept.keys().next().value);
  return data;
}

// A list of allocations that is read once and then kept up by the events themselves, so that one change among ten
// thousand costs one. `mine` picks those that belong in it; `again` the events after which it is read anew.
export function useAllocs(path, mine = () => true, again = (event) => event.Type === 'JobDeregistered') {
  const [answer, show] = useAnswer(path);
  useLinked(
    (abort, live) => {
      const changed = live ? bell() : null;
      const told = new Map(); // by events, and perhaps newer than the list that is on its way
      let rows;
      let listed = 0;
      let timer;
      const draw = () => {
        timer = null;
        if (!abort.aborted) show({ data: keep(path, [...rows.values()]) });
      };
      const apply = (alloc) => rows.set(alloc.ID, { JobVersion: rows.get(alloc.ID)?.JobVersion, ...alloc });
      onEvent((event) => {
        if (again(event)) changed?.ring();
        if (event.Topic !== 'Allocation' || event.Index <= listed || !mine(event.Payload.Allocation)) return;
        const { Metrics, Resources, TaskResources, SharedResources, ...alloc } = event.Payload.Allocation;
        told.set(alloc.ID, { index: event.Index, alloc });
        if (!rows) return;
        apply(alloc);
        timer ??= setTimeout(draw, DRAW_MS + rows.size / 20);
      }, abort);
      const got = (list, index) => {
        listed = index;
        rows = new Map((list ?? []).map((alloc) => [alloc.ID, alloc]));
        for (const [id, change] of told) change.index > index ? apply(change.alloc) : told.delete(id);
        draw();
      };
      keepReading({ path, abort, changed, got, failed: (error) => show({ error }) });
    },
    [path],
  );
  return answer.key ? answer : { data: kept.get(path) };
}
