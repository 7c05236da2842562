// SPDX-License-Identifier: Apache-2.0
// Client-side routing and the URLs of objects. The CLI's hints link to the same URLs.
import { signal } from './signal.js';

const here = () => ({ path: location.pathname.replace(/^\/ui\/?/, ''), query: new URLSearchParams(location.search) });
export const place = signal(here());

export function go(href, { replace } = {}) {
  history[replace ? 'replaceState' : 'pushState'](null, '', href);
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

export function startRouting() {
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
  edit: (id, namespace) => `/ui/run/${escape(id)}@${escape(namespace)}`,
  alloc: (id) => `/ui/allocations/${escape(id)}`,
  node: (id) => `/ui/clients/${escape(id)}`,
  eval: (id) => `/ui/evaluations?currentEval=${escape(id)}`,
  service: (name, namespace) => `/ui/services/${escape(name)}@${escape(namespace)}`,
  variable: (path, namespace) => `/ui/variables/var/${escape(path)}@${escape(namespace)}`,
};
