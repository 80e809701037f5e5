/** The controls that choose the name, the type and the database of the listed keys. */
import { useEffect, useRef } from 'preact/hooks';
import { usePolled } from '../polled-answer.ts';
import { CommandError } from '../server-api.ts';
import { wholeNumber } from '../units.ts';
import { addressOf } from '../view-route.ts';
import type { KeyList } from './key-list.ts';
import { TYPE_NAMES } from './key-types.ts';
import type { KeyFilter } from './name-scan.ts';

const TYPING_PAUSE_MS = 250;
const COUNT_EVERY_MS = 2000;

/** Shows the filter of `keys`. The input for the name is uncontrolled, and reads the filter only when it is mounted. */
export function Filter({ keys }: { keys: KeyList }) {
  const { filter } = keys.state.value;
  const typing = useRef(0);
  const find = (part: Partial<KeyFilter>) => void keys.find({ ...keys.state.value.filter, ...part });
  return (
    <search class="filter">
      <label class="name">
        <span class="unseen">Name</span>
        <input
          type="search"
          placeholder="Part of a name, or user:*"
          spellcheck={false}
          autocapitalize="off"
          defaultValue={filter.text}
          onInput={(event) => {
            const text = event.currentTarget.value;
            clearTimeout(typing.current);
            typing.current = setTimeout(() => find({ text }), TYPING_PAUSE_MS);
          }}
        />
      </label>
      <label>
        <span class="unseen">Type</span>
        <select value={filter.type} onChange={(event) => find({ type: event.currentTarget.value })}>
          <option value="">All types</option>
          {[...TYPE_NAMES].map(([type, name]) => (
            <option key={type} value={type}>
              {name}
            </option>
          ))}
        </select>
      </label>
      <DatabaseChoice keys={keys} />
    </search>
  );
}

/** Offers the databases that the user may scan. A user who may not scan database 0 starts in the first of them. */
function DatabaseChoice({ keys }: { keys: KeyList }) {
  const { filter, error } = keys.state.value;
  const counts = usePolled(COUNT_EVERY_MS, () => keys.api.databases()).value ?? new Map<number, null>();
  const addressIn = (db: number) => addressOf({ view: 'keys', db, key: null });
  const [first = 0] = counts.keys();
  const isRefused = filter.db === 0 && error instanceof CommandError && error.isForbidden;
  useEffect(() => {
    if (isRefused && first > 0) location.replace(addressIn(first));
  }, [isRefused, first]);
  const databases = [...new Set([0, filter.db, ...counts.keys()])].sort((a, b) => a - b);
  const labelOf = (db: number, count = counts.get(db) ?? null) =>
    count === null ? `db ${db}` : `db ${db} – ${wholeNumber(count)} keys`;
  return (
    <label>
      <span class="unseen">Database</span>
      <select value={filter.db} onChange={(event) => location.assign(addressIn(Number(event.currentTarget.value)))}>
        {databases.map((db) => (
          <option key={db} value={db}>
            {labelOf(db)}
          </option>
        ))}
      </select>
    </label>
  );
}
