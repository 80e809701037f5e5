/** The dialog that creates a key with its first value. */
import type { Action, ActionField } from '../action-dialog.tsx';
import { type Bytes, bytesOfText } from '../byte-string.ts';
import type { Command, ServerApi } from '../server-api.ts';
import { writeIf } from './checked-write.ts';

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
async function createKey(api: ServerApi, db: number, write: Command, ttlMs: number | null): Promise<boolean> {
  const name = String(write[1]);
  // SET with NX and PX does this in one command, so creating a string needs no permission to run scripts.
  if (write[0] === 'SET') return (await api.run(ttlMs === null ? write : [...write, 'PX', ttlMs], db)) !== null;
  const writes = ttlMs === null ? [write] : [write, ['PEXPIRE', name, ttlMs]];
  return writeIf(api, db, { name, read: ['EXISTS', name], expected: '0', writes });
}

/** Returns the action for ActionDialog. It never overwrites a key, and calls `onAdded` only after a success. */
export function addKey(api: ServerApi, db: number, onAdded: (name: Bytes) => void): Action {
  return {
    title: 'Add a key',
    fields: [{ label: 'Name' }, { label: 'Seconds to live', hint: 'Leave empty for no expiry.' }],
    choice: {
      label: 'Type',
      fields: Object.fromEntries(Object.entries(NEW_VALUES).map(([type, { fields }]) => [type, fields])),
    },
    confirm: 'Add',
    async run([text, seconds, ...values], type) {
      const ttlMs = seconds.trim() === '' ? null : Math.round(Number(seconds) * 1000);
      if (text === '') throw new Error('The key needs a name.');
      if (ttlMs !== null && !(ttlMs > 0 && Number.isSafeInteger(ttlMs)))
        throw new Error('The time to live must be a number above 0.');
      const name = bytesOfText(text);
      const write = NEW_VALUES[type].write(name, values.map(bytesOfText));
      if (!(await createKey(api, db, write, ttlMs))) throw new Error('A key with this name already exists.');
      onAdded(name);
    },
  };
}
