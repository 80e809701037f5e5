/** Shows the type, TTL and value of one key. */
import { useCallback, useEffect, useState } from 'preact/hooks';
import { type Action, ActionDialog } from '../action-dialog.tsx';
import { type Bytes, shownBytes } from '../byte-string.ts';
import { Refusal } from '../refusal.tsx';
import type { Answer, ServerApi } from '../server-api.ts';
import { shortBytes, shortDuration } from '../units.ts';
import { addressOf } from '../view-route.ts';
import { BloomFilter } from './bloom-filter.tsx';
import { ConsumerGroups } from './consumer-groups.tsx';
import { ElementTable } from './element-table.tsx';
import { JsonDocument } from './json-document.tsx';
import type { ShownKey } from './shown-key.ts';
import { SKETCH_KINDS, SketchFacts } from './sketch-facts.tsx';
import { StringValue } from './string-value.tsx';
import { TimeSeries } from './time-series.tsx';
import { VALUE_KINDS } from './value-kinds.ts';

interface KeyFacts {
  readonly type: string;
  readonly ttlMs: number;
  readonly bytes: number;
  readonly encoding: string;
}

interface KeyDetailsProps {
  readonly api: ServerApi;
  readonly db: number;
  readonly name: Bytes;
  readonly onDeleted: () => void;
}

/** Reads the key again after each dialog, but does not poll it. `onDeleted` is called after the user has deleted it. */
export function KeyDetails({ api, db, name, onDeleted }: KeyDetailsProps) {
  const [facts, setFacts] = useState<KeyFacts | null>(null);
  const [error, setError] = useState<Error | null>(null);
  const [version, setVersion] = useState(0);
  const [action, setAction] = useState<Action | null>(null);
  const reload = useCallback(() => setVersion((value) => value + 1), []);

  // Reload after each change.
  useEffect(() => {
    readFacts(api, db, name).then((read) => {
      setFacts(read);
      setError(null);
    }, setError);
  }, [api, db, name, version]);

  const shown: ShownKey = { api, db, name, version, ask: setAction, bytes: facts?.bytes ?? 0 };
  return (
    <section class="card key-details" aria-labelledby="key-name">
      <header>
        <a class="back" href={addressOf({ view: 'keys', db, key: null })}>
          ‹ Keys
        </a>
        <h2 id="key-name">
          <bdi>{shownBytes(name) || 'Key with an empty name'}</bdi>
        </h2>
      </header>
      {error === null ? null : <Refusal error={error} />}
      {facts === null ? null : facts.type === 'none' ? (
        <p class="empty">This key does not exist. It may have expired or been deleted.</p>
      ) : (
        <>
          <Facts facts={facts} />
          <div class="buttons">
            <button type="button" onClick={reload}>
              Reload
            </button>
            <button type="button" onClick={() => setAction(changeExpiry(shown, facts.ttlMs))}>
              Change expiry
            </button>
            <button type="button" class="danger" onClick={() => setAction(deleteKey(shown, onDeleted))}>
              Delete
            </button>
          </div>
          {facts.type === 'string' ? <StringValue {...shown} /> : null}
          {facts.type === 'ReJSON-RL' ? <JsonDocument {...shown} /> : null}
          {facts.type === 'MBbloom--' ? <BloomFilter {...shown} /> : null}
          {facts.type === 'TSDB-TYPE' ? <TimeSeries {...shown} /> : null}
          {facts.type in SKETCH_KINDS ? <SketchFacts {...shown} type={facts.type} /> : null}
          {facts.type === 'stream' ? <ConsumerGroups {...shown} /> : null}
          {facts.type in VALUE_KINDS ? <ElementTable {...shown} kind={VALUE_KINDS[facts.type]} /> : null}
        </>
      )}
      {action === null ? null : (
        <ActionDialog
          action={action}
          onClose={() => {
            setAction(null);
            reload();
          }}
        />
      )}
    </section>
  );
}

async function readFacts(api: ServerApi, db: number, name: Bytes): Promise<KeyFacts> {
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
  // A user may have permission to read the value but not its metadata.
  const number = (answer: Answer, unknown: number) => (typeof answer === 'number' ? answer : unknown);
  return {
    type: String(type),
    ttlMs: number(ttlMs, -1),
    bytes: number(bytes, 0),
    encoding: typeof encoding === 'string' ? encoding : '',
  };
}

function Facts({ facts: { type, ttlMs, bytes, encoding } }: { facts: KeyFacts }) {
  const facts = [
    ['Type', type],
    ['Expires', ttlMs < 0 ? 'never' : `in ${shortDuration(ttlMs / 1000)}`],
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
    fields: [
      {
        label: 'Seconds to live',
        value: ttlMs < 0 ? '' : String(Math.ceil(ttlMs / 1000)),
        hint: 'Leave empty for no expiry.',
      },
    ],
    confirm: 'Change',
    run: async ([seconds]) => {
      if (seconds.trim() === '') return api.run(['PERSIST', name], db);
      // A TTL of zero or less would delete the key.
      if (!(Number(seconds) > 0)) throw new Error('The time to live must be a number above 0.');
      return api.run(['PEXPIRE', name, Math.round(Number(seconds) * 1000)], db);
    },
  };
}

function deleteKey({ api, db, name }: ShownKey, onDeleted: () => void): Action {
  return {
    title: 'Delete this key?',
    text: shownBytes(name),
    confirm: 'Delete',
    isDangerous: true,
    run: async () => {
      await api.run(['UNLINK', name], db);
      onDeleted();
    },
  };
}
