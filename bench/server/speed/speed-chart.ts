/**
 * Draws the chart of the README from the table of CPU per command.
 *
 *   npm run bench -- chart        reads bench/results/speed.md, writes bench/results/speed.svg
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { CPU_TITLE } from './cpu-table.ts';

export const RESULTS = new URL('../../results/speed.md', import.meta.url);
export const CHART = new URL('../../results/speed.svg', import.meta.url);

/** The titles of the rows that are shown, and their labels. */
const LOADS: Readonly<Record<string, string>> = {
  GET: 'GET',
  SET: 'SET',
  'GET with one client': 'GET, one client',
  'GET -P 16': 'GET, pipelines of 16',
  'SET -P 16': 'SET, pipelines of 16',
  script: 'a short script',
};

const WIDTH = 760;
const LEFT = 160;
/** Room for the figure behind the longest bar. */
const RIGHT = 110;
const TOP = 52;
const BAR = 12;
const GAP = 12;
const PEERS = 2;

function cellsOf(line: string): string[] {
  return line
    .split('|')
    .slice(1, -2)
    .map((cell) => cell.trim());
}

/** Draws the bars of one load. `ratios` are multiples of the better peer, and `scale` is the width of a ratio of 1. */
function group(label: string, micros: number[], ratios: number[], y: number, scale: number): string {
  const bars = ratios.map((ratio, i) => {
    const width = Math.round(ratio * scale);
    const figure = `${micros[i].toFixed(2)} µs${i < PEERS ? '' : ` · ${ratio.toFixed(2)}×`}`;
    return `<rect class="s${i}" x="${LEFT}" y="${y + i * BAR}" width="${width}" height="${BAR - 2}" rx="2"/>
<text class="small" x="${LEFT + width + 6}" y="${y + (i + 1) * BAR - 3}">${figure}</text>`;
  });
  return [`<text x="${LEFT - 10}" y="${y + BAR * 2 + 3}" text-anchor="end">${label}</text>`, ...bars].join('\n');
}

function legend(servers: readonly string[]): string {
  let x = LEFT;
  const entries = servers.map((name, i) => {
    const entry = `<rect class="s${i}" x="${x}" y="24" width="11" height="11" rx="2"/><text x="${x + 16}" y="34">${name}</text>`;
    x += 34 + Math.round(name.length * 6.6);
    return entry;
  });
  return entries.join('\n');
}

/** Returns the chart of a file of results, as SVG. It follows the reader's choice of dark or light. */
export function chartOfResults(markdown: string): string {
  const table = markdown.split(`## ${CPU_TITLE}\n`)[1].split('\n## ')[0];
  const [[, ...servers], , ...rows] = table
    .split('\n')
    .filter((line) => line.startsWith('|'))
    .map(cellsOf);
  const loads = Object.entries(LOADS).map(([title, label]) => {
    const micros = rows
      .find(([name]) => name === title)!
      .slice(1)
      .map(Number.parseFloat);
    return { label, micros, ratios: micros.map((one) => one / Math.min(...micros.slice(0, PEERS))) };
  });
  const scale = (WIDTH - LEFT - RIGHT) / Math.max(...loads.flatMap(({ ratios }) => ratios));
  const step = servers.length * BAR + GAP;
  const height = TOP + step * loads.length + 16;
  return `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${WIDTH} ${height}" role="img" aria-labelledby="title">
<title id="title">CPU per command of Redis, Valkey and Skein</title>
<style>
text { font: 13px system-ui, sans-serif; fill: #24292f } .small { font-size: 11px; fill: #57606a }
.s0 { fill: #6e7781 } .s1 { fill: #afb8c1 } .s2 { fill: #0969da } .s3 { fill: #80ccff }
@media (prefers-color-scheme: dark) {
text { fill: #e6edf3 } .small { fill: #9198a1 }
.s0 { fill: #9198a1 } .s1 { fill: #59636e } .s2 { fill: #79c0ff } .s3 { fill: #1f6feb }
}
</style>
<text x="${LEFT}" y="14" font-weight="600">CPU per command, × the better of Redis and Valkey. Shorter is better.</text>
${legend(servers)}
${loads.map(({ label, micros, ratios }, i) => group(label, micros, ratios, TOP + i * step, scale)).join('\n')}
<text class="small" x="${LEFT}" y="${height - 6}">${markdown.split('\n')[2]}</text>
</svg>
`;
}

if (import.meta.main) writeFileSync(CHART, chartOfResults(readFileSync(RESULTS, 'utf8')));
