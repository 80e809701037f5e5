/** The dialog that creates a key with its first value. */
import type { Action, ActionField } from '../action-dialog.tsx';
import { type Bytes, bytesOfText } from '../byte-string.ts';
import type { PermittedApi } from '../permitted-api.ts';
import type { Command } from '../server-api.ts';
import { writeIf } from './checked-write.ts';
import { parseTtl, TTL_FIELD } from './time-to-live.ts';

interface NewValue {
  readonly fields: readonly ActionField[];
  readonly write: (key: Bytes, values: Bytes[]) => Command;
}

const VALUE: ActionField = { label: 'Value', isLong: true };
const FIELD: ActionField = { label: 'Field' };
const MEMBER: ActionField = { label: 'Member' };

const NEW_VALUES: Readonly<Record<string, NewValue>> = {
  string: { fields: [VALUE], write: (key, [value]) => ['SET', key, value, 'NX'] },
  list: { fields: [VALUE], write: (key, [value]) => ['RPUSH', key, value] },
  hash: { fields: [FIELD, VALUE], write: (key, [field, value]) => ['HSET', key, field, value] },
  set: { fields: [MEMBER], write: (key, [member]) => ['SADD', key, member] },
  zset: {
    fields: [MEMBER, { label: 'Score', value: '0' }],
    write: (key, [member, score]) => ['ZADD', key, score, member],
  },
  stream: { fields: [FIELD, VALUE], write: (key, [field, value]) => ['XADD', key, '*', field, value] },
  JSON: { fields: [VALUE], write: (key, [value]) => ['JSON.SET', key, '$', value] },
};

/** Creates a key together with its expiry time, in one step. Returns false if the key exists. Throws CommandError. */
async function createKey(api: PermittedApi, db: number, write: Command, ttlMs: number | null): Promise<boolean> {
  const name = String(write[1]);
  // SET with NX and PX does this in one command, so creating a string needs no permission to run scripts.
  if (write[0] === 'SET') return (await api.run(ttlMs === null ? write : [...write, 'PX', ttlMs], db)) !== null;
  const writes = ttlMs === null ? [write] : [write, ['PEXPIRE', name, ttlMs]];
  return writeIf(api, db, { name, read: ['EXISTS', name], expected: '0', writes });
}

/** Returns the types of which the user may create some key in `db`. */
export async function creatableTypes(api: PermittedApi, db: number): Promise<string[]> {
  const writers = await api.writers(db);
  return Object.keys(NEW_VALUES).filter((type) => {
    const command = String(NEW_VALUES[type].write('', [])[0]).toLowerCase();
    return (command === 'set' ? [command] : [command, 'eval', 'exists']).every((name) => writers.has(name));
  });
}

/** Returns the action for ActionDialog. It never overwrites a key, and calls `onAdded` only after a success. */
export function addKey(api: PermittedApi, db: number, types: string[], onAdded: (name: Bytes) => void): Action {
  return {
    title: 'Add a key',
    fields: [{ label: 'Name' }, TTL_FIELD],
    choice: { label: 'Type', fields: Object.fromEntries(types.map((type) => [type, NEW_VALUES[type].fields])) },
    confirm: 'Add',
    async run([text, seconds, ...values], type) {
      if (text === '') throw new Error('The key needs a name.');
      const ttlMs = parseTtl(seconds);
      const name = bytesOfText(text);
      const write = NEW_VALUES[type].write(name, values.map(bytesOfText));
      if (!(await createKey(api, db, write, ttlMs))) throw new Error('A key with this name already exists.');
      onAdded(name);
    },
  };
}
