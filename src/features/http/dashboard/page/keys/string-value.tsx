/** The value of a string: text, formatted JSON, or bytes. */
import { useState } from 'preact/hooks';
import type { Action } from '../action-dialog.tsx';
import { type Bytes, beginningOf, bytesOfText, isEditable, isText, textOfBytes } from '../byte-string.ts';
import { indentJson } from '../indent-json.ts';
import { useLoaded } from '../loaded-answer.ts';
import { Refusal } from '../refusal.tsx';
import { shortBytes } from '../units.ts';
import { type ShownKey, saveUnlessChanged } from './shown-key.ts';

const SHOWN_BYTES = 65_536;
const SHOWN_HEX_BYTES = 4096;

interface Loaded {
  readonly value: Bytes;
  /** The length of the whole value. */
  readonly length: number;
  readonly mayEdit: boolean;
}

async function load({ api, db, name }: ShownKey): Promise<Loaded> {
  const [length, value] = await api.runAll(
    [
      ['STRLEN', name],
      // Read one extra byte, to detect whether the truncation splits a UTF-8 sequence.
      ['GETRANGE', name, 0, SHOWN_BYTES],
    ],
    db,
  );
  if (value instanceof Error) throw value;
  if (length instanceof Error) throw length;
  const [mayEdit] = await api.mayRun([[['SET', name, '', 'KEEPTTL', 'IFEQ', '']]], db);
  return { value: beginningOf(String(value), SHOWN_BYTES), length: Number(length), mayEdit };
}

/** Shows at most the first 64 KiB, or 4 KiB of binary data. Only a text that is shown whole can be edited. */
export function StringValue(shown: ShownKey) {
  const { api, db, name, version, ask } = shown;
  const { value: loaded, error } = useLoaded(() => load(shown), [api, db, name, version]);
  const [isFormatted, setIsFormatted] = useState(true);

  if (error !== null) return <Refusal error={error} />;
  if (loaded === null) return null;
  const { value, length, mayEdit } = loaded;
  const isWhole = value.length >= length;
  const text = isText(value) ? textOfBytes(value) : null;
  const json = text === null || !isWhole ? null : indentJson(text);
  return (
    <div class="value">
      <header>
        <h3>Value</h3>
        <span class="quiet">
          {isWhole ? shortBytes(length) : `the first ${shortBytes(value.length)} of ${shortBytes(length)}`}
        </span>
        {json === null ? null : (
          <label class="check">
            <input type="checkbox" checked={isFormatted} onChange={() => setIsFormatted(!isFormatted)} />
            Format JSON
          </label>
        )}
        {mayEdit && isWhole && isEditable(value) ? (
          <button type="button" onClick={() => ask(editString(shown, value))}>
            Edit
          </button>
        ) : null}
      </header>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: it scrolls */}
      <pre tabIndex={0}>{text === null ? hexDump(value) : isFormatted && json !== null ? json : text}</pre>
    </div>
  );
}

function editString(shown: ShownKey, old: Bytes): Action {
  const { name } = shown;
  return {
    title: 'Edit value',
    fields: [{ label: 'Value', value: textOfBytes(old) ?? '', isLong: true }],
    confirm: 'Save',
    run: ([text]) => saveUnlessChanged(shown, ['GET', name], old, ['SET', name, bytesOfText(text), 'KEEPTTL']),
  };
}

/** Formats sixteen bytes per line: offset, hex values and ASCII. */
function hexDump(bytes: Bytes): string {
  const lines: string[] = [];
  for (let at = 0; at < Math.min(bytes.length, SHOWN_HEX_BYTES); at += 16) {
    const part = bytes.slice(at, at + 16);
    const hex = Array.from(part, (byte) => byte.charCodeAt(0).toString(16).padStart(2, '0')).join(' ');
    const offset = at.toString(16).padStart(6, '0');
    lines.push(`${offset}  ${hex.padEnd(47)}  ${part.replace(/[^\x20-\x7e]/g, '.')}`);
  }
  if (bytes.length > SHOWN_HEX_BYTES) lines.push('…');
  return lines.join('\n');
}
