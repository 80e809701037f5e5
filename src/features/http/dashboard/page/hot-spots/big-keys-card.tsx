import { KeyLink } from '../key-link.tsx';
import { typeName } from '../keys/key-types.ts';
import { LoadBar } from '../load-bar.tsx';
import { Refusal } from '../refusal.tsx';
import { shortBytes, wholeNumber } from '../units.ts';
import type { BigKeySearch, BigKeysState } from './big-key-search.ts';

/** Shows the progress and the result of `search`, which only the card's button starts. */
export function BigKeysCard({ search }: { search: BigKeySearch }) {
  const state = search.state.value;
  const { status, error, found } = state;
  return (
    <section class="card big-keys" aria-labelledby="big-keys">
      <header>
        <h2 id="big-keys">Biggest keys</h2>
        {status === 'never' ? null : <span class="quiet">{progressText(state)}</span>}
        {status === 'running' ? (
          <button type="button" onClick={() => search.stop()}>
            Stop
          </button>
        ) : (
          <button type="button" onClick={() => search.run()}>
            {status === 'never' ? 'Search' : 'Search again'}
          </button>
        )}
      </header>
      {status === 'running' ? (
        <progress value={state.total === 0 ? 0 : state.seen / state.total} aria-label="Keys scanned" />
      ) : null}
      {error === null ? null : <Refusal error={error} />}
      {found.length > 0 ? <Sizes state={state} /> : null}
      {found.length === 0 && error === null ? <p class="empty">{emptyText(status)}</p> : null}
    </section>
  );
}

function emptyText(status: BigKeysState['status']): string {
  if (status === 'done') return 'There are no keys that you may read.';
  return 'Measures the memory usage of every key. This takes about a minute per million keys.';
}

function progressText({ status, seen, total }: BigKeysState): string {
  if (status === 'done' || total === 0) return `of ${wholeNumber(seen)} keys`;
  return `${wholeNumber(seen)} of ${wholeNumber(total)} keys`;
}

function Sizes({ state: { found } }: { state: BigKeysState }) {
  const largest = found[0].bytes;
  const hasDatabases = found.some(({ db }) => db !== 0);
  return (
    <table>
      <thead>
        <tr>
          <th scope="col">Key</th>
          {hasDatabases ? (
            <th scope="col" class="number">
              Database
            </th>
          ) : null}
          <th scope="col">Type</th>
          <th scope="col">Memory</th>
        </tr>
      </thead>
      <tbody>
        {found.map(({ db, name, type, bytes }) => (
          <tr key={`${db} ${name}`}>
            <th scope="row">
              <KeyLink db={db} name={name} />
            </th>
            {hasDatabases ? <td class="number">{db}</td> : null}
            <td>{typeName(type)}</td>
            <td>
              <LoadBar share={bytes / largest} text={shortBytes(bytes)} />
            </td>
          </tr>
        ))}
      </tbody>
    </table>
  );
}
