/** The key whose value is on the screen: what the views of values need, and how they change it. */
import type { Action } from '../action-dialog.tsx';
import type { Bytes } from '../byte-string.ts';
import type { Command, ServerApi } from '../server-api.ts';
import { writeIf } from './checked-write.ts';

export interface ShownKey {
  readonly api: ServerApi;
  readonly db: number;
  readonly name: Bytes;
  /** The memory of key and value, or 0 if unknown. */
  readonly bytes: number;
  /** A number that grows with each change, so that the value is read again. */
  readonly version: number;
  /** Opens the dialog that asks before a change. */
  readonly ask: (action: Action) => void;
}

/**
 * Refuses to replace a value that is not the one that the user has seen, such as that of a list element that has moved.
 */
export async function saveUnlessChanged(
  { api, db, name }: ShownKey,
  read: Command,
  seen: Bytes,
  write: Command,
): Promise<void> {
  // SET can compare by itself, so a string needs no right to run scripts.
  const isSaved =
    write[0] === 'SET'
      ? (await api.run([...write, 'IFEQ', seen], db)) !== null
      : await writeIf(api, db, { name, read, expected: seen, writes: [write] });
  if (!isSaved) throw new Error('Somebody else has changed this value. Close this dialog to see the new one.');
}
