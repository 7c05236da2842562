// SPDX-License-Identifier: Apache-2.0
// The log viewer, for a task's output or an agent's log.
import { useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import { download, isTransient, pieces, request, v1 } from '../data/api.js';
import { useLinked } from '../data/live.js';
import { count, number, short } from '../data/model.js';
import { useParam } from '../data/route.js';
import { pause } from '../data/signal.js';
import { Action } from './action.jsx';
import { Choice, Empty, Problem, Search } from './basics.jsx';
import { useWindow } from './table.jsx';

const TAIL_BYTES = 1 << 20;
const LINES_MAX = 50_000;
const LINE_CHARS_MAX = 4000; // longer lines are split
const LINE_PX = 20; // must match the height in the style sheet
export const ESCAPES = /\x1b\[[0-9;?]*[A-Za-z]|\r/g;

// Appends a chunk to `lines`, whose last element is the unfinished line.
function append(lines, piece) {
  for (const line of (lines.pop() + piece).split('\n')) {
    const plain = line.replace(ESCAPES, '');
    for (let at = 0; at === 0 || at < plain.length; at += LINE_CHARS_MAX)
      lines.push(plain.slice(at, at + LINE_CHARS_MAX));
  }
}

// Streams a log as an array of lines. After a reconnect, a task's lines are replaced by a fresh tail, so that none
// appears twice; an agent sends only new lines, which are appended. `held` means that the user is not following the
// output and may be reading the oldest lines, so up to 2 * LINES_MAX lines are kept.
function useLines(path, taskState, held) {
  const history = useMemo(() => [''], [path]);
  const [answer, setAnswer] = useState({});
  useLinked(
    async (abort) => {
      while (!abort.aborted) {
        const lines = taskState ? [''] : history;
        let timer;
        const draw = () => {
          timer = null;
          if (!abort.aborted) setAnswer({ path, lines: lines.slice(0, lines.at(-1) ? undefined : -1) });
        };
        try {
          const response = await request(path, { abort });
          timer = setTimeout(draw, 100);
          for await (const piece of pieces(response)) {
            append(lines, piece);
            lines.splice(0, lines.length - (held.current ? 2 : 1) * LINES_MAX);
            timer ??= setTimeout(draw, 100);
          }
          if (taskState === 'dead') return;
        } catch (error) {
          if (error.status) setAnswer({ path, error });
          if (!isTransient(error)) return;
        }
        await pause(2000, abort);
      }
    },
    [path, taskState],
  );
  return answer.path === path ? answer : {};
}

export function Marked({ line, word }) {
  if (!word) return line;
  const parts = line.split(new RegExp(`(${word.replace(/[^\w\s]/g, '\\$&')})`, 'i'));
  return parts.map((part, at) => (at % 2 ? <mark>{part}</mark> : part));
}

export function LogView({ path, taskState, empty, tools, children }) {
  const [search, setSearch] = useParam('q');
  const [follow, setFollow] = useState(true);
  const held = useRef();
  held.current = !follow;
  const { lines, error } = useLines(path, taskState, held);
  const found = useMemo(
    () => (lines ?? []).filter((line) => !search || line.toLowerCase().includes(search.toLowerCase())),
    [lines, search],
  );
  const { scroller, shown, above, below } = useWindow(found.length, LINE_PX);
  const top = useRef(0);
  useLayoutEffect(() => {
    if (follow) scroller.current.scrollTop = scroller.current.scrollHeight;
  }, [found, follow]);
  const onScroll = ({ target: box }) => {
    const atEnd = box.scrollHeight - box.scrollTop - box.clientHeight < LINE_PX;
    if (box.scrollTop < top.current && !atEnd) setFollow(false);
    if (box.scrollTop > top.current && atEnd) setFollow(true);
    top.current = box.scrollTop;
  };
  return (
    <>
      <div class="row">
        {children}
        <Search label="Filter lines" value={search} onInput={setSearch} />
        <span class="dim grow">
          {search && `${number(found.length)} of `}
          {count(lines?.length ?? 0, 'line')}
        </span>
        <button aria-pressed={follow} onClick={() => setFollow(!follow)}>
          Follow
        </button>
        {tools}
      </div>
      {error && <Problem error={error} what="this log" />}
      <div
        class="console log"
        ref={scroller}
        tabIndex={0}
        role="log"
        aria-label="Log"
        aria-live="off"
        onScroll={onScroll}
      >
        <div style={{ paddingTop: above, paddingBottom: below }}>
          {shown.map((at) => (
            <div key={at} class="line">
              <Marked line={found[at]} word={search} />
            </div>
          ))}
        </div>
        {lines && !found.length && <Empty>{search ? 'No matching lines.' : empty}</Empty>}
      </div>
    </>
  );
}

export function Logs({ id, task, state, children }) {
  const [initial] = useState(state.Failed ? 'stderr' : 'stdout');
  const [type, setType] = useParam('type', initial);
  const path = v1`client/fs/logs/${id}?task=${task}&type=${type}&plain=true`;
  const save = () => download(`${path}&origin=start`, `${task}-${short(id)}.${type}.log`);
  return (
    <LogView
      path={`${path}&follow=true&origin=end&offset=${TAIL_BYTES}`}
      taskState={state.State}
      empty={`No output on ${type}.`}
      tools={<Action run={save}>Download</Action>}
    >
      {children}
      <Choice label="Output" of={['stdout', 'stderr']} value={type} onPick={setType} />
    </LogView>
  );
}
