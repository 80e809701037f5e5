/** Changes the server's modules while they are loaded: it plants faults and past defects. */
import { readFileSync } from 'node:fs';
import { registerHooks, stripTypeScriptTypes } from 'node:module';
import type { Plant } from '../../support/planted-server.ts';

const PROJECT = new URL('../../../', import.meta.url);

/** Must be called before any module of the server is imported. */
export function installSourceHooks(plants: readonly Plant[]): void {
  const sources = new Map<string, string>();
  const edit = (path: string, change: (text: string) => string): void => {
    const url = new URL(path, PROJECT);
    sources.set(url.href, change(sources.get(url.href) ?? readFileSync(url, 'utf8')));
  };
  for (const { file, text, replacement } of plants) edit(file, (source) => replaced(source, file, text, replacement));
  registerHooks({
    load(url, context, nextLoad) {
      const source = sources.get(url);
      if (source === undefined) return nextLoad(url, context);
      return { format: 'module', source: stripTypeScriptTypes(source), shortCircuit: true };
    },
  });
}

function replaced(source: string, file: string, text: string, replacement: string): string {
  if (!source.includes(text)) throw new Error(`${file} does not contain: ${text}`);
  return source.replace(text, () => replacement);
}
