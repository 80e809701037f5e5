/**
 * Keeps code out of the file that the first `createServer()` must read, because the size of that file is most of its cost. The sources have
 * plain imports. In the library, an import of functions from a late module becomes stubs, and the first call of one loads its group's file.
 *
 * A module stays early if early code imports anything else from it, such as a computed constant; plain ones are copied. A late module must have no effect when it is loaded.
 */
import { readFileSync } from 'node:fs';
import { basename, dirname, join, relative, sep } from 'node:path';
import type { Plugin, RenderedChunk } from 'rolldown';
import { transformSync } from 'rolldown/utils';

const PROJECT = join(import.meta.dirname, '..');

/** The late modules, by their paths in src. The capture names the group. */
const LATE = [
  /^commands\/([a-z-]+)\//,
  /^features\/(?!replication\/)([a-z-]+)\//,
  /^engine\/scripting\/compiled-(engine)/,
];

/**
 * Only these modules get stubs: tables, and those that make the engine for scripts. Their calls come before the first change of a command, so a
 * file that cannot be read is only an error reply (rule "half a change ends the process").
 */
const WITH_STUBS = [
  /^(commands|features)\/(?!replication\/).*-(commands|feature|type)\.ts$/,
  /^server\/.*\/(worker-thread|recorded-scripts)\.ts$/,
];

/** These files stay early in any directory, because every server runs them. */
const EARLY = new Set([
  // GET and SET.
  ...['string-read', 'string-set'],
  // The start of a server.
  ...['search-upkeep', 'http-sockets'],
  // Tables call these while they load.
  ...['help-command', 'document-access', 'geo-find', 'cluster-topology', 'redirect-options', 'quorum-wait'],
]);

/** The name of the chunk that has the early code. */
export const EARLY_CHUNK = 'server';

const GROUP_ID = '\0late-';
const IMPORT = /^(import|export) (?!type )(?:([^;']*) from )?'(\.[^']*)';/gm;

/** A statement that imports from a late module, and whose names can all be stubs or copies. */
interface LateImport {
  readonly importer: string;
  readonly statement: string;
  readonly target: string;
  readonly group: string;
  readonly names: readonly { name: string; local: string; isClass: boolean }[];
  /** The declarations of its plain constants. */
  readonly copies: string;
}

/** Returns the group from which `importer` may take `target` late, if there is one. */
function groupOf(importer: string, target: string): string | undefined {
  const [from, to] = [importer, target].map((path) => relative(join(PROJECT, 'src'), path).replaceAll(sep, '/'));
  if (EARLY.has(basename(target, '.ts')) || !WITH_STUBS.some((pattern) => pattern.test(from))) return undefined;
  return LATE.map((pattern) => pattern.exec(to)?.[1]).find(Boolean);
}

/** Returns the names of an import, or null unless each is a function, a plain constant, or a class that the importer only constructs. */
function lateParts(clause: string, importer: string, target: string): Pick<LateImport, 'names' | 'copies'> | null {
  if (!clause.startsWith('{')) return null;
  const source = readFileSync(target, 'utf8');
  const names = [];
  let copies = '';
  for (const part of clause.slice(1, -1).split(',')) {
    const [name, , local = name] = part.trim().split(' ');
    if (name === '' || /^\s*type (?!as )\w/.test(part)) continue;
    const kind = new RegExp(`^export (?:async )?(function|class)\\*? ${name}\\b`, 'm').exec(source)?.[1];
    const value = plainValue(name, source);
    if (value !== null) copies += `const ${local} = ${value};`;
    else if (kind === undefined || (kind === 'class' && !isOnlyConstructed(local, importer))) return null;
    else names.push({ name, local, isClass: kind === 'class' });
  }
  return { names, copies };
}

const TEXT = String.raw`(?:'(?:[^'\\\n]|\\.)*'|"(?:[^"\\\n]|\\.)*")`;
const PLAIN_VALUE = String.raw`\[(?:\s*${TEXT},?)+\s*\]|\{(?:\s*\w+: \d+,?)+\s*\}(?= as const)`;

/** Returns the value of an exported constant on one line, if it is a list of texts (HELP) or an enumeration. */
function plainValue(name: string, source: string): string | null {
  const declaration = new RegExp(`^export const ${name}(?:: [^=]+)? = (${PLAIN_VALUE})(?: as const)?;`, 'm');
  return declaration.exec(source)?.[1].replace(/\n\s*/g, '') ?? null;
}

function isOnlyConstructed(name: string, importer: string): boolean {
  const { code } = transformSync(importer, readFileSync(importer, 'utf8').replace(IMPORT, ''));
  return !new RegExp(`(?<!new )\\b${name}\\b`).test(code.replace(/^\s*(\/\/|\/?\*).*$/gm, ''));
}

/** Follows the imports from `roots`, and returns those that lead from early to late modules. */
function findLateImports(roots: readonly string[]): LateImport[] {
  const early = new Set(roots);
  const found: LateImport[] = [];
  for (const importer of early) {
    for (const [statement, verb, clause = '', path] of readFileSync(importer, 'utf8').matchAll(IMPORT)) {
      const target = join(dirname(importer), path);
      const group = verb === 'import' ? groupOf(importer, target) : undefined;
      const parts = group === undefined ? null : lateParts(clause, importer, target);
      if (group === undefined || parts === null) early.add(target);
      else found.push({ importer, statement, target, group, ...parts });
    }
  }
  return found.filter(({ target }) => !early.has(target));
}

/** Puts stubs in the place of late imports. `roots` are the paths of the modules that every server loads. */
export function lateImports(roots: readonly string[]): Plugin {
  const imports = findLateImports(roots);
  const groups = Map.groupBy(imports, ({ group }) => group);
  const membersOf = (group: string) => groups.get(group)!.flatMap((one) => one.names.map((name) => ({ one, name })));

  function stubsOf(one: LateImport): string {
    const stubs = membersOf(one.group).map(({ one: other, name: { local, isClass } }, at) => {
      if (other !== one) return '';
      const real = `(${local}$ ??= $${one.group.replaceAll('-', '_')}()[${at}])`;
      const stub = isClass ? `function (...args) { return new ${real}(...args); }` : `(...args) => ${real}(...args)`;
      return `var ${local}$; const ${local} = ${stub};`;
    });
    // Lines keep their numbers, so the source map stays true.
    return one.copies + stubs.join('') + one.statement.replace(/[^\n]/g, '');
  }

  return {
    name: 'late imports',
    resolveId: (id) => (id.startsWith(GROUP_ID) ? id : null),
    load(id) {
      if (!id.startsWith(GROUP_ID)) return null;
      const members = membersOf(id.slice(GROUP_ID.length));
      const lines = members.map(
        ({ one, name }, at) => `import { ${name.name} as m${at} } from ${JSON.stringify(one.target)};`,
      );
      return `${lines.join('\n')}\nexport const members = [${members.map((_, at) => `m${at}`).join()}];`;
    },
    transform(code, id) {
      const own = imports.filter(({ importer }) => importer === id);
      if (own.length === 0) return null;
      const loaders = [...new Set(own.map(({ group }) => group))].map(
        (group) =>
          `function $${group.replaceAll('-', '_')}() { return importNow$(import(${JSON.stringify(GROUP_ID + group)})).members; }\n`,
      );
      const stubbed = own.reduce((text, one) => text.replace(one.statement, () => stubsOf(one)), code);
      return { code: stubbed + loaders.join(''), map: null };
    },
    renderChunk(code) {
      const changed = code.replaceAll('importNow$(Promise.resolve().then(() => require(', '((require(');
      const unknown = /importNow\$.*/.exec(changed);
      if (unknown !== null) throw new Error(`The import of a late group has an unknown form: ${unknown[0]}`);
      return { code: changed, map: null };
    },
  };
}

/** The early chunk keeps the other chunks itself. A chunk that throws while it loads is tried again. */
const LOADER = `
const chunks$ = new Map();
exports.load$ = (make) => {
  if (!chunks$.has(make.file)) chunks$.set(make.file, make(exports, {}));
  return chunks$.get(make.file);
};`;

/** It stands in for the loader until the early chunk has its exports, which the other chunks need. */
const NO_LOADER_YET = `exports.load$ = () => { throw new Error('Late code was called while the library loads: see EARLY in build-late-code.ts'); };`;

const CHUNK_REQUIRE = /require\("\.\/([^"]+)"\)/g;
const GETTER =
  /Object\.defineProperty\(exports, ['"]([\w$]+)['"], \{\s*enumerable: true,\s*get: function ?\(\) \{\s*return ([\w$]+);\s*\}\s*\}\);/g;

/**
 * Makes each chunk that loads later a function, which gets the early chunk as an argument. With `require` it would get a second copy of the
 * server after `jest.resetModules()`. Its imports become constants, because V8 looks up each property of a large object in a hash table.
 */
export const CHUNKS_AS_FUNCTIONS: Plugin = {
  name: 'chunks as functions',
  renderChunk(code, chunk, _options, { chunks }) {
    const isFunction = (one?: RenderedChunk): boolean =>
      one !== undefined && !one.isEntry && one.name !== EARLY_CHUNK && one.name !== 'rolldown-runtime';
    const earlyFile = Object.keys(chunks).find((file) => chunks[file].name === EARLY_CHUNK);
    const early = chunk.isEntry ? `require("./${earlyFile}")` : isFunction(chunk) ? 'early$' : 'exports';
    const linked = code.replace(CHUNK_REQUIRE, (call, file: string) => {
      if (file === earlyFile) return early;
      return isFunction(chunks[file]) ? `${early}.load$(${call})` : call;
    });
    if (chunk.name === EARLY_CHUNK)
      return { code: withPlainExports(linked).replace(/^(?=const )/m, () => NO_LOADER_YET) + LOADER, map: null };
    if (!isFunction(chunk)) return { code: linked, map: null };
    const body = withConstantImports(withPlainExports(linked));
    const end = `\nreturn exports; }; module.exports.file = ${JSON.stringify(chunk.fileName)};`;
    return { code: `module.exports = (early$, exports) => { ${body}${end}`, map: null };
  },
};

function withPlainExports(code: string): string {
  const variables = new Set(Array.from(code.matchAll(/^let ([\w$]+)/gm), ([, name]) => name));
  return code.replace(GETTER, (_, name: string, local: string) => {
    if (variables.has(local)) throw new Error(`${local} can change, so its users must be in one chunk`);
    return `exports.${name} = ${local};`;
  });
}

function withConstantImports(code: string): string {
  const declarations = /^const (require_[\w$]+) = (early\$.*);$/gm;
  const imported = new Map(Array.from(code.matchAll(declarations), ([, chunk]) => [chunk, new Set<string>()]));
  return code
    .replace(/\b(require_[\w$]+)\.([\w$]+)/g, (use, chunk: string, name: string) =>
      imported.get(chunk)?.add(name) === undefined ? use : `${chunk}$${name}`,
    )
    .replace(declarations, (_, chunk: string, value: string) => {
      const names = Array.from(imported.get(chunk)!, (name) => `${name}: ${chunk}$${name}`);
      return `const ${chunk} = ${value}, { ${names.join()} } = ${chunk};`;
    });
}
