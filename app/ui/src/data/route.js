// SPDX-License-Identifier: Apache-2.0
// Client-side routing and the URLs of objects. The CLI's hints link to the same URLs.
import { options } from 'preact';
import { signal } from './signal.js';

const here = () => ({
  path: location.pathname.replace(/^\/ui\/?|\/$/g, ''),
  query: new URLSearchParams(location.search),
});
export const place = signal(here());

// The region in the page's URL. If it is empty, the agent uses its own.
export const region = signal(place.get().query.get('region') ?? '');
place.on(({ query }) => region.set(query.get('region') ?? ''));

// Adds the selected region to a page URL or API path that names none.
export function inRegion(href) {
  if (!region.get() || /[?&]region=/.test(href)) return href;
  return `${href}${href.includes('?') ? '&' : '?'}region=${encodeURIComponent(region.get())}`;
}

// Every link names the region, so that it can be copied or opened in a new tab.
const nextHook = options.vnode;
options.vnode = (vnode) => {
  if (vnode.type === 'a' && vnode.props.href?.startsWith('/ui/')) vnode.props.href = inRegion(vnode.props.href);
  nextHook?.(vnode);
};

export function go(href, { replace } = {}) {
  history[replace ? 'replaceState' : 'pushState'](null, '', inRegion(href));
  place.set(here());
}

// Stores component state in a query parameter, so that it survives a reload and can be shared.
export function useParam(name, fallback = '') {
  const set = (value) => {
    const query = new URLSearchParams(location.search);
    value && value !== fallback ? query.set(name, value) : query.delete(name);
    go(`${location.pathname}?${query}`.replace(/\?$/, ''), { replace: true });
  };
  return [place.use().query.get(name) ?? fallback, set];
}

// `redirect(path, query)` may return a URL that replaces the one with which the page was opened.
export function startRouting(redirect) {
  const target = redirect(place.get().path, place.get().query);
  if (target) go(target, { replace: true });
  addEventListener('popstate', () => place.set(here()));
  addEventListener('click', (event) => {
    const link = event.target.closest?.('a[href^="/ui/"]:not([target])');
    if (!link || event.button || event.ctrlKey || event.metaKey || event.shiftKey || event.altKey) return;
    event.preventDefault();
    go(link.getAttribute('href'));
  });
}

function decode(text) {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

// Parses a path such as "web@prod/versions". The ID may contain slashes, and the namespace is optional.
export function named(rest, tabs = []) {
  const last = rest.slice(rest.lastIndexOf('/') + 1);
  const tab = rest.includes('/') && tabs.includes(last) ? last : '';
  const name = tab ? rest.slice(0, -tab.length - 1) : rest;
  const [, id = name, namespace = 'default'] = name.match(/^(.*)@([^@/]+)$/) ?? [];
  return { id: decode(id), namespace: decode(namespace), tab };
}

const escape = encodeURIComponent;
export const to = {
  job: (id, namespace) => `/ui/jobs/${escape(id)}@${escape(namespace)}`,
  record: (id, namespace) => `/ui/runs/${escape(id)}@${escape(namespace)}`,
  edit: (id, namespace) => `/ui/run/${escape(id)}@${escape(namespace)}`,
  alloc: (id) => `/ui/allocations/${escape(id)}`,
  node: (id) => `/ui/clients/${escape(id)}`,
  pool: (name) => `/ui/pools/${escape(name)}`,
  namespace: (name) => `/ui/namespaces/${escape(name)}`,
  policy: (name) => `/ui/policies/${escape(name)}`,
  role: (id) => `/ui/roles/${escape(id)}`,
  volume: (type, id, namespace) => `/ui/volumes/${type}/${escape(id)}@${escape(namespace)}`,
  eval: (id) => `/ui/evaluations?currentEval=${escape(id)}`,
  service: (name, namespace) => `/ui/services/${escape(name)}@${escape(namespace)}`,
  variable: (path, namespace) => `/ui/variables/var/${escape(path)}@${escape(namespace)}`,
};
