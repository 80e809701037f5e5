/** The project's code rules, as functions from source text to violations. */
import { globSync, readFileSync } from 'node:fs';
import { basename, dirname, join, sep } from 'node:path';
import { findInCode, importsOf, lineOf, type Source } from './parsed-source.ts';

export const CODE_DIRECTORIES = ['bench', 'build', 'native-free-shm', 'src', 'test', 'workers'];
const MAX_LINES = 700;
const MAX_COLUMNS = 120;
const MAX_FILES = 30;
const PRODUCT = /^(src|native-free-shm|workers)\//;
/** `npm run generate` writes these files. */
const GENERATED = /^src\/embedded\/(db\/db-commands|server-settings)\.ts$/;

/** Returns the paths that match a glob pattern, with `/` as the separator, excluding node_modules. */
export function projectFiles(root: string, pattern: string): string[] {
  return globSync(pattern, { cwd: root, exclude: ['**/node_modules'] }).map((path) => path.replaceAll(sep, '/'));
}

/** Every TypeScript file of the project. */
export function projectSources(root: string): Source[] {
  const paths = projectFiles(root, `{${CODE_DIRECTORIES}}/**/*.{ts,tsx}`);
  return paths.map((path) => ({ path, text: readFileSync(join(root, path), 'utf8') }));
}

interface Ban {
  readonly what: string;
  readonly pattern: RegExp;
  readonly allowed: (path: string) => boolean;
}

const nowhere = () => false;
const BANS: readonly Ban[] = [
  {
    what: 'a test waits for a condition (test/support/wait-until.ts)',
    pattern: /\bsetTimeout\b/,
    // A simulated socket has the method of that name.
    allowed: (path) =>
      !path.startsWith('test/') || /^test\/(support\/wait-until|simulation\/server\/world\/sockets)\.ts$/.test(path),
  },
  {
    what: 'a unit test counts work, and has no time limit of its own',
    // This matches literal limits of 1 to 999 seconds. A longer limit only extends the default for a long run.
    pattern: /\btimeout: \d{1,3}_?000\b|^ *\}, \d{1,3}_?000\);|\bwithin\(.*, [\d_]+\);/m,
    allowed: (path) => !path.startsWith('test/unit/'),
  },
  {
    what: 'instanceof fails for errors of another realm (src/env/thrown.ts)',
    pattern: /\binstanceof (Range)?Error\b/,
    allowed: (path) => !path.startsWith('src/') || /^src\/env\/thrown|\/dashboard\/page\//.test(path),
  },
  {
    what: 'private parts of Node.js belong to src/server/net/node-internals',
    pattern:
      /(?<!\.)\._[a-z]\w*\b(?!')|\b_(handle|parent|tlsError)\b|\['_[a-z]|\bprocess\.binding\b|\b(getOwnPropertySymbols|verifyError)\b|\bSocket\(\{ handle\b/,
    allowed: (path) => /^(test|bench|build|src\/server\/net\/node-internals)\//.test(path),
  },
  {
    what: 'the bits of a handle belong to native-free-shm/memory/handle.ts',
    pattern: />>> 26\b|\b0x3ffffff\b/,
    allowed: (path) => path === 'native-free-shm/memory/handle.ts',
  },
  {
    what: 'existsSync takes every error for an absent file (Files.exists throws instead)',
    // A probe for /proc may fail in any way. In the allowed files, a wrong answer only costs time or a precise message.
    pattern: /\bexistsSync\b(?!\((OWN_FILES|`\/proc\/))/,
    allowed: (path) => !PRODUCT.test(path) || /\/(compile-cache|page-source|start-options)\.ts$/.test(path),
  },
  {
    what: 'fc.assert returns a promise, and a failure is lost unless it is awaited',
    pattern: /(?<!await )\bfc\.assert\(/,
    allowed: nowhere,
  },
  { what: 'a spread that only packs lines', pattern: /\.\.\.\{/, allowed: nowhere },
  { what: 'any', pattern: /(: |[<|&] ?|\bas )any\b/, allowed: nowhere },
  { what: 'a barrel', pattern: /^export \*/m, allowed: nowhere },
  { what: 'a default export', pattern: /^export default\b/m, allowed: nowhere },
  { what: 'an event emitter inside', pattern: /extends EventEmitter\b/, allowed: nowhere },
];

/** Returns the uses of constructs that are banned in this file. */
export function banned(source: Source): string[] {
  if (source.path.startsWith('test/tidy/')) return []; // These files contain banned constructs as samples.
  return BANS.filter((ban) => !ban.allowed(source.path)).flatMap(({ pattern, what }) =>
    findInCode(source, pattern).map((match) => `${source.path}:${lineOf(match)}: ${what}`),
  );
}

/** The code that a simulation must be able to run. The rest of `src` creates hosts, or is not part of a server. */
const HOSTED = /^(native-free-shm|src\/(?!main\.ts|(env|embedded|tools|diagnosis|features\/http)\/))/;
/** Expressions that reach the outside world. The parts of `process` that never change are allowed. */
const WORLD_EXPRESSIONS = [
  /\b(Real)?Date\.now\b|\bnew (Real)?Date\(\)|\bMath\.random\b|\bAbortSignal\.timeout\b|\bAtomics\.wait(Async)?\b/,
  /(?<![.\w])(set(Timeout|Interval|Immediate)(?=\()|performance(?=\.)|crypto(?=\.)|new MessageChannel)/,
  /\.setTimeout\b/,
  /(?<![.\w])process\.(pp?id|on|once|off|exit|kill|cwd|chdir|std\w+|uptime|hrtime|\w+(Usage|Memory))\b/,
];
/** The modules that reach the outside world, each with the values that may still be imported from it. */
const WORLD_MODULES: readonly (readonly [module: RegExp, harmless: RegExp])[] = [
  [/^node:v8$/, /^(de)?serialize$/],
  [/^node:(fs|os|tls|dns|dgram|https?|timers|perf_hooks|child_process|worker_threads)\b/, /^constants$/],
  [/^node:net$/, /^(isIP\w*|SocketAddress|BlockList)$/],
  [/^node:crypto$/, /^(?!random|crypto$)/],
  [/\/(scheduler|real-timers|env\/(process-host|machine|clock|random|new-thread|thread-memory|cgroups))\.ts$/, /^$/],
  [/\/env\/(address-space|available-cpu|pauses|real-time)\.ts$/, /^(coreUseMeter|runToEnd|RealDate)$/],
  [/\/env\/file(s|-system|-lock)\.ts$/, /^(?!system|lockFile|fileIdentity|realDirectory|findForeignLink|makeServer)/],
];

/** Returns the names by which a file reaches the outside world without a host: expressions and imported values. */
function worldUses(source: Source): string[] {
  const uses = WORLD_EXPRESSIONS.flatMap((pattern) => findInCode(source, pattern).map(([use]) => use));
  for (const { from, values } of importsOf(source)) {
    const harmless = WORLD_MODULES.find(([module]) => module.test(from))?.[1];
    if (harmless) uses.push(...values.filter((name) => !harmless.test(name)));
  }
  return [...new Set(uses)];
}

/** The exceptions to rule "everything comes from the host". An exception without `uses` covers the whole file. */
export const HOST_EXEMPTIONS: readonly { path: RegExp; uses?: readonly string[]; reason: string }[] = [
  { path: /^native-free-shm\/sync\/(scheduler|real-timers)\./, reason: 'the scheduler of the real hosts' },
  { path: /^src\/server\/net\/(tls|uring|node-internals)\//, reason: 'only real sockets get there' },
  { path: /^src\/server\/main\/(start-options|daemon|service-manager)\./, reason: 'the start of a real process' },
  { path: /^(native-free-shm\/layout-doc|src\/lua\/compiler\/print-code)\./, reason: 'programs for developers' },
  {
    path: /^(native-free-shm\/(available-memory|heap-budget)|src\/lua\/(runtime\/limits|library\/base-library))\./,
    uses: ['readFileSync', 'performance', 'getHeapStatistics', 'resourceLimits'],
    reason: 'memory is real under every host, so its limits must be real too',
  },
  {
    path: /\/(sync\/(word-lock|reader-flags)|config\/settings-store|journal\/journal-(control|memory))\.ts$/,
    uses: ['Atomics.wait'],
    reason: 'a lock that is never held across a wait, so only real threads contend for it',
  },
  {
    path: /^(native-free-shm\/sync\/doorbell|src\/storage\/journal\/sync-lanes)\./,
    uses: ['Atomics.wait'],
    reason: 'threads without an event loop, such as the sync lanes, are always real',
  },
  {
    path: /^src\/server\/net\/(listener|socket-adoption)\./,
    uses: ['chmodSync', 'chownSync', 'readFileSync', 'readSync'],
    reason: 'Unix sockets, and reads from a real file descriptor',
  },
  {
    path: /^src\/server\/main\/shutdown\./,
    uses: ['writeSync', 'process.ppid'],
    reason: 'the exit of an embedding application, and the parent process under `npm start`',
  },
  { path: /\/backlog\/link-notifier\./, uses: ['Atomics.waitAsync'], reason: 'only an embedding application waits' },
  { path: /\/raft\/node\/waiting-ports\./, uses: ['createServer'], reason: 'the HTTP port' },
  {
    path: /\/(vectors\/row-graphs|vector-sets\/vector-sets)\./,
    uses: ['threadId'],
    reason: 'with a counter of the module, it forms an identity that is unique in the real process',
  },
];

/** Returns the violations of rule "everything comes from the host". */
export function hostBypasses(source: Source, exemptions = HOST_EXEMPTIONS): string[] {
  const { path } = source;
  if (!HOSTED.test(path)) return [];
  const isExempt = (use: string): boolean =>
    exemptions.some((one) => one.path.test(path) && (one.uses?.includes(use) ?? true));
  return worldUses(source).flatMap((use) => (isExempt(use) ? [] : `${path}: ${use}`));
}

/** Returns violations of the rules for file names and sizes. */
export function misshapen(source: Source): string[] {
  const complaints: string[] = [];
  const name = basename(source.path);
  // Comments do not count, so that nobody shortens an explanation to meet the limit.
  const lines = source.text.split('\n').filter((line) => !/^\s*(\/\*|\*|\/\/)/.test(line)).length;
  if (lines > MAX_LINES && !GENERATED.test(source.path)) complaints.push(`${source.path}: ${lines} lines`);
  if (/\b(TO[D]O|FIX[M]E)\b/.test(source.text)) complaints.push(`${source.path}: unfinished work`);
  if (/^(utils?|helpers?|common|misc|index)\.|[-.]utils?\./.test(name)) complaints.push(`${source.path}: says nothing`);
  if (!/^[a-z0-9-]+(\.test|\.bench|\.d)?\.tsx?$/.test(name)) complaints.push(`${source.path}: not kebab-case`);
  return complaints;
}

/**
 * Returns `path:line` for each comment line longer than MAX_COLUMNS. Drawings and tables, which are indented, are
 * exempt.
 */
export function longComments({ path, text }: Source): string[] {
  if (GENERATED.test(path)) return [];
  const isProse = (line: string): boolean => /^\s*(\/\*\*?|\*|\/\/) (?! |biome-ignore)/.test(line);
  const isLong = (line: string): boolean => line.length > MAX_COLUMNS && isProse(line);
  return text.split('\n').flatMap((line, i) => (isLong(line) ? [`${path}:${i + 1}`] : []));
}

/**
 * Returns the exported functions and classes of the product that have no doc comment. Command handlers are exempt,
 * because their command spec documents them.
 */
export function undocumented({ path, text }: Source): string[] {
  if (!PRODUCT.test(path)) return [];
  const exported = /(?<!\*\/\n)^export (?:async |abstract )?(?:function\*?|class) (\w+)([^{]*)/gm;
  const handler =
    /^\(\s*\w+: (CommandContext|Session),\s+\w+: Args,\s+\w+: ReplyWriter(,\s+[^:]+: Prepared)?,?\s*\): void/;
  const found = [...text.matchAll(exported)].filter(([, , signature]) => !handler.test(signature));
  return found.map(([, name]) => `${path}: ${name}`);
}

/** Returns the directories of the product that contain more than MAX_FILES source files. */
export function crowdedDirectories(sources: readonly Source[]): string[] {
  const directories = sources.filter(({ path }) => PRODUCT.test(path)).map(({ path }) => dirname(path));
  return [...new Set(directories)].filter((one) => directories.filter((other) => other === one).length > MAX_FILES);
}

/** Names of rules in docs/internals/rules.md, as comments cite them. */
export function ruleNames(rules: string): Set<string> {
  return new Set([...rules.matchAll(/^### (.+)$/gm)].map(([, name]) => name.toLowerCase()));
}

/** Returns citations of rules that do not exist, by name or by an obsolete rule number. */
export function unknownRules(source: Source, names: ReadonlySet<string>): string[] {
  const cited = [...source.text.matchAll(/\brule "([^"\n]+)"/g)].map(([, name]) => name);
  const numbers = [...source.text.matchAll(/\(R\d{1,2}\b/g)].map(([number]) => number);
  return [...cited.filter((name) => !names.has(name.toLowerCase())), ...numbers].map(
    (rule) => `${source.path}: ${rule}`,
  );
}
