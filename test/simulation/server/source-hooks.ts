/** Changes the server's modules while they are loaded: it adds the knobs and thresholds, and plants past defects. */
import { globSync, readFileSync } from 'node:fs';
import { registerHooks, stripTypeScriptTypes } from 'node:module';
import type { Plant } from '../../support/planted-server.ts';
import { KNOB_PLANTS } from './knobs.ts';
import { THRESHOLDS } from './thresholds.ts';

const PROJECT = new URL('../../../', import.meta.url);
const KNOBS_URL = new URL('./knobs.ts', import.meta.url).href;
const THRESHOLDS_URL = new URL('./thresholds.ts', import.meta.url).href;
const MODULE_STATE_URL = new URL('src/env/module-state.ts', PROJECT).href;
/** The classes whose module-level instances contain a buffer that grows. `--twice` shows if one is missing. */
const SCRATCH_CLASSES = 'Args|DeleteRequest|FieldOutcomes|RdbWriter|ReplyWriter|RequestReader|TextBuffer';
const SCRATCH_OBJECT = new RegExp(`^const (\\w+) = (?:reused\\()?new (?:${SCRATCH_CLASSES})\\(.*\\);$`, 'gm');
const SCRATCH_VARIABLE =
  /^let (\w+)(?:: (?:OpenValues|Request) \| null)? = ((?:new \w+Array|Buffer\.alloc\w*)\(.*\)|(?<=null = )null);$/gm;

/** Must be called before any module of the server is imported. */
export function installSourceHooks(plants: readonly Plant[]): void {
  const sources = new Map<string, string>();
  const edit = (path: string, change: (text: string) => string): void => {
    const url = new URL(path, PROJECT);
    sources.set(url.href, change(sources.get(url.href) ?? readFileSync(url, 'utf8')));
  };
  for (const { file, text, replacement } of plants) edit(file, (source) => replaced(source, file, text, replacement));
  for (const { file, text, replacement } of KNOB_PLANTS)
    edit(file, (source) => replaced(source, file, text, replacement));
  for (const file of new Set(KNOB_PLANTS.map((plant) => plant.file)))
    edit(file, (source) => `${source}import { knobs } from '${KNOBS_URL}';\n`);
  for (const [file, values] of Object.entries(THRESHOLDS))
    for (const name of Object.keys(values)) edit(`src/${file}.ts`, (source) => withVariable(source, file, name));
  for (const path of globSync('src/**/*.ts', { cwd: PROJECT })) {
    const source = readFileSync(new URL(path, PROJECT), 'utf8');
    if (source.search(SCRATCH_VARIABLE) >= 0 || source.search(SCRATCH_OBJECT) >= 0) edit(path, withFreshBuffers);
  }
  registerHooks({
    load(url, context, nextLoad) {
      const source = sources.get(url);
      if (source === undefined) return nextLoad(url, context);
      return { format: 'module', source: stripTypeScriptTypes(source), shortCircuit: true };
    },
  });
}

/** Makes a module drop its scratch buffers after each run, so that their growth does not depend on earlier seeds. */
function withFreshBuffers(source: string): string {
  const changed = source
    .replace(SCRATCH_VARIABLE, '$& resetAfterRun(() => void ($1 = $2));')
    .replace(SCRATCH_OBJECT, '$& restoreAfterRun($1);');
  return `${changed}import { afterEachServer as resetAfterRun, reused as restoreAfterRun } from '${MODULE_STATE_URL}';\n`;
}

function replaced(source: string, file: string, text: string, replacement: string): string {
  if (!source.includes(text)) throw new Error(`${file} does not contain: ${text}`);
  return source.replace(text, () => replacement);
}

/** The registration goes to the end of the module, so that all lines keep their numbers. */
function withVariable(source: string, file: string, name: string): string {
  const register = `register${name}`;
  return `${replaced(source, file, `const ${name} =`, `let   ${name} =`)}
import { registerThreshold as ${register} } from '${THRESHOLDS_URL}';
${register}('${file} ${name}', ((usual) => (value) => (${name} = value ?? usual))(${name}));`;
}
