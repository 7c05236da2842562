// SPDX-License-Identifier: Apache-2.0
// The application shell: starts the data sources, and renders the sidebar and the current page.
import './styles/base.css';
import './styles/shell.css';
import './styles/parts.css';
import './styles/forms.css';
import './styles/pages.css';
import { render } from 'preact';
import { useErrorBoundary, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { access, allows, hasNoAccess, startAccess } from './data/access.js';
import { redirect } from './data/redirects.js';
import { named, place, region, startRouting } from './data/route.js';
import { link, otherServers, startStream } from './data/stream.js';
import { Tokens } from './pages/tokens.jsx';
import { Toast } from './parts/action.jsx';
import { Empty, Head, Loading } from './parts/basics.jsx';
import { SearchDialog } from './parts/search.jsx';
import { ShortcutsDialog, useShortcuts } from './parts/shortcuts.jsx';
import { Sidebar } from './parts/sidebar.jsx';
import { SignInFromUrl } from './parts/sign_in.jsx';
import { SECTIONS } from './sections.js';

const DIALOGS = { search: SearchDialog, shortcuts: ShortcutsDialog };

const NotFound = () => (
  <>
    <Head title="Page not found" />
    <Empty>
      Check the URL, or search with <kbd>Ctrl K</kbd>.
    </Empty>
  </>
);

function Guarded({ Page = NotFound, ...props }) {
  const [error] = useErrorBoundary((thrown) => console.error(thrown));
  if (!error) return <Page {...props} />;
  return (
    <p class="notice bad" role="alert">
      This page failed to render: {error.message}
    </p>
  );
}

function OtherServers() {
  const origins = otherServers.use();
  if (!origins.length) return null;
  return (
    <>
      {' '}
      Open it on another server, where you may have to sign in again:
      {origins.map((origin) => (
        <>
          {' '}
          <a href={`${origin}${location.pathname}${location.search}`}>{new URL(origin).host}</a>
        </>
      ))}
    </>
  );
}

function isOffered(section, granted) {
  if (!granted || hasNoAccess(granted)) return granted && section.List === Tokens;
  return allows(granted, section.need) && !(section.acl && granted.ACLEnabled === false);
}

function App() {
  const [, first, rest] = place.use().path.match(/^([^/]*)\/?(.*)$/);
  const section = SECTIONS.find(({ path }) => path === first);
  const what = rest ? named(first === 'variables' ? rest.replace(/^var\//, '') : rest, section?.tabs) : {};
  const key = `${region.use()} ${first} ${what.id} ${what.namespace}`;
  const { state, reason } = link.use();
  const granted = access.use();
  const offered = SECTIONS.filter((each) => isOffered(each, granted));
  const [dialog, show] = useState();
  const OpenDialog = DIALOGS[dialog];
  const main = useRef();
  useShortcuts(SECTIONS, show);
  useLayoutEffect(() => {
    main.current.focus();
    main.current.scrollTop = 0;
  }, [key]);
  // The sign-in form replaces the page without changing the URL, so that signing in leads to that page.
  const Page = !granted ? Loading : hasNoAccess(granted) ? Tokens : section?.[rest ? 'One' : 'List'];
  return (
    <>
      <Sidebar sections={offered} current={section} show={show} />
      <main ref={main} tabIndex={-1}>
        {(state === 'unreachable' || reason) && (
          <p class="notice bad" role="alert">
            {reason ? `Live updates failed: ${reason}` : 'The agent is unreachable'}. This page may be out of date.
            <OtherServers />
          </p>
        )}
        <SignInFromUrl />
        <Guarded key={key} Page={Page} {...what} />
      </main>
      {OpenDialog && <OpenDialog sections={offered} onClose={() => show()} />}
      <Toast />
    </>
  );
}

startRouting((path, query) => redirect(SECTIONS, path, query));
startStream();
startAccess();
render(<App />, document.body.appendChild(Object.assign(document.createElement('div'), { id: 'app' })));
