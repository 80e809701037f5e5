/**
 * Shows the keys of a database on the left and the selected value on the right. A narrow screen shows only one of the
 * two.
 */
import { useEffect, useRef, useState } from 'preact/hooks';
import { type Action, ActionDialog } from '../action-dialog.tsx';
import type { Bytes } from '../byte-string.ts';
import { KeyLink } from '../key-link.tsx';
import { useLoaded, useRetry } from '../loaded-answer.ts';
import type { Session } from '../login-session.ts';
import { Refusal } from '../refusal.tsx';
import { shortDuration, wholeNumber } from '../units.ts';
import { ANY_DB, addressOf, type Route } from '../view-route.ts';
import { addKey, creatableTypes } from './add-key.ts';
import { KeyDetails } from './key-details.tsx';
import { Filter } from './key-filter.tsx';
import type { KeyList, KeyListState } from './key-list.ts';
import { KeyLocator } from './key-locator.tsx';
import { KeyTree } from './key-tree.tsx';
import { typeName } from './key-types.ts';

/** Takes the database and the selected key from `route`. The list and its filter are kept in the session. */
export function KeyBrowser({ session, route }: { session: Session; route: Route }) {
  const { keys } = session;
  const { api } = keys;
  const state = keys.state.value;
  const db = route.db === ANY_DB ? state.filter.db : route.db;
  useEffect(() => {
    const { filter } = keys.state.value;
    void (filter.db === db ? keys.refresh() : keys.find({ ...filter, db }));
  }, [db]);
  // Incrementing this number reloads the tree and the value.
  const [version, setVersion] = useState(0);
  const refresh = () => {
    setVersion((value) => value + 1);
    void keys.refresh();
  };
  useRetry(state.error, () => void keys.refresh());
  useRestart(session, refresh);

  const [isTree, setIsTree] = useState(false);
  const [action, setAction] = useState<Action | null>(null);
  const creatable = useLoaded(() => creatableTypes(api, db), [api, db, version]);
  // Incrementing this key remounts the filter, so that it shows a pattern chosen in the tree.
  const [listed, setListed] = useState(0);
  const list = (text: string) => {
    void keys.find({ ...state.filter, text });
    setListed(listed + 1);
    setIsTree(false);
  };
  const show = (key: Bytes | null) => location.assign(addressOf({ view: 'keys', db, key }));
  const onAdded = (key: Bytes) => {
    show(key);
    refresh();
  };
  const onDeleted = () => {
    show(null);
    setVersion((value) => value + 1);
    void keys.reloadPage();
  };
  const types = creatable.value ?? [];
  return (
    <div class={route.key === null ? 'browser' : 'browser has-key'}>
      <section class="card key-list" aria-label="Keys">
        <Filter key={listed} keys={keys} />
        <Tools
          isTree={isTree}
          onTree={setIsTree}
          onRefresh={refresh}
          onAdd={types.length === 0 ? null : () => setAction(addKey(api, db, types, onAdded))}
        />
        {creatable.error === null || state.error !== null ? null : <Refusal error={creatable.error} />}
        {isTree ? (
          <KeyTree api={api} filter={state.filter} version={version} current={route.key} onList={list} />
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
      ) : route.db === ANY_DB ? (
        <KeyLocator key={route.key} api={api} name={route.key} />
      ) : (
        <KeyDetails
          key={`${db} ${route.key}`}
          api={api}
          db={db}
          name={route.key}
          version={version}
          onChanged={() => void keys.reloadPage()}
          onDeleted={onDeleted}
        />
      )}
      {action === null ? null : <ActionDialog action={action} onClose={() => setAction(null)} />}
    </div>
  );
}

/** Calls `onRestart` when the run ID in the statistics changes. */
function useRestart({ live }: Session, onRestart: () => void): void {
  const runId = live.state.value.now?.runId;
  const known = useRef(runId);
  useEffect(() => {
    if (runId === undefined) return;
    if (known.current !== undefined && known.current !== runId) onRestart();
    known.current = runId;
  }, [runId]);
}

interface ToolsProps {
  readonly isTree: boolean;
  readonly onTree: (isTree: boolean) => void;
  readonly onRefresh: () => void;
  /** Null if the user may not create keys. */
  readonly onAdd: (() => void) | null;
}

function Tools({ isTree, onTree, onRefresh, onAdd }: ToolsProps) {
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
      {onAdd === null ? null : (
        <button type="button" onClick={onAdd}>
          New key
        </button>
      )}
      <button type="button" onClick={onRefresh}>
        Refresh
      </button>
    </div>
  );
}

function Rows({ state, current }: { state: KeyListState; current: Route }) {
  const { rows, filter, page, isBusy, error } = state;
  if (error !== null) return <Refusal error={error} />;
  if (rows.length === 0) {
    const isFiltered = filter.text !== '' || filter.type !== '';
    const none = isFiltered ? 'No key matches.' : 'This database has no keys that you may read.';
    return <p class="empty">{isBusy ? 'Searching …' : none}</p>;
  }
  return (
    <ul key={page} onKeyDown={moveFocus}>
      {rows.map(({ name, type, ttlMs }) => (
        <li key={name}>
          <span class={`type ${type}`}>{typeName(type)}</span>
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
  const isSearching = isBusy && passed > rows.length;
  return (
    <footer class="pages">
      <button type="button" disabled={page === 0 || isBusy} onClick={() => keys.turnTo(page - 1)}>
        Previous
      </button>
      <span class="quiet" role="status">
        {isSearching ? `${wholeNumber(passed)} keys searched` : `Page ${page + 1}`}
      </span>
      {isSearching ? (
        <button type="button" onClick={() => keys.stop()}>
          Stop
        </button>
      ) : null}
      <button type="button" disabled={!hasMore || isBusy} onClick={() => keys.turnTo(page + 1)}>
        Next
      </button>
    </footer>
  );
}
