/** The chart of a time series, whose values can have any magnitude. */
import { useEffect, useRef, useState } from 'preact/hooks';
import uPlot from 'uplot';
import { axisStyle, coloursOf, sizeOf } from '../overview/chart-options.ts';
import { fitToPage } from '../overview/fitted-plot.ts';
import type { Reply } from '../server-api.ts';
import { exactNumber } from '../units.ts';

const SAMPLES = [{ label: 'value', color: 'blue' }];
const BUCKETS = [
  { label: 'minimum', color: 'blue' },
  { label: 'maximum', color: 'orange' },
];
const DATE = '\n{YYYY}-{MM}-{DD}';
/**
 * uPlot's table of time labels: the smallest tick interval in ms, the label, and what is added to it when the year, the
 * month or the day changes.
 */
const TIME_LABELS: uPlot.Axis.TimeValuesConfig = [
  [86_400_000, '{YYYY}-{MM}-{DD}'],
  [60_000, '{HH}:{mm}', DATE, null, DATE, null, null, null, 1],
  [1000, '{HH}:{mm}:{ss}', DATE, null, DATE, null, null, null, 1],
  [0, '{HH}:{mm}:{ss}.{fff}', DATE, null, DATE, null, null, null, 1],
];
const fullTime = uPlot.fmtDate('{YYYY}-{MM}-{DD} {HH}:{mm}:{ss}.{fff}');
/** The width of a digit in the font of the axes, rounded up, and the space beside the labels, in pixels. */
const DIGIT_WIDTH = 7;
const LABEL_MARGIN = 16;

function optionsOf(
  element: HTMLElement,
  lines: typeof SAMPLES,
  onPoint: (index: number | null) => void,
): uPlot.Options {
  const colour = coloursOf(element);
  const values: uPlot.Axis = {
    ...axisStyle(colour),
    values: (_, ticks) => ticks.map(exactNumber),
    size: (_, labels) => LABEL_MARGIN + DIGIT_WIDTH * Math.max(0, ...(labels ?? []).map(({ length }) => length)),
  };
  return {
    ...sizeOf(element),
    ms: 1,
    padding: [8, 40, 0, 0],
    legend: { show: false },
    cursor: { y: false },
    axes: [{ ...axisStyle(colour), space: 90, values: TIME_LABELS }, values],
    series: [{}, ...lines.map(({ color }) => ({ stroke: () => colour(color), width: 1.5 }))],
    hooks: { setCursor: [(self) => onPoint(self.cursor.idx ?? null)] },
  };
}

/** Formats a timestamp in the browser's time zone. A timestamp beyond the range of Date is shown as a number. */
function timeText(unixMs: number): string {
  const date = new Date(unixMs);
  return Number.isNaN(date.getTime()) ? String(unixMs) : fullTime(date);
}

/**
 * Each of `rows`, which must not be empty, is a timestamp and either a value, or a minimum and a maximum. The legend
 * shows the row under the pointer, or the last row.
 */
export function SeriesPlot({ rows }: { rows: readonly Reply[][] }) {
  const container = useRef<HTMLDivElement>(null);
  const [pointed, setPointed] = useState<number | null>(null);
  const lines = rows[0].length > 2 ? BUCKETS : SAMPLES;
  useEffect(() => {
    const element = container.current!;
    const [times, ...values] = rows[0].map((_, column) => rows.map((row) => Number(row[column])));
    const finite = values.map((column) => column.map((value) => (Number.isFinite(value) ? value : null)));
    return fitToPage(new uPlot(optionsOf(element, lines, setPointed), [times, ...finite], element), element);
  }, [rows]);

  const [time, ...shown] = rows[pointed ?? -1] ?? rows[rows.length - 1];
  return (
    <>
      <div class="legend">
        <dl class="figures">
          {lines.map(({ label, color }, i) => (
            <div key={label}>
              <dt>{label}</dt>
              <dd>
                <i class={`swatch ${color}`} />
                {Number.isFinite(Number(shown[i])) ? exactNumber(Number(shown[i])) : String(shown[i])}
              </dd>
            </div>
          ))}
        </dl>
        <time class="quiet">{timeText(Number(time))}</time>
      </div>
      <div class="series-plot" ref={container} role="img" aria-label={`A chart of ${rows.length} points`} />
    </>
  );
}
