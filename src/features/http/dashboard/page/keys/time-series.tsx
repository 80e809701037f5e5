/** Draws a time series and shows its labels. A long series is drawn as the minimum and the maximum of its buckets. */
import { useEffect, useRef, useState } from 'preact/hooks';
import uPlot from 'uplot';
import { shownBytes } from '../byte-string.ts';
import { Fact } from '../card-parts.tsx';
import { sizeOf } from '../overview/chart-options.ts';
import { Refusal } from '../refusal.tsx';
import { pairsOf, type Reply } from '../server-api.ts';
import { onThemeChange } from '../theme-choice.tsx';
import { wholeNumber } from '../units.ts';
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

function Plot({ rows }: Pick<Loaded, 'rows'>) {
  const container = useRef<HTMLDivElement>(null);
  useEffect(() => {
    const element = container.current!;
    const colour = (name: string) => () => getComputedStyle(element).getPropertyValue(`--${name}`);
    const axis: uPlot.Axis = {
      stroke: colour('quiet'),
      grid: { stroke: colour('grid'), width: 1 },
      ticks: { show: false },
    };
    const [times, ...values] = rows[0].map((_, column) => rows.map((row) => Number(row[column])));
    const lines = values.map((column) => column.map((value) => (Number.isFinite(value) ? value : null)));
    const series = [{}, ...lines.map(() => ({ stroke: colour('blue'), width: 1.5 }))];
    const options: uPlot.Options = { ...sizeOf(element), ms: 1, legend: { show: false }, axes: [axis, axis], series };
    const chart = new uPlot(options, [times, ...lines], element);
    const resized = new ResizeObserver(() => chart.setSize(sizeOf(element)));
    resized.observe(element);
    const endColours = onThemeChange(() => chart.redraw(false));
    return () => {
      resized.disconnect();
      endColours();
      chart.destroy();
    };
  }, [rows]);
  return <div class="series-plot" ref={container} role="img" aria-label={`A chart of ${rows.length} points`} />;
}

/** Reads the series again when `version` changes. */
export function TimeSeries(shown: ShownKey) {
  const [loaded, setLoaded] = useState<Loaded | null>(null);
  const [error, setError] = useState<Error | null>(null);
  useEffect(() => {
    load(shown).then((result) => {
      setLoaded(result);
      setError(null);
    }, setError);
  }, [shown.api, shown.db, shown.name, shown.version]);

  const retention = Number(loaded?.info.retentionTime);
  return (
    <div class="value">
      <header>
        <h3>Time series</h3>
      </header>
      {error === null ? null : <Refusal error={error} />}
      {loaded === null || loaded.rows.length === 0 ? null : <Plot rows={loaded.rows} />}
      {loaded === null ? null : (
        <dl class="facts">
          <Fact name="Samples">{wholeNumber(Number(loaded.info.totalSamples))}</Fact>
          <Fact name="Retention">{retention === 0 ? 'unlimited' : `${wholeNumber(retention)} ms`}</Fact>
          {pairsOf((loaded.info.labels as Reply[]).flat()).map(([label, value]) => (
            <Fact key={label} name={shownBytes(label)}>
              {shownBytes(String(value))}
            </Fact>
          ))}
        </dl>
      )}
    </div>
  );
}
