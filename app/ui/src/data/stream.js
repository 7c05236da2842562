// SPDX-License-Identifier: Apache-2.0
// The tab's single event stream. Browsers allow six connections per host across all tabs, so a hidden tab closes its
// stream, and catches up when it becomes visible.
import { records, request, token } from './api.js';
import { region } from './route.js';
import { pause, signal } from './signal.js';

// The status of the event stream. `state` is connecting, live, refused (the token may not read events), failing (the
// agent returned an error, given in `reason`), unreachable or hidden (the tab is not visible). Events may be missed
// whenever the state changes, so subscribers refetch their data.
export const link = signal({ state: 'connecting' });

const SILENCE_MS_MAX = 75_000; // the agent sends a heartbeat every 30 s
const PROBE_INTERVAL_MS = 7000;
const PROBE_TIMEOUT_MS = 10_000;
const listeners = new Set();

// The origins of the region's other servers, as the agent last reported them.
export const otherServers = signal([]);

export function onEvent(listener, abort) {
  listeners.add(listener);
  abort.addEventListener('abort', () => listeners.delete(listener));
}

// Returns a recent state index at which to start the event stream. Without one, the stream replays the last hundred
// changes, which can hold thousands of allocations. No update is missed, since all lists are fetched after the stream
// has opened.
async function reachedIndex(abort) {
  const indexOf = (response) => Number(response.headers.get('X-Nomad-Index'));
  const ask = (list) => request(`/v1/${list}?namespace=*&prefix=00000000`, { abort }).then(indexOf, () => 0);
  return Math.max(...(await Promise.all(['allocations', 'nodes'].map(ask))));
}

async function listen(abort) {
  const connection = new AbortController();
  const cut = () => connection.abort();
  let silence = setTimeout(cut, SILENCE_MS_MAX);
  abort.addEventListener('abort', cut);
  try {
    const index = await reachedIndex(connection.signal);
    const response = await request(`/v1/event/stream?namespace=*&index=${index && index + 1}`, {
      abort: connection.signal,
    });
    link.set({ state: 'live' });
    for await (const { Events } of records(response)) {
      clearTimeout(silence);
      silence = setTimeout(cut, SILENCE_MS_MAX);
      for (const event of Events ?? []) for (const listener of listeners) listener(event);
    }
  } finally {
    clearTimeout(silence);
    abort.removeEventListener('abort', cut);
    cut();
  }
}

async function follow(abort) {
  for (let delay = 250; !abort.aborted; delay = Math.min(2 * delay, 4000)) {
    const error = await listen(abort).catch((thrown) => thrown);
    if (abort.aborted) return;
    const disabled = error?.message?.includes('enable_event_broker');
    if (error?.status === 403 || disabled) return link.set({ state: 'refused' });
    if (link.get().state === 'live') delay = 250;
    const next = error?.status ? { state: 'failing', reason: error.message } : { state: 'unreachable' };
    if (link.get().state !== next.state) link.set(next);
    await pause(delay, abort);
  }
}

// Returns whether the agent responds at all. A machine that has lost power closes no connection.
async function probe() {
  try {
    const response = await request('/v1/status/servers', { abort: AbortSignal.timeout(PROBE_TIMEOUT_MS) });
    const others = (await response.json()).Servers.filter((origin) => origin !== location.origin);
    if (`${others}` !== `${otherServers.get()}`) otherServers.set(others);
    return true;
  } catch (error) {
    return Boolean(error.status);
  }
}

export function startStream() {
  let controller;
  const connect = (state) => {
    controller?.abort();
    controller = new AbortController();
    link.set({ state: document.hidden ? 'hidden' : state });
    if (!document.hidden) follow(controller.signal);
  };
  const restart = () => connect('connecting');
  const watch = async () => {
    const responds = document.hidden || (await probe());
    // In both cases, the current connection may wait for ever.
    if (responds === (link.get().state === 'unreachable')) connect('unreachable');
    setTimeout(watch, PROBE_INTERVAL_MS);
  };
  watch();
  token.on(restart);
  region.on(restart);
  document.addEventListener('visibilitychange', restart);
  restart();
}
