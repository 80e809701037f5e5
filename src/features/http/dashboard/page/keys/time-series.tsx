/** Draws a time series and shows its labels. A long series is drawn as the minimum and the maximum of its buckets. */
import { shownName } from '../byte-string.ts';
import { Fact } from '../card-parts.tsx';
import { useLoaded } from '../loaded-answer.ts';
import { Refusal } from '../refusal.tsx';
import { pairsOf, type Reply } from '../server-api.ts';
import { wholeNumber } from '../units.ts';
import { SeriesPlot } from './series-plot.tsx';
import type { ShownKey } from './shown-key.ts';

const MAX_POINTS = 500;

interface Loaded {
  readonly info: Record<string, Reply>;
  /** A timestamp and one value, or the minimum and the maximum of a bucket. */
  readonly rows: Reply[][];
}

async function load({ api, db, name }: ShownKey): Promise<Loaded> {
  const info = Object.fromEntries(pairsOf(await api.run(['TS.INFO', name], db)));
  const duration = Math.floor((Number(info.lastTimestamp) - Number(info.firstTimestamp)) / MAX_POINTS) + 1;
  const buckets = Number(info.totalSamples) > MAX_POINTS ? ['AGGREGATION', 'min,max', String(duration)] : [];
  return { info, rows: (await api.run(['TS.RANGE', name, '-', '+', ...buckets], db)) as Reply[][] };
}

/** Reads the series again when `version` changes. */
export function TimeSeries(shown: ShownKey) {
  const { value: loaded, error } = useLoaded(() => load(shown), [shown.api, shown.db, shown.name, shown.version]);
  const retention = Number(loaded?.info.retentionTime);
  return (
    <div class="value">
      <header>
        <h3>Time series</h3>
      </header>
      {error === null ? null : <Refusal error={error} />}
      {loaded === null || loaded.rows.length === 0 ? null : <SeriesPlot rows={loaded.rows} />}
      {loaded === null ? null : (
        <dl class="facts">
          <Fact name="Samples">{wholeNumber(Number(loaded.info.totalSamples))}</Fact>
          <Fact name="Retention">{retention === 0 ? 'unlimited' : `${wholeNumber(retention)} ms`}</Fact>
          {pairsOf((loaded.info.labels as Reply[]).flat()).map(([label, value]) => (
            <Fact key={label} name={shownName(label)}>
              {shownName(String(value))}
            </Fact>
          ))}
        </dl>
      )}
    </div>
  );
}
