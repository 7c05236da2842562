// SPDX-License-Identifier: Apache-2.0
// An observable value for components, and abortable sleeps and effects.
import { useEffect, useState } from 'preact/hooks';

export function signal(value) {
  const listeners = new Set();
  const self = {
    get: () => value,
    set(next) {
      if (next === value) return;
      value = next;
      for (const listener of [...listeners]) listener(next);
    },
    on(listener) {
      listeners.add(listener);
      return () => listeners.delete(listener);
    },
    use() {
      const [, show] = useState(value);
      useEffect(() => {
        show(value);
        return self.on(show);
      }, []);
      return value;
    },
  };
  return self;
}

export function pause(ms, abort) {
  return new Promise((resolve) => {
    const end = () => {
      clearTimeout(timer);
      abort.removeEventListener('abort', end);
      resolve();
    };
    const timer = setTimeout(end, ms);
    abort.addEventListener('abort', end);
  });
}

// Runs `work(abort)` while the component is mounted, and restarts it when one of `inputs` changes.
export function useWork(work, inputs) {
  useEffect(() => {
    const controller = new AbortController();
    work(controller.signal);
    return () => controller.abort();
  }, inputs);
}
