/**
 * Replaces the source of some modules in a server that runs from its sources, so that the product needs no test switch.
 * It applies to the main thread and to the workers, which inherit node's options. planted-server.ts supplies the
 * replacements.
 *
 *   'SKEIN_PLANTED src/engine/dispatch/run/executor.ts'='…' node --import /absolute/path/of/test/support/plant.ts
 *   src/main.ts
 *
 * The path must be absolute, because the server changes its directory before it starts threads.
 */
import { registerHooks } from 'node:module';

const PREFIX = 'SKEIN_PLANTED ';
const texts = new Map<string, string>();
for (const [name, text] of Object.entries(process.env))
  if (name.startsWith(PREFIX) && text !== undefined)
    texts.set(new URL(`../../${name.slice(PREFIX.length)}`, import.meta.url).href, text);

registerHooks({
  load(url, context, nextLoad) {
    const source = texts.get(url);
    return source === undefined ? nextLoad(url, context) : { format: 'module', source, shortCircuit: true };
  },
});
