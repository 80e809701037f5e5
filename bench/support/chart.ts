/**
 * Draws a chart of GET and SET beside Redis from the last results of `npm run bench -- compare`.
 *
 *   node bench/support/chart.ts        reads bench/results/compare.md, writes bench/results/speed.svg
 */
import { readFileSync, writeFileSync } from 'node:fs';

export const RESULTS = new URL('../results/compare.md', import.meta.url);
export const CHART = new URL('../results/speed.svg', import.meta.url);

interface Row {
  readonly load: string;
  readonly server: string;
  readonly perSecond: number;
}

/** By name in the results: the label and the class of the bar. */
const SERVERS: ReadonlyMap<string, readonly [string, string]> = new Map([
  ['redis', ['Redis', 'redis']],
  ['skein-1w', ['Skein, 1 worker', 'one']],
  ['skein-2w', ['Skein, 2 workers', 'two']],
]);
const LOADS: readonly (readonly [string, string])[] = ['GET', 'SET'].flatMap((command) => [
  [`aof off ${command} -P 1 -d 3`, `${command}, one request at a time`] as const,
  [`aof off ${command} -P 16 -d 3`, `${command}, pipelines of 16`] as const,
  [`aof off ${command} -P 64 -d 3`, `${command}, pipelines of 64`] as const,
]);

const WIDTH = 760;
const LEFT = 200;
/** Room for the figure behind the longest bar. */
const RIGHT = 140;
const TOP = 56;
const BAR = 13;
const GROUP = BAR * 3 + 15;

/** "1.55 M", "918.3 k" as a number. */
function rateOf(text: string): number {
  const [number, unit] = text.split(' ');
  const factor = { M: 1e6, k: 1e3 }[unit];
  if (factor === undefined || Number.isNaN(Number(number))) throw new Error(`not a rate: ${text}`);
  return Number(number) * factor;
}

/** The rows of the first table. */
function rowsOf(markdown: string): Row[] {
  const lines = markdown.split('\n').filter((line) => /^\| (aof|none) /.test(line));
  return lines.map((line) => {
    const [, load, server, rate] = line.split('|').map((cell) => cell.trim());
    return { load, server, perSecond: rateOf(rate) };
  });
}

function shownRate(perSecond: number): string {
  return perSecond >= 1e6 ? `${(perSecond / 1e6).toFixed(2)} million/s` : `${Math.round(perSecond / 1000)},000/s`;
}

function bar(row: Row, redis: Row, y: number, scale: number): string {
  const [, style] = SERVERS.get(row.server)!;
  const width = Math.round(row.perSecond * scale);
  const factor = row === redis ? '' : ` · ${(row.perSecond / redis.perSecond).toFixed(1)}×`;
  return [
    `<rect class="${style}" x="${LEFT}" y="${y}" width="${width}" height="${BAR - 2}" rx="2"/>`,
    `<text class="figure" x="${LEFT + width + 6}" y="${y + BAR - 4}">${shownRate(row.perSecond)}${factor}</text>`,
  ].join('\n');
}

function group(rows: readonly Row[], load: string, label: string, y: number, scale: number): string {
  const own = [...SERVERS.keys()].map((server) => rows.find((row) => row.load === load && row.server === server));
  if (own.some((row) => row === undefined)) throw new Error(`the results lack a server for: ${load}`);
  const bars = own.map((row, i) => bar(row!, own[0]!, y + i * BAR, scale));
  return [`<text x="${LEFT - 10}" y="${y + BAR * 2 - 2}" text-anchor="end">${label}</text>`, ...bars].join('\n');
}

/** Requests per second of all loads, as SVG. It follows the reader's choice of dark or light. */
function chartOf(rows: readonly Row[], machine: string): string {
  const shown = rows.filter(({ load }) => LOADS.some(([name]) => name === load));
  const scale = (WIDTH - LEFT - RIGHT) / Math.max(...shown.map((row) => row.perSecond));
  const height = TOP + GROUP * LOADS.length + 22;
  const legend = [...SERVERS.values()].map(([label, style], i) => {
    const x = LEFT + i * 140;
    return `<rect class="${style}" x="${x}" y="24" width="11" height="11" rx="2"/><text x="${x + 17}" y="34">${label}</text>`;
  });
  const groups = LOADS.map(([load, label], i) => group(shown, load, label, TOP + i * GROUP, scale));
  return `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${WIDTH} ${height}" role="img" aria-labelledby="title">
<title id="title">Requests per second of Redis and Skein</title>
<style>
text { font: 13px system-ui, sans-serif; fill: #24292f } .figure, .small { font-size: 11px; fill: #57606a }
.redis { fill: #8c959f } .one { fill: #54aeff } .two { fill: #0969da }
@media (prefers-color-scheme: dark) {
text { fill: #e6edf3 } .figure, .small { fill: #9198a1 }
.redis { fill: #656c76 } .one { fill: #1f6feb } .two { fill: #79c0ff }
}
</style>
<text x="${LEFT}" y="14" font-weight="600">Requests per second, 50 clients, without persistence</text>
${legend.join('\n')}
${groups.join('\n')}
<text class="small" x="${LEFT}" y="${height - 6}">${machine}</text>
</svg>
`;
}

/** The chart of a file of results. */
export function chartOfResults(markdown: string): string {
  const [title, , machine] = markdown.split('\n');
  return chartOf(rowsOf(markdown), `${title.split(', ').at(-1)}. ${machine.split(';')[0]}. Medians.`);
}

if (import.meta.main) writeFileSync(CHART, chartOfResults(readFileSync(RESULTS, 'utf8')));
