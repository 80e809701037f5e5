/** The key that is being displayed: the props shared by the value views, and a helper for editing the value. */
import type { Action } from '../action-dialog.tsx';
import type { Bytes } from '../byte-string.ts';
import type { PermittedApi } from '../permitted-api.ts';
import type { Command } from '../server-api.ts';
import { writeIf } from './checked-write.ts';

export interface ShownKey {
  readonly api: PermittedApi;
  readonly db: number;
  readonly name: Bytes;
  /** The memory of key and value, or 0 if unknown. */
  readonly bytes: number;
  /** Incremented after each change, so that the views reload the value. */
  readonly version: number;
  /** Opens the confirmation dialog for a change. */
  readonly ask: (action: Action) => void;
}

/**
 * Runs `write` only if the value still equals `seen`, the value shown to the user. Otherwise throws, for example if a
 * list element has moved to another index.
 */
export async function saveUnlessChanged(
  { api, db, name }: ShownKey,
  read: Command,
  seen: Bytes,
  write: Command,
): Promise<void> {
  // SET with IFEQ compares the value itself, so editing a string needs no permission to run scripts.
  const isSaved =
    write[0] === 'SET'
      ? (await api.run([...write, 'IFEQ', seen], db)) !== null
      : await writeIf(api, db, { name, read, expected: seen, writes: [write] });
  if (!isSaved) throw new Error('Somebody else has changed this value. Close this dialog to see the new one.');
}
