/** Defines how uPlot draws a chart over time: its scales, axes and colours. */
import type uPlot from 'uplot';
import type { Measure, Sample } from '../../load-sample.ts';

export interface Line {
  readonly measure: Measure;
  readonly label: string;
  /** The name of a CSS custom property, without the leading `--`. */
  readonly color: string;
}

export interface ChartForm {
  readonly lines: readonly Line[];
  readonly format: (value: number) => string;
  readonly isLogarithmic?: boolean;
  readonly isBytes?: boolean;
  /** The upper end of the axis, if it is always the same. */
  readonly highest?: number;
}

/** The allowed intervals between axis ticks. */
const BYTE_STEPS = Array.from({ length: 40 }, (_, i) => 1024 * 2 ** i);
const NUMBER_STEPS = Array.from({ length: 12 }, (_, i) => [1, 2, 5].map((step) => step * 10 ** i)).flat();
const SHARE_STEPS = [0.25, 0.5, 1];
/** The space on the right, and half the width of a time label, in pixels. */
const RIGHT = 16;
const HALF_TIME = 26;
/** Charts with the same sync key share their cursor position. */
const SYNC_KEY = 'time';

/**
 * Returns the options of a chart. `rangeOf` gives the time that is shown, in Unix seconds. `onPoint` gets the index of
 * the sample under the pointer.
 */
export function chartOptions(
  form: ChartForm,
  element: HTMLElement,
  rangeOf: () => [number, number],
  onPoint: (index: number | null) => void,
): uPlot.Options {
  const { lines, isLogarithmic, highest } = form;
  const colour = coloursOf(element);
  return {
    ...sizeOf(element),
    padding: [8, RIGHT, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false }, sync: { key: SYNC_KEY }, points: { size: 7 } },
    scales: {
      x: { range: rangeOf },
      y: isLogarithmic
        ? { distr: 3, range: (_, low, high) => decades(low, high) }
        : { range: (_, _low, high) => [0, highest ?? Math.max(high * 1.15, 1)] },
    },
    axes: axesOf(form, colour),
    series: [
      {},
      ...lines.map(({ color }) => ({
        stroke: () => colour(color),
        fill: lines.length === 1 ? () => colour(`${color}-area`) : undefined,
        width: 1.5,
        points: { show: false },
      })),
    ],
    hooks: { setCursor: [(self) => onPoint(self.cursor.idx ?? null)] },
  };
}

/** Returns a function that gives the current value of a colour of the style sheets, by its name without `--`. */
export function coloursOf(element: HTMLElement): (name: string) => string {
  return (name) => getComputedStyle(element).getPropertyValue(`--${name}`);
}

/** Returns the font and the colours that all axes have. */
export function axisStyle(colour: (name: string) => string): uPlot.Axis {
  return {
    font: '11px system-ui, sans-serif',
    stroke: () => colour('quiet'),
    grid: { stroke: () => colour('grid'), width: 1 },
    ticks: { show: false },
  };
}

function axesOf(
  { format, isLogarithmic, isBytes, highest }: ChartForm,
  colour: (name: string) => string,
): uPlot.Axis[] {
  const both = axisStyle(colour);
  const time: uPlot.Axis = {
    ...both,
    grid: { show: false },
    space: 60,
    size: 28,
    gap: 8,
    // Hide labels at either end of the axis that would be clipped.
    filter: (chart, times) => times.map((one) => (labelFits(chart, one) ? one : null)),
    values: (_, times: (number | null)[]) =>
      times.map((one) => (one === null ? '' : clockTime(one * 1000).replace(/:00$/, ''))),
  };
  const value: uPlot.Axis = {
    ...both,
    size: 58,
    space: 28,
    incrs: isBytes ? BYTE_STEPS : highest === 1 ? SHARE_STEPS : NUMBER_STEPS,
    splits: isLogarithmic ? (_, _axis, low, high) => powersOfTen(low, high) : undefined,
    // A value is null if there is no space for its label.
    values: (_, values: (number | null)[]) => values.map((one) => (one === null ? '' : format(one))),
  };
  return [time, value];
}

function labelFits(chart: uPlot, time: number): boolean {
  const position = chart.valToPos(time, 'x');
  return position > HALF_TIME && position < chart.over.clientWidth - HALF_TIME + RIGHT;
}

function powersOfTen(low: number, high: number): number[] {
  const first = Math.round(Math.log10(low));
  return Array.from({ length: Math.round(Math.log10(high)) - first + 1 }, (_, i) => 10 ** (first + i));
}

/** Returns a range of at least two whole decades. */
function decades(low: number, high: number): [number, number] {
  if (!(low > 0)) return [1, 1000];
  const first = Math.floor(Math.log10(low));
  return [10 ** first, 10 ** Math.max(first + 2, Math.ceil(Math.log10(high)))];
}

/** Returns the data of a chart: first the times, then a column for each line. */
export function columnsOf(lines: readonly Line[], samples: readonly Sample[]): uPlot.AlignedData {
  return [
    samples.map(({ timeMs }) => timeMs / 1000),
    ...lines.map(({ measure }) => samples.map((one) => one[measure])),
  ];
}

/** Returns the inner size of the element in CSS pixels, but at least 50 in each direction. */
export function sizeOf(element: HTMLElement): { width: number; height: number } {
  return { width: Math.max(50, element.clientWidth), height: Math.max(50, element.clientHeight) };
}

/** Formats a time in unix ms as `14:05:09`, in the browser's time zone. */
export function clockTime(ms: number): string {
  return new Date(ms).toLocaleTimeString('en-GB');
}
