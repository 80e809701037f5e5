/** Shows the type, TTL and value of one key. */
import { useState } from 'preact/hooks';
import { type Action, ActionDialog } from '../action-dialog.tsx';
import { type Bytes, shownName } from '../byte-string.ts';
import { useLoaded } from '../loaded-answer.ts';
import type { PermittedApi } from '../permitted-api.ts';
import { Refusal } from '../refusal.tsx';
import { shortBytes } from '../units.ts';
import { addressOf } from '../view-route.ts';
import { BloomFilter } from './bloom-filter.tsx';
import { ConsumerGroups } from './consumer-groups.tsx';
import { ElementTable } from './element-table.tsx';
import { JsonDocument } from './json-document.tsx';
import { typeName } from './key-types.ts';
import type { ShownKey } from './shown-key.ts';
import { SKETCH_KINDS, SketchFacts } from './sketch-facts.tsx';
import { StringValue } from './string-value.tsx';
import { TimeSeries } from './time-series.tsx';
import { expiryText, parseTtl, TTL_FIELD } from './time-to-live.ts';
import { VALUE_KINDS } from './value-kinds.ts';

interface KeyFacts {
  readonly type: string;
  /** Null if the user may not read it. */
  readonly ttlMs: number | null;
  readonly bytes: number;
  readonly encoding: string;
  readonly mayExpire: boolean;
  readonly mayDelete: boolean;
}

interface KeyDetailsProps extends Pick<ShownKey, 'api' | 'db' | 'name' | 'version'> {
  /** Called after each dialog, which may have changed the key. */
  readonly onChanged: () => void;
  /** Called after the user has deleted the key. */
  readonly onDeleted: () => void;
}

/** Reads the key again after each dialog and when `version` changes, but does not poll it. */
export function KeyDetails({ api, db, name, onChanged, onDeleted, ...props }: KeyDetailsProps) {
  const [reloads, setReloads] = useState(0);
  const [action, setAction] = useState<Action | null>(null);
  const reload = () => setReloads((count) => count + 1);
  const version = props.version + reloads;
  const { value: facts, error } = useLoaded(() => readFacts(api, db, name), [api, db, name, version]);

  const shown: ShownKey = { api, db, name, version, ask: setAction, bytes: facts?.bytes ?? 0 };
  const exists = facts !== null && facts.type !== 'none';
  return (
    <section class="card key-details" aria-labelledby="key-name">
      <header>
        <a class="back" href={addressOf({ view: 'keys', db, key: null })}>
          ‹ Keys
        </a>
        <h2 id="key-name">
          <bdi>{shownName(name) || 'Key with an empty name'}</bdi>
        </h2>
      </header>
      {error === null ? null : <Refusal error={error} />}
      {facts?.type === 'none' ? (
        <p class="empty">This key does not exist. It may have expired or been deleted.</p>
      ) : null}
      {exists ? <Facts facts={facts} /> : null}
      {facts === null && error === null ? null : (
        <div class="buttons">
          <button type="button" onClick={reload}>
            Reload
          </button>
          {exists && facts.mayExpire ? (
            <button type="button" onClick={() => setAction(changeExpiry(shown, facts.ttlMs ?? -1))}>
              Change expiry
            </button>
          ) : null}
          {exists && facts.mayDelete ? (
            <button type="button" class="danger" onClick={() => setAction(deleteKey(shown, onDeleted))}>
              Delete
            </button>
          ) : null}
        </div>
      )}
      {exists ? <Value key={facts.type} type={facts.type} shown={shown} /> : null}
      {action === null ? null : (
        <ActionDialog
          action={action}
          onClose={() => {
            setAction(null);
            reload();
            onChanged();
          }}
        />
      )}
    </section>
  );
}

function Value({ type, shown }: { type: string; shown: ShownKey }) {
  return (
    <>
      {type === 'string' ? <StringValue {...shown} /> : null}
      {type === 'ReJSON-RL' ? <JsonDocument {...shown} /> : null}
      {type === 'MBbloom--' ? <BloomFilter {...shown} /> : null}
      {type === 'TSDB-TYPE' ? <TimeSeries {...shown} /> : null}
      {type in SKETCH_KINDS ? <SketchFacts {...shown} type={type} /> : null}
      {type === 'stream' ? <ConsumerGroups {...shown} /> : null}
      {type in VALUE_KINDS ? <ElementTable {...shown} kind={VALUE_KINDS[type]} /> : null}
    </>
  );
}

async function readFacts(api: PermittedApi, db: number, name: Bytes): Promise<KeyFacts> {
  const [type, ttlMs, bytes, encoding] = await api.runAll(
    [
      ['TYPE', name],
      ['PTTL', name],
      ['MEMORY', 'USAGE', name],
      ['OBJECT', 'ENCODING', name],
    ],
    db,
  );
  if (type instanceof Error) throw type;
  const [mayExpire, mayDelete] = await api.mayRun([[['PEXPIRE', name, 1]], [['UNLINK', name]]], db);
  // A user may have permission to read the value but not its metadata.
  return {
    type: String(type),
    ttlMs: typeof ttlMs === 'number' ? ttlMs : null,
    bytes: typeof bytes === 'number' ? bytes : 0,
    encoding: typeof encoding === 'string' ? encoding : '',
    mayExpire,
    mayDelete,
  };
}

function Facts({ facts: { type, ttlMs, bytes, encoding } }: { facts: KeyFacts }) {
  const facts = [
    ['Type', typeName(type)],
    ['Expires', ttlMs === null ? '' : expiryText(ttlMs)],
    ['Memory', bytes === 0 ? '' : shortBytes(bytes)],
    ['Encoding', encoding],
  ];
  return (
    <dl class="facts">
      {facts
        .filter(([, value]) => value !== '')
        .map(([name, value]) => (
          <div key={name}>
            <dt>{name}</dt>
            <dd>{value}</dd>
          </div>
        ))}
    </dl>
  );
}

function changeExpiry({ api, db, name }: ShownKey, ttlMs: number): Action {
  return {
    title: 'Change expiry',
    fields: [{ ...TTL_FIELD, value: ttlMs < 0 ? '' : String(Math.ceil(ttlMs / 1000)) }],
    confirm: 'Change',
    run: async ([seconds]) => {
      const ms = parseTtl(seconds);
      await api.run(ms === null ? ['PERSIST', name] : ['PEXPIRE', name, ms], db);
    },
  };
}

function deleteKey({ api, db, name }: ShownKey, onDeleted: () => void): Action {
  return {
    title: 'Delete this key?',
    text: shownName(name),
    confirm: 'Delete',
    isDangerous: true,
    run: async () => {
      await api.run(['UNLINK', name], db);
      onDeleted();
    },
  };
}
