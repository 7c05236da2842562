// SPDX-License-Identifier: Apache-2.0
// The global search dialog.
import { useLayoutEffect, useState } from 'preact/hooks';
import { count, matcher } from '../data/model.js';
import { go } from '../data/route.js';
import { listUnindexed, search } from '../data/search.js';
import { pause, useWork } from '../data/signal.js';
import { CloseButton, Dialog } from './action.jsx';
import { Marked } from './logs.jsx';

const DEBOUNCE_MS = 120;
const CHARS_MIN = 2;

export function SearchDialog({ sections, onClose }) {
  const [text, setText] = useState('');
  const [found, setFound] = useState({});
  const [cursor, setCursor] = useState(0);
  const [unindexed] = useState(listUnindexed);
  const [entered, setEntered] = useState(false); // Enter was pressed, perhaps before the results arrived
  useWork(
    async (abort) => {
      if (text.length < CHARS_MIN) return setFound({});
      await pause(DEBOUNCE_MS, abort);
      const next = await search(text, unindexed, abort);
      if (!abort.aborted) setFound({ ...next, text });
    },
    [text],
  );
  const busy = text.length >= CHARS_MIN && found.text !== text;
  const results = [
    ...sections
      .filter(({ name }) => matcher(text)(name))
      .map(({ name, path }) => ({ kind: 'Page', name, href: `/ui/${path}` })),
    ...(found.results ?? []),
  ];
  useLayoutEffect(() => {
    document.getElementById(`result-${cursor}`)?.scrollIntoView({ block: 'nearest' });
    if (!entered || busy || !results[cursor]) return;
    onClose();
    go(results[cursor].href);
  }, [cursor, entered, busy]);
  const onInput = ({ target }) => {
    setText(target.value.trim());
    setCursor(0);
    setEntered(false);
  };
  const onKeyDown = (event) => {
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (step) setCursor((cursor + step + results.length) % results.length || 0);
    else if (event.key === 'Enter' && !event.isComposing) setEntered(true);
    else return;
    event.preventDefault();
  };
  const summary = `${count(results.length, 'result')}${found.truncated ? '. More match; keep typing.' : ''}`;
  return (
    <Dialog title="Search" kind="search" onClose={onClose}>
      <input
        role="combobox"
        aria-label="Search"
        aria-controls="results"
        aria-expanded={results.length > 0}
        aria-activedescendant={results[cursor] && `result-${cursor}`}
        placeholder="Search by name or ID"
        autocomplete="off"
        autocapitalize="off"
        spellcheck={false}
        onInput={onInput}
        onKeyDown={onKeyDown}
      />
      <div id="results" role="listbox" aria-label="Results" aria-busy={busy} hidden={!results.length}>
        {results.map(({ kind, name, detail, href }, at) => (
          <a
            id={`result-${at}`}
            role="option"
            aria-selected={at === cursor}
            tabIndex={-1}
            href={href}
            onClick={onClose}
          >
            <b>
              <Marked line={name} word={text} />
            </b>
            <span class="dim grow">{detail}</span>
            <span class="tag">{kind}</span>
          </a>
        ))}
      </div>
      <div class="row">
        <span class="dim grow" role="status">
          {busy ? 'Searching…' : (found.error?.message ?? summary)}
        </span>
        <CloseButton />
      </div>
    </Dialog>
  );
}
