// SPDX-License-Identifier: Apache-2.0
// The application shell: navigation, keyboard shortcuts, theme and routes.
import './styles/base.css';
import './styles/parts.css';
import './styles/pages.css';
import { render } from 'preact';
import { useErrorBoundary, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { go, named, place, startRouting } from './data/route.js';
import { link, startStream } from './data/stream.js';
import { ALLOC_TABS, Allocation, Allocations } from './pages/allocation.jsx';
import { Cluster } from './pages/cluster.jsx';
import { Evaluations } from './pages/evaluations.jsx';
import { JOB_TABS, Job } from './pages/job.jsx';
import { Jobs } from './pages/jobs.jsx';
import { Node, Nodes } from './pages/nodes.jsx';
import { Plugins } from './pages/plugins.jsx';
import { Servers } from './pages/servers.jsx';
import { Service, Services } from './pages/services.jsx';
import { Submit } from './pages/submit.jsx';
import { Tokens } from './pages/tokens.jsx';
import { Variable, Variables } from './pages/variables.jsx';
import { Dialog, Toast } from './parts/action.jsx';
import { Empty, Head } from './parts/basics.jsx';
import { Branding } from './parts/branding.jsx';
import { OneTimeSignIn } from './parts/one_time_token.jsx';
import { nextTheme, theme } from './parts/theme.js';

// The navigation sections. Pressing g and then `key` opens one. The component `List` renders the section's own path,
// and `One` renders a single object below it.
const SECTIONS = [
  { path: '', name: 'Cluster', key: 'c', List: Cluster },
  { path: 'jobs', name: 'Jobs', key: 'j', List: Jobs, One: Job, tabs: JOB_TABS },
  { path: 'allocations', name: 'Allocations', key: 'a', List: Allocations, One: Allocation, tabs: ALLOC_TABS },
  { path: 'evaluations', name: 'Evaluations', key: 'e', List: Evaluations },
  { path: 'run', name: 'Run a job', key: 'r', List: Submit, One: Submit },
  { path: 'clients', name: 'Nodes', key: 'n', List: Nodes, One: Node, apart: true },
  { path: 'servers', name: 'Servers', key: 'm', List: Servers },
  { path: 'plugins', name: 'Plugins', key: 'p', List: Plugins },
  { path: 'services', name: 'Services', key: 's', List: Services, One: Service, apart: true },
  { path: 'variables', name: 'Variables', key: 'v', List: Variables, One: Variable },
  { path: 'tokens', name: 'Tokens', key: 't', List: Tokens },
];

const LINK_TEXTS = {
  live: ['good', 'Live'],
  refused: ['quiet', 'No events'],
  unreachable: ['bad', 'Reconnecting'],
  failing: ['bad', 'Reconnecting'],
  connecting: ['busy', 'Connecting'],
  hidden: ['quiet', 'Paused'],
};

const KEYS = [
  ['/', 'Search'],
  ['↓ ↑ j k', 'Through a list'],
  ['Enter', 'Open'],
  ['Ctrl Enter', 'Plan, in the editor'],
  ['Ctrl ]', 'Out of the terminal'],
  ...SECTIONS.map(({ key, name }) => [`g ${key}`, name]),
];

function useKeys(showHelp) {
  useLayoutEffect(() => {
    let before;
    addEventListener(
      'keydown',
      (event) => {
        if (event.ctrlKey || event.metaKey || event.altKey) return;
        if (event.key === 'ArrowDown' && event.target.type === 'search') {
          event.preventDefault();
          return document.querySelector('main tbody a[tabindex="0"]')?.focus();
        }
        if (event.target.closest?.('input, textarea, select, dialog, [contenteditable]')) return;
        const section = before === 'g' && SECTIONS.find(({ key }) => key === event.key);
        before = event.key;
        if (section) go(`/ui/${section.path}`);
        else if (event.key === '/') document.querySelector('main input[type=search]')?.focus();
        else if (event.key === '?') showHelp();
        else return;
        event.preventDefault();
        event.stopPropagation();
      },
      true,
    );
  }, []);
}

function Guarded({ Page, ...props }) {
  const [error] = useErrorBoundary((thrown) => console.error(thrown));
  if (error)
    return (
      <p class="notice bad" role="alert">
        This page could not be drawn: {error.message}
      </p>
    );
  return Page ? (
    <Page {...props} />
  ) : (
    <>
      <Head title="Not found" />
      <Empty>Nothing has this address.</Empty>
    </>
  );
}

function App() {
  const [, first, rest] = place.use().path.match(/^([^/]*)\/?(.*?)\/?$/);
  const section = SECTIONS.find(({ path }) => path === first);
  const what = rest ? named(first === 'variables' ? rest.replace(/^var\//, '') : rest, section?.tabs) : {};
  const key = `${first} ${what.id} ${what.namespace}`;
  const { state, reason } = link.use();
  const [help, setHelp] = useState(false);
  const main = useRef();
  useKeys(() => setHelp(true));
  useLayoutEffect(() => {
    main.current.focus();
    main.current.scrollTop = 0;
  }, [key]);
  return (
    <>
      <aside class="side">
        <a class="brand" href="/ui/">
          <img src="/ui/icon.svg" alt="" width="24" height="24" />
          drover
        </a>
        <Branding />
        <nav aria-label="Pages">
          {SECTIONS.map((each) => (
            <a
              href={`/ui/${each.path}`}
              class={each.apart ? 'apart' : ''}
              aria-current={each === section ? 'page' : null}
            >
              {each.name}
              <kbd aria-hidden="true">g {each.key}</kbd>
            </a>
          ))}
        </nav>
        <footer>
          <span id="link" role="status" class={`status ${LINK_TEXTS[state][0]}`}>
            {LINK_TEXTS[state][1]}
          </span>
          <button onClick={nextTheme}>Theme: {theme.use()}</button>
          <button onClick={() => setHelp(true)}>Keys</button>
          <a href="/ui/licences.txt" target="_blank">
            Licences
          </a>
        </footer>
      </aside>
      <main ref={main} tabIndex={-1}>
        {(state === 'unreachable' || reason) && (
          <p class="notice bad" role="alert">
            {reason ? `The agent says: ${reason}` : 'The agent does not answer'}. What you see may be out of date.
          </p>
        )}
        <OneTimeSignIn />
        <Guarded key={key} Page={rest ? section?.One : section?.List} {...what} />
      </main>
      {help && (
        <Dialog title="Keys" onClose={() => setHelp(false)}>
          <dl class="keys">
            {KEYS.map(([keys, text]) => (
              <>
                <dt>
                  <kbd>{keys}</kbd>
                </dt>
                <dd>{text}</dd>
              </>
            ))}
          </dl>
          <div class="row end">
            <button onClick={(event) => event.target.closest('dialog').close()}>Close</button>
          </div>
        </Dialog>
      )}
      <Toast />
    </>
  );
}

startRouting();
startStream();
render(<App />, document.body.appendChild(Object.assign(document.createElement('div'), { id: 'app' })));
