// SPDX-License-Identifier: Apache-2.0
// Hooks that keep API responses up to date. They never poll: they refetch after an event, use blocking queries, or
// retry after an error.
import { useState } from 'preact/hooks';
import { isTransient, request, token } from './api.js';
import { region } from './route.js';
import { pause, useWork } from './signal.js';
import { link, onEvent } from './stream.js';

const RETRY_MS = 2000;
const DRAW_MS = 200;

// Runs `work(abort, live)` while the agent is reachable, and restarts it after each reconnect. `live` is false if the
// ACL token may not read the event stream.
export function useLinked(work, inputs) {
  const now = link.use();
  useWork(
    (abort) => {
      if (['live', 'refused', 'failing'].includes(now.state)) work(abort, now.state !== 'refused');
    },
    [now, ...inputs],
  );
}

// Holds the latest response for an API path. It is kept after a transient error, and cleared when the path or the ACL
// token changes.
function useResponse(path) {
  const key = `${token.use()} ${path}`;
  const [answer, setAnswer] = useState({});
  return [
    answer.key === key ? answer : {},
    (next) =>
      setAnswer((old) => ({ ...(old.key === key && next.error && isTransient(next.error) ? old : {}), ...next, key })),
  ];
}

// A wake-up signal for one waiter: wait() resolves once ring() has been called since the last arm().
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
      if (isTransient(error)) {
        await pause(RETRY_MS, abort);
        continue;
      }
      if (!changed) return;
    }
    // Throttles refetching in proportion to the response size.
    await pause(Math.min(5000, DRAW_MS + size / 1000), abort);
    await changed?.wait();
  }
}

// Fetches an API path, keeps the response up to date, and returns {data, error, reload}. If the predicate `when` is
// given, it refetches after each event that matches. Otherwise it uses blocking queries.
export function useQuery(path, when, { also } = {}) {
  const [answer, show] = useResponse(path);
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

// Caches the last few lists, so that returning to a large one shows it at once while it reloads.
const KEPT_MAX = 4;
const kept = new Map();
for (const source of [token, region]) source.on(() => kept.clear());

function keep(path, data) {
  kept.delete(path);
  kept.set(path, data);
  if (kept.size > KEPT_MAX) kept.delete(kept.keys().next().value);
  return data;
}

// Fetches an allocation list once, and keeps it current by applying events to it. The predicate `mine` selects the
// allocations that belong in the list. The predicate `again` selects events after which the whole list is refetched.
export function useAllocs(path, mine = () => true, again = (event) => event.Type === 'JobDeregistered') {
  const [answer, show] = useResponse(path);
  useLinked(
    (abort, live) => {
      const changed = live ? bell() : null;
      const told = new Map(); // updates from events, possibly newer than the list being fetched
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
