// SPDX-License-Identifier: Apache-2.0
// The navigation sidebar. At phone width it is a top bar with a menu.
import { useEffect, useState } from 'preact/hooks';
import { access } from '../data/access.js';
import { json } from '../data/api.js';
import { useLinked } from '../data/live.js';
import { groupBy } from '../data/model.js';
import { go, place, region } from '../data/route.js';
import { link } from '../data/stream.js';
import { Branding } from './branding.jsx';
import { nextTheme, theme } from './theme.js';

const LINK_TEXTS = {
  live: ['good', 'Live'],
  refused: ['quiet', 'No events'],
  unreachable: ['bad', 'Reconnecting'],
  failing: ['bad', 'Reconnecting'],
  connecting: ['busy', 'Connecting'],
  hidden: ['quiet', 'Paused'],
};

function RegionSelect({ section }) {
  const [known, setKnown] = useState([]);
  // Asks the agent's own region without a token, so that the user can leave a region that fails or rejects the token.
  useLinked((abort) => json('/v1/regions?region=', { secret: '', abort }).then(setKnown, () => {}), []);
  const granted = access.use();
  const current = region.use() || granted?.Region || '';
  const names = [...new Set([...known, current])];
  if (names.filter(Boolean).length < 2) return null;
  const pick = ({ target }) => go(`/ui/${section?.path ?? ''}?region=${encodeURIComponent(target.value)}`);
  return (
    <label class="region">
      Region
      <select value={current} onChange={pick}>
        {names.map((name) => (
          <option key={name} value={name}>
            {name || 'local'}
          </option>
        ))}
      </select>
    </label>
  );
}

export function Sidebar({ sections, current, show }) {
  const [open, setOpen] = useState(false);
  const [tone, text] = LINK_TEXTS[link.use().state];
  useEffect(() => place.on(() => setOpen(false)), []);
  return (
    <aside class={open ? 'side open' : 'side'} aria-label="Sidebar">
      <button class="skip" onClick={() => document.querySelector('main').focus()}>
        Skip to content
      </button>
      <a class="brand" href="/ui/">
        <img src="/ui/icon.svg" alt="" width="24" height="24" />
        drover
      </a>
      <button class="find" onClick={() => show('search')}>
        Search<kbd aria-hidden="true">Ctrl K</kbd>
      </button>
      <button class="menu" aria-expanded={open} onClick={() => setOpen(!open)}>
        Menu
      </button>
      <Branding />
      <RegionSelect section={current} />
      <nav aria-label="Pages">
        {[...groupBy(sections, (each) => each.group)].map(([group, members]) => (
          <div key={group} role="group" aria-label={group}>
            {group && <small aria-hidden="true">{group}</small>}
            {members.map((each) => (
              <a key={each.path} href={`/ui/${each.path}`} aria-current={each === current ? 'page' : null}>
                {each.name}
                <kbd aria-hidden="true">g {each.key}</kbd>
              </a>
            ))}
          </div>
        ))}
      </nav>
      <footer>
        <span id="link" role="status" class={`status ${tone}`}>
          {text}
        </span>
        <button onClick={nextTheme}>Theme: {theme.use()}</button>
        <button onClick={() => show('shortcuts')}>Shortcuts</button>
        <a href="/ui/licences.txt" target="_blank">
          Licences
        </a>
      </footer>
    </aside>
  );
}
