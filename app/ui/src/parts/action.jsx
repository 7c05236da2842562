// SPDX-License-Identifier: Apache-2.0
// Action buttons, with confirmation dialogs and toasts for the result.
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { useCan } from '../data/access.js';
import { CONFLICT, errorText } from '../data/api.js';
import { useParam } from '../data/route.js';
import { signal } from '../data/signal.js';
import { Form } from './form.jsx';

export { Check, Field } from './form.jsx';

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

export function Dialog({ title, kind, handle, onClose, children }) {
  const own = useRef();
  const dialog = handle ?? own;
  useLayoutEffect(() => dialog.current.showModal(), []);
  return (
    <dialog ref={dialog} class={kind} aria-label={title} onClose={onClose}>
      <h2>{title}</h2>
      {children}
    </dialog>
  );
}

export const CloseButton = () => (
  <button type="button" onClick={(event) => event.target.closest('dialog').close()}>
    Close
  </button>
);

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
        <Dialog title="Full text" onClose={() => setOpen(false)}>
          <pre>{text}</pre>
          <div class="row end">
            <CloseButton />
          </div>
        </Dialog>
      )}
    </>
  );
}

// A button that calls `run`. It is shown only if the token has a capability of `need` in `namespace`.
//
// With `ask`, it first shows that title and `fields` in a dialog, and passes their values to `run`. A URL with
// ?dialog=ID opens the dialog. An open dialog keeps the props it was opened with, so live updates change neither the
// object that it acts on nor its check-and-set index. After it has reported a conflict, it uses the current ones.
export function Action({ id, run, ask, fields, submit, wide, done, need, namespace, disabled, kind = '', children }) {
  const allowed = useCan()(need, namespace);
  const [opened, setOpened] = useState(null);
  const [busy, setBusy] = useState(false);
  const [linked, setLinked] = useParam('dialog');
  const dialog = useRef();
  useLayoutEffect(() => {
    if (!allowed || linked !== id) return;
    setLinked('');
    setOpened({ run, ask, fields });
  }, [allowed]);
  const click = async () => {
    if (ask) return setOpened({ run, ask, fields });
    if (busy) return;
    setBusy(true);
    try {
      await run();
      if (done) showToast(done);
    } catch (error) {
      showToast(errorText(error), 'bad');
    }
    setBusy(false);
  };
  const confirm = async (values) => {
    try {
      await (opened.conflicted && ask === opened.ask ? run : opened.run)(values);
      if (done) showToast(done);
    } catch (error) {
      if (!dialog.current?.open) showToast(errorText(error), 'bad');
      else if (error.status === CONFLICT) setOpened({ ...opened, conflicted: true });
      throw error;
    }
  };
  if (!allowed) return null;
  return (
    <>
      <button class={kind} disabled={disabled} aria-busy={busy} onClick={click}>
        {children}
      </button>
      {opened && (
        <Dialog title={opened.ask} kind={wide ? 'wide' : ''} handle={dialog} onClose={() => setOpened(null)}>
          <Form
            name={opened.ask}
            run={confirm}
            submit={submit ?? children}
            danger={kind === 'danger'}
            onClose={() => dialog.current?.close()}
          >
            {opened.fields}
          </Form>
        </Dialog>
      )}
    </>
  );
}
