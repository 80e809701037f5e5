/** Shows the parameters of a sketch, and the items of a top-k sketch or some quantiles of a t-digest. */
import { shownName } from '../byte-string.ts';
import { Fact } from '../card-parts.tsx';
import { useLoaded } from '../loaded-answer.ts';
import { Refusal } from '../refusal.tsx';
import { pairsOf, type Reply } from '../server-api.ts';
import type { ShownKey } from './shown-key.ts';

/** The title and the command prefix of each sketch, by the reply of TYPE. */
export const SKETCH_KINDS: Readonly<Record<string, readonly [title: string, prefix: string]>> = {
  MBbloomCF: ['Cuckoo filter', 'CF'],
  'CMSk-TYPE': ['Count-min sketch', 'CMS'],
  'TopK-TYPE': ['Top-k sketch', 'TOPK'],
  'TDIS-TYPE': ['T-digest', 'TDIGEST'],
};
const QUANTILES = ['0', '0.5', '0.9', '0.99', '1'];
const MAX_ITEMS = 100;

type Facts = [name: string, value: Reply][];

/** Returns two lists: the parameters, and what the sketch can tell without being asked for an item. */
async function readFacts({ api, db, name }: ShownKey, prefix: string): Promise<Facts[]> {
  const lists: Facts[] = [pairsOf(await api.run([`${prefix}.INFO`, name], db))];
  if (prefix === 'TOPK') {
    const items = pairsOf(await api.run(['TOPK.LIST', name, 'WITHCOUNT'], db)).slice(0, MAX_ITEMS);
    lists.push(items.map(([item, count]) => [shownName(item), count]));
  } else if (prefix === 'TDIGEST') {
    const values = (await api.run(['TDIGEST.QUANTILE', name, ...QUANTILES], db)) as Reply[];
    lists.push(values.map((value, i) => [`Quantile ${QUANTILES[i]}`, value]));
  }
  return lists;
}

/** Reads the sketch again when `version` changes. */
export function SketchFacts({ type, ...shown }: ShownKey & { type: string }) {
  const [title, prefix] = SKETCH_KINDS[type];
  const { api, db, name, version } = shown;
  const { value: lists, error } = useLoaded(() => readFacts(shown, prefix), [api, db, name, version, prefix]);
  return (
    <div class="value">
      <header>
        <h3>{title}</h3>
      </header>
      {error !== null ? (
        <Refusal error={error} />
      ) : (
        lists?.map((facts, list) => (
          <dl class="facts" key={list}>
            {facts.map(([fact, value]) => (
              <Fact key={fact} name={fact}>
                {String(value)}
              </Fact>
            ))}
          </dl>
        ))
      )}
    </div>
  );
}
