// SPDX-License-Identifier: Apache-2.0
// The task terminal: connects xterm.js to the `alloc exec` WebSocket. Loaded on demand.
import '@xterm/xterm/css/xterm.css';
import { FitAddon } from '@xterm/addon-fit';
import { Terminal } from '@xterm/xterm';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { v1 } from '../data/api.js';
import { openExec } from '../data/exec.js';
import { Empty, nonce } from './basics.jsx';
import { colourOf } from './theme.js';

// xterm.js does not support a content security policy, and its scroll bar and rows bypass `documentOverride`. This
// replaces document.createElement while a terminal is open: style elements get the nonce, and style attributes are set
// through the CSSOM, which the policy allows.
function createElement(tag) {
  const element = Document.prototype.createElement.call(document, tag);
  if (tag === 'style') element.nonce = nonce;
  if (tag === 'span') {
    element.setAttribute = (name, value) =>
      name === 'style' ? (element.style.cssText = value) : Element.prototype.setAttribute.call(element, name, value);
  }
  return element;
}

// Connects the terminal to the exec WebSocket at `path`. Returns a function that disconnects it.
function connect(terminal, path, onEnd) {
  const sendSize = () => session.send({ tty_size: { height: terminal.rows, width: terminal.cols } });
  const session = openExec(path, {
    onOpen() {
      sendSize();
      terminal.focus();
    },
    onOutput: (bytes) => terminal.write(bytes),
    onEnd,
  });
  terminal.onResize(sendSize);
  terminal.onData(session.write);
  return session.close;
}

let screens = 0; // number of open terminals; a new one can open before the previous one is disposed

function Screen({ path, onEnd, onLeave }) {
  const box = useRef();
  useLayoutEffect(() => {
    const theme = { background: colourOf('console'), foreground: colourOf('console-text') };
    const terminal = new Terminal({ theme, fontFamily: colourOf('mono'), fontSize: 13, scrollback: 5000 });
    const fit = new FitAddon();
    terminal.loadAddon(fit);
    screens++;
    document.createElement = createElement;
    terminal.open(box.current);
    terminal.attachCustomKeyEventHandler((event) => {
      if (!event.ctrlKey || event.key !== ']') return true;
      onLeave();
      return false;
    });
    fit.fit();
    const sizes = new ResizeObserver(() => fit.fit());
    sizes.observe(box.current);
    const disconnect = connect(terminal, path, onEnd);
    return () => {
      disconnect();
      sizes.disconnect();
      terminal.dispose();
      if (!--screens) delete document.createElement;
    };
  }, []);
  return (
    <div class="console shell">
      <div ref={box} />
    </div>
  );
}

// The command starts only on submit, so that following a link never runs anything.
export default function TaskTerminal({ id, task, state, children }) {
  const [session, setSession] = useState();
  const [ending, setEnding] = useState();
  const input = useRef();
  const open = (event) => {
    event.preventDefault();
    const words = (input.current.value.match(/"[^"]*"|'[^']*'|\S+/g) ?? []).map((word) =>
      word.replace(/^(["'])(.*)\1$/, '$2'),
    );
    setEnding(null);
    setSession({
      key: Date.now(),
      path: v1`client/allocation/${id}/exec?task=${task}&tty=true&command=${JSON.stringify(words)}`,
    });
  };
  const running = state.State === 'running';
  return (
    <>
      <form class="row" onSubmit={open}>
        {children}
        <input class="mono" ref={input} aria-label="Command" defaultValue="/bin/sh" required />
        <button class="primary" disabled={!running}>
          Open
        </button>
        <span class="dim" role="status">
          {ending ??
            (session && (
              <>
                <kbd>Ctrl ]</kbd> leaves the terminal
              </>
            ))}
        </span>
      </form>
      {session ? (
        <Screen
          key={session.key}
          path={session.path}
          onEnd={setEnding}
          onLeave={() => input.current.closest('main').focus()}
        />
      ) : (
        <div class="console">
          <Empty>{running ? `Select Open to run the command in task ${task}.` : 'The task is not running.'}</Empty>
        </div>
      )}
    </>
  );
}
