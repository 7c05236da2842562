// SPDX-License-Identifier: Apache-2.0
// Shows what allocations have reserved of a resource beside what is really used.
import { useCan } from '../data/access.js';
import { RESOURCES, percent } from '../data/model.js';
import '../styles/health.css';
import { Bar } from './basics.jsx';

export const RESERVED = 'var(--accent)';
export const USED = 'var(--used)';

// The browser adds up the allocations that it may list.
export const PartialReservations = () =>
  !useCan()('management') && <p class="dim">Reserved amounts count only the namespaces that your token can read.</p>;

// A bar with its percentage. `amount` is null or undefined if it is not measured.
export function Meter({ label, amount, whole, colour, parts = [[amount, colour]] }) {
  const share = amount == null ? null : percent(amount, whole);
  return (
    <span class="meter">
      <Bar parts={parts} whole={whole} label={`${label}: ${share ?? 'not measured'}`} />
      <span>{share ?? '–'}</span>
    </span>
  );
}

// Nodes measure the whole host. It can use more than the node offers to jobs, which `reserved`, `memory_total_mb` and
// `cpu_total_compute` lower. A percentage would be meaningless then.
const exceeds = (used, whole) => used > whole;

export function ResourceGauge({ resource: { name, text }, whole, reserved, used, parts }) {
  const row = (label, amount, look) => (
    <div>
      <small>
        {label} <span>{amount == null ? 'not measured' : text(amount)}</span>
      </small>
      {label === 'Used' && exceeds(amount, whole) ? (
        <small class="host-wide">host-wide; more than jobs can reserve</small>
      ) : (
        <Meter label={`${name} ${label.toLowerCase()}`} amount={amount} whole={whole} {...look} />
      )}
    </div>
  );
  return (
    <div class="figure" role="group" aria-label={name}>
      <header>
        <b>{name}</b>
        <span class="dim">{text(whole)}</span>
      </header>
      {row('Reserved', reserved, { colour: RESERVED, parts })}
      {row('Used', used, { colour: USED })}
    </div>
  );
}

// The same in a table cell.
export const ResourceCell = ({ name, whole, reserved, used }) => (
  <span class="meters">
    <Meter label={`${name} reserved`} amount={reserved} whole={whole} colour={RESERVED} />
    {exceeds(used, whole) ? (
      <small class="host-wide">{RESOURCES.find((each) => each.name === name).text(used)} host-wide</small>
    ) : (
      <Meter label={`${name} used`} amount={used} whole={whole} colour={USED} />
    )}
  </span>
);

export const Figure = ({ name, value, tone = '', children }) => (
  <div class={`figure ${tone}`} role="group" aria-label={name}>
    <header>
      <b>{name}</b>
    </header>
    <strong>{value}</strong>
    <small>{children}</small>
  </div>
);

export const Legend = ({ of }) => (
  <span class="row key">
    {of.map(([name, colour]) => (
      <span>
        <i class="swatch" style={{ background: colour }} /> {name}
      </span>
    ))}
  </span>
);
