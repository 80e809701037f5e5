/**
 * The preflight checks, run before anything is modified. They find obstacles, and things that the operator must migrate
 * manually.
 */
import { humanBytes } from '../../engine/stats/human-bytes.ts';
import { MODULES } from '../../engine/stats/modules.ts';
import { FEATURES } from '../../features/list.ts';
import type { DataType } from '../../storage/keyspace/data-type.ts';
import { DATA_TYPES, moduleIdsOf } from '../../storage/keyspace/data-type-table.ts';
import { moduleName } from '../../storage/keyspace/rdb/rdb-unknown.ts';
import type { KeyValues } from './key-values.ts';
import type { MemorySurvey } from './memory-need.ts';
import type { MigrateOptions } from './migrate-options.ts';
import { counted } from './migrate-screen.ts';
import { examples, keyName } from './omissions.ts';
import type { Peer } from './peer.ts';
import { hasForeignIndexes } from './replica-plan.ts';
import { heldState } from './state-transfer.ts';
import { callsByCommand, seemsHandedOver } from './write-pause.ts';

const OLDEST_VERSION = 7;
/** Settings whose differences would affect clients, or durability after a crash. None of them contains a secret. */
const COMPARED_SETTINGS = [
  ...['appendonly', 'appendfsync', 'save', 'maxmemory', 'maxmemory-policy', 'databases', 'notify-keyspace-events'],
  ...['timeout', 'maxclients', 'proto-max-bulk-len', 'busy-reply-threshold', 'min-replicas-to-write'],
];
/** Settings that exist only in Skein. */
const OWN_SETTINGS = ['durability-rule', 'memory-rule', 'history-rule'];
/** Module settings that affect command results. A server without the module lacks them. */
const MODULE_SETTINGS = [
  'search-default-dialect',
  'search-default-scorer',
  'search-min-prefix',
  'bf-error-rate',
  'bf-initial-size',
  'bf-expansion-factor',
  'cf-initial-size',
  'cf-bucket-size',
  'cf-max-iterations',
  'cf-expansion-factor',
  'cf-max-expansions',
];
const NOTABLE_SKEW_MS = 1000;

/** Returns a line such as `Redis 8.8.0 at 10.0.0.1:6379, 17 keys, 1.20M of memory`. */
export async function describeServer(peer: Peer): Promise<string> {
  const { facts, endpoint } = peer;
  const name = ['Skein', 'Valkey', 'Redis'].find((one) => facts.has(`${one.toLowerCase()}_version`)) ?? 'Redis';
  const server = `${name} ${facts.get(`${name.toLowerCase()}_version`)}${peer.isRaft ? ', leader of a Raft group,' : ''}`;
  const size = `${counted(await peer.keyCount(), 'keys')}, ${humanBytes(Number(facts.get('used_memory')))} of memory`;
  return `${server} at ${endpoint.host}:${endpoint.port}, ${size}`;
}

/** Returns by how many ms the clock of the server is ahead of this machine's. */
export async function clockLeadMs(peer: Peer): Promise<number> {
  const [seconds, micros] = (await peer.ask('TIME')).items.map(({ text }) => Number(text));
  return seconds * 1000 + micros / 1000 - Date.now();
}

/** Returns the reasons why no migration between these two servers is possible, whatever the method. */
export async function unfitServers(source: Peer, target: Peer): Promise<string[]> {
  const obstacles: string[] = [];
  if (!source.isSkein && !target.isSkein) obstacles.push('Neither server is Skein.');
  const id = source.facts.get('run_id');
  if (id !== undefined && id === target.facts.get('run_id')) obstacles.push('Source and target are the same server.');
  if (source.facts.get('role') !== 'master')
    obstacles.push('The source is a replica, whose writes cannot be paused. Use its master as the source.');
  for (const peer of [source, target]) {
    const { role, facts, isRaft } = peer;
    if (peer.isSkein && ![null, 'skein', 'redis-8'].includes(await peer.setting('dump-dialect')))
      obstacles.push(`DUMP leaves out data at the ${role}. Set its dump-dialect to skein.`);
    if (!(Number.parseInt(facts.get('redis_version') ?? '', 10) >= OLDEST_VERSION))
      obstacles.push(
        `The ${role} is older than Redis ${OLDEST_VERSION}.0. Skein can load its files, or be its replica.`,
      );
    if (!isRaft && facts.get('cluster_enabled') === '1')
      obstacles.push(`The ${role} is in cluster mode. Migrate a cluster node by node: see docs/guide/cluster.md.`);
    if ([...facts].some(([name, value]) => /^raft_region\d/.test(name) && !value.includes('role=leader')))
      obstacles.push(
        `The regions of the ${role} have several leaders. Set raft-redirect proxy, so that one leads all.`,
      );
  }
  return obstacles;
}

/**
 * Returns the reasons why the target cannot receive the data. `resumes` is true if it is already a replica of the
 * source.
 */
export async function unfitTarget(
  source: Peer,
  target: Peer,
  options: MigrateOptions,
  resumes: boolean,
): Promise<string[]> {
  const obstacles: string[] = [];
  const keys = await target.keyCount();
  const held = [...(keys > 0 ? [counted(keys, 'keys')] : []), ...(await heldState(target))];
  if (!resumes && target.facts.get('role') !== 'master')
    obstacles.push('The target is a replica of another server. Send it REPLICAOF NO ONE first.');
  else if (!resumes && keys > 0 && (await source.keyCount()) === 0)
    obstacles.push(
      `The source has no keys, and the target has ${counted(keys, 'keys')}. Are --from and --to swapped? If not, empty the target yourself.`,
    );
  else if (!resumes && keys > 0 && options.pauses && seemsHandedOver(source))
    obstacles.push(
      'The source is paused as after a hand-over, so the target may have newer data. If it does not, send CLIENT UNPAUSE to the source.',
    );
  else if (!resumes && held.length > 0 && !options.replaces)
    obstacles.push(`The target has ${held.join(' and ')}. --replace deletes them.`);
  const lastDb = Math.max(0, ...(await source.keyCounts()).keys());
  if (
    lastDb > 0 &&
    (
      await target.tryAll([
        ['SELECT', String(lastDb)],
        ['SELECT', '0'],
      ])
    )[0].kind === 'error'
  )
    obstacles.push(
      `The source uses database ${lastDb}, which the target does not have. Increase its "databases" setting.`,
    );
  return obstacles;
}

/**
 * Finds the keys that cannot be migrated completely, and records them as omissions. Values from Redis or Valkey are
 * decoded with the same code as in the migration itself. Returns obstacles if the target lacks one of Skein's types, or
 * would reject the source's RDB version. Adds the keys to `memory`.
 */
export async function surveyKeys(values: KeyValues, memory: MemorySurvey): Promise<string[]> {
  const { source, target, omissions } = values;
  const readable = DATA_TYPES.flatMap((type) => (type !== undefined && readsFormOf(source, type) ? type.name : []));
  const known = new Set(['none', 'string', ...readable]);
  const lacking = await typesLackingAt(target);
  const stranded: string[] = [];
  const mayLose = !target.isSkein && target.dialect.name !== 'redis-8';
  for await (const { db, keys } of source.scan('Checking keys')) {
    const types = (await source.askAll(keys.map((key) => ['TYPE', key]))).map(({ text }) => text);
    for (const [i, type] of types.entries()) {
      if (!known.has(type)) omissions.recordUnknown(db, keys[i], type);
      else if (lacking.has(type)) stranded.push(`${keyName(db, keys[i])} (${type})`);
    }
    await memory.add(keys, types);
    if (source.isSkein && !mayLose) continue;
    const read = keys.filter((_, i) => !source.isSkein || types[i] === 'hash' || types[i] === 'stream');
    for (const part of await values.split({ db, keys: read })) await values.atSource(part, !source.isSkein);
  }
  const obstacles: string[] = [];
  if (stranded.length > 0)
    obstacles.push(`The target cannot read the type of ${counted(stranded.length, 'keys')}: ${examples(stranded)}.`);
  if (values.hasNewerVersion && (await target.setting('rdb-version-check')) === 'strict')
    obstacles.push(
      'The source has a newer RDB version than the target knows. Set rdb-version-check relaxed at the target.',
    );
  return obstacles;
}

/** Returns true if Skein can read the RDB representation that `peer` uses for values of this type. */
function readsFormOf(peer: Peer, type: DataType): boolean {
  return isFormShared(peer, type) || moduleIdsOf(type).some((id) => moduleName(id) === type.name);
}

/** Returns true if `peer` can read the RDB representation that Skein uses for values of this type. */
function isFormShared(peer: Peer, { name, moduleId }: DataType): boolean {
  return peer.isSkein || moduleId === undefined || moduleName(moduleId) === name;
}

/**
 * Returns the names of the feature data types that the target cannot read. A module is detected by one of its commands,
 * because module names vary.
 */
export async function typesLackingAt(target: Peer): Promise<Set<string>> {
  const lacking = new Set<string>();
  for (const { types = [], commands = [] } of FEATURES.features) {
    if (types.length === 0) continue;
    const isMissing = (await target.tryAsk('COMMAND', 'INFO', commands[0].name))?.items[0].kind === 'nil';
    for (const type of types) if (isMissing || !isFormShared(target, type)) lacking.add(type.name);
  }
  return lacking;
}

/**
 * Returns notes about what is not migrated with the data. `skewMs` is the difference between the two servers' clocks.
 */
export async function notesForOperator(source: Peer, target: Peer, skewMs: number): Promise<string[]> {
  const notes = [...(await moduleNotes(source, target)), ...(await settingNotes(source, target))];
  if (await hasForeignIndexes(source))
    notes.push(
      'The source does not show the options TEMPORARY and PHONETIC of its indexes, and may not show EF_RUNTIME and EPSILON. Indexes are migrated without them.',
    );
  const scripts = Number(source.facts.get('number_of_cached_scripts'));
  if (scripts > 0)
    notes.push(
      `The source has cached ${counted(scripts, 'scripts')}. At the target, EVALSHA fails with NOSCRIPT until clients load them again.`,
    );
  if (skewMs > NOTABLE_SKEW_MS)
    notes.push(
      `The clocks of the servers differ by ${Math.round(skewMs / 1000)} s. Keys will expire that much earlier or later.`,
    );
  return notes;
}

async function moduleNotes(source: Peer, target: Peer): Promise<string[]> {
  const notes: string[] = [];
  const modules = (await source.tryAsk('MODULE', 'LIST'))?.items.map(({ items }) => items[1].text) ?? [];
  // Ignore `lua`, the module in which Valkey runs scripts.
  const lacking = modules.filter((name) => name !== 'lua' && !MODULES.some((own) => own.name === name));
  if (lacking.length > 0) notes.push(`Some modules are not built into Skein. The source has: ${lacking.join(', ')}.`);
  const used = [...(await callsByCommand(source)).keys()];
  const specs = (await target.tryAsk('COMMAND', 'INFO', 'ping', ...used))?.items.slice(1);
  // Ignore the commands sent by this tool and by Raft members, because applications do not use them.
  const isOwn = (name: string): boolean =>
    ['client|no-touch', 'ft._list', 'ft.aliaslist', 'ft.syndump'].includes(name) || name.startsWith('cluster|raft');
  const missing = used.filter((name, i) => specs?.[i].kind === 'nil' && !isOwn(name));
  if (missing.length > 0)
    notes.push(`Clients of the source use commands that the target lacks: ${missing.sort().join(', ')}.`);
  return notes;
}

async function settingNotes(source: Peer, target: Peer): Promise<string[]> {
  const notes: string[] = [];
  const difference = (name: string, from: string, to: string): string =>
    `The setting ${name} is "${from}" at the source, and "${to}" at the target.`;
  for (const name of COMPARED_SETTINGS) {
    const [from, to] = await Promise.all([source.setting(name), target.setting(name)]);
    if (from === null || to === null)
      return [`The ${from === null ? 'source' : 'target'} does not show its settings. Compare them by hand.`];
    if (from !== to) notes.push(difference(name, from, to));
  }
  for (const name of OWN_SETTINGS) {
    const [from, to] = await Promise.all([source, target].map(async (peer) => (await peer.setting(name)) ?? ''));
    if (from !== to) notes.push(difference(name, from, to));
  }
  for (const name of MODULE_SETTINGS) {
    const [from, to] = await Promise.all([source.setting(name), target.setting(name)]);
    if (from !== null && to !== null && from !== to) notes.push(difference(name, from, to));
  }
  return notes;
}
