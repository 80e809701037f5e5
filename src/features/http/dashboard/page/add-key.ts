/** The dialog that creates a key with its first value. */
import type { Action, ActionField } from './action-dialog.tsx';
import { type Bytes, bytesOfText } from './byte-string.ts';
import type { Command, ServerApi } from './server-api.ts';

interface NewValue {
  readonly fields: readonly ActionField[];
  /** Returns a command that overwrites nothing, also if somebody else creates the key at the same moment. */
  readonly write: (key: Bytes, values: Bytes[]) => Command;
}

const VALUE: ActionField = { label: 'Value', isLong: true };
const FIELD: ActionField = { label: 'Field' };
const MEMBER: ActionField = { label: 'Member' };

const NEW_VALUES: Readonly<Record<string, NewValue>> = {
  string: { fields: [VALUE], write: (key, [value]) => ['SET', key, value, 'NX'] },
  list: { fields: [VALUE], write: (key, [value]) => ['RPUSH', key, value] },
  hash: { fields: [FIELD, VALUE], write: (key, [field, value]) => ['HSETNX', key, field, value] },
  set: { fields: [MEMBER], write: (key, [member]) => ['SADD', key, member] },
  zset: {
    fields: [MEMBER, { label: 'Score', value: '0' }],
    write: (key, [member, score]) => ['ZADD', key, 'NX', score, member],
  },
  stream: { fields: [FIELD, VALUE], write: (key, [field, value]) => ['XADD', key, '*', field, value] },
  JSON: { fields: [VALUE], write: (key, [value]) => ['JSON.SET', key, '$', value, 'NX'] },
};

const EXISTS = 'A key with this name exists already.';

export function addKey(api: ServerApi, db: number, onAdded: (name: Bytes) => void): Action {
  return {
    title: 'Add a key',
    fields: [{ label: 'Name' }, { label: 'Seconds to live', hint: 'Empty: the key does not expire.' }],
    choice: {
      label: 'Type',
      fields: Object.fromEntries(Object.entries(NEW_VALUES).map(([type, { fields }]) => [type, fields])),
    },
    confirm: 'Add',
    async run([text, seconds, ...values], type) {
      const ttlMs = seconds.trim() === '' ? null : Math.round(Number(seconds) * 1000);
      if (text === '') throw new Error('The key needs a name.');
      if (ttlMs !== null && !(ttlMs > 0 && Number.isSafeInteger(ttlMs)))
        throw new Error('The seconds must be a number above 0.');
      const name = bytesOfText(text);
      if ((await api.run(['TYPE', name], db)) !== 'none') throw new Error(EXISTS);
      const reply = await api.run(NEW_VALUES[type].write(name, values.map(bytesOfText)), db);
      if (reply === null || reply === 0) throw new Error(EXISTS);
      const [expiry] = await api.runAll(ttlMs === null ? [] : [['PEXPIRE', name, ttlMs]], db);
      onAdded(name);
      if (expiry instanceof Error) throw new Error(`The key is added, but it does not expire. ${expiry.message}`);
    },
  };
}
