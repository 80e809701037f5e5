/**
 * Selects the servers of a comparison from the command line, and starts them with the default settings that users get.
 */
import type { ServerCommand } from '../../test/support/server-command.ts';
import { type Options, ServerGroup, type StartOptions } from '../../test/support/server-process.ts';
import type { Contender } from './compare-servers.ts';
import { serverOfTree, unpackCommit } from './earlier-commit.ts';
import { peers, skeinsOn } from './peers.ts';
import { bundledSkein, positiveNumber, settingsOf } from './run-options.ts';

/** A server that has not been started yet. */
export interface ServerSpec {
  readonly name: string;
  readonly command: ServerCommand;
  readonly skeinOptions?: Options;
}

/**
 * Skein's default durability, applied to all servers. Automatic snapshots and rewrites are disabled, because they would
 * run while another server is measured, and because Redis and Valkey run them in child processes whose CPU time is not
 * counted.
 */
const DURABILITY: Options = {
  appendonly: 'yes',
  appendfsync: 'everysec',
  save: '',
  'auto-aof-rewrite-percentage': 0,
};

/** Describes DURABILITY on a result page. */
export const SETTINGS_NOTE =
  'All servers use their default settings and `appendonly yes`, without automatic snapshots and rewrites.';

/** The timeout is long because a server may have to load a large AOF on a slow machine. */
const START_TIMEOUT_MS = 900_000;

/** The shard counts that published results compare. */
export const SHARD_COUNTS = [2, 16];

/** The options of `chooseServers`, for `parseArgs`. bench/README.md describes them. */
export const LINEUP_OPTIONS = {
  shards: { type: 'string' },
  workers: { type: 'string' },
  peers: { type: 'string', default: 'redis,valkey' },
  commit: { type: 'string', multiple: true },
  set: { type: 'string', multiple: true },
} as const;

interface LineupValues {
  readonly shards?: string;
  readonly workers?: string;
  readonly peers: string;
  readonly commit?: string[];
  readonly set?: string[];
}

/** Returns the peers in a list such as "redis,valkey". Throws for an unknown name. */
function peerSpecs(names: string): ServerSpec[] {
  return names.split(',').map((wanted) => {
    const peer = peers().find(([title]) => title.toLowerCase().startsWith(`${wanted} `));
    if (peer === undefined) throw new Error(`--peers takes redis, valkey or both, not "${wanted}"`);
    return { name: peer[0], command: peer[1] };
  });
}

/** Returns one variant of a Skein server for each shard count. */
function withShards(spec: ServerSpec, counts: readonly number[] = SHARD_COUNTS): ServerSpec[] {
  return counts.map((shards) => ({
    name: `${spec.name}, ${shards} ${shards === 1 ? 'shard' : 'shards'}`,
    command: spec.command,
    skeinOptions: { ...spec.skeinOptions, shards },
  }));
}

/**
 * Returns Redis and Valkey, Skein with each of SHARD_COUNTS, and Skein with the lowest shard count on each Node.js
 * executable in `otherNodes`.
 */
export async function publishedServers(otherNodes: readonly string[] = []) {
  const [own, ...others] = (await skeinsOn(otherNodes)).map(([name, command]) => ({ name, command }));
  const onOthers = others.flatMap((spec) => withShards(spec, SHARD_COUNTS.slice(0, 1)));
  return {
    peers: peerSpecs(LINEUP_OPTIONS.peers.default),
    skeins: [...withShards({ ...own, name: 'Skein' }), ...onOthers],
  };
}

/**
 * Builds the bundles. Returns the peers, followed by the working tree and then each `--commit`, both with every shard
 * count.
 */
export async function chooseServers(values: LineupValues, defaultShards = SHARD_COUNTS): Promise<ServerSpec[]> {
  const shards = values.shards?.split(',').map((count) => positiveNumber('shards', count)) ?? defaultShards;
  const skeinOptions = { ...settingsOf(values.set), ...(values.workers ? { workers: values.workers } : {}) };
  const builds = [
    { name: 'Skein', command: await bundledSkein() },
    ...(values.commit ?? []).map((name) => ({ name, command: serverOfTree(unpackCommit(name)) })),
  ];
  return [...peerSpecs(values.peers), ...builds.flatMap((build) => withShards({ ...build, skeinOptions }, shards))];
}

/** Returns the start options of a server: its defaults, overridden by DURABILITY and then by `options`. */
export function defaultStart({ command, skeinOptions }: Omit<ServerSpec, 'name'>, options: Options = {}): StartOptions {
  const settings = { skeinOptions, options: { ...DURABILITY, ...options }, hasDefaults: true };
  return { command, ...settings, startsOver: true, readyWithinMs: START_TIMEOUT_MS };
}

export type RunningServer = ServerSpec & Contender;

/** Starts the servers with `defaultStart`, runs `use`, and removes the servers when `use` has settled. */
export async function withServers<T>(
  specs: readonly ServerSpec[],
  options: Options,
  use: (servers: RunningServer[]) => Promise<T>,
): Promise<T> {
  const group = new ServerGroup();
  try {
    const servers: RunningServer[] = [];
    for (const spec of specs) servers.push({ ...spec, process: await group.start(defaultStart(spec, options)) });
    return await use(servers);
  } finally {
    await group.removeAll();
  }
}
