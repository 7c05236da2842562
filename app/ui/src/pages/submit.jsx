// SPDX-License-Identifier: Apache-2.0
// The job editor with its plan. Only a planned job can be run: an edit requires a new plan, and a concurrent change to
// the job rejects the submission.
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { access, allows, useCan } from '../data/access.js';
import { json, put, token, v1 } from '../data/api.js';
import { draftKey, drafts } from '../data/drafts.js';
import { jobJson, submissionOf } from '../data/jobs.js';
import { never, useQuery } from '../data/live.js';
import { entries } from '../data/model.js';
import { go, to } from '../data/route.js';
import { useWork } from '../data/signal.js';
import { Action } from '../parts/action.jsx';
import { Card, Empty, Head, Loaded, lazy } from '../parts/basics.jsx';
import { Diff } from '../parts/diff.jsx';
import { Failures } from '../parts/failures.jsx';

const Editor = lazy(() => import('../parts/editor.jsx'));

// The same job as that of `drover job init` and the tutorial.
const EXAMPLE = `job "example" {
  group "web" {
    count          = 1
    shutdown_delay = "1s" # time for requests in flight

    # drover chooses a free port of the node, and forwards it to port 80 of the container.
    network {
      port "http" {
        to = 80
      }
    }

    # An instance is healthy when this check passes.
    service {
      name     = "example"
      provider = "nomad"
      port     = "http"

      check {
        type     = "http"
        path     = "/"
        interval = "5s"
        timeout  = "2s"
      }
    }

    task "nginx" {
      driver = "oci" # runs images without a Docker daemon

      config {
        image = "nginx:1.28"
        ports = ["http"]
      }

      resources {
        cpu    = 100 # MHz
        memory = 128 # MB
      }
    }
  }
}
`;

const EFFECTS = {
  Place: 'to create',
  Canary: 'canary',
  DestructiveUpdate: 'to replace',
  InPlaceUpdate: 'to update in place',
  Migrate: 'to migrate',
  Stop: 'to stop',
  Preemptions: 'to preempt',
  Ignore: 'unchanged',
};

// Converts a -var flag to an HCL assignment. The value is quoted as a string, unless it looks like a list or an object.
const assignment = ([name, value]) =>
  `${name} = ${/^\s*[[{]/.test(value) ? value : JSON.stringify(value).replace(/([$%])\{/g, '$1$1{')}`;

// Loads a job's source for the editor: the submitted job file or, if none is stored, the job as JSON.
async function sourceOf(id, namespace) {
  const job = await json(v1`job/${id}?namespace=${namespace}`);
  const file = await submissionOf(job);
  const flags = entries(file?.VariableFlags);
  const lines = (file?.Variables ?? '')
    .split('\n')
    .filter((line) => !flags.some(([name]) => line.split('=')[0].trim() === name));
  return {
    job,
    text: file?.Source || jobJson(job),
    variables: [...lines, ...flags.map(assignment)].join('\n').trim(),
  };
}

// Parsing needs a capability in some namespace, before the job's own is known.
const parseNamespace = (fallback) =>
  Object.keys(access.get()?.Namespaces ?? {}).find((name) => allows(access.get(), 'parse-job|submit-job', name)) ??
  fallback;

async function makePlan({ text, variables }, namespace = 'default') {
  const isJson = text.trimStart().startsWith('{');
  const read = isJson
    ? JSON.parse(text)
    : await put(v1`jobs/parse?namespace=${parseNamespace(namespace)}`, { JobHCL: text, Variables: variables });
  const job = read.Job ?? read;
  const selected = access.get()?.Region;
  if (selected && job.Region && !job.Multiregion && ![selected, 'global'].includes(job.Region))
    throw new Error(`The job file is for region ${job.Region}, but ${selected} is selected.`);
  job.ID ||= job.Name;
  job.Namespace ||= namespace;
  const answer = await put(v1`job/${job.ID}/plan?namespace=${job.Namespace}`, { Job: job, Diff: true });
  return { job, answer, submission: { Source: text, Format: isJson ? 'json' : 'hcl2', Variables: variables } };
}

async function run({ job, answer, submission }, draft) {
  await put(v1`jobs?namespace=${job.Namespace}`, {
    Job: job,
    Submission: submission,
    EnforceIndex: true,
    JobModifyIndex: answer.JobModifyIndex,
  });
  drafts.delete(draft);
  go(to.job(job.ID, job.Namespace));
}

const Plan = ({ job, answer }) => (
  <>
    <p>
      {answer.Diff?.Type === 'Added' ? 'A new job' : 'The job'} <b>{job.ID}</b> in {job.Namespace}.{' '}
      {!answer.FailedTGAllocs && <span class="status good">All allocations can be placed</span>}
    </p>
    {entries(answer.Annotations?.DesiredTGUpdates).map(([group, updates]) => (
      <p>
        <b>{group}</b>:{' '}
        {Object.entries(EFFECTS)
          .filter(([key]) => updates[key])
          .map(([key, words]) => `${updates[key]} ${words}`)
          .join(', ') || 'no changes'}
      </p>
    ))}
    {answer.FailedTGAllocs && (
      <div class="notice warn">
        <Failures of={answer.FailedTGAllocs} />
      </div>
    )}
    {answer.Warnings && <pre class="notice warn">{answer.Warnings}</pre>}
    <Diff of={answer.Diff} />
  </>
);

// True if the job that the editor loaded has been modified on the server since then, according to the plan response.
const isOutdated = (opened, { job, answer }) =>
  opened?.ID === job.ID && opened.Namespace === job.Namespace && opened.JobModifyIndex !== answer.JobModifyIndex;

// Returns the namespaces in which the token may plan or run a job, with `default` first.
function useWritableNamespaces(wanted) {
  const can = useCan();
  const names = (useQuery(wanted && '/v1/namespaces', never).data ?? []).map(({ Name }) => Name);
  const runnable = names.filter((name) => can('submit-job|register-job', name));
  const offered = runnable.length ? runnable : names.filter((name) => can('plan-job', name));
  return offered.toSorted((a, b) => (b === 'default') - (a === 'default'));
}

// A draft includes the job that it was based on, so that changes by others are still detected after it is restored.
function JobEditor({ source, namespace, onReset }) {
  const [draft] = useState(() => draftKey('job file'));
  const [file, setFile] = useState(drafts.get(draft) ?? source);
  const edited = file.text !== source.text || file.variables !== source.variables;
  useLayoutEffect(() => {
    edited ? drafts.set(draft, file) : drafts.delete(draft);
  }, [file]);
  const discard = () => {
    drafts.delete(draft);
    onReset();
  };
  const writable = useWritableNamespaces(!namespace);
  const chosen = namespace ?? (writable.includes(file.namespace) ? file.namespace : writable[0]);
  const [result, setResult] = useState();
  const [jump, setJump] = useState();
  const asked = useRef();
  const plan = async () => {
    asked.current = file;
    const made = await makePlan(file, chosen).catch((error) => ({ error }));
    if (asked.current === file) setResult({ ...made, file });
  };
  const fresh = result?.file === file;
  const ready = fresh && !result.error;
  const line = Number(result?.error?.message.match(/input\.hcl:(\d+)/)?.[1]);
  const tools = (
    <>
      {edited && (
        <Action kind="danger" ask="Discard your changes to the job file?" run={discard}>
          Discard draft
        </Action>
      )}
      <Action need="submit-job|plan-job" run={plan} kind={ready ? '' : 'primary'}>
        Plan
      </Action>
      <Action
        kind={ready ? 'primary' : ''}
        need="submit-job|register-job"
        namespace={result?.job?.Namespace}
        disabled={!ready}
        ask={ready && isOutdated(file.job, result) && 'The job has been changed since you opened it. Overwrite it?'}
        run={() => run(result, draft)}
        done="Submitted."
      >
        Run
      </Action>
    </>
  );
  return (
    <div class="pair desk">
      <Card kind="flush">
        <Editor
          initial={file.text}
          onChange={(text) => setFile((old) => ({ ...old, text }))}
          onPlan={plan}
          jump={jump}
        />
        <textarea
          class="mono"
          rows={2}
          spellcheck={false}
          aria-label="Variables"
          placeholder={'HCL variables: name = "value"'}
          value={file.variables}
          onInput={(event) => setFile({ ...file, variables: event.target.value })}
        />
      </Card>
      <Card title="Plan" tools={tools}>
        {writable.some((name) => name !== 'default') && (
          <label class="row">
            Namespace
            <select value={chosen} onChange={(event) => setFile({ ...file, namespace: event.target.value })}>
              {writable.map((name) => (
                <option key={name}>{name}</option>
              ))}
            </select>
          </label>
        )}
        {!result && (
          <Empty>
            Plan previews the changes without applying them. <kbd>Ctrl Enter</kbd>
          </Empty>
        )}
        {result && !fresh && <p class="notice">The file has changed since this plan.</p>}
        {result?.error && (
          <pre class="notice bad" role="alert">
            {result.error.message}
          </pre>
        )}
        {line > 0 && (
          <div>
            <button onClick={() => setJump({ line })}>Go to line {line}</button>
          </div>
        )}
        {result?.answer && <Plan {...result} />}
      </Card>
    </div>
  );
}

export function Submit({ id, namespace }) {
  const [query, setQuery] = useState(id ? {} : { data: { text: EXAMPLE, variables: '' } });
  const [resets, setResets] = useState(0);
  useWork(
    () =>
      id &&
      sourceOf(id, namespace).then(
        (data) => setQuery({ data }),
        (error) => setQuery({ error }),
      ),
    [token.use()],
  );
  return (
    <>
      <Head title={id ? `Edit ${id}` : 'Run a job'} above={id && <a href={to.job(id, namespace)}>Back to the job</a>} />
      <Loaded query={query} what="this job">
        {(source) => (
          <JobEditor key={resets} onReset={() => setResets(resets + 1)} source={source} namespace={namespace} />
        )}
      </Loaded>
    </>
  );
}
