// SPDX-License-Identifier: Apache-2.0
// Action buttons, with confirmation dialogs and toasts for the result.
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { signal } from '../data/signal.js';

const message = signal(null);

export function Toast() {
  const now = message.use();
  return (
    <div class="toasts" aria-live="polite">
      {now && (
        <p class={`toast ${now.tone}`}>
          {now.text}
          <button onClick={() => message.set(null)}>Close</button>
        </p>
      )}
    </div>
  );
}

export function showToast(text, tone = 'good') {
  const now = { text, tone };
  message.set(now);
  if (tone === 'good') setTimeout(() => message.get() === now && message.set(null), 4000);
}

export function Dialog({ title, onClose, children }) {
  const dialog = useRef();
  useLayoutEffect(() => dialog.current.showModal(), []);
  return (
    <dialog ref={dialog} aria-label={title} onClose={onClose}>
      <h2>{title}</h2>
      {children}
    </dialog>
  );
}

const CELL_CHARS_MAX = 40;

// Text in a table cell. Clicking a long text opens it in a dialog.
export function Long({ text }) {
  const [open, setOpen] = useState(false);
  if (!(text?.length > CELL_CHARS_MAX)) return text;
  return (
    <>
      <button class="long" title={text} onClick={() => setOpen(true)}>
        {text}
      </button>
      {open && (
        <Dialog title="In full" onClose={() => setOpen(false)}>
          <pre>{text}</pre>
          <div class="row end">
            <button onClick={(event) => event.target.closest('dialog').close()}>Close</button>
          </div>
        </Dialog>
      )}
    </>
  );
}

// A button that calls `run`. With `ask`, it first shows that question and the inputs in `fields` in a dialog, and
// passes their values to `run`. An open dialog keeps the props it was opened with, so live updates change neither the
// object that it acts on nor its check-and-set index.
export function Action({ run, ask, fields, done, disabled, kind = '', children }) {
  const [opened, setOpened] = useState(null);
  const [busy, setBusy] = useState(false);
  const perform = async (action, values) => {
    if (busy) return;
    setBusy(true);
    try {
      await action(values);
      if (done) showToast(done);
    } catch (error) {
      showToast(error.status === 403 ? 'Your token may not do that.' : error.message, 'bad');
    }
    setBusy(false);
  };
  const close = (event) => event.target.closest('dialog').close();
  const submit = (event) => {
    event.preventDefault();
    perform(opened.run, Object.fromEntries(new FormData(event.target)));
    close(event);
  };
  const click = () => (ask ? setOpened({ run, ask, fields }) : perform(run));
  return (
    <>
      <button class={kind} disabled={disabled} aria-busy={busy} onClick={click}>
        {children}
      </button>
      {opened && (
        <Dialog title={opened.ask} onClose={() => setOpened(null)}>
          <form onSubmit={submit}>
            {opened.fields}
            <div class="row end">
              <button type="button" onClick={close}>
                Cancel
              </button>
              <button class={kind === 'danger' ? 'primary danger' : 'primary'}>{children}</button>
            </div>
          </form>
        </Dialog>
      )}
    </>
  );
}

export const Field = ({ label, ...input }) => (
  <label class="field">
    <span>{label}</span>
    <input {...input} />
  </label>
);
export const Check = ({ label, ...input }) => (
  <label class="row">
    <input type="checkbox" {...input} />
    {label}
  </label>
);
