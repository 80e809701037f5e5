/** The indexes of the server, and the state and the schema of one of them. */
import { useEffect, useState } from 'preact/hooks';
import { type Bytes, shownBytes, shownName } from '../byte-string.ts';
import { Fact } from '../card-parts.tsx';
import { useRetry } from '../loaded-answer.ts';
import { type PermittedApi, usePermittedApi } from '../permitted-api.ts';
import { usePolled } from '../polled-answer.ts';
import { Refusal } from '../refusal.tsx';
import type { ServerApi } from '../server-api.ts';
import { InfoFields } from '../server-snapshot.ts';
import { shortBytes, wholeNumber } from '../units.ts';
import { addressOf } from '../view-route.ts';
import { QueryCard } from './query-card.tsx';
import { type IndexField, type IndexInfo, indexInfoOf } from './search-model.ts';

const EVERY_MS = 5000;

/** Polls the list of indexes every five seconds. `chosen` is the name of the index to show, or null for none. */
export function SearchView({ api: server, chosen }: { api: ServerApi; chosen: Bytes | null }) {
  const api = usePermittedApi(server);
  const { value: names, error } = usePolled(EVERY_MS, async () => ((await api.run(['FT._LIST'])) as Bytes[]).sort());
  // A user who may search may lack permission to run INFO. In that case the statistics are hidden, and no error is
  // shown.
  const { value: info } = usePolled(EVERY_MS, async () => new InfoFields(String(await api.run(['INFO', 'search']))));
  return (
    <>
      <section class="card index-list" aria-labelledby="index-list">
        <header>
          <h2 id="index-list">Indexes</h2>
        </header>
        {error === null ? null : <Refusal error={error} />}
        {names?.length === 0 ? <p class="empty">No indexes. Create one with FT.CREATE.</p> : null}
        {info === null || !names?.length ? null : (
          <dl class="facts">
            <Fact name="Memory">{shortBytes(info.number('search_used_memory_indexes'))}</Fact>
            <Fact name="Keys to index">{wholeNumber(info.number('search_pending_keys'))}</Fact>
          </dl>
        )}
        <ul>
          {names?.map((name) => (
            <li key={name}>
              <a href={addressOf({ view: 'search', db: 0, key: name })} aria-current={name === chosen || undefined}>
                <bdi>{shownName(name) || 'empty name'}</bdi>
              </a>
            </li>
          ))}
        </ul>
      </section>
      <div class="index">
        {chosen !== null ? <Index key={chosen} api={api} name={chosen} /> : null}
        {chosen === null && names?.length ? <p class="card empty">Choose an index to see its schema.</p> : null}
      </div>
    </>
  );
}

/**
 * Shows one index. FT.INFO is not polled, because it blocks while the index is being built, and it would keep a
 * TEMPORARY index alive.
 */
function Index({ api, name }: { api: PermittedApi; name: Bytes }) {
  const [index, setIndex] = useState<IndexInfo | null>(null);
  const [error, setError] = useState<Error | null>(null);
  const [isWaiting, setIsWaiting] = useState(true);
  const load = async () => {
    setIsWaiting(true);
    setError(null);
    await api.run(['FT.INFO', name]).then(indexInfoOf).then(setIndex, setError);
    setIsWaiting(false);
  };
  useEffect(() => void load(), [api, name]);
  useRetry(error, () => void load());
  return (
    <>
      <section class="card" aria-labelledby="index-name">
        <header>
          <h2 id="index-name">
            Index <bdi>{shownName(name)}</bdi>
          </h2>
          {error === null ? <span class="tag">{isWaiting ? 'waiting until it is built' : 'built'}</span> : null}
          <button type="button" disabled={isWaiting} onClick={load}>
            Refresh
          </button>
        </header>
        {error === null ? null : <Refusal error={error} />}
        {index === null || error !== null ? null : (
          <>
            <IndexFacts index={index} />
            <Schema fields={index.fields} />
          </>
        )}
      </section>
      {index === null ? null : <QueryCard login={api.server.login} index={index} />}
    </>
  );
}

function IndexFacts({ index }: { index: IndexInfo }) {
  return (
    <dl class="facts">
      <Fact name="Type">{index.keyType}</Fact>
      <Fact name="Prefixes">{index.prefixes.map(shownName).join(', ') || 'all keys'}</Fact>
      <Fact name="Documents">{wholeNumber(index.documents)}</Fact>
      <Fact name="Terms">{wholeNumber(index.terms)}</Fact>
      <Fact name="Failed to index">
        <span class={index.failures > 0 ? 'problem' : undefined}>{wholeNumber(index.failures)}</span>
      </Fact>
    </dl>
  );
}

function Schema({ fields }: { fields: readonly IndexField[] }) {
  return (
    <table aria-label="Schema">
      <thead>
        <tr>
          <th scope="col">Field</th>
          <th scope="col">Type</th>
          <th scope="col">Options</th>
        </tr>
      </thead>
      <tbody>
        {fields.map(({ name, source, type, options }) => (
          <tr key={name}>
            <th scope="row" class="code">
              <bdi>{shownBytes(name)}</bdi> <bdi class="quiet">{source === name ? '' : shownBytes(source)}</bdi>
            </th>
            <td>{type}</td>
            <td class="code">{options.map(shownBytes).join(' · ')}</td>
          </tr>
        ))}
      </tbody>
    </table>
  );
}
