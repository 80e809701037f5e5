/** Draws the charts of the result pages with ECharts. Each function returns SVG. */
import { type EChartsCoreOption, init } from 'echarts';

const WIDTH = 760;
const TOP = 60;
const BOTTOM = 44;
/** The colors are readable on a light page and on a dark one. The two peers come first, in grey. */
const COLORS = ['#6e7781', '#afb8c1', '#218bff', '#80ccff', '#a475f9', '#d8b9ff'];
const TEXT = { color: '#768390' };
const PEERS = 2;

interface Bar {
  readonly value: number;
  readonly text: string;
}

function draw(title: string, footnote: string, height: number, option: EChartsCoreOption): string {
  const chart = init(null, null, { renderer: 'svg', ssr: true, width: WIDTH, height });
  chart.setOption({
    animation: false,
    color: COLORS,
    title: [
      { text: title, left: 'center', top: 0, textStyle: { ...TEXT, fontSize: 14 } },
      { text: footnote, left: 'center', bottom: 0, textStyle: { ...TEXT, fontSize: 11, fontWeight: 'normal' } },
    ],
    legend: { top: 26, itemGap: 12, textStyle: TEXT },
    ...option,
  });
  const svg = chart.renderToSVGString();
  chart.dispose();
  return `${svg}\n`;
}

/** Draws a group of bars for each load. `micros` has the CPU time per command of each server, the peers first. */
export function cpuChart(servers: readonly string[], micros: ReadonlyMap<string, number[]>, footnote: string): string {
  const bar = (ofLoad: number[], server: number): Bar => {
    const value = ofLoad[server] / Math.min(...ofLoad.slice(0, PEERS));
    return { value, text: `${ofLoad[server].toFixed(2)} µs${server < PEERS ? '' : ` · ${value.toFixed(2)}×`}` };
  };
  return drawBars(
    'CPU per command, × the better of Redis and Valkey. Shorter is better.',
    footnote,
    servers,
    micros,
    bar,
  );
}

/** Works like `cpuChart`. `rates` has the commands per second of each server. */
export function rateChart(servers: readonly string[], rates: ReadonlyMap<string, number[]>, footnote: string): string {
  const bar = (ofLoad: number[], server: number): Bar => {
    const value = ofLoad[server] / Math.max(...ofLoad.slice(0, PEERS));
    return { value, text: `${(ofLoad[server] / 1000).toFixed(0)}k${server < PEERS ? '' : ` · ${value.toFixed(2)}×`}` };
  };
  const title = 'Commands per second, × the better of Redis and Valkey. Longer is better.';
  return drawBars(title, footnote, servers, rates, bar);
}

/** Draws a group of bars for each load. `ratios` has each server's CPU time relative to the first server's. */
export function ratioChart(
  servers: readonly string[],
  ratios: ReadonlyMap<string, number[]>,
  footnote: string,
): string {
  const bar = (ofLoad: number[], server: number): Bar => ({ value: ofLoad[server], text: ofLoad[server].toFixed(2) });
  return drawBars(`CPU per operation, × ${servers[0]}. Shorter is better.`, footnote, servers, ratios, bar);
}

/** Draws a group of bars for each data set. `keys` has the number of keys of each server, Redis first. */
export function keysChart(
  title: string,
  servers: readonly string[],
  keys: ReadonlyMap<string, number[]>,
  footnote: string,
): string {
  const bar = (ofSet: number[], server: number): Bar => {
    const value = ofSet[server] / ofSet[0];
    const count = Number(ofSet[server].toPrecision(3)).toLocaleString('en');
    return { value, text: `${count}${server < PEERS ? '' : ` · ${value.toFixed(1)}×`}` };
  };
  return drawBars(title, footnote, servers, keys, bar);
}

function drawBars(
  title: string,
  footnote: string,
  servers: readonly string[],
  loads: ReadonlyMap<string, number[]>,
  barOf: (ofLoad: number[], server: number) => Bar,
): string {
  const label = { ...TEXT, show: true, position: 'right', fontSize: 11 };
  const labelled = ({ value, text }: Bar) => ({ value, label: { ...label, formatter: text } });
  return draw(title, footnote, TOP + BOTTOM + 16 * servers.length * loads.size, {
    // The left margin exceeds the label width, because the viewer's font can be wider than ECharts estimates.
    grid: { left: 190, right: 110, top: TOP, bottom: BOTTOM },
    xAxis: { show: false, min: 0, max: 'dataMax' },
    yAxis: {
      type: 'category',
      inverse: true,
      data: [...loads.keys()],
      axisLine: { show: false },
      axisLabel: { ...TEXT, width: 150, overflow: 'break' },
    },
    series: servers.map((name, server) => ({
      name,
      type: 'bar',
      silent: true,
      barCategoryGap: '20%',
      data: [...loads.values()].map((ofLoad) => labelled(barOf(ofLoad, server))),
    })),
  });
}

/** Draws a line for each entry of `megabytes`, which has a value for each second. */
export function sizeChart(title: string, megabytes: ReadonlyMap<string, number[]>, footnote: string): string {
  const lines = [...megabytes].map(([name, values]): Line => [name, values.map((value, second) => [second, value])]);
  return lineChart(title, lines, '{value} s', footnote);
}

/** The name of a line, and its points. */
export type Line = [name: string, points: [x: number, y: number][]];

/** Draws lines over whole numbers. `xLabel` is the text of a label on the x axis, with `{value}` for the number. */
export function lineChart(title: string, lines: readonly Line[], xLabel: string, footnote: string): string {
  return draw(title, footnote, 360, {
    grid: { left: 50, right: 30, top: TOP, bottom: BOTTOM + 10 },
    xAxis: {
      min: 'dataMin',
      max: 'dataMax',
      minInterval: 1,
      axisLabel: { ...TEXT, formatter: xLabel },
      splitLine: { show: false },
    },
    yAxis: { axisLabel: TEXT, splitLine: { lineStyle: { ...TEXT, opacity: 0.3 } } },
    series: lines.map(([name, data]) => ({ name, type: 'line', silent: true, symbol: 'none', data })),
  });
}

/** Draws lines on a logarithmic scale, through consecutive phases that each have the same number of values. */
export function phaseChart(
  title: string,
  phases: readonly string[],
  lines: ReadonlyMap<string, number[]>,
  footnote: string,
): string {
  const splitLine = { show: true, lineStyle: { ...TEXT, opacity: 0.3 } };
  const axisLabel = { ...TEXT, fontSize: 10, interval: 0, formatter: (phase: string) => phase.replace(' ', '\n') };
  return draw(title, footnote, 380, {
    grid: { left: 50, right: 20, top: TOP, bottom: BOTTOM + 20 },
    xAxis: [
      { type: 'category', show: false },
      { type: 'category', position: 'bottom', data: phases, axisLabel, splitLine },
    ],
    yAxis: { type: 'log', axisLabel: TEXT, splitLine },
    series: [...lines].map(([name, values]) => ({
      name,
      type: 'line',
      silent: true,
      symbol: 'none',
      lineStyle: { width: 1.2 },
      data: values.map((value, i) => [String(i), value]),
    })),
  });
}
