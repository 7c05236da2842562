// SPDX-License-Identifier: Apache-2.0
// The task terminal: connects xterm.js to the `alloc exec` WebSocket. Loaded on demand.
import '@xterm/xterm/css/xterm.css';
import { FitAddon } from '@xterm/addon-fit';
import { Terminal } from '@xterm/xterm';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { token, v1 } from '../data/api.js';
import { Empty, nonce } from './basics.jsx';
import { colourOf } from './theme.js';

const HEARTBEAT_MS = 10_000;
const PIECE_BYTES = 16 << 10;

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
  const protocols = ['drover.exec', ...(token.get() ? [`bearer.${token.get()}`] : [])];
  const socket = new WebSocket(location.origin.replace(/^http/, 'ws') + path, protocols);
  const send = (frame) => socket.readyState === WebSocket.OPEN && socket.send(JSON.stringify(frame));
  const sendSize = () => send({ tty_size: { height: terminal.rows, width: terminal.cols } });
  const heartbeat = setInterval(() => send({}), HEARTBEAT_MS);
  let ending = 'No terminal: the agent refused it, or cannot be reached. A token needs alloc-exec.';
  terminal.onResize(sendSize);
  terminal.onData((text) => {
    const bytes = new TextEncoder().encode(text);
    for (let at = 0; at < bytes.length; at += PIECE_BYTES) {
      send({ stdin: { data: btoa(String.fromCharCode(...bytes.subarray(at, at + PIECE_BYTES))) } });
    }
  });
  socket.onopen = () => {
    ending = 'The connection was lost.';
    sendSize();
    terminal.focus();
  };
  socket.onmessage = ({ data }) => {
    const frame = JSON.parse(data);
    const output = frame.stdout?.data ?? frame.stderr?.data;
    if (output) terminal.write(Uint8Array.from(atob(output), (char) => char.charCodeAt(0)));
    if (!frame.exited) return;
    ending = `The command ended with exit code ${frame.result?.exit_code ?? 0}.`;
    onEnd(ending);
  };
  socket.onclose = ({ reason }) => {
    clearInterval(heartbeat);
    onEnd(reason || ending);
  };
  return () => {
    clearInterval(heartbeat);
    socket.onclose = null;
    socket.close();
  };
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
                <kbd>Ctrl ]</kbd> takes the keyboard out of it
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
          <Empty>{running ? `Open runs the command in task ${task}.` : 'The task is not running.'}</Empty>
        </div>
      )}
    </>
  );
}
