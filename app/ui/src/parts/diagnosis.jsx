// SPDX-License-Identifier: Apache-2.0
// Shows why a task failed: its exit code, its last events and the end of its stderr.
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { useCan } from '../data/access.js';
import { request, v1 } from '../data/api.js';
import { useQuery } from '../data/live.js';
import { entries, moment, tone } from '../data/model.js';
import { to } from '../data/route.js';
import { useWork } from '../data/signal.js';
import { failureEvent, isExit } from '../data/summaries.js';
import { Ago, AllocLink, Card, Facts, Loaded, NodeLink } from './basics.jsx';
import { ESCAPES } from './logs.jsx';
import { eventTone, timeText } from './timeline.jsx';

const EVENTS_SHOWN = 5;
const LOG_LINES = 12;
const LOG_BYTES = 4000;

// Reads the end of the first log in `types` that is not empty.
async function readTail(id, task, types, abort) {
  for (const type of types) {
    const path = v1`client/fs/logs/${id}?task=${task}&type=${type}&plain=true&origin=end&offset=${LOG_BYTES}`;
    const text = (await (await request(path, { abort })).text()).replace(ESCAPES, '').trimEnd();
    if (text) return { type, text: text.split('\n').slice(-LOG_LINES).join('\n') };
  }
  return {};
}

// Reads the log again whenever the allocation or `time` changes.
export function LogTail({ alloc, task, types = ['stderr', 'stdout'], time }) {
  const [query, setQuery] = useState({});
  const box = useRef();
  const isUnreachable = alloc.ClientStatus === 'unknown';
  useWork(
    async (abort) =>
      isUnreachable ||
      readTail(alloc.ID, task, types, abort).then(
        (data) => setQuery({ data }),
        // What has been read stays, since a node may be gone for a while before its allocations show that.
        (error) => abort.aborted || setQuery((old) => (old.data?.text ? { ...old, isStale: true } : { error })),
      ),
    [alloc.ModifyIndex, time],
  );
  useLayoutEffect(() => {
    box.current?.scrollTo(0, box.current.scrollHeight);
  }, [query.data?.text]);
  const type = query.data?.type ?? types[0];
  return (
    <div>
      <header>
        <h3>End of {type}</h3>
        <a href={`${to.alloc(alloc.ID)}/logs?${new URLSearchParams({ task, type })}`}>Full log</a>
      </header>
      {(isUnreachable || query.isStale) && <p class="dim">New output cannot be read until the node answers.</p>}
      {(!isUnreachable || query.data) && (
        <Loaded query={query} what="the log">
          {({ text }) =>
            text ? (
              <pre class="tail" tabIndex={0} ref={box}>
                {text}
              </pre>
            ) : (
              <p class="dim">The task has written no output{types.length === 1 && ' here'}.</p>
            )
          }
        </Loaded>
      )}
    </div>
  );
}

function TaskDetails({ alloc, task, facts }) {
  const can = useCan();
  const state = alloc.TaskStates[task];
  const events = state.Events ?? [];
  const cause = state.State !== 'running' && (failureEvent(state) ?? events.findLast(isExit));
  const exit = isExit(cause) ? cause : null;
  return (
    <>
      <Facts
        of={{
          Task: task,
          'Exit code': exit?.ExitCode,
          Signal: exit?.Signal || null,
          Restarts: state.Restarts,
          ...facts,
        }}
      />
      <div class="evidence">
        <div>
          <h3>Last events</h3>
          <ol>
            {events.slice(-EVENTS_SHOWN).map((event) => (
              <li>
                <span class="mono dim">{timeText(moment(event.Time))}</span>
                <span>
                  <span class={`status ${eventTone(event)}`}>{event.Type}</span> {event.DisplayMessage}
                </span>
              </li>
            ))}
          </ol>
        </div>
        {moment(state.StartedAt) > 0 && can('read-logs|read-fs', alloc.Namespace) && (
          <LogTail key={`${alloc.ID} ${task}`} alloc={alloc} task={task} />
        )}
      </div>
    </>
  );
}

// Shows the cause that the servers name in a job's `health`.
export function JobDiagnosis({ health, namespace }) {
  const { AllocID: id, LastRunID: run } = health;
  const alloc = useQuery(id && v1`allocation/${id}`, (event) => event.Key === id).data;
  // A group's check belongs to no task, so show one that runs.
  const task = health.Task ?? entries(alloc?.TaskStates).find(([, state]) => state.State === 'running')?.[0];
  const facts = {
    Run: run && <a href={to.job(run, namespace)}>{run}</a>,
    Allocation: id && <AllocLink id={id} />,
    Node: alloc && <NodeLink of={alloc} />,
  };
  const look = tone(health.LastRunStatus ?? health.Status);
  return (
    <Card
      title={`${run ? 'Last run: ' : ''}${health.Description}`}
      kind={`diagnosis ${look === 'busy' ? 'warn' : look}`}
    >
      {alloc?.TaskStates?.[task] ? <TaskDetails alloc={alloc} task={task} facts={facts} /> : <Facts of={facts} />}
    </Card>
  );
}

export const JobWaits = ({ waits = [] }) =>
  waits.map(({ Kind, Description, AllocID, Time }) => (
    <Card key={Kind} title={Description} kind="diagnosis warn">
      <Facts
        of={{
          Allocation: AllocID && <AllocLink id={AllocID} />,
          [Kind === 'launch-skipped' ? 'Last skipped' : 'Began']: <Ago time={Time} />,
        }}
      />
    </Card>
  ));

export const AllocDiagnosis = ({ alloc }) =>
  entries(alloc.TaskStates)
    .filter(([, state]) => state.Failed || (state.State === 'pending' && state.Restarts > 0))
    .map(([task, { Failed }]) => (
      <Card
        key={task}
        title={`Task ${task} ${Failed ? 'failed' : 'is restarting'}`}
        kind={`diagnosis ${Failed ? 'bad' : 'warn'}`}
      >
        <TaskDetails alloc={alloc} task={task} />
      </Card>
    ));
