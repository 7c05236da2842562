// SPDX-License-Identifier: Apache-2.0
// Polls the routes that change without a write to the cluster's state, and therefore have no events.
import { useEffect } from 'preact/hooks';
import { isTransient } from './api.js';
import { never, useQuery } from './live.js';

export const POLL_MS = 3000;

// Like useQuery, but refetches `ms` after each response. useQuery itself retries after transient errors.
export function usePolled(path, { ms = POLL_MS, ...options } = {}) {
  const query = useQuery(path, never, options);
  useEffect(() => {
    if (query.error ? isTransient(query.error) : query.data === undefined) return;
    const timer = setTimeout(query.reload, ms);
    return () => clearTimeout(timer);
  }, [query.data, query.error]);
  return query;
}
