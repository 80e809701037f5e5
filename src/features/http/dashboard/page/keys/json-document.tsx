/**
 * Shows the value of a JSON key, or the result of a path. The server formats the JSON, because JSON.parse would round
 * long numbers.
 */
import { useState } from 'preact/hooks';
import type { Action } from '../action-dialog.tsx';
import { type Bytes, bytesOfText, textOfBytes } from '../byte-string.ts';
import { useLoaded } from '../loaded-answer.ts';
import { Refusal } from '../refusal.tsx';
import { shortBytes } from '../units.ts';
import { commandsOfWriteIf } from './checked-write.ts';
import { type ShownKey, saveUnlessChanged } from './shown-key.ts';

const SHOWN_BYTES = 262_144;
const WHOLE = '.';

/** `text` is null if the values are too large to be shown. */
interface Loaded {
  readonly path: Bytes;
  readonly text: Bytes | null;
  readonly bytes: number;
  readonly mayEdit: boolean;
}

const getCommand = (name: Bytes, path: Bytes) => [
  'JSON.GET',
  name,
  'INDENT',
  '  ',
  'NEWLINE',
  '\n',
  'SPACE',
  ' ',
  path,
];

const setCommand = (name: Bytes, text: Bytes) => ['JSON.SET', name, '$', text, 'XX'];

async function load({ api, db, name }: ShownKey, path: Bytes): Promise<Loaded> {
  const sizes = [await api.run(['JSON.DEBUG', 'MEMORY', name, path], db)].flat();
  const bytes = sizes.reduce((sum: number, size) => sum + Number(size), 0);
  const text = bytes > SHOWN_BYTES ? null : String(await api.run(getCommand(name, path), db));
  const [mayEdit] = await api.mayRun([commandsOfWriteIf(name, getCommand(name, WHOLE), setCommand(name, ''))], db);
  return { path, bytes, text, mayEdit };
}

/** Shows values of up to 256 KiB of memory. Only the whole document can be edited, not the result of a path. */
export function JsonDocument(shown: ShownKey) {
  const { api, db, name, version, ask } = shown;
  const [path, setPath] = useState<Bytes>(WHOLE);
  const { value: loaded, error } = useLoaded(() => load(shown, path), [api, db, name, version, path]);
  const text = loaded?.text ?? null;
  return (
    <div class="value">
      <header>
        <h3>Document</h3>
        <input
          aria-label="JSONPath"
          placeholder="A path, such as $.items[0:10]"
          onChange={({ currentTarget }) => setPath(bytesOfText(currentTarget.value.trim()) || WHOLE)}
        />
        {text !== null && loaded?.path === WHOLE && loaded.mayEdit ? (
          <button type="button" onClick={() => ask(editDocument(shown, text))}>
            Edit
          </button>
        ) : null}
      </header>
      {error === null ? null : <Refusal error={error} />}
      {loaded?.text === null ? (
        <p class="empty">{shortBytes(loaded.bytes)} is too large to show. Enter a path to see a part.</p>
      ) : null}
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: it scrolls */}
      {text === null ? null : <pre tabIndex={0}>{textOfBytes(text)}</pre>}
    </div>
  );
}

function editDocument(shown: ShownKey, old: Bytes): Action {
  const { name } = shown;
  return {
    title: 'Edit document',
    fields: [{ label: 'JSON', value: textOfBytes(old) ?? '', isLong: true }],
    confirm: 'Save',
    run: ([text]) => saveUnlessChanged(shown, getCommand(name, WHOLE), old, setCommand(name, bytesOfText(text))),
  };
}
