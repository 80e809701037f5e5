/**
 * Shows the parameters of a Bloom filter, and tests an item for membership. A filter does not store its items, so they
 * cannot be listed.
 */
import { useState } from 'preact/hooks';
import { bytesOfText } from '../byte-string.ts';
import { Fact } from '../card-parts.tsx';
import { useLoaded } from '../loaded-answer.ts';
import { Refusal } from '../refusal.tsx';
import { pairsOf, type Reply } from '../server-api.ts';
import { shortBytes, wholeNumber } from '../units.ts';
import type { ShownKey } from './shown-key.ts';

function shownFact(name: string, value: Reply): string {
  if (value === null) return 'does not grow';
  return name === 'Size' ? shortBytes(Number(value)) : wholeNumber(Number(value));
}

/** Reads the filter again when `version` or the entered item changes, and offers to add an item. */
export function BloomFilter({ api, db, name, version, ask }: ShownKey) {
  const [item, setItem] = useState('');
  const load = async () => {
    const [info, has, [mayAdd]] = await Promise.all([
      api.run(['BF.INFO', name], db),
      api.run(['BF.EXISTS', name, bytesOfText(item)], db),
      api.mayRun([[['BF.ADD', name, '']]], db),
    ]);
    return { item, info, has, mayAdd };
  };
  const { value: loaded, error } = useLoaded(load, [api, db, name, version, item]);

  const add = () =>
    ask({
      title: 'Add an item',
      fields: [{ label: 'Item', value: item }],
      confirm: 'Add',
      run: async ([text]) => void (await api.run(['BF.ADD', name, bytesOfText(text)], db)),
    });
  return (
    <div class="value">
      <header>
        <h3>Bloom filter</h3>
        <input
          aria-label="Item"
          placeholder="An item to look for"
          onChange={({ currentTarget }) => setItem(currentTarget.value)}
        />
        {loaded?.mayAdd ? (
          <button type="button" onClick={add}>
            Add
          </button>
        ) : null}
      </header>
      {error === null ? null : <Refusal error={error} />}
      {loaded === null || loaded.item === '' ? null : (
        <p role="status">{`"${loaded.item}" was ${loaded.has ? 'probably' : 'never'} added.`}</p>
      )}
      <dl class="facts">
        {pairsOf(loaded?.info ?? []).map(([fact, value]) => (
          <Fact key={fact} name={fact}>
            {shownFact(fact, value)}
          </Fact>
        ))}
      </dl>
    </div>
  );
}
