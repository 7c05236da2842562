// SPDX-License-Identifier: Apache-2.0
// The token's effective capabilities, which the servers compute. They decide only what the web UI offers.
import { json, token } from './api.js';
import { place, region } from './route.js';
import { signal } from './signal.js';
import { link } from './stream.js';

// The response of /v1/acl/capabilities, or null while it loads. It is {invalid: true} if the servers reject the token,
// and {unknown: true} if they cannot tell, as during an upgrade. Everything is offered then.
export const access = signal(null);

let latest = 0;
export async function refreshAccess() {
  const round = ++latest;
  const next = await json('/v1/acl/capabilities').catch((error) =>
    error.status === 403 ? { invalid: true } : (access.get() ?? { unknown: true }),
  );
  if (round === latest && JSON.stringify(next) !== JSON.stringify(access.get())) access.set(next);
}

// A blocking query would occupy one of the browser's few connections, so this refreshes on navigation instead.
export function startAccess() {
  for (const source of [token, region])
    source.on(() => {
      access.set(null);
      refreshAccess();
    });
  let { path } = place.get();
  place.on((next) => {
    if (next.path !== path) refreshAccess();
    path = next.path;
  });
  link.on(({ state }) => ['live', 'refused'].includes(state) && refreshAccess());
  refreshAccess();
}

// Checks for one of the capabilities in `need`, such as "submit-job|scale-job" or "node:read". `name` is a namespace
// or node pool; without it, any will do.
export function allows(granted, need, name) {
  if (!need || granted?.unknown || granted?.Cluster?.includes('management')) return true;
  if (!granted?.Cluster) return false;
  const within = (scopes) => Object.entries(scopes).flatMap(([key, list]) => (!name || key === name ? list : []));
  const held =
    name && need.startsWith('node_pool:')
      ? within(granted.NodePools)
      : [...granted.Cluster, ...within(granted.Namespaces)];
  return need.split('|').some((capability) => held.includes(capability));
}

export function useCan() {
  const granted = access.use();
  return (need, name) => allows(granted, need, name);
}

export const canExec = (can, namespace, task) =>
  can('alloc-exec', namespace) && (task.Driver !== 'raw_exec' || can('alloc-node-exec', namespace));

export const hasNoAccess = (granted) =>
  !granted.unknown && !granted.Cluster?.length && !Object.keys(granted.Namespaces ?? {}).length;
