/**
 * Shows the keys of a database on the left and the selected value on the right. A narrow screen shows only one of the
 * two.
 */
import { useEffect, useState } from 'preact/hooks';
import { type Action, ActionDialog } from '../action-dialog.tsx';
import type { Bytes } from '../byte-string.ts';
import { KeyLink } from '../key-link.tsx';
import type { Session } from '../login-session.ts';
import { Refusal } from '../refusal.tsx';
import { shortDuration, wholeNumber } from '../units.ts';
import { addressOf, type Route } from '../view-route.ts';
import { addKey } from './add-key.ts';
import { KeyDetails } from './key-details.tsx';
import type { KeyFilter, KeyList, KeyListState } from './key-list.ts';
import { KeyTree } from './key-tree.tsx';
import { VALUE_KINDS } from './value-kinds.ts';

const TYPES = ['string', ...Object.keys(VALUE_KINDS), 'ReJSON-RL'];
const TYPING_PAUSE_MS = 250;
let typing = 0;

/** Takes the database and the selected key from `route`. The list and its filter are kept in the session. */
export function KeyBrowser({ session, route }: { session: Session; route: Route }) {
  const { keys } = session;
  const state = keys.state.value;
  const { db } = route;
  // Keep a list that is already loaded.
  useEffect(() => {
    const { filter, rows } = keys.state.value;
    if (filter.db !== db || rows.length === 0) void keys.find({ ...filter, db });
  }, [db]);
  const [isTree, setIsTree] = useState(false);
  const [action, setAction] = useState<Action | null>(null);
  // The filter input is uncontrolled and keeps what the user typed. Incrementing this key remounts it, so it shows a
  // pattern chosen in the tree.
  const [listed, setListed] = useState(0);
  const list = (text: string) => {
    void keys.find({ ...state.filter, text });
    setListed(listed + 1);
    setIsTree(false);
  };
  const show = (key: Bytes | null) => {
    location.hash = addressOf({ view: 'keys', db, key });
    void keys.find({ ...keys.state.value.filter });
  };
  return (
    <div class={route.key === null ? 'browser' : 'browser has-key'}>
      <section class="card key-list" aria-label="Keys">
        <Filter key={listed} session={session} filter={state.filter} />
        <Tools isTree={isTree} onTree={setIsTree} onAdd={() => setAction(addKey(session.api, db, show))} />
        {isTree ? (
          <KeyTree api={session.api} filter={state.filter} current={route.key} onList={list} />
        ) : (
          <>
            <Rows state={state} current={route} />
            <Pages keys={keys} state={state} />
          </>
        )}
      </section>
      {route.key === null ? (
        <section class="card no-key">
          <p class="empty">Choose a key to see its value.</p>
        </section>
      ) : (
        <KeyDetails
          key={`${db} ${route.key}`}
          api={session.api}
          db={db}
          name={route.key}
          onDeleted={() => show(null)}
        />
      )}
      {action === null ? null : <ActionDialog action={action} onClose={() => setAction(null)} />}
    </div>
  );
}

function Tools({ isTree, onTree, onAdd }: { isTree: boolean; onTree: (isTree: boolean) => void; onAdd: () => void }) {
  return (
    <div class="tools">
      <fieldset class="choice">
        <legend class="unseen">Show the keys as</legend>
        {[false, true].map((tree) => (
          <label key={tree}>
            <input type="radio" name="form" checked={tree === isTree} onChange={() => onTree(tree)} />
            <span>{tree ? 'Tree' : 'List'}</span>
          </label>
        ))}
      </fieldset>
      <button type="button" onClick={onAdd}>
        New key
      </button>
    </div>
  );
}

function Filter({ session, filter }: { session: Session; filter: KeyFilter }) {
  const { now } = session.live.state.value;
  const counts = new Map(now?.info.keyCounts());
  const databases = [...new Set([0, filter.db, ...counts.keys()])].sort((a, b) => a - b);
  const find = (part: Partial<KeyFilter>) => void session.keys.find({ ...filter, ...part });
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
            clearTimeout(typing);
            typing = setTimeout(() => find({ text }), TYPING_PAUSE_MS);
          }}
        />
      </label>
      <label>
        <span class="unseen">Type</span>
        <select value={filter.type} onChange={(event) => find({ type: event.currentTarget.value })}>
          <option value="">All types</option>
          {TYPES.map((type) => (
            <option key={type}>{type}</option>
          ))}
        </select>
      </label>
      <label>
        <span class="unseen">Database</span>
        <select
          value={filter.db}
          onChange={(event) => {
            location.hash = addressOf({ view: 'keys', db: Number(event.currentTarget.value), key: null });
          }}
        >
          {databases.map((db) => (
            <option key={db} value={db}>
              {`db ${db}`}
              {counts.has(db) ? ` – ${wholeNumber(counts.get(db) ?? 0)} keys` : ''}
            </option>
          ))}
        </select>
      </label>
    </search>
  );
}

function Rows({ state, current }: { state: KeyListState; current: Route }) {
  const { rows, filter, isBusy, error } = state;
  if (error !== null) return <Refusal error={error} />;
  if (rows.length === 0) {
    const isFiltered = filter.text !== '' || filter.type !== '';
    return (
      <p class="empty">{isBusy ? 'Searching …' : isFiltered ? 'No key matches.' : 'This database has no keys.'}</p>
    );
  }
  return (
    <ul onKeyDown={moveFocus}>
      {rows.map(({ name, type, ttlMs }) => (
        <li key={name}>
          <span class={`type ${type}`}>{type}</span>
          <KeyLink db={filter.db} name={name} isCurrent={name === current.key} />
          {ttlMs < 0 ? null : <span class="quiet number">{shortDuration(ttlMs / 1000)}</span>}
        </li>
      ))}
    </ul>
  );
}

/** The arrow keys move through the list. */
function moveFocus(event: KeyboardEvent): void {
  const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
  if (step === undefined) return;
  const links = [...(event.currentTarget as HTMLElement).querySelectorAll('a')];
  const next = links[links.indexOf(document.activeElement as HTMLAnchorElement) + step];
  if (next === undefined) return;
  event.preventDefault();
  next.focus();
}

function Pages({ keys, state: { page, hasMore, isBusy, passed, rows } }: { keys: KeyList; state: KeyListState }) {
  return (
    <footer class="pages">
      <button type="button" disabled={page === 0 || isBusy} onClick={() => keys.turnTo(page - 1)}>
        Previous
      </button>
      <span class="quiet" role="status">
        {isBusy && passed > rows.length ? `${wholeNumber(passed)} keys searched` : `Page ${page + 1}`}
      </span>
      {isBusy && passed > rows.length ? (
        <button type="button" onClick={() => keys.stop()}>
          Stop
        </button>
      ) : (
        <button type="button" disabled={!hasMore || isBusy} onClick={() => keys.turnTo(page + 1)}>
          Next
        </button>
      )}
    </footer>
  );
}
