// SPDX-License-Identifier: Apache-2.0
// Lists what needs attention, as the servers report it. Each problem links to the page that shows its cause.
import { useState } from 'preact/hooks';
import { groupBy, number } from '../data/model.js';
import { usePolled } from '../data/polling.js';
import { to } from '../data/route.js';
import { Ago, Card, Loading, Problem } from './basics.jsx';

const PER_KIND_COLLAPSED = 3;
// Any other kind's title is its name as a phrase.
const TITLES = {
  'run-failed': 'Last run failed',
  'template-failing': 'Template fails',
  'template-held': 'Template change held',
  'promotion-required': 'Awaiting promotion',
  'gpu-overused': 'GPU overused',
  'gpus-idle': 'GPUs idle',
  'gpus-released': 'GPUs released',
  'cdi-missing': 'CDI entry missing',
};

export const useProblems = () => usePolled('/v1/problems?namespace=*');
const toneOf = (problem) => (problem.Severity === 'critical' ? 'bad' : 'warn');
const titleOf = ({ Kind }) => TITLES[Kind] ?? Kind[0].toUpperCase() + Kind.slice(1).replaceAll('-', ' ');

function pageOf({ Kind, JobID, Namespace, AllocID, NodeID }) {
  if (Kind === 'deployment-failed' && AllocID) return to.alloc(AllocID);
  if (JobID) return to.job(JobID, Namespace);
  return NodeID ? to.node(NodeID) : '/ui/servers';
}

const Row = ({ of }) => (
  <li>
    <a href={pageOf(of)}>
      <span class={`status ${toneOf(of)}`} title={of.Severity}>
        {titleOf(of)}
      </span>
      <span class="subject">
        <b>{of.Subject}</b> {of.Namespace && of.Namespace !== 'default' && <span class="tag">{of.Namespace}</span>}
      </span>
      <span class="description">{of.Description}</span>
      <small>{of.Time && <Ago time={of.Time} />}</small>
    </a>
  </li>
);

export function Attention() {
  const { data, error } = useProblems();
  const [expanded, setExpanded] = useState(false);
  // An old response must not pass for a healthy cluster.
  if (error) return <Problem error={error} what="the cluster's health" />;
  if (!data) return <Loading />;
  const { Problems, Unchecked } = data;
  // Runs that wait for their turn or have failed are on their own page. The servers' total includes them.
  const all = Problems.filter((problem) => problem.Severity !== 'info');
  const Total = all.length < Problems.length ? all.length : data.Total;
  const caveat = Unchecked.length > 0 && <span class="dim">Not checked with your token: {Unchecked.join(', ')}</span>;
  if (!Total)
    return (
      <p class="notice good row" role="status">
        <b class="grow">Nothing needs attention</b>
        {caveat}
      </p>
    );
  const kinds = groupBy(all, (problem) => problem.Kind);
  const first = all.filter((problem) => kinds.get(problem.Kind).indexOf(problem) < PER_KIND_COLLAPSED);
  return (
    <Card
      title={
        <>
          Needs attention <span class={`badge ${toneOf(all[0])}`}>{number(Total)}</span>
        </>
      }
      kind="flush attention"
      tools={
        <>
          {caveat}
          {first.length < all.length && (
            <button aria-expanded={expanded} onClick={() => setExpanded(!expanded)}>
              {expanded ? 'Show fewer' : `Show ${number(all.length - first.length)} more`}
            </button>
          )}
        </>
      }
    >
      <ul>
        {(expanded ? all : first).map((of) => (
          <Row key={`${of.Kind} ${pageOf(of)} ${of.JobID ?? of.Subject + of.Description}`} of={of} />
        ))}
      </ul>
      {expanded && Total > all.length && <p class="empty">{number(Total - all.length)} more not shown.</p>}
    </Card>
  );
}

// Names a node's most serious problem, in a list of nodes.
export const ProblemTag = ({ of }) =>
  of && (
    <span class={`status ${toneOf(of)}`} title={of.Description}>
      {titleOf(of)}
    </span>
  );

// Shows the problems that `about` selects as notices, on the page of a node or of the servers.
export const ProblemNotices = ({ about }) =>
  useProblems()
    .data?.Problems.filter(about)
    .map((problem) => (
      <p class={`notice ${toneOf(problem)}`}>
        <b>
          {titleOf(problem)}
          {!problem.NodeID && ` (${problem.Subject})`}:
        </b>{' '}
        {problem.Description}
      </p>
    ));
