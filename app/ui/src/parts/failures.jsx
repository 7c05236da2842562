// SPDX-License-Identifier: Apache-2.0
// Explains the placement failures of an evaluation or a plan.
import { count, entries, number } from '../data/model.js';
import { to } from '../data/route.js';
import { Bar } from './basics.jsx';

function Shortage({ of }) {
  const amount = (value) => `${number(value)} ${of.Unit ?? ''}`.trim();
  const best = <a href={to.node(of.NodeID)}>{of.Nodes === 1 ? 'the only node' : `the best of ${of.Nodes} nodes`}</a>;
  const parts = [
    [of.Free, 'var(--warn-fill)'],
    [of.Preemptible, 'var(--busy-fill)'],
  ];
  return (
    <li>
      <b>{of.What}</b>
      {of.Asked > 0 && (
        <>
          : {amount(of.Asked)} requested, {amount(of.Free)} free on {of.NodeID ? best : count(of.Nodes, 'node')}
          {of.Preemptible > 0 && `; preemption would free ${amount(of.Preemptible)} more there`}
          <Bar parts={parts} whole={of.Asked} label={`${amount(of.Free)} of ${amount(of.Asked)}`} />
        </>
      )}
      {!of.Asked && of.Nodes > 0 && ` excludes ${count(of.Nodes, 'node')}`}
      {of.Found?.map((found) => (
        <div class="dim">
          {of.What.startsWith('${') && 'found '}
          {found}
        </div>
      ))}
    </li>
  );
}

function reasons(metrics) {
  const told = (what) => metrics.Shortages?.some((shortage) => shortage.What === what);
  return [
    !metrics.NodesEvaluated && !metrics.Shortages?.length && 'No node is ready and eligible.',
    ...entries(metrics.NodesAvailable).map(([name, nodes]) => !nodes && `Datacenter ${name} has no eligible node.`),
    ...entries(metrics.ConstraintFiltered).map(
      ([rule, nodes]) => !told(rule) && `${count(nodes, 'node')} excluded by ${rule}`,
    ),
    ...entries(metrics.DimensionExhausted).map(([what, nodes]) => !told(what) && `${count(nodes, 'node')}: ${what}`),
    ...(metrics.QuotaExhausted ?? []).map((limit) => `Quota exhausted: ${limit}`),
  ].filter(Boolean);
}

export const Failures = ({ of }) =>
  entries(of).map(([group, metrics]) => (
    <div class="failure">
      <h3>
        {count((metrics.CoalescedFailures ?? 0) + 1, 'allocation')} of group {group} cannot be placed
      </h3>
      <p class="dim">
        {count(metrics.NodesEvaluated ?? 0, 'node')} evaluated: {number(metrics.NodesFiltered)} filtered,{' '}
        {number(metrics.NodesExhausted)} exhausted.
      </p>
      <ul>
        {metrics.Shortages?.map((shortage) => (
          <Shortage of={shortage} />
        ))}
        {reasons(metrics).map((reason) => (
          <li>{reason}</li>
        ))}
      </ul>
    </div>
  ));
