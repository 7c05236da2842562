// SPDX-License-Identifier: Apache-2.0
// Small components shared by all pages.
import { useEffect, useState } from 'preact/hooks';
import { useCan } from '../data/access.js';
import { token } from '../data/api.js';
import { duration, entries, moment, number, short, tone } from '../data/model.js';
import { to } from '../data/route.js';
import { signal } from '../data/signal.js';

export const Status = ({ of }) => <span class={`status ${tone(of)}`}>{of}</span>;
export const Empty = ({ children }) => <p class="empty">{children}</p>;
export const Loading = () => (
  <p class="empty" aria-busy="true">
    Loading…
  </p>
);
export const Tags = ({ of }) => (of ?? []).map((tag) => <span class="tag">{tag}</span>);
export const JobLink = ({ of }) => <a href={to.job(of.JobID, of.Namespace)}>{of.JobID}</a>;
export function NodeLink({ of }) {
  const name = of.NodeName || short(of.NodeID);
  return useCan()('node:read') ? <a href={to.node(of.NodeID)}>{name}</a> : name;
}
export const AgentLogLink = ({ node, server }) =>
  useCan()('agent:read') && (
    <a class={node ? 'button' : ''} href={`/ui/monitor?${new URLSearchParams(node ? { node } : { server })}`}>
      Agent log
    </a>
  );
export const AllocLink = ({ id }) => (
  <a class="mono" href={to.alloc(id)}>
    {short(id)}
  </a>
);
export const Swatch = ({ colour }) => <i class="swatch" style={{ background: colour }} />;

export const clock = signal(Date.now());
setInterval(() => clock.set(Date.now()), 5000);

export function Ago({ time }) {
  clock.use();
  const at = moment(time);
  if (!at) return <span class="dim">–</span>;
  const past = Date.now() - at;
  const text = past < -1000 ? `in ${duration(-past)}` : past < 5000 ? 'just now' : `${duration(past)} ago`;
  return <time title={new Date(at).toLocaleString()}>{text}</time>;
}

export function Head({ title, above, status, children }) {
  useEffect(() => {
    document.title = `${title} · drover`;
  }, [title]);
  return (
    <header class="head">
      <div>
        {above && <div class="above">{above}</div>}
        <div class="row">
          <h1>{title}</h1>
          {status && <Status of={status} />}
        </div>
      </div>
      <div class="row">{children}</div>
    </header>
  );
}

export const Card = ({ title, tools, kind = '', children }) => (
  <section class={`card ${kind}`}>
    {title && (
      <header>
        <h2>{title}</h2>
        <div class="row">{tools}</div>
      </header>
    )}
    {children}
  </section>
);

// Renders an object as a list of names and values, omitting empty values.
export const Facts = ({ of }) => (
  <dl class="facts">
    {Object.entries(of).map(
      ([name, value]) =>
        (value || value === 0) && (
          <div>
            <dt>{name}</dt>
            <dd>{value}</dd>
          </div>
        ),
    )}
  </dl>
);

// Renders a map as rows of keys and values.
export const Pairs = ({ of }) =>
  entries(of).length ? (
    <dl class="pairs">
      {entries(of).map(([key, value]) => (
        <div>
          <dt>{key}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  ) : (
    <p class="dim">None.</p>
  );

export const Tabs = ({ base, names, current }) => (
  <nav class="tabs" aria-label="Tabs">
    {['', ...names].map((name) => (
      <a href={name ? `${base}/${name}` : base} aria-current={name === current ? 'page' : null}>
        {name || 'overview'}
      </a>
    ))}
  </nav>
);

export const Search = ({ value, onInput, label }) => (
  <input
    type="search"
    placeholder={`${label}  ( / )`}
    aria-label={label}
    value={value}
    onInput={(event) => onInput(event.target.value)}
  />
);

export const Choice = ({ label, of, value, onPick }) => (
  <div class="choice" role="group" aria-label={label}>
    {of.map((name) => (
      <button type="button" aria-pressed={name === value} onClick={() => onPick(name)}>
        {name}
      </button>
    ))}
  </div>
);

// A stacked bar of `parts`, each an [amount, colour] pair. It is drawn as a single CSS gradient to keep the DOM small,
// since a large cluster has thousands of bars.
export function Bar({ parts, whole, label }) {
  let at = 0;
  const stops = parts
    .filter(([amount]) => amount > 0)
    .map(([amount, colour]) => {
      const from = at;
      at += (100 * amount) / whole;
      return `${colour} ${from}% ${at}%`;
    });
  const background = `linear-gradient(90deg, ${[...stops, `var(--track) ${at}% 100%`].join()})`;
  return <span class="bar" role="img" aria-label={label} title={label} style={{ background }} />;
}

// A bar of counts by status, such as {running: 3, failed: 1}.
export function Counts({ of, whole = 0 }) {
  const some = Object.entries(of).filter(([, amount]) => amount > 0);
  const all = some.reduce((total, [, amount]) => total + amount, 0);
  const text = some.map(([status, amount]) => `${number(amount)} ${status}`).join(', ') || 'none';
  const parts = some.map(([status, amount]) => [amount, `var(--${tone(status)}-fill)`]);
  return (
    <span class="counts">
      <Bar parts={parts} whole={Math.max(all, whole)} label={text} />
      <span>{text}</span>
    </span>
  );
}

export function Problem({ error, what }) {
  if (error.status === 403) {
    return (
      <p class="notice warn" role="status">
        {token.get() ? `Your token may not read ${what}.` : `A token is needed to read ${what}.`}{' '}
        <a href="/ui/tokens">{token.get() ? 'Switch token' : 'Sign in'}</a>
      </p>
    );
  }
  return (
    <p class="notice bad" role="alert">
      Cannot read {what}: {error.message}
    </p>
  );
}

// Renders children(data) once the query has data; until then, its error or a loading message.
export function Loaded({ query, what, children }) {
  if (query.data !== undefined) return children(query.data);
  return query.error ? <Problem error={query.error} what={what} /> : <Loading />;
}

// A component whose code is fetched when it is first shown.
export function lazy(load) {
  return function Lazy(props) {
    const [{ Part, error }, set] = useState({});
    useEffect(() => {
      load().then(
        (module) => set({ Part: module.default }),
        (thrown) => set({ error: thrown }),
      );
    }, []);
    if (error)
      return (
        <p class="notice bad" role="alert">
          This component failed to load. Reload the page.
        </p>
      );
    return Part ? <Part {...props} /> : <Loading />;
  };
}

// The content security policy nonce, for libraries that create style elements.
export const nonce = document.querySelector('link[nonce]').nonce;
