/**
 * A card with a time-series chart. It shows the latest values, or the values under the pointer. The cursors of all
 * charts are synchronized.
 */
import { useEffect, useRef, useState } from 'preact/hooks';
import uPlot from 'uplot';
import type { Sample } from '../../load-sample.ts';
import { type ChartForm, chartOptions, clockTime, columnsOf } from './chart-options.ts';
import { fitToPage } from './fitted-plot.ts';

interface TimeChartProps extends ChartForm {
  readonly title: string;
  readonly samples: readonly Sample[];
  readonly rangeMs: number;
  readonly note?: string;
}

/** `samples` must be sorted oldest first. The lines and axes are fixed at the first render. */
export function TimeChart(props: TimeChartProps) {
  const { title, lines, samples, rangeMs, format, note } = props;
  const container = useRef<HTMLDivElement>(null);
  const chart = useRef<uPlot | null>(null);
  const newest = useRef({ samples, rangeMs });
  newest.current = { samples, rangeMs };
  const [pointed, setPointed] = useState<number | null>(null);

  // Create the plot only once, because the lines and units of a chart never change.
  useEffect(() => {
    const element = container.current!;
    const rangeOf = (): [number, number] => {
      const { samples, rangeMs } = newest.current;
      const end = samples.at(-1)?.timeMs ?? Date.now();
      // A page that was just opened has few samples, so it shows a shorter range.
      const shownMs = Math.min(rangeMs, Math.max(rangeMs / 5, end - (samples[0]?.timeMs ?? end)));
      return [(end - shownMs) / 1000, end / 1000];
    };
    const made = new uPlot(chartOptions(props, element, rangeOf, setPointed), columnsOf(lines, samples), element);
    chart.current = made;
    return fitToPage(made, element);
  }, []);

  useEffect(() => chart.current?.setData(columnsOf(lines, samples)), [samples, rangeMs]);

  const shown = (pointed === null ? undefined : samples[pointed]) ?? samples.at(-1);
  return (
    <section class="card chart" aria-label={title}>
      <header>
        <h2>{title}</h2>
        {pointed !== null && shown !== undefined ? <time class="quiet">{clockTime(shown.timeMs)}</time> : null}
        {pointed === null && note !== undefined ? <span class="quiet">{note}</span> : null}
      </header>
      <dl class={lines.length === 1 ? 'figures single' : 'figures'}>
        {lines.map(({ measure, label, color }) => (
          <div key={measure}>
            <dt>{label}</dt>
            <dd>
              {lines.length === 1 ? null : <i class={`swatch ${color}`} />}
              {shown === undefined || shown[measure] === null ? '–' : format(shown[measure])}
            </dd>
          </div>
        ))}
      </dl>
      <div class="plot" ref={container} aria-hidden="true" />
    </section>
  );
}
