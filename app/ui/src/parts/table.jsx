// SPDX-License-Identifier: Apache-2.0
// Virtualized tables: only visible rows are in the DOM. A table is one tab stop, and arrow keys move between rows.
import { Virtualizer, elementScroll, observeElementOffset, observeElementRect } from '@tanstack/virtual-core';
import { useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import { compare, sum } from '../data/model.js';
import { go } from '../data/route.js';
import { Empty } from './basics.jsx';

const ROW_PX = 38; // must match the height in the style sheet
const CONTENT_CHARS_MAX = 60;
const PADDING_CHARS = 5;

export function useWindow(count, rowPx, more = {}) {
  const scroller = useRef();
  const [, redraw] = useState();
  const options = {
    count,
    estimateSize: () => rowPx,
    overscan: 12,
    getScrollElement: () => scroller.current,
    initialRect: { width: 0, height: innerHeight },
    onChange: () => redraw({}),
    observeElementRect,
    observeElementOffset,
    scrollToFn: elementScroll,
    ...more,
  };
  const virtual = useMemo(() => new Virtualizer(options), []);
  virtual.setOptions(options);
  useLayoutEffect(() => virtual._didMount(), []);
  useLayoutEffect(() => virtual._willUpdate());
  const shown = virtual.getVirtualItems().map((item) => item.index);
  const [first, last] = [shown[0] ?? 0, shown.at(-1) ?? -1];
  return { scroller, shown, above: `${first * rowPx}px`, below: `${(count - 1 - last) * rowPx}px` };
}

function sorted(rows, column, sign) {
  if (!column) return rows;
  const keyed = rows.map((row) => [column.by(row) ?? '', row]);
  keyed.sort(([a], [b]) => sign * (typeof a === 'number' && typeof b === 'number' ? a - b : compare(a, b)));
  return keyed.map(([, row]) => row);
}

// Returns the columns' CSS widths. Browsers scale percentages down to the space that the pixel widths leave.
function widthsOf(columns, rows) {
  const longest = ({ name, by }) => rows.reduce((most, row) => Math.max(most, by(row)?.length ?? 0), name.length);
  const chars = columns.map((column) =>
    column.width === 'content' ? Math.min(longest(column), CONTENT_CHARS_MAX) + PADDING_CHARS : 0,
  );
  const total = sum(chars, Number);
  return columns.map(({ width }, at) => (chars[at] ? `${(100 * chars[at]) / total}%` : width));
}

// Gives a cell whose text is cut off a tooltip with all of it.
function revealText({ target }) {
  const cell = target.closest('td');
  if (cell) cell.title = cell.scrollWidth > cell.clientWidth ? cell.textContent : '';
}

// A column is {name, by, cell, width}. `by` returns the sort key, which is also shown if there is no `cell`. `href`
// makes each row a link. `order` is a column name, prefixed with "-" for descending order. Columns with the width
// "content" share the free space in proportion to their longest text; the other columns then need widths in pixels.
export function Table({ label, columns, rows, href, order: firstOrder = '', empty, tall }) {
  const [order, setOrder] = useState(firstOrder);
  const [cursor, setCursor] = useState(0);
  const wanted = useRef(false); // the row at the cursor gets the focus as soon as it is drawn
  const sortedBy = order.replace(/^-/, '');
  const list = useMemo(
    () =>
      sorted(
        rows,
        columns.find((column) => column.by && column.name === sortedBy),
        order[0] === '-' ? -1 : 1,
      ),
    [rows, order],
  );
  const widths = useMemo(() => widthsOf(columns, rows), [rows, columns.length]);
  const { scroller, shown, above, below } = useWindow(list.length, ROW_PX);
  const stop = shown.includes(cursor) ? cursor : shown[0];

  useLayoutEffect(() => {
    const link = wanted.current && scroller.current.querySelector(`[aria-rowindex="${cursor + 2}"] a`);
    if (!link) return;
    wanted.current = false;
    link.focus({ preventScroll: true });
    link.scrollIntoView({ block: 'nearest' });
  });
  const onKeyDown = (event) => {
    const step = { ArrowDown: 1, j: 1, ArrowUp: -1, k: -1, PageDown: 15, PageUp: -15, End: 1e9, Home: -1e9 }[event.key];
    if (!step || !href || event.target.closest('dialog')) return;
    event.preventDefault();
    const next = Math.max(0, Math.min(list.length - 1, cursor + step));
    const box = scroller.current;
    box.scrollTop = Math.max((next + 2) * ROW_PX - box.clientHeight, Math.min(box.scrollTop, next * ROW_PX));
    wanted.current = next !== cursor;
    setCursor(next);
  };
  const open = (event, row) => !event.target.closest('a, button, dialog') && !`${getSelection()}` && go(href(row));
  const cell = (column, row) => (column.cell ?? column.by)(row);

  return (
    <div class={`table ${tall ? 'tall' : ''}`} ref={scroller} tabIndex={href || !list.length ? -1 : 0}>
      <table aria-label={label} aria-rowcount={list.length + 1} hidden={!list.length}>
        <thead>
          <tr>
            {columns.map(({ name, by }, at) => (
              <th
                style={{ width: widths[at] }}
                aria-sort={name !== sortedBy ? null : order[0] === '-' ? 'descending' : 'ascending'}
              >
                {by ? <button onClick={() => setOrder(order === name ? `-${name}` : name)}>{name}</button> : name}
              </th>
            ))}
          </tr>
        </thead>
        <tbody onKeyDown={onKeyDown} onMouseOver={revealText}>
          <tr key="above" aria-hidden="true" style={{ height: above }} />
          {shown.map((at) => (
            <tr
              key={at}
              aria-rowindex={at + 2}
              class={href ? 'link' : ''}
              onClick={href && ((event) => open(event, list[at]))}
            >
              {columns.map((column, place) => (
                <td>
                  {href && !place ? (
                    <a href={href(list[at])} tabIndex={at === stop ? 0 : -1} onFocus={() => setCursor(at)}>
                      {cell(column, list[at])}
                    </a>
                  ) : (
                    cell(column, list[at])
                  )}
                </td>
              ))}
            </tr>
          ))}
          <tr key="below" aria-hidden="true" style={{ height: below }} />
        </tbody>
      </table>
      {!list.length && <Empty>{empty ?? `No ${label.toLowerCase()}.`}</Empty>}
    </div>
  );
}
