/** Shows the estimated memory of each key prefix, and what string compression would save. */
import { useState } from 'preact/hooks';
import type { GroupMemory, PrefixMemory, PrefixRow } from '../../prefix-memory.ts';
import { shownName } from '../byte-string.ts';
import { LoadBar } from '../load-bar.tsx';
import type { PermittedApi } from '../permitted-api.ts';
import { Refusal } from '../refusal.tsx';
import { percent, shortBytes, shortNumber, wholeNumber } from '../units.ts';

type Sample = PrefixMemory | Error | 'none' | 'running';

/** Only the button takes a sample, because it reads the values of random keys. */
export function PrefixMemoryCard({ api }: { api: PermittedApi }) {
  const [sample, setSample] = useState<Sample>('none');
  const start = () => {
    setSample('running');
    api.server.data('prefixes', {}).then((memory) => setSample(memory as PrefixMemory), setSample);
  };
  return (
    <section class="card prefixes" aria-labelledby="prefixes">
      <header>
        <h2 id="prefixes">Memory by prefix</h2>
        <button type="button" disabled={sample === 'running'} onClick={start}>
          Sample
        </button>
      </header>
      <Outcome sample={sample} />
    </section>
  );
}

function Outcome({ sample }: { sample: Sample }) {
  if (sample instanceof Error) return <Refusal error={sample} />;
  if (sample === 'running') return <p class="empty">Sampling keys…</p>;
  if (sample === 'none')
    return (
      <p class="empty">
        Estimates the memory of each key prefix, and what string compression would save. This reads random keys for up
        to three seconds.
      </p>
    );
  if (sample.sampledKeys === 0) return <p class="empty">The sample found no keys that you may read.</p>;
  return (
    <>
      <Groups {...sample} />
      <p class="quiet" role="status">
        Estimated from {wholeNumber(sample.sampledKeys)} random keys. A row with few sampled keys is uncertain, and a
        single large key can be missed. {sample.isCompressed ? 'Compression is on, so these are compressed sizes.' : ''}
      </p>
    </>
  );
}

/** A row lacks the keys of the rows with a longer prefix, so its label says so. */
function labelOf({ db, prefix }: PrefixRow, rows: readonly PrefixRow[]): string {
  if (prefix === '') return 'no prefix';
  const hasLonger = rows.some((row) => row.db === db && row.prefix !== prefix && row.prefix.startsWith(prefix));
  return `${shownName(prefix)}*${hasLonger ? ' (others)' : ''}`;
}

function Groups({ rows, rest, isCompressed }: PrefixMemory) {
  const hasDatabases = rows.some(({ db }) => db !== 0);
  const total = rows.reduce((sum, { bytes }) => sum + bytes, rest?.bytes ?? 0);
  const row = (label: string, db: number | null, { keys, bytes, savedBytes, sampledKeys }: GroupMemory) => (
    <tr key={`${db} ${label}`}>
      <th scope="row" class="code">
        <bdi>{label}</bdi>
      </th>
      {hasDatabases ? <td class="number">{db}</td> : null}
      <td class="number">{shortNumber(keys)}</td>
      <td class="number quiet">{wholeNumber(sampledKeys)}</td>
      <td>
        <LoadBar share={bytes / total} text={shortBytes(bytes)} />
      </td>
      {isCompressed ? null : <td class="number">{savingText(savedBytes, bytes)}</td>}
    </tr>
  );
  return (
    <table>
      <thead>
        <tr>
          <th scope="col">Prefix</th>
          {[...(hasDatabases ? ['Database'] : []), 'Keys', 'Sampled'].map((name) => (
            <th key={name} scope="col" class="number">
              {name}
            </th>
          ))}
          <th scope="col">Memory</th>
          {isCompressed ? null : (
            <th scope="col" class="number">
              Compression would save
            </th>
          )}
        </tr>
      </thead>
      <tbody>
        {rows.map((one) => row(labelOf(one, rows), one.db, one))}
        {rest === null ? null : row('all other prefixes', null, rest)}
      </tbody>
    </table>
  );
}

function savingText(savedBytes: number, bytes: number): string {
  if (savedBytes === 0) return 'nothing';
  return `${shortBytes(savedBytes)} (${percent(Math.round((100 * savedBytes) / bytes) / 100)})`;
}
