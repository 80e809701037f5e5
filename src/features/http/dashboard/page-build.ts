/**
 * Builds the dashboard's files from source. build.ts calls this for the package; a server that runs from source calls
 * it on the first request (page-files.ts).
 */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { rolldown } from 'rolldown';

const PAGE = join(import.meta.dirname, 'page');
/** The style sheets, in the order in which they apply. */
const STYLES = ['base', 'frame', 'controls', 'charts', 'overview', 'keys', 'system', 'search', 'console'];

export interface PageFile {
  readonly name: string;
  readonly text: string;
}

/** Returns the minified script, the joined style sheets, the HTML and the icon. It writes no file. */
export async function buildPage(): Promise<PageFile[]> {
  return [
    { name: 'dashboard.js', text: await script() },
    { name: 'dashboard.css', text: styles() },
    ...['dashboard.html', 'icon.svg'].map((name) => ({ name, text: readFileSync(join(PAGE, name), 'utf8') })),
  ];
}

async function script(): Promise<string> {
  const build = await rolldown({
    input: join(PAGE, 'dashboard.tsx'),
    platform: 'browser',
    tsconfig: join(PAGE, 'tsconfig.json'),
  });
  const { output } = await build.generate({ format: 'esm', minify: true });
  await build.close();
  return output[0].code;
}

function styles(): string {
  const charts = createRequire(import.meta.url).resolve('uplot/dist/uPlot.min.css');
  const files = [charts, ...STYLES.map((name) => join(PAGE, 'styles', `${name}.css`))];
  const text = files.map((file) => readFileSync(file, 'utf8')).join('\n');
  return text.replace(/\/\*[\s\S]*?\*\//g, '').replace(/\n\s*/g, '\n');
}
