// SPDX-License-Identifier: Apache-2.0
// The global keyboard shortcuts, and the dialog that lists them.
import { useLayoutEffect } from 'preact/hooks';
import { go } from '../data/route.js';
import { CloseButton, Dialog } from './action.jsx';

const KEYS = [
  ['Ctrl K', 'Search everything'],
  ['/', 'Filter the list'],
  ['↓ ↑ j k', 'Move through a list'],
  ['Enter', 'Open the row'],
  ['Ctrl Enter', 'Plan the job'],
  ['Ctrl ]', 'Leave the terminal'],
];

// `show` opens the dialog "search" or "shortcuts".
export function useShortcuts(sections, show) {
  useLayoutEffect(() => {
    let previous;
    const actionFor = ({ key, target, ctrlKey, metaKey, altKey }) => {
      if (altKey || target.closest?.('dialog, .xterm')) return null;
      if (ctrlKey || metaKey) return key === 'k' && (() => show('search'));
      if (key === 'ArrowDown' && target.type === 'search')
        return () => document.querySelector('main tbody a[tabindex="0"]')?.focus();
      if (target.closest?.('input, textarea, select, [contenteditable]')) return null;
      const section = previous === 'g' && sections.find((each) => each.key === key);
      previous = section ? null : key;
      if (section) return () => go(`/ui/${section.path}`);
      const filter = document.querySelector('main input[type=search]');
      if (key === '/') return () => (filter ? filter.focus() : show('search'));
      return key === '?' && (() => show('shortcuts'));
    };
    const onKeyDown = (event) => {
      const action = actionFor(event);
      if (!action) return;
      event.preventDefault();
      event.stopPropagation();
      action();
    };
    addEventListener('keydown', onKeyDown, true);
  }, []);
}

export const ShortcutsDialog = ({ sections, onClose }) => (
  <Dialog title="Keyboard shortcuts" kind="wide" onClose={onClose}>
    <dl class="keys">
      {[...KEYS, ...sections.map(({ key, name }) => [`g ${key}`, name])].map(([keys, text]) => (
        <div>
          <dt>
            <kbd>{keys}</kbd>
          </dt>
          <dd>{text}</dd>
        </div>
      ))}
    </dl>
    <div class="row end">
      <CloseButton />
    </div>
  </Dialog>
);
