// SPDX-License-Identifier: Apache-2.0
// Form fields, and a form that keeps its input as a draft until it is submitted or cancelled.
import { useId, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { access, allows } from '../data/access.js';
import { errorText } from '../data/api.js';
import { draftKey, drafts } from '../data/drafts.js';
import { compare, entries } from '../data/model.js';

// A labelled control: a text area with `rows`, a select with `options` (values or [value, text] pairs), or an input.
export function Field({ label, hint, options, ...control }) {
  const id = useId();
  const Tag = control.rows ? 'textarea' : 'input';
  const props = { id, 'aria-describedby': hint && `${id}-hint`, ...control };
  return (
    <div class="field">
      <label for={id}>
        {label}
        {control.required && !control.readOnly && <small aria-hidden="true">required</small>}
      </label>
      {options ? (
        <select {...props}>
          {options
            .map((option) => [option].flat())
            .map(([value, text = value]) => (
              <option value={value} defaultSelected={value === control.defaultValue}>
                {text}
              </option>
            ))}
        </select>
      ) : (
        <Tag autocomplete="off" autocapitalize="off" spellcheck={false} {...props} />
      )}
      {hint && <small id={`${id}-hint`}>{hint}</small>}
    </div>
  );
}

export const Check = ({ label, ...input }) => (
  <label class="check">
    <input type="checkbox" {...input} />
    {label}
  </label>
);

// A group of checkboxes. Read it with prefixed(values, name).
export const Checks = ({ label, name, options, checked = [] }) => (
  <fieldset>
    <legend>{label}</legend>
    {[...new Set([...options, ...checked])].map((option) => (
      <Check label={option} name={`${name}:${option}`} defaultChecked={checked.includes(option)} />
    ))}
    {!options.length && <span class="dim">None defined.</span>}
  </fieldset>
);

// Returns [key, value] for each non-empty field that is named "PREFIX:key".
export const prefixed = (values, prefix) =>
  Object.entries(values)
    .filter(([name, value]) => name.startsWith(`${prefix}:`) && value)
    .map(([name, value]) => [name.slice(prefix.length + 1), value]);

// Offers the namespaces in which the token has the capability `need`.
export function NamespaceField({ need }) {
  const granted = access.get();
  const names =
    granted?.Namespaces &&
    Object.keys(granted.Namespaces)
      .filter((name) => allows(granted, need, name))
      .sort(compare);
  return <Field label="Namespace" name="Namespace" options={names} defaultValue="default" />;
}

const quote = (text) => (/^["\s]|[\r\n=]|\s$/.test(text) ? JSON.stringify(text) : text);

// Edits a map of strings as lines of text. Read it with parsePairs().
export const PairsField = ({ of, ...field }) => (
  <Field
    rows={3}
    hint="One key = value per line."
    defaultValue={entries(of)
      .map((pair) => pair.map(quote).join(' = '))
      .join('\n')}
    {...field}
  />
);

export function parsePairs(text) {
  const parse = (line, at) => {
    if (!line.trim()) return [];
    try {
      const pair = line
        .trim()
        .match(/^("(?:\\.|[^"\\])*"|[^=]+?)\s*=\s*(.*)$/)
        .slice(1);
      return [pair.map((part) => (part.startsWith('"') ? JSON.parse(part) : part))];
    } catch {
      throw new Error(`Line ${at + 1} is "${line}", expected key = value.`);
    }
  };
  return Object.fromEntries(text.split('\n').flatMap(parse));
}

const propertyOf = (control) => ({ checkbox: 'checked', file: 'files' })[control.type] ?? 'value';
const valueOf = (control) => (control.type === 'checkbox' ? control.checked : control.value);

// Saves the changed controls of a form as the draft `name`, and restores them when the form is shown again.
function useDraft(name) {
  const form = useRef();
  const [key] = useState(() => draftKey(name));
  const [initial] = useState(() => new Map());
  const [note, setNote] = useState();
  const controls = () => [...form.current.querySelectorAll('[name]')];
  useLayoutEffect(() => {
    let outdated = false;
    for (const control of controls()) {
      initial.set(control.name, valueOf(control));
      const saved = drafts.get(key)?.get(control.name);
      if (!saved) continue;
      outdated ||= saved.base !== valueOf(control);
      control[propertyOf(control)] = saved.value;
    }
    if (drafts.has(key))
      setNote(`Draft restored.${outdated ? ' The stored values have changed since you wrote it.' : ''}`);
  }, []);
  const save = () => {
    const changed = controls()
      .filter((control) => valueOf(control) !== initial.get(control.name))
      .map((control) => [control.name, { value: control[propertyOf(control)], base: initial.get(control.name) }]);
    changed.length ? drafts.set(key, new Map(changed)) : drafts.delete(key);
  };
  return { form, note, save, discard: () => drafts.delete(key) };
}

// Passes the fields' values to `run`, and then calls `onClose`. If `run` throws, the form stays and shows the error.
export function Form({ name, run, onClose, submit, danger, children }) {
  const { form, note, save, discard } = useDraft(name);
  const [{ busy, error }, setState] = useState({});
  const close = () => {
    discard();
    onClose();
  };
  const onSubmit = async (event) => {
    event.preventDefault();
    if (busy) return;
    setState({ busy: true });
    try {
      await run(Object.fromEntries(new FormData(form.current)));
      close();
    } catch (thrown) {
      setState({ error: thrown });
    }
  };
  return (
    <form ref={form} onSubmit={onSubmit} onInput={save} onChange={save}>
      {note && (
        <p class="notice" role="status">
          {note}
        </p>
      )}
      {children}
      <footer>
        {error && (
          <p class="notice bad" role="alert">
            {errorText(error)}
          </p>
        )}
        <div class="row end">
          <button type="button" onClick={close}>
            {note ? 'Discard draft' : 'Cancel'}
          </button>
          <button class={danger ? 'primary danger' : 'primary'} aria-busy={Boolean(busy)}>
            {submit}
          </button>
        </div>
      </footer>
    </form>
  );
}
