// SPDX-License-Identifier: Apache-2.0
// Lists the `action` blocks of a job's tasks, and runs one in an allocation.
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { canExec, useCan } from '../data/access.js';
import { v1 } from '../data/api.js';
import { openExec } from '../data/exec.js';
import { compare, short } from '../data/model.js';
import { CloseButton, Dialog } from './action.jsx';
import { Card } from './basics.jsx';
import { Field } from './form.jsx';
import { ESCAPES } from './logs.jsx';

const OUTPUT_CHARS_MAX = 200_000;

function Runner({ job, action, onClose }) {
  const [output, setOutput] = useState('');
  const [state, setState] = useState();
  const session = useRef();
  const box = useRef();
  useLayoutEffect(() => () => session.current?.close(), []);
  useLayoutEffect(() => {
    box.current?.scrollTo(0, box.current.scrollHeight);
  }, [output]);
  const running = state?.tone === 'busy';
  const submit = (event) => {
    event.preventDefault();
    session.current?.close();
    if (running) return setState({ tone: 'quiet', text: 'Stopped.' });
    const alloc = new FormData(event.target).get('alloc');
    const decoder = new TextDecoder();
    setOutput('');
    setState({ tone: 'busy', text: 'Running' });
    session.current = openExec(
      v1`job/${job.ID}/action?namespace=${job.Namespace}&action=${action.name}&allocID=${alloc}&task=${action.task}`,
      {
        onOpen: () => session.current.send({ stdin: { close: true } }),
        onOutput(bytes) {
          const text = decoder.decode(bytes, { stream: true });
          setOutput((old) => (old + text).slice(-OUTPUT_CHARS_MAX));
        },
        onEnd: (text, code) => setState({ tone: code === 0 ? 'good' : 'bad', text }),
      },
    );
  };
  const options = action.allocs
    .toSorted((a, b) => compare(a.Name, b.Name))
    .map(({ ID, Name, NodeName }) => [ID, `${Name} (${short(ID)}) on ${NodeName}`]);
  return (
    <Dialog title={`Run ${action.name}`} kind="wide" onClose={onClose}>
      <form onSubmit={submit}>
        <code class="dim">{action.command}</code>
        <Field label="Allocation" name="alloc" options={options} />
        {state && (
          <pre class="console output" ref={box} tabIndex={0} role="log" aria-label="Output">
            {output.replace(ESCAPES, '')}
          </pre>
        )}
        <footer>
          <div class="row end">
            <span class={state ? `grow status ${state.tone}` : ''} role="status">
              {state?.text}
            </span>
            <CloseButton />
            <button class="primary">{running ? 'Stop' : 'Run'}</button>
          </div>
        </footer>
      </form>
    </Dialog>
  );
}

export function TaskActions({ job, allocs }) {
  const can = useCan();
  const [chosen, choose] = useState();
  const actions = (job?.TaskGroups ?? [])
    .flatMap((group) =>
      group.Tasks.filter((task) => task.Actions && canExec(can, job.Namespace, task)).flatMap((task) =>
        task.Actions.map(({ Name, Command, Args }) => ({
          name: Name,
          command: [Command, ...(Args ?? [])].join(' '),
          group: group.Name,
          task: task.Name,
          allocs: (allocs ?? []).filter(
            (alloc) => alloc.TaskGroup === group.Name && alloc.TaskStates?.[task.Name]?.State === 'running',
          ),
        })),
      ),
    )
    .filter((action) => action.allocs.length);
  if (!actions.length && !chosen) return null;
  return (
    <Card title="Actions">
      {actions.map((action) => (
        <div class="item">
          <b>
            {action.name}{' '}
            <small>
              {action.group} / {action.task}
            </small>
          </b>
          <pre class="dim">{action.command}</pre>
          <button aria-label={`Run ${action.name}`} onClick={() => choose(action)}>
            Run
          </button>
        </div>
      ))}
      {chosen && <Runner job={job} action={chosen} onClose={() => choose()} />}
    </Card>
  );
}
