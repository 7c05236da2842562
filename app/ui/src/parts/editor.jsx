// SPDX-License-Identifier: Apache-2.0
// The job file editor: CodeMirror with basic HCL highlighting and indentation. Loaded on demand.
import { defaultKeymap, history, historyKeymap } from '@codemirror/commands';
import {
  HighlightStyle,
  StreamLanguage,
  bracketMatching,
  indentOnInput,
  syntaxHighlighting,
} from '@codemirror/language';
import { EditorView, highlightActiveLine, keymap, lineNumbers } from '@codemirror/view';
import { tags } from '@lezer/highlight';
import { useLayoutEffect, useRef } from 'preact/hooks';
import { nonce } from './basics.jsx';

function token(stream, state) {
  if (state.heredoc) {
    if (stream.string.trim() === state.heredoc) state.heredoc = null;
    stream.skipToEnd();
    return 'string';
  }
  if (state.comment || stream.match('/*')) {
    state.comment = !stream.match(/.*?\*\//);
    if (state.comment) stream.skipToEnd();
    return 'comment';
  }
  if (stream.eatSpace()) return null;
  if (stream.match(/^(#|\/\/).*/)) return 'comment';
  const heredoc = stream.match(/^<<-?(\w+)$/);
  if (heredoc) state.heredoc = heredoc[1];
  if (heredoc || stream.match(/^"(\\.|\$\{[^}]*\}|[^"])*"?/)) return 'string';
  if (stream.match(/^(\d[\d.]*|true|false|null)\b/)) return 'number';
  if (stream.match(/^[\w-]+(?=\s*=[^=]?)/)) return 'propertyName';
  if (stream.match(/^[\w-]+(?=\s*["{])/)) return 'keyword';
  if (stream.match(/^[\w-]+/)) return null;
  state.depth += { '{': 1, '[': 1, '}': -1, ']': -1 }[stream.next()] ?? 0;
  return null;
}

const hcl = StreamLanguage.define({
  startState: () => ({ depth: 0 }),
  token,
  indent: (state, after, { unit }) => (state.heredoc ? null : unit * Math.max(0, state.depth - /^[}\]]/.test(after))),
  languageData: { commentTokens: { line: '#' }, indentOnInput: /^\s*[}\]]$/ },
});

const colours = HighlightStyle.define(
  ['keyword', 'string', 'number', 'comment', 'propertyName'].map((name) => ({
    tag: tags[name],
    class: `code-${name}`,
  })),
);

// The Tab key is left unbound, so that it moves the focus out of the editor. Setting the `jump` prop to {line} moves
// the cursor to that line.
export default function Editor({ initial, onChange, onPlan, jump }) {
  const box = useRef();
  const view = useRef();
  const plan = useRef();
  plan.current = onPlan;
  useLayoutEffect(() => {
    view.current = new EditorView({
      doc: initial,
      parent: box.current,
      extensions: [
        EditorView.cspNonce.of(nonce),
        EditorView.contentAttributes.of({ 'aria-label': 'Job file', tabindex: '0' }),
        keymap.of([{ key: 'Mod-Enter', run: () => Boolean(plan.current()) }, ...defaultKeymap, ...historyKeymap]),
        EditorView.updateListener.of((update) => update.docChanged && onChange(update.state.doc.toString())),
        lineNumbers(),
        history(),
        highlightActiveLine(),
        bracketMatching(),
        indentOnInput(),
        hcl,
        syntaxHighlighting(colours),
      ],
    });
    return () => view.current.destroy();
  }, []);
  useLayoutEffect(() => {
    if (!jump) return;
    const { doc } = view.current.state;
    view.current.dispatch({
      selection: { anchor: doc.line(Math.min(jump.line, doc.lines)).from },
      scrollIntoView: true,
    });
    view.current.focus();
  }, [jump]);
  return <div class="editor" ref={box} />;
}
